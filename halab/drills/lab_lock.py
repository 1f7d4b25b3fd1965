"""Let only one command at a time change a cluster.

Whoever takes the lock first undoes the faults that a killed drill has left.
"""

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

#: A variable that is set while a command holds the lab. Its kernels and programs inherit it.
HOLDS_LAB = "_HALAB_TURN"
#: The name under which one part of a `halab run` in several labs takes the lock. While such a run
#: lasts, all other commands are refused, even between two of its parts.
BRANCH = "a branch of `halab run`"
#: Seconds that an interrupted command may need for its repairs.
REPAIR_SECONDS = 300
#: The file with the holder's name, while this very process holds the lab.
_own_holder_files: list[Path] = []


@contextmanager
def lock_lab(
    lab: Lab, command: str, *, shared: bool = False, reentrant: bool = True
) -> Iterator[None]:
    """Hold the lab for the block. Raises UsageError if another command holds it.

    `command` is the name that others see. Several commands may hold a `shared` lock. A `reentrant`
    block may be a part of the command that holds the lab, as a check in a notebook of a run is.
    """
    paths = lab.settings.paths
    holder_file = get_holder_file(paths)
    with ExitStack() as stack:
        is_part = reentrant and os.environ.get(HOLDS_LAB) == str(holder_file)
        if not is_part and paths.locks.is_dir():  # without a lab, the block says what is wrong
            if command != BRANCH and is_held(saved_clusters.branches_lock(paths)):
                raise make_refusal("`halab run`")
            _wait_for_lock(stack, paths, shared)
            with suppress(OSError):  # on a full disk, the others wait instead
                write_text(holder_file, command)
            _own_holder_files.append(holder_file)
            stack.callback(withdraw_name)
            os.environ[HOLDS_LAB] = str(holder_file)
            stack.callback(os.environ.pop, HOLDS_LAB, None)
            _wait_for_checker(paths)
        undo_killed_drill_under_lock(lab)
        yield


def undo_killed_drill(lab: Lab) -> None:
    """Undo what a killed drill has left, unless another command holds the lab."""
    if saved_clusters.drill_note_file(lab.settings.paths).exists():
        with suppress(UsageError), lock_lab(lab, "a repair"):  # the drill may still be in progress
            pass  # taking the lock undoes the drill


def undo_killed_drill_under_lock(lab: Lab) -> None:
    """Undo what a killed drill has left. The caller holds the lab.

    A stopped cluster keeps its note until it runs again.
    """
    paths = lab.settings.paths
    interrupted = find_killed_drill(paths)
    if not interrupted or saved_clusters.stopped_mark(paths).exists():
        return
    with lock_or_refuse(paths.drill_lock, "a repair"):
        _say(f"{interrupted} did not end in order, so halab is taking back its faults")
        try:
            undo_drill(lab)
        except HalabError as error:  # it must not block every later command, such as a reset
            saved_clusters.drill_note_file(paths).unlink(missing_ok=True)
            _say(f"the cluster has not recovered: {error.one_line}")
        else:
            _say("these faults are gone")


def find_killed_drill(paths: LabPaths) -> str:
    """Name the work that has left its note and no longer runs, such as "a check"; else empty."""
    note = drill_notes.read(paths)
    return note.by if note and not is_held(paths.drill_lock) else ""


def read_holder(paths: LabPaths) -> str:
    """Return the name of the command that holds the lab; empty if it has ended or is ending."""
    with suppress(OSError):
        return "".join(filter(str.isprintable, read_text(get_holder_file(paths))[:80]))
    return ""


def withdraw_name() -> None:
    """Remove this command's name from the holder file, although it may still hold the lock.

    A command that finds a name there is refused at once. Without a name, it waits until we have
    finished our repairs.
    """
    with suppress(IndexError, OSError):
        _own_holder_files.pop().unlink()


def get_holder_file(paths: LabPaths) -> Path:
    """Return the file that names the command which holds the lab."""
    return paths.locks / "holder"


def _wait_for_lock(stack: ExitStack, paths: LabPaths, shared: bool) -> None:
    """Take the lab's lock, and leave it on `stack`.

    Raises UsageError if a named command holds it. A holder without a name is only cleaning up, so
    we wait for that one, for up to `REPAIR_SECONDS`.
    """
    begun, has_announced = time.monotonic(), False
    while True:
        with suppress(UsageError):
            stack.enter_context(lock_or_refuse(paths.run_lock, "", shared=shared))
            return
        waited = time.monotonic() - begun
        if waited > 0.5:  # `is_held` takes the lock for a moment, too
            if read_holder(paths) or waited > seconds(REPAIR_SECONDS):
                raise make_refusal(read_holder(paths) or "another command")
            if not has_announced:
                has_announced = True
                _say("waiting until the last command has cleaned up")
        time.sleep(0.1)


def _wait_for_checker(paths: LabPaths) -> None:
    """Wait for the checker of a killed command, which lives on and repairs what it has broken."""
    locks = (paths.drill_lock, incident_record.work_lock(paths))
    if any(map(is_held, locks)):
        _say("waiting until the interrupted check has taken back its faults")
        what = "the interrupted check has ended"
        eventually(lambda: not any(map(is_held, locks)), within=REPAIR_SECONDS, what=what)


def make_refusal(command: str) -> UsageError:
    """Return the error for a command that finds the lab held by another one."""
    message = (
        f"{command} is already in progress in this lab, and only one command may change a cluster"
    )
    return UsageError(message, fix="wait for it to end, or interrupt it")


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)  # stdout may be JSON, or the output of `halab ssh`
