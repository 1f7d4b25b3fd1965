"""The note of a drill in progress. It is written before each fault, so it outlives a kill.

`halab.drills.drill_undo` acts on it. Outside a drill, nothing is noted.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Lock

from pydantic import BaseModel, Field

from halab.core.command import quote
from halab.core.errors import HalabError, LabError
from halab.core.paths import LabPaths
from halab.core.records import read_record, write_record
from halab.host import saved_clusters
lazy from halab.lab.node import Node

#: Set in a drill and in its programs: the descriptor of the lock `LabPaths.drill_lock`.
IN_DRILL = "_HALAB_DRILL"
#: Stands in `DrillNote.owed` in place of a command, if the node needs `node_repair.repair`.
REPAIR = ""
_writing = Lock()


class DrillNote(BaseModel):
    """What was well before the drill, and what the drill has to undo."""

    #: The work that breaks the cluster, for messages: "a drill" or "a check".
    by: str = Field(pattern=r"^[\w ]+$")
    reachable: list[str] = []
    healthy: list[str] = []
    had_failures: bool = True
    #: The nft tables of faults that somebody else has made.
    tables: list[str] = []
    #: For each change that is not undone yet, the oldest first: (node, the command that undoes it).
    owed: list[tuple[str, str]] = []
    #: A node and a command for each undo that must succeed before the node joins again.
    before_joining: list[tuple[str, str]] = []


def read(paths: LabPaths) -> DrillNote | None:
    """Return the note of the lab's unfinished drill. A damaged one counts as none."""
    with suppress(LabError):
        return read_record(saved_clusters.drill_note_file(paths), DrillNote, fix="")
    return None


@contextmanager
def record_undo(
    node: Node, command: str, *args: object, before_joining: bool = False
) -> Iterator[None]:
    """Note the command that undoes the block, in case the block cannot do that itself.

    The command is not run here. It leaves the note when the block ends normally. After an exception
    or a kill it stays, and `halab.drills.drill_undo` runs it.
    """
    if IN_DRILL not in os.environ:
        yield
        return
    paths, entry = node.lab.settings.paths, (node.name, quote(command, *args))
    with _edit_commands(paths, before_joining) as entries:
        entries.append(entry)
    yield
    with _edit_commands(paths, before_joining) as entries, suppress(ValueError):
        entries.remove(entry)


@contextmanager
def undone_by(node: Node, command: str, *args: object) -> Iterator[None]:
    """Run this command after the block, even after a kill. It must be safe to repeat."""
    with record_undo(node, command, *args):
        try:
            yield
        finally:
            with suppress(HalabError):  # the node may have been fenced
                node.run(command, *args)


@contextmanager
def _edit_commands(paths: LabPaths, before_joining: bool) -> Iterator[list[tuple[str, str]]]:
    """Give the note's list of undo commands, and store the note after the block."""
    with _writing:
        note = read(paths)
        if not note:
            yield []
            return
        yield note.before_joining if before_joining else note.owed
        write_record(saved_clusters.drill_note_file(paths), note)
