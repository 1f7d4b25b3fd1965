"""What halab writes down about each cell, so that it can undo the cell later.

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
#: What we ask systemctl(1) around a practice. Only a student's own commands touch units.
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
    """The cluster before one cell, and its state after it."""

    chapter: str
    label: str
    healthy: list[str]
    ready: tuple[str, ...]
    had_failures: bool
    before: ClusterState
    after: ClusterState | None = None
    #: The configuration from before comes back whole, whatever has happened to it since.
    restores: bool = False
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

    With `units`, the note also has the states of systemd's units. With `restores`, the whole
    configuration comes back later. Use that only in a section without an exercise, because halab
    restores it as soon as an exercise's cell runs.
    """
    notes, members = read(lab), list_healthy(lab)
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
    write(lab, [*notes, note])
    try:
        yield
    finally:
        with suppress(HalabError):
            note.after = _read_state(lab, (list_healthy(lab) or members)[0], units)
            write(lab, [*notes, note])


def is_restore_due(lab: Lab) -> bool:
    """Tell whether a saved configuration waits to be loaded again."""
    return any(note.restores for note in read(lab))


def drop_configurations(lab: Lab, notes: list[ExperimentNote]) -> None:
    """Store these notes without their changes of the CIB, which halab has just undone.

    Undoing them twice could erase later work. The notes still serve to repair the nodes.
    """
    for note in notes:
        note.restores = False
        if note.after:
            note.after.configuration = note.before.configuration
    write(lab, notes)


def read(lab: Lab) -> list[ExperimentNote]:
    """Return the notes of the newest copy. A node that was off has missed the later ones."""
    copies = [NodeCopy(written=0, notes=[])]
    for text in lab.each(lambda node: node.run(f"cat {PATH}").stdout, list_reachable(lab)).values():
        with suppress(ValidationError):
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
