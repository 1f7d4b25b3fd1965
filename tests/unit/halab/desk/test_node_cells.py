"""Cells on nodes. A local process stands for sshd: the same line, and pipes for the channel."""

import os
import select
import shutil
import signal
import subprocess
import threading

import psutil
import pytest
from IPython.core.interactiveshell import InteractiveShell

from halab.access.ssh import Ssh
from halab.core.errors import CommandFailed, DeadlinePassed
from halab.core.timeouts import eventually
from halab.desk import _cell_output, _cell_scripts, _node_cells, extension, magics
from halab.lab.lab import Lab


class Channel:
    closed = eof_received = False

    def __init__(self, name):
        self.env = os.environ | {"ME": name}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        self.process.stdout.close()
        threading.Thread(target=self.process.wait).start()

    def exec_command(self, line):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        argv = ["bash", "-c", line]
        self.process = subprocess.Popen(argv, env=self.env, start_new_session=True, **pipes)

    def sendall(self, data):
        self.process.stdin.write(data)
        self.process.stdin.flush()

    def fileno(self):
        return self.process.stdout.fileno()

    def recv_ready(self):
        return not self.eof_received and bool(select.select([self], [], [], 0)[0])

    def recv(self, size):
        data = os.read(self.fileno(), size)
        self.eof_received = not data
        return data

    def recv_stderr_ready(self):
        return False

    def exit_status_ready(self):
        return self.process.poll() is not None

    def recv_exit_status(self):
        return self.process.wait()


@pytest.fixture
def cells(settings, monkeypatch, tmp_path):
    lab = Lab(settings)
    settings.paths.keys.mkdir(parents=True, exist_ok=True)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Ssh, "open_channel", lambda ssh, deadline: Channel(ssh.node.name))
    monkeypatch.setattr(magics, "get_current_lab", lambda: lab)
    monkeypatch.setattr(_node_cells, "list_running", lambda lab: lab.nodes)
    monkeypatch.setattr(_node_cells, "_is_installing", lambda node, limit: False)
    monkeypatch.setattr(
        _node_cells, "FINISH_INSTALLATION", "echo $ME >> finished"
    )  # not this machine's dpkg
    return magics.LabMagics(None)


@pytest.mark.parametrize(
    ("line", "cell", "printed"),
    [
        ("", "true", ""),
        ("", f"echo {_cell_output.FENCING_WARNING}", ""),
        ("", "echo a", "--- every node\na\n"),
        ("pacemaker01 pacemaker03", "echo a", "--- pacemaker01, pacemaker03\na\n"),
        ("--fails", "exit 4", "--- every node\n[exit status 4]\n"),
        (
            "pacemaker01 pacemaker02",
            "echo $ME | grep 2 || true",
            "--- pacemaker01\n--- pacemaker02\npacemaker02\n",
        ),
    ],
)
def test_a_title_names_the_nodes_that_printed_something(cells, capsys, line, cell, printed):
    cells.nodes(line, cell)
    assert capsys.readouterr().out == printed


def test_a_cell_gets_no_input_and_stops_at_its_first_failure(cells, capsys):
    with pytest.raises(CommandFailed, match="exit status 7"):
        cells.node("pacemaker01", "cat; true & wait; echo one >&2; (exit 7); echo never")
    assert capsys.readouterr().out == "one\n"


def test_what_a_cell_leaves_in_the_background_goes_on(cells, tmp_path):
    cells.node("pacemaker01", "(sleep 1; touch later) > /dev/null 2>&1 &")
    assert eventually((tmp_path / "later").exists, within="daemon")


def has_ended(path):
    pid = int(path.read_text())
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_the_deadline_ends_the_commands_and_shows_their_output(
    cells, monkeypatch, capsys, tmp_path
):
    monkeypatch.setattr(_cell_scripts, "DEADLINE", 1.5)
    with pytest.raises(DeadlinePassed, match="pacemaker01: the commands of the cell did not end"):
        cells.node("pacemaker01", "sleep 60 & echo $! > pid; echo begins; wait")
    assert capsys.readouterr().out == "begins\n"
    assert eventually(lambda: has_ended(tmp_path / "pid"), within="daemon")


def test_an_installation_on_any_node_extends_the_deadline(cells, monkeypatch, capsys):
    monkeypatch.setattr(_cell_scripts, "DEADLINE", 0.5)
    monkeypatch.setattr(_node_cells, "_is_installing", lambda node, limit: node.number == 3)
    cells.node("pacemaker01", "sleep 2.5; echo installed")
    assert capsys.readouterr().out == "installed\n"


def test_an_interrupt_lets_the_installer_finish_and_runs_no_further_line(cells, tmp_path):
    shutil.copy("/bin/sh", tmp_path / "apt-get")
    installer = "touch begun; until [ -e go ]; do sleep 0.1; done; touch installed"
    cell = f"echo $$ > shell; sleep 60 & echo $! > other\n./apt-get -c '{installer}'\ntouch next"

    def interrupt():
        eventually((tmp_path / "begun").exists, within="daemon")
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    threading.Thread(target=interrupt).start()
    try:
        with pytest.raises(KeyboardInterrupt):
            cells.node("pacemaker01", cell)
        eventually(lambda: has_ended(tmp_path / "shell"), within="daemon")
    finally:
        signal.signal(signal.SIGINT, before)
        (tmp_path / "go").touch()
    eventually(lambda: has_ended(tmp_path / "other"), within="daemon")
    assert (tmp_path / "installed").exists() and not (tmp_path / "next").exists()


@pytest.mark.parametrize(("cell", "nodes"), [("echo apt-get", 3), ("echo chapter", 0)])
def test_only_a_cell_that_installs_waits_for_earlier_installations(cells, tmp_path, cell, nodes):
    (tmp_path / "finished").touch()
    cells.node("pacemaker01", cell)
    assert len(set((tmp_path / "finished").read_text().split())) == nodes


def test_the_extension_loads_a_second_time_without_a_word(capsys):
    shell = InteractiveShell()
    shell.extension_manager.loaded.add("halab")
    extension.load(shell)
    assert shell.run_cell("%load_ext halab").success and capsys.readouterr().out == ""
    shell.run_cell("%load_ext json")
    assert "not an IPython extension" in capsys.readouterr().out


def test_a_full_screen_that_waits_for_a_key_ends_the_cell(cells, monkeypatch, capsys):
    monkeypatch.setattr(_node_cells, "KEY_WAIT", 0.1)
    with pytest.raises(CommandFailed, match="needs a terminal"):
        cells.node("pacemaker02", r"echo before; printf 'Vim: Warning\n~\e[1;1H'; sleep 60")
    printed = capsys.readouterr().out
    assert printed.startswith("before\n[a cell has no") and "halab ssh pacemaker02" in printed
