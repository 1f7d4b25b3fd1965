import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from halab.core import process
from halab.core.process import Process
from tests.source import MODULES


@pytest.fixture
def child() -> Iterator[subprocess.Popen]:
    with subprocess.Popen(["sleep", "60"]) as started:
        yield started
        started.kill()


def test_a_process_that_runs_is_alive(child: subprocess.Popen) -> None:
    assert Process.from_pid(child.pid).alive


def test_a_zombie_has_ended(child: subprocess.Popen) -> None:
    recorded = Process.from_pid(child.pid)
    child.kill()
    os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
    assert psutil.Process(child.pid).status() == "zombie"
    assert not recorded.alive


def test_no_step_of_the_wall_clock_ends_a_process(
    child: subprocess.Popen, monkeypatch: pytest.MonkeyPatch
) -> None:
    recorded, real = Process.from_pid(child.pid), time.time
    monkeypatch.setattr(time, "time", lambda: real() + 3600)
    monkeypatch.setattr(psutil._pslinux, "boot_time", lambda: psutil.boot_time() + 27)
    assert recorded.alive
    assert Process.from_pid(child.pid) == recorded


@pytest.mark.parametrize("other", [{"ticks": 1}, {"boot": "another boot"}, {"pid": 2**22 + 1}])
def test_another_run_or_another_boot_is_another_process(
    child: subprocess.Popen, other: dict
) -> None:
    recorded = replace(Process.from_pid(child.pid), **other)
    assert not recorded.alive
    recorded.kill()
    assert child.poll() is None


def test_a_name_with_blanks_and_parentheses_is_read(tmp_path: Path) -> None:
    program = tmp_path / "a) S 1 (b"
    program.symlink_to("/usr/bin/sleep")
    with subprocess.Popen([program, "60"]) as started:
        assert Process.from_pid(started.pid).alive
        started.kill()


def test_a_killed_process_is_not_alive(child: subprocess.Popen) -> None:
    recorded = Process.from_pid(child.pid)
    recorded.kill()
    assert child.wait(5) == -signal.SIGKILL
    assert not recorded.alive
    recorded.kill()  # once more does nothing


def test_children_are_listed_and_none_is_left_when_it_ends() -> None:
    with subprocess.Popen(["sh", "-c", "sleep 60 & echo; wait"], stdout=subprocess.PIPE) as parent:
        assert parent.stdout
        parent.stdout.readline()
        recorded = Process.from_pid(parent.pid)
        (only,) = recorded.children
        assert psutil.Process(only).ppid() == parent.pid
        os.kill(only, signal.SIGKILL)
        parent.wait(5)
    assert recorded.children == []


def test_a_pid_that_nobody_has_is_an_error() -> None:
    with pytest.raises(ProcessLookupError):
        Process.from_pid(2**22 + 1)


def test_the_boot_is_the_kernels(child: subprocess.Popen) -> None:
    assert Process.from_pid(child.pid).boot == process.BOOT_ID.read_text().strip()


def test_its_age_is_counted_since_it_started() -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        young, old = Process.from_pid(child.pid), Process.from_pid(os.getpid())
        assert 0 <= young.age < old.age
        child.kill()


def test_condas_python_kills_a_process(
    child: subprocess.Popen, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is built for old kernels, and lacks these functions."""
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    monkeypatch.delattr(signal, "pidfd_send_signal", raising=False)
    Process.from_pid(child.pid).kill()
    assert child.wait(5) == -signal.SIGKILL


def test_no_module_needs_what_condas_python_lacks():
    calls = re.compile(r"\b(os|signal)\.pidfd_\w+\(")
    assert [path for path in MODULES if calls.search(path.read_text())] == []
