"""One command at a time changes a cluster, and it first takes back what a killed drill has left."""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from halab.core.errors import HalabError, UsageError
from halab.core.files import read_text, write_text
from halab.core.locks import is_held, lock_or_refuse
from halab.core.paths import LabPaths
from halab.core.timeouts import eventually, seconds
from halab.drills import drill_notes
from halab.host import saved_clusters
from halab.lab import incident_record
lazy from halab.drills.drill_undo import undo_drill
lazy from halab.lab.lab import Lab

#: The file that names the command whose turn it is. Its kernels and programs inherit this variable.
TURN = "_HALAB_TURN"
#: A part of a run in several labs. That run holds the lab between its parts, too.
BRANCH = "a branch of `halab run`"
#: Seconds that an interrupted command may need for its repairs.
REPAIRS = 300
#: That file, while this very process holds the lab.
_own: list[Path] = []


@contextmanager
def lock_lab(
    lab: Lab, command: str, *, shared: bool = False, reentrant: bool = True
) -> Iterator[None]:
    """Hold the lab for the block. Raises UsageError if another command holds it.

    `command` is the name that others see. Several commands may hold a `shared` lock. A `reentrant`
    block may be a part of the command that holds the lab, as a check in a notebook of a run is.
    """
    paths = lab.settings.paths
    name = name_file(paths)
    with ExitStack() as stack:
        is_part = reentrant and os.environ.get(TURN) == str(name)
        if not is_part and paths.locks.is_dir():  # without a lab, the block says what is wrong
            if command != BRANCH and is_held(saved_clusters.branches_lock(paths)):
                raise refusal("`halab run`")
            _wait_for_lock(stack, paths, shared)
            with suppress(OSError):  # on a full disk, the others wait instead
                write_text(name, command)
            _own.append(name)
            stack.callback(ending)
            os.environ[TURN] = str(name)
            stack.callback(os.environ.pop, TURN, None)
            _wait_for_checker(paths)
        take_back_leftover(lab)
        yield


def catch_up(lab: Lab) -> None:
    """Take back what a killed drill has left, before a person works on the cluster."""
    if saved_clusters.drill_note_file(lab.settings.paths).exists():
        with suppress(UsageError), lock_lab(lab, "a repair"):  # the drill may still be in progress
            pass


def take_back_leftover(lab: Lab) -> None:
    """The same for the command that holds the lab. A stopped cluster keeps its note."""
    paths = lab.settings.paths
    by = leftover(paths)
    if not by or saved_clusters.stopped_mark(paths).exists():
        return
    with lock_or_refuse(paths.drill_lock, "a repair"):
        _say(f"{by} did not end in order, so halab is taking back its faults")
        try:
            undo_drill(lab)
        except HalabError as error:  # it must not block every later command, such as a reset
            saved_clusters.drill_note_file(paths).unlink(missing_ok=True)
            _say(f"the cluster has not recovered: {error.one_line}")
        else:
            _say("these faults are gone")


def leftover(paths: LabPaths) -> str:
    """What has left its note and no longer runs, as in "a check"; empty if nothing has."""
    note = drill_notes.read(paths)
    return note.by if note and not is_held(paths.drill_lock) else ""


def holder(paths: LabPaths) -> str:
    """The command that took the lab last; empty if it has ended or is ending."""
    with suppress(OSError):
        return "".join(filter(str.isprintable, read_text(name_file(paths))[:80]))
    return ""


def ending() -> None:
    """Say that this command is ending, so that the next one waits for its repairs."""
    with suppress(IndexError, OSError):
        _own.pop().unlink()


def name_file(paths: LabPaths) -> Path:
    return paths.locks / "holder"


def _wait_for_lock(stack: ExitStack, paths: LabPaths, shared: bool) -> None:
    begun, said = time.monotonic(), False
    while True:
        with suppress(UsageError):
            stack.enter_context(lock_or_refuse(paths.run_lock, "", shared=shared))
            return
        waited = time.monotonic() - begun
        if waited > 0.5:  # `is_held` takes the lock for a moment, too
            if holder(paths) or waited > seconds(REPAIRS):
                raise refusal(holder(paths) or "another command")
            if not said:
                said = True
                _say("waiting until the last command has cleaned up")
        time.sleep(0.1)


def _wait_for_checker(paths: LabPaths) -> None:
    """The checker outlives a command that is killed, and repairs what it has broken."""
    locks = (paths.drill_lock, incident_record.work_lock(paths))
    if any(map(is_held, locks)):
        _say("waiting until the interrupted check has taken back its faults")
        what = "the interrupted check has ended"
        eventually(lambda: not any(map(is_held, locks)), within=REPAIRS, what=what)


def refusal(who: str) -> UsageError:
    """The error for a second command."""
    message = f"{who} is already in progress in this lab, and only one command may change a cluster"
    return UsageError(message, fix="wait for it to end, or interrupt it")


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)  # stdout may be JSON, or the output of `halab ssh`
