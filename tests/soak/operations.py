"""What students, teachers and accidents do to a lab: one function for each operation.

An operation makes all random choices with `world.random`, so the same seed repeats them. It returns
a few words about what it did. `Live.halab` fails if a command prints a traceback or misses its
deadline. Any exception of an operation counts as a violation.
"""

import os
import random
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Timer

import httpx
import psutil

from halab.core.command import Result
from halab.core.errors import LabError
from halab.drills.faults.catalogue import FAULTS
from tests.live.hand_ins import write_all
from tests.live.livelab import Live, finish
from tests.soak import invariants

#: What halab may answer (docs/exit-codes.md).
KNOWN = (0, 1, 2, 3)
#: These commands answer what a program in the lab answers.
PROGRAMS = ("exec", "ssh")
#: Commands of a student, as often as they are named.
COMMANDS = [
    *(["up"],) * 4,
    ["up", "--empty"],
    ["down"],
    ["down", "--yes"],
    ["stop"],
    ["restore"],
    ["status"],
    ["doctor"],
    ["check", "01"],
    ["reset", "02"],
    ["run", "--to", "01"],
    ["exec", "--", "virsh", "list"],
    ["ssh", "pacemaker01", "true"],
]
#: Seconds that any of them may take.
LONGEST = 300
#: Seconds within which an interrupted command must have ended.
OBEYS = 20
#: Seconds after which a command has begun, also on a busy machine. Python itself prints a traceback
#: if it is interrupted before.
BEGUN = 0.5


@dataclass
class World:
    """The lab under test, a folder for files, and the source of all chance."""

    live: Live
    folder: Path
    random: random.Random


Operation = Callable[[World], str]
#: name -> (the operation, how often it is drawn).
OPERATIONS: dict[str, tuple[Operation, int]] = {}


def operation(weight: int) -> Callable[[Operation], Operation]:
    """Register an operation under the name of its function."""

    def register(function: Operation) -> Operation:
        OPERATIONS[function.__name__] = (function, weight)
        return function

    return register


def known(done: Result) -> str:
    """Fail for an exit status that halab does not have, or for a traceback.

    Returns the status in words.
    """
    if not any(f"'{name}'" in done.command for name in PROGRAMS):
        said = f"{done.command} ended with {done.status}: {done.stderr[-500:]}"
        assert done.status in KNOWN, said
    assert "Traceback" not in done.stdout, done.stdout
    return f"exit {done.status}"


# -- a student -------------------------------------------------------------------------------------


@operation(weight=8)
def a_command(world: World) -> str:
    command = world.random.choice(COMMANDS)
    return f"{' '.join(command)}: {known(world.live.halab(*command, timeout=LONGEST))}"


@operation(weight=4)
def a_command_interrupted(world: World) -> str:
    return _stopped(world, signal.SIGINT)


@operation(weight=4)
def a_command_killed(world: World) -> str:
    return _stopped(world, signal.SIGKILL)


def _stopped(world: World, how: signal.Signals) -> str:
    """Send a signal to a command: mostly in its first seconds, sometimes later."""
    command = world.random.choice(COMMANDS)
    delay = world.random.uniform(BEGUN, world.random.choice([6, 6, 60]))
    process = world.live.start(*command)
    said = f"{how.name} to `{' '.join(command)}` after {delay:.1f} s"
    try:
        process.wait(delay)
    except subprocess.TimeoutExpired:
        process.send_signal(how)
        if how == signal.SIGKILL:
            process.wait(OBEYS)  # its children may go on, and keep its output open
        else:
            finish(process, OBEYS)
        return said
    finish(process)
    return f"{said}, which had ended"


@operation(weight=3)
def two_commands_at_once(world: World) -> str:
    first, second = (world.random.choice(COMMANDS) for _ in range(2))
    both = [world.live.start(*first), world.live.start(*second)]
    states = [known(finish(process, LONGEST)) for process in both]
    return f"{' '.join(first)} and {' '.join(second)}: {', '.join(states)}"


@operation(weight=1)
def jupyterlab_opened_and_closed(world: World) -> str:
    work = world.folder / "work"
    work.mkdir(exist_ok=True)
    process = world.live.start("lab", "--no-browser", str(work))
    assert process.stdout
    late = Timer(LONGEST, process.kill)  # then its output ends
    late.start()
    try:
        for line in process.stdout:
            if "http://" in line:
                assert httpx.get(line.strip(), follow_redirects=True).status_code == 200
                process.send_signal(signal.SIGINT)
                break
    finally:
        late.cancel()
    done = finish(process, OBEYS)
    return f"JupyterLab: {known(done)}"


@operation(weight=1)
def a_drill(world: World) -> str:
    """The first one needs a cluster; the next ones find its snapshots."""
    fault = world.random.choice(list(FAULTS))
    done = world.live.halab("reset", "06", timeout=900)
    if done.ok:
        done = world.live.halab("drill", fault, timeout=LONGEST)
    return f"drill {fault}: {known(done)}"


@operation(weight=2)
def an_incident(world: World) -> str:
    """One or two begin, and perhaps the lab is killed. Then the student's cluster comes back."""
    live, count = world.live, world.random.randint(1, 2)
    how = world.random.choice(["leave", "give-up", "kill"])
    with invariants.a_synced_file_survives(live, 1, world.random.randbytes(8).hex()):
        for number in range(count):
            _succeeds(world, "incident", "start", f"--seed={world.random.randrange(1000)}")
            if number < count - 1:
                _succeeds(world, "incident", "give-up", "--stay")
        if how == "kill":
            live.kill()
            _succeeds(world, "up")
        _succeeds(world, "incident", "give-up" if how == "give-up" else "leave")
    return f"{count}, then {how}"


@operation(weight=1)
def a_run_with_branches(world: World) -> str:
    """It is interrupted or killed. No other lab stays, and `halab restore` gives the cluster."""
    live, how = world.live, world.random.choice([signal.SIGINT, signal.SIGKILL])
    delay = world.random.uniform(0, 40)
    with invariants.a_synced_file_survives(live, 1, world.random.randbytes(8).hex()):
        process = live.start("run", "--from", "08", "--to", "13")
        assert process.stdout
        assert any("cluster is kept" in line for line in process.stdout), "the run has ended"
        with suppress(subprocess.TimeoutExpired):
            process.wait(delay)
        process.send_signal(how)
        process.wait(LONGEST)
        invariants.no_branch_is_left(live, process.pid)
        _succeeds(world, "restore")
    return f"{how.name} after {delay:.1f} s"


def _succeeds(world: World, *command: str) -> str:
    """Run a command that may have to run chapters first. Returns what it prints."""
    done = world.live.halab(*command, timeout=1800)
    assert done.ok, done.stdout + done.stderr
    return done.stdout


# -- a teacher -------------------------------------------------------------------------------------


@operation(weight=1)
def a_hand_in_graded(world: World) -> str:
    """Sometimes the command is killed first; then it must go on from there."""
    hand_ins, out = world.folder / "hand-ins", world.folder / "results"
    if not hand_ins.exists():
        write_all(hand_ins, ["nothing-done"])
    shutil.rmtree(out, ignore_errors=True)  # who is graded already would not be graded again
    command = ("grade", str(hand_ins), "--to", "01", "--out", str(out))
    said = "grading"
    if world.random.random() < 0.5:
        process = world.live.start(*command)
        with suppress(subprocess.TimeoutExpired):
            process.wait(world.random.uniform(0, 15))
        process.kill()
        process.wait()
        said += ", killed, again"
    return f"{said}: {known(world.live.halab(*command, timeout=LONGEST))}"


# -- fate ------------------------------------------------------------------------------------------


@operation(weight=6)
def a_process_of_the_lab_killed(world: World) -> str:
    """Any of them: the supervisor, a daemon, the broker, a process of a node."""
    how = world.random.choice([signal.SIGKILL, signal.SIGINT])
    processes = _processes(world)
    if not processes:
        return "no process to kill"
    victim = world.random.choice(processes)
    with suppress(psutil.Error):
        name = victim.name()
        victim.send_signal(how)
        return f"{how.name} to {name}"
    return "the process had ended"


@operation(weight=5)
def the_lab_lost_and_resumed(world: World) -> str:
    """It is stopped, killed or reset. The command that brings it back may be killed, too."""
    live, how = world.live, world.random.choice(["stop", "kill", "reset"])
    node, text = world.random.randint(1, 3), world.random.randbytes(8).hex()
    with invariants.a_synced_file_survives(live, node, text):
        if how == "kill":
            live.kill()
        else:
            done = live.halab(*(["reset", "01"] if how == "reset" else [how]), timeout=LONGEST)
            assert done.ok, done.stderr
        if how == "reset":
            assert live.halab("restore", timeout=LONGEST).ok
        elif world.random.random() < 0.5:
            first = live.start("up")
            with suppress(subprocess.TimeoutExpired):
                first.wait(world.random.uniform(0, 6))
            first.kill()
            live.kill()
            how += ", and a kill while it resumed"
    return how


@operation(weight=2)
def libvirtd_killed_and_started_again(world: World) -> str:
    """`halab up` starts it; the nodes go on meanwhile."""
    for process in _processes(world):
        with suppress(psutil.Error):
            if process.name() == "libvirtd":
                process.kill()
    return f"up: {known(world.live.halab('up', timeout=LONGEST))}"


def _processes(world: World) -> list[psutil.Process]:
    """All processes in the lab host, the supervisor first."""
    holder = world.live.lab.host.find_holder()
    with suppress(psutil.Error):
        if holder:
            root = psutil.Process(holder.pid)
            return [root, *root.children(recursive=True)]
    return []


@operation(weight=3)
def a_record_damaged(world: World) -> str:
    """A file of the lab's folder is cut off, overwritten or removed."""
    top = world.live.settings.folder
    files = [path for part in ("records", "keys", "locks") for path in (top / part).glob("*")]
    files = sorted(path for path in [*files, *top.glob("*.sock")] if not path.is_dir())
    if not files:
        return "no file to damage"
    path, how = world.random.choice(files), world.random.choice(["cut off", "garbage", "removed"])
    if how == "removed" or path.is_socket():
        path.unlink()
    elif how == "garbage":
        path.write_bytes(world.random.randbytes(100))
    else:
        os.truncate(path, path.stat().st_size // 2)
    return f"{path.relative_to(top)}: {how}"


@operation(weight=3)
def a_node_lost(world: World) -> str:
    """Its power fails, or it hangs."""
    lab = world.live.lab
    number, how = world.random.randint(1, 3), world.random.choice(["power_off", "suspend"])
    node = lab.node(number)
    try:
        state = world.live.within(lambda: node.state)
    except (LabError, AssertionError, OSError) as error:  # there may be no lab host to enter
        return f"no node to lose: {type(error).__name__}"
    if state != "running":
        return f"no node to lose: it is {state}"
    world.live.within(getattr(node, how))
    return f"{how} of node {number}"


@operation(weight=1)
def another_lab_with_the_same_addresses(world: World) -> str:
    with _another_lab(world) as other:
        return f"another lab: {known(other.halab('up', timeout=LONGEST))}"


@operation(weight=1)
def a_full_disk(world: World) -> str:
    """Another lab has its files on a small disk, which is full before one of its commands."""
    command = world.random.choice([["up"], ["status"], ["check", "01"], ["reset", "02"]])
    disk = world.folder / "disk"
    disk.mkdir(exist_ok=True)
    options = ["-t", "tmpfs", "-o", "size=200m,mode=755"]
    subprocess.run(["mount", *options, "small", str(disk)], check=True)
    try:
        with _another_lab(world, HALAB_STATE=str(disk)) as other:
            known(other.halab("up", timeout=LONGEST))
            with suppress(OSError):
                (disk / "other").write_bytes(bytes(200 << 20))
            return f"{' '.join(command)}: {known(other.halab(*command, timeout=LONGEST))}"
    finally:
        subprocess.run(["umount", "--lazy", str(disk)], check=True)


@contextmanager
def _another_lab(world: World, **env: str) -> Iterator[Live]:
    """A lab of two nodes beside the one under test; `halab down` must end it."""
    name = f"{world.live.name}-b"
    other = Live({**world.live.env, "HALAB_NAME": name, "HALAB_NODES": "2", **env})
    try:
        yield other
    finally:
        other.close()
