"""The kernel `halab` gets no more folders, and root for no longer, than the manual says."""

import re
import time
from contextlib import ExitStack
from itertools import count
from os import getuid, setxattr
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from halab.core.paths import ROOT
from halab.host.broker import Client
from halabctl.cli import own_folders
from halabctl.editions.student_edition import write_student
from halabctl.host.broker.listener import Broker, Program
from halabctl.jupyter.kernel import relay
from tests.source import MAKEFILES
from tools import reference


def lent(home, *named):
    names = set()

    def share(host, *folders):
        for folder in folders:
            folder.mkdir(exist_ok=True)
            names.add(folder.name)

    host = SimpleNamespace(record=SimpleNamespace(two_sides=True))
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
        run.enter_context(Client(path)._connected()).sendall(b'{"verb": "kernel"}\n')

        def lab_runs():
            clock[0] += relay.IDLE / 2
            if (number := next(rounds)) == 4:
                run.close()
            assert number < 100, "it never ends"
            return True

        relay._serve_until_idle(broker, lab_runs)
    assert next(rounds) > 5


@pytest.mark.parametrize("page", ["security", "terminal"])
def test_the_manual_says_when_the_service_ends(page):
    text = " ".join((ROOT / f"docs/{page}.md").read_text().split())
    assert f"has run for {relay.IDLE // 60} minutes" in text


def test_the_help_says_when_the_service_ends():
    text = " ".join(reference.commands_in_book().split())
    assert f"has run for {relay.IDLE // 60} minutes" in text


def test_no_documented_client_outside_the_lab_uses_a_path_that_notebooks_can_write():
    risky = re.compile(r"\b(papermill|pytest|jupyter|nbgrader) [^`]*\b(work|runs)/")
    for page in [ROOT / "README.md", *MAKEFILES, *ROOT.glob("docs/*.md")]:
        for line in page.read_text().splitlines():
            assert not risky.search(line.partition("halab exec")[0]), f"{page.name}: {line}"
