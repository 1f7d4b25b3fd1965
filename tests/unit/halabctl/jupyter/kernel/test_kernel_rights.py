"""The kernel `halab` gets no more folders, and root for no longer, than the manual says."""

import asyncio
import re
import socket
import subprocess
import time
from contextlib import ExitStack
from itertools import count
from os import getppid, getuid, setxattr
from pathlib import Path
from threading import Thread
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from halab.core.errors import UsageError
from halab.core.paths import ROOT
from halab.core.timeouts import eventually
from halab.host.broker import Client
from halabctl.cli import own_folders
from halabctl.editions.student_edition import write_student
from halabctl.jupyter.kernel import relay
from halabctl.root_side.broker.listener import Broker, Program
from tests.source import MAKEFILES


def lent(home, *named):
    names = set()

    def share(host, *folders):
        for folder in folders:
            folder.mkdir(exist_ok=True)
            names.add(folder.name)

    host = SimpleNamespace(record=SimpleNamespace(has_two_sides=True))
    with patch.object(own_folders.lending, "share", share):
        own_folders.lend(host, [home / "runs", home / "work"], named)
    return names


@pytest.mark.parametrize("files", [[], ["taxes.ods", "01-environment.ipynb"]])
def test_an_unrelated_folder_is_lent_only_when_it_is_named(tmp_path, capsys, files):
    for folder in (tmp_path / "runs", tmp_path / "work"):
        folder.mkdir()
        for name in files:
            (folder / name).touch()
    assert lent(tmp_path, tmp_path / "work") == {"work"}
    (line,) = capsys.readouterr().err.splitlines()
    assert line.endswith(f"--work {tmp_path}/runs")
    assert lent(tmp_path) == set()


def test_no_command_opens_a_folder_with_other_files_by_default(tmp_path, monkeypatch):
    monkeypatch.setattr(own_folders, "IN_CHECKOUT", False)
    own_folders.refuse_foreign(tmp_path / "missing", "name it")
    own_folders.refuse_foreign(tmp_path, "name it")
    (tmp_path / "taxes.ods").touch()
    with pytest.raises(UsageError, match="files that halab did not make"):
        own_folders.refuse_foreign(tmp_path, "name it")


@pytest.mark.skipif(getuid(), reason="needs root")
@pytest.mark.parametrize("address", ["127.0.0.1", "::ffff:127.0.0.1"])
@pytest.mark.parametrize(("user", "admitted"), [(0, True), (65534, False)])
def test_only_the_same_user_connects_to_a_kernels_ports(address, user, admitted):
    if ":" in address and not Path("/proc/net/tcp6").exists():
        pytest.skip("needs IPv6")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    connection = {"transport": "tcp", **dict.fromkeys(relay.CHANNELS, 0), "iopub_port": port}
    link, kernel = socket.socketpair()
    relaying = Thread(target=asyncio.run, args=[relay._relay(link, connection, getppid())])
    relaying.start()
    with kernel:
        eventually(lambda: f":{port:04X} " in Path("/proc/net/tcp").read_text(), within=10)
        client = ["bash", "-c", f"cat < /dev/tcp/{address}/{port}"]
        with subprocess.Popen(client, user=user, cwd="/", stdout=subprocess.PIPE) as reader:
            if admitted:
                kernel.recv(1)
                ours, theirs = socket.socketpair()
                with ours, theirs:
                    socket.send_fds(kernel, [b"x"], [theirs.fileno()])
                    ours.sendall(b"an output")
            assert reader.communicate(timeout=20)[0] == (b"an output" if admitted else b"")
    relaying.join()


def test_a_folder_that_halab_made_is_lent_again(tmp_path):
    try:
        setxattr(tmp_path, "user.trial", b"")
    except OSError:
        pytest.skip("this file system has no extended attributes")
    assert lent(tmp_path) == lent(tmp_path) == {"runs", "work"}


def test_an_edition_and_the_results_of_an_earlier_release_are_lent(tmp_path):
    write_student(tmp_path / "work", only=["01-environment"])
    (tmp_path / "runs/checks/default").mkdir(parents=True)
    (tmp_path / "runs/checks/default/01-environment.json").touch()
    assert lent(tmp_path) == {"runs", "work"}


def test_the_service_outlasts_a_long_kernel_and_ends_when_idle(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # a socket's path must be short
    path, rounds, clock = (tmp_path / "s").relative_to(tmp_path), count(), [0.0]
    monkeypatch.setattr(time, "clock_gettime", lambda _: clock[0])
    with Broker(path, getuid(), {"kernel": lambda: Program(["cat"])}) as broker, ExitStack() as run:
        run.enter_context(Client(path)._connect()).sendall(b'{"verb": "kernel"}\n')

        def lab_runs():
            clock[0] += relay.IDLE_TIMEOUT / 2
            if (number := next(rounds)) == 4:
                run.close()
            assert number < 100, "it never ends"
            return True

        relay._serve_until_idle(broker, lab_runs)
    assert next(rounds) > 5


@pytest.mark.parametrize("page", ["security", "terminal"])
def test_the_manual_says_when_the_service_ends(page):
    text = " ".join((ROOT / f"docs/{page}.md").read_text().split())
    assert f"has run for {relay.IDLE_TIMEOUT // 60} minutes" in text


def test_no_documented_client_outside_the_lab_uses_a_path_that_notebooks_can_write():
    risky = re.compile(r"\b(papermill|pytest|jupyter|nbgrader) [^`]*\b(work|runs)/")
    for page in [ROOT / "README.md", *MAKEFILES, *ROOT.glob("docs/*.md")]:
        for line in page.read_text().splitlines():
            assert not risky.search(line.partition("halab exec")[0]), f"{page.name}: {line}"
