"""Note the cluster's state around a cell, so that `halab.experiments.undo` can undo the cell.

Such a cell is an experiment (it has `--watch`), or a practice: an exercise without points, in which
the student tries a command. A note has the state before the cell and after it. To undo the cell,
halab reverses the difference between the two, so the student's other work stays.

The notes lie on the nodes' disks, where they outlive the kernel, and follow the cluster through a
reset and a restore.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from lxml import etree
from pydantic import BaseModel, ValidationError

from halab.cluster import cib_edits, pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import HalabError
from halab.drills.node_repair import list_healthy, list_reachable
from halab.lab.lab import Lab
from halab.lab.node import Node

PATH = "/var/lib/halab-experiments"
#: What we ask systemctl(1) on each node before and after a practice. Other experiments need no such
#: record, because only commands that the student has written may change these units.
UNIT_QUERIES = (
    "is-enabled corosync",
    "is-enabled pacemaker",
    "is-enabled apache2",
    "is-active apache2",
)


class ClusterState(BaseModel):
    """What a cell can change for good. `units` has node -> a query of systemctl -> its answer."""

    configuration: str
    units: dict[str, dict[str, str]] = {}

    @property
    def xml(self) -> Element:
        """The configuration, parsed."""
        return pacemaker.parse(self.configuration, "configuration")


class ExperimentNote(BaseModel):
    """The cluster's state before one cell and after it.

    - `chapter`, `label`: which cell it is.
    - `healthy`: the nodes on which all of the cluster's daemons ran before the cell.
    - `ready`: the nodes that were online then, and neither in standby nor in maintenance.
    - `had_failures`: pacemaker listed failed actions already before the cell.
    - `after`: None while the cell runs, and if the state could not be read at its end.
    """

    chapter: str
    label: str
    healthy: list[str]
    ready: tuple[str, ...]
    had_failures: bool
    before: ClusterState
    after: ClusterState | None = None
    #: If true, undoing loads the whole configuration of `before`, whatever has happened since.
    #: If false, it reverses only the differences between `before` and `after`.
    restores: bool = False
    #: An earlier try to undo the cell has failed, so the notes are dropped after the next one.
    undo_failed: bool = False


class NodeCopy(BaseModel):
    """The notes on one node. `written` is by halab's clock, since those of the nodes may differ."""

    written: float
    notes: list[ExperimentNote]


@contextmanager
def record_cell(
    lab: Lab, chapter: str, label: str, *, units: bool = False, restores: bool = False
) -> Iterator[None]:
    """Note the cluster's state before and after the block, so that halab can undo the block.

    With `units`, the note also has the states of systemd's units.

    Without `restores`, undoing takes back only what the block has changed. With it, undoing loads
    the whole configuration from before the block, and so erases all later changes. Use that only in
    a section without an exercise, because halab loads it as soon as an exercise's cell runs.
    """
    earlier_notes, members = read(lab), list_healthy(lab)
    if not members:  # there is no cluster to bring back
        yield
        return
    status = pacemaker.status(members[0])
    note = ExperimentNote(
        chapter=chapter,
        label=label,
        healthy=[node.name for node in members],
        ready=status.ready,
        had_failures=bool(status.failures),
        before=_read_state(lab, members[0], units),
        restores=restores,
    )
    write(lab, [*earlier_notes, note])  # already now, in case the kernel dies in the block
    try:
        yield
    finally:
        # The block may have broken the cluster. The note then stays without `after`, and still
        # serves to repair the nodes.
        with suppress(HalabError):
            note.after = _read_state(lab, (list_healthy(lab) or members)[0], units)
            write(lab, [*earlier_notes, note])


def is_restore_due(lab: Lab) -> bool:
    """Tell whether a saved configuration waits to be loaded again."""
    return any(note.restores for note in read(lab))


def drop_configurations(lab: Lab, notes: list[ExperimentNote]) -> None:
    """Store these notes without their changes of the CIB, which halab has just undone.

    Undoing them twice could erase later work. Undoing reverses the difference between `before` and
    `after`, so we make the two configurations equal. The notes still serve to repair the nodes.
    """
    for note in notes:
        note.restores = False
        if note.after:
            note.after.configuration = note.before.configuration
    write(lab, notes)


def read(lab: Lab) -> list[ExperimentNote]:
    """Return the notes, with the oldest cell first.

    Each node has a copy of all notes. The newest copy counts, because a node that was off has
    missed later changes.
    """
    copies = [NodeCopy(written=0, notes=[])]
    for text in lab.each(lambda node: node.run(f"cat {PATH}").stdout, list_reachable(lab)).values():
        with suppress(ValidationError):  # this node has no copy, or a damaged one
            copies.append(NodeCopy.model_validate_json(text))
    return max(copies, key=lambda copy: copy.written).notes


def write(lab: Lab, notes: list[ExperimentNote]) -> None:
    """Replace the notes on all reachable nodes.

    An empty list is written, too, or the old copy of a returning node would be the newest.
    """
    text = NodeCopy(written=time.time(), notes=notes).model_dump_json().encode()
    lab.each(lambda node: node.put(text, PATH, mode=0o600), list_reachable(lab))


def ask_systemd(node: Node, query: str) -> str:
    """Return what systemctl answers to one of UNIT_QUERIES."""
    return node.run("systemctl %s %s", *query.split()).stdout.strip()


def _read_state(lab: Lab, member: Node, with_units: bool) -> ClusterState:
    state = ClusterState(configuration=etree.tostring(cib_edits.read(member)).decode())
    if with_units:
        state.units = lab.each(
            lambda node: {query: ask_systemd(node, query) for query in UNIT_QUERIES},
            list_reachable(lab),
        )
    return state
