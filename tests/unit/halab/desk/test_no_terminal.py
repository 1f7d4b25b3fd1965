"""Programs that want a terminal or an answer. The outputs are those of Debian 13 in a cell."""

import shutil
import subprocess
from contextlib import nullcontext

import nbformat
import pytest

from halab.core.command import Result
from halab.core.errors import CommandFailed, UsageError
from halab.course import chapters
from halab.desk import _cell_output, _cell_scripts, _no_terminal, magics
from halab.host.broker import Client
from halab.lab.lab import Lab
from tests.unit.halab.access.test_console import Console, connection

NANO = (
    "\x1b[?2004h\x1b[22;33H[ Read 1 line ]\x1b[24;1H\r\x1b[?2004lStandard input is not a terminal"
)


@pytest.mark.parametrize(
    ("cell", "status", "output", "said"),
    [
        ("crm_mon", 1, "Error opening terminal: unknown.", "no terminal"),
        ("visudo", 0, NANO, "no terminal"),
        ("sudo vim /etc/hosts", 1, "sudo: vim: command not found", "no terminal"),
        ("pcs host auth a", 1, "Username: Password: Error: Unable to communicate", "no input"),
        ("apt-get install wget", 1, "Do you want to continue? [Y/n] Abort.", "no input"),
        ("read answer", 1, "", "no input"),
        ("crm configure\nshow", 127, "", "`crm configure COMMAND`"),
        ("ssh pacemaker02\nhostname", 0, "", "`ssh pacemaker02 COMMAND`"),
        ("crm configure edit", 1, "INFO: edit not allowed in batch mode", "no terminal"),
        ("sudo top -d 1", 1, "", "no terminal"),
        ("echo secret | pcs host auth a -u hacluster", 0, "Password: a: Authorized", ""),
        ("apt-get install -y \\\n  vim", 0, "", ""),
        ("echo show |\n  crm configure", 0, "", ""),
        ("read -r first < /etc/hosts", 0, "", ""),
        ("top -b -n 1; crm configure show", 1, "", ""),
    ],
)
def test_the_advice_follows_from_what_a_program_wanted(cell, status, output, said):
    advice = _no_terminal.make_advice(Result("pacemaker01", cell, status, output, ""), cell)
    assert said in advice if said else not advice


@pytest.mark.parametrize(
    ("where", "way"),
    [("host", "JupyterLab"), ("n1", "`halab ssh n1`"), ("n1 console", "`halab console n1`")],
)
def test_the_advice_leads_to_a_terminal_that_works_there(capsys, where, way):
    with pytest.raises(CommandFailed, match="needs a terminal"):
        _cell_output.show(Result(where, "", 1, NANO, ""), False, "nano /etc/hosts")
    printed = capsys.readouterr().out
    assert way in printed and "Read 1 line" not in printed


@pytest.mark.parametrize(
    ("cell", "warned"),
    [
        ("hostname\nping pacemaker02", True),
        ("sudo journalctl -u corosync -f", True),
        ("tail -F /var/log/x", True),
        ("ping -W 1 -qc 3 pacemaker02", False),
        ("tail -f log | sed /ready/q", False),
        ("tail -n 3 my-file", False),
    ],
)
def test_an_endless_command_is_named_before_it_runs(capsys, cell, warned):
    _no_terminal.warn_if_endless(cell)
    assert ("never ends" in capsys.readouterr().out) == warned


def test_no_cell_of_the_course_gets_such_advice():
    for chapter in chapters.names():
        for cell in nbformat.read(chapters.path(chapter), as_version=4).cells:
            if cell.source.startswith("%%"):
                for pattern in (_no_terminal.SILENT_COMMAND, _no_terminal.ENDLESS_COMMAND):
                    assert not pattern.search(cell.source), cell.id


def on_host(settings, cell):
    command = ["bash", "-c", _cell_scripts.make_host_script(Lab(settings), cell)]
    return subprocess.run(command, capture_output=True, text=True, timeout=20, check=False)


def test_sudo_works_on_the_lab_host(settings):
    assert on_host(settings, "echo a | sudo B=b sh -c 'cat; echo $B'").stdout == "a\nb\n"
    assert "leave out sudo" in on_host(settings, "sudo -i").stdout


def test_a_program_on_the_lab_host_that_reads_keys_from_its_output_is_ended(settings):
    assert on_host(settings, "sleep 60 <&2; echo never").returncode == 143


@pytest.mark.skipif(not shutil.which("vi"), reason="needs vi")
def test_an_editor_leaves_the_console_free_and_the_shell_its_state(settings, monkeypatch, capsys):
    lab = Lab(settings)
    monkeypatch.setattr(magics, "get_current_lab", lambda: lab)
    monkeypatch.setattr(type(lab.nodes[0]), "console", lambda n: Console(n.name, connection()))
    magics.LabMagics(None).console("pacemaker01", "cd /etc\nA=1\nvi x || true\necho $PWD $A")
    printed = capsys.readouterr().out
    assert "halab console pacemaker01" in printed and printed.endswith("/etc 1\n")


def test_a_console_serves_one_user_at_a_time(settings, monkeypatch):
    monkeypatch.setattr(Client, "talk", lambda *_, **__: nullcontext())
    settings.paths.locks.mkdir(parents=True, exist_ok=True)
    lab = Lab(settings)
    one, two = settings.identities[:2]
    in_use = pytest.raises(UsageError, match="pacemaker01 is in use")
    with lab.engine.console(one), lab.engine.console(two), in_use, lab.engine.console(one):
        pass
    with lab.engine.console(one):
        pass
