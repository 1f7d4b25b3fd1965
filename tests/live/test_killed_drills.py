"""A fault of ours never outlives its drill, and one command at a time changes a cluster.

All tests share a cluster in which the student has left a ban, which must survive each of them.
"""

import os
import pty
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress

import psutil
import pytest

from halab.core.timeouts import eventually
from halab.drills import drill_notes
from halab.drills.heal import list_problems
from halab.host import packet_filter, saved_clusters
from tests.live.livelab import Live, finish, labs

BAN = "students-ban"
ADD_BAN = f"crm configure show {BAN} || crm configure location {BAN} WebSite -inf: pacemaker03"
REMOVE_BAN = f"crm configure delete {BAN}"
TOOK_BACK = "did not end in order, so halab is taking back its faults"


@pytest.fixture(scope="module")
def live() -> Iterator[Live]:
    with labs() as make:
        yield make().after("05")


@pytest.fixture(autouse=True)
def students_ban(live: Live) -> Iterator[None]:
    assert ssh(live, ADD_BAN).ok
    yield
    assert not saved_clusters.drill_note_file(live.settings.paths).exists()
    assert not tables(live)
    eventually(lambda: not live.within(lambda: list(list_problems(live.lab))), within=20, every=1)
    assert ssh(live, "crm configure show | grep -Eo '(cli|students)-[^ ]*'").stdout.split() == [BAN]


def ssh(live: Live, command: str):
    return live.halab("ssh", "pacemaker01", command, timeout=300)


def python(live: Live, call: str) -> subprocess.Popen:
    return live.start("exec", "--", "python", "-c", f"import halab; halab.{call}")


def tables(live: Live) -> list[str]:
    return live.within(lambda: packet_filter.list_tables(live.lab.host))


def until_broken(live: Live, word: str = "") -> None:
    """Wait until a fault is in place whose undo has this word."""

    def is_noted() -> bool:
        note = drill_notes.read(live.settings.paths)
        return bool(note and any(word in command for _, command in note.owed))

    eventually(is_noted, within=200, every=0.1)
    with suppress(subprocess.TimeoutExpired):
        live.started[-1].wait(3)


def kill_all(pid: int) -> None:
    """Kill a command with all its processes, the innermost first, so that none can repair."""
    for process in [*reversed(psutil.Process(pid).children(recursive=True)), psutil.Process(pid)]:
        with suppress(psutil.NoSuchProcess):
            process.kill()


@pytest.mark.parametrize("command", ["drill partition", "check 06"])
def test_a_closed_terminal_repairs(live: Live, command: str) -> None:
    if command == "check 06":  # its drills need every node
        ssh(live, REMOVE_BAN)
    pid, terminal = pty.fork()
    if not pid:
        argv = [sys.executable, "-m", "halab", *command.split()]
        os.execve(sys.executable, argv, os.environ | live.env)
    paths = live.settings.paths
    os.set_blocking(terminal, False)

    def is_broken() -> bool:
        with suppress(BlockingIOError):
            os.read(terminal, 1 << 16)
        note = drill_notes.read(paths)
        return bool(note and note.owed and (tables(live) or "standby" in str(note.owed)))

    eventually(is_broken, within=200, every=0.2)
    os.close(terminal)
    os.waitpid(pid, 0)
    eventually(lambda: not saved_clusters.is_run_in_progress(paths), within=200)
    assert not saved_clusters.drill_note_file(paths).exists()
    ssh(live, ADD_BAN)


@pytest.mark.parametrize(
    "fault", ["partition", "move", "standby", "power-cut", "disk-full", "address-added"]
)
def test_the_next_command_takes_back_the_fault_of_a_killed_drill(live: Live, fault: str) -> None:
    drill = live.start("drill", fault)
    until_broken(live)
    kill_all(drill.pid)
    finish(drill)
    assert "broken: a drill did not end in order" in live.halab("status").stdout
    done = live.halab("check", "02", timeout=300)
    assert done.ok and TOOK_BACK in done.stderr, done.stdout + done.stderr
    assert "broken" not in live.halab("status").stdout


def test_the_faults_of_a_killed_kernels_check_go(live: Live) -> None:
    ssh(live, REMOVE_BAN)
    kernel = python(live, "check('06-drills')")
    until_broken(live, "standby")
    kill_all(kernel.pid)
    finish(kernel)
    done = ssh(live, ADD_BAN)
    assert "its faults" in done.stderr


def test_a_standby_of_ours_does_not_outlast_a_stop(live: Live) -> None:
    drill = live.start("drill", "standby")
    until_broken(live, "crm_standby")
    assert live.halab("stop").ok
    drill.communicate()
    assert TOOK_BACK in live.halab("up", timeout=300).stderr


def test_the_students_standby_stays(live: Live) -> None:
    drill = python(live, "run_drill(halab.lab(), 'maintenance')")
    until_broken(live)  # a drill would not begin beside a standby
    live.within(lambda: live.lab.node(1).check_output("crm_standby -N pacemaker03 -v on"))
    kill_all(drill.pid)
    finish(drill)
    done = ssh(live, "crm_standby -N pacemaker03 -G -q; crm_standby -N pacemaker03 -D >/dev/null")
    assert TOOK_BACK in done.stderr and done.stdout.split() == ["on"]


def test_a_second_command_names_the_first_but_waits_for_its_repairs(live: Live) -> None:
    drill = live.start("drill", "partition")
    until_broken(live)
    second = live.halab("run", "--from", "05", "--to", "05")
    assert second.status == 2 and "`halab drill` is already in progress" in second.stderr
    drill.terminate()
    done = live.halab("check", "02", timeout=300)
    assert done.ok, done.stdout + done.stderr
