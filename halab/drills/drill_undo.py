"""Take back the faults of a drill that did not end in order.

One rule covers all drills: what was well before gets well again, and each noted command runs. So
unlike `heal`, this leaves every fault, standby and ban that somebody else has made.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import HalabError, StudentError
from halab.core.locks import only_one
from halab.core.records import write_record
from halab.core.timeouts import eventually, stays
from halab.drills import drill_notes, heal, node_repair
from halab.drills.drill_notes import IN_DRILL, REPAIR, DrillNote
from halab.host import packet_filter, saved_clusters
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


@contextmanager
def record_drill(lab: Lab, by: str) -> Iterator[None]:
    """Keep a note while the block breaks the cluster, and act on it if the block fails.

    `by` names the block, as in "a check". Raises UsageError if another drill is in progress.
    """
    if IN_DRILL in os.environ:
        yield
        return
    path = saved_clusters.drill_note(lab.settings.paths)
    with only_one(lab.settings.paths.drill_lock, "a drill") as held:
        write_record(path, _before(lab, by))
        os.environ[IN_DRILL] = str(held.fileno())
        try:
            yield
        except BaseException:  # the interrupt may have hit the block's own repair
            with suppress(HalabError):  # the note stays, so the next command tries again
                progress_events.say(f"taking back the faults of {by}")
                undo_drill(lab)
            raise
        finally:
            del os.environ[IN_DRILL]
        path.unlink(missing_ok=True)


def _before(lab: Lab, by: str) -> DrillNote:
    reachable = node_repair.reachable(lab)
    members = node_repair.healthy(lab, reachable)
    note = DrillNote(by=by, tables=packet_filter.tables(lab.host))
    note.reachable = [node.name for node in reachable]
    note.healthy = [node.name for node in members]
    for member in members[:1]:
        with suppress(HalabError):
            note.had_failures = bool(pacemaker.status(member).failures)
    return note


def undo_drill(lab: Lab) -> None:
    """Act on the note, and remove it. Raises HalabError if the cluster does not recover."""
    note = drill_notes.read(lab.settings.paths)
    if note:
        # A notebook can write the note, so root takes no name from it.
        victims = {node.name for node in lab if (node.name, REPAIR) in note.owed}
        _repair_network(lab, note, victims)
        lab.each(node_repair.bring_up, tuple(node for node in lab if node.name in note.reachable))
        for name, command in note.before_joining:
            _until_done(lab.node(name), command)
        members = [node for node in lab if node.name in note.healthy]
        victims |= {node.name for node in set(members) - set(node_repair.healthy(lab))}
        broken = tuple(node for node in lab if node.name in victims)
        try:
            lab.each(node_repair.repair, broken)
            for member in members[:1]:
                _await_members(member, note)
        finally:  # a node that stays broken is no reason to leave a ban
            for name, command in reversed(note.owed):
                if command != REPAIR:
                    lab.node(name).run(command)
        for member in members[:1]:
            _tidy(member, note, broken)
    saved_clusters.drill_note(lab.settings.paths).unlink(missing_ok=True)


def _until_done(node: Node, command: str) -> None:
    """The cluster may still be about to fence the node, or to replace its service."""

    def attempt() -> bool:
        node_repair.bring_up(node)
        return node.run(command).ok

    what = f"{node.name} is ready to join the cluster"
    eventually(attempt, within="boot", every=1, what=what, retry=(HalabError,))


def _repair_network(lab: Lab, note: DrillNote, victims: set[str]) -> None:
    if not lab.settings.capabilities.owns_network:
        return
    if not note.tables:
        lab.network.heal(victims)
    packet_filter.heal(lab.host, but=note.tables)


def _await_members(member: Node, note: DrillNote) -> None:
    def is_whole() -> bool:
        node_repair.restart_if_down(member)
        status = pacemaker.status(member)
        # Somebody else's partition may keep the others away.
        return bool(status.dc and (note.tables or set(note.healthy) <= set(status.online)))

    what = f"{', '.join(note.healthy)} are online again"
    eventually(is_whole, within="election", every=0.5, what=what, retry=(HalabError,))


def _tidy(member: Node, note: DrillNote, broken: tuple[Node, ...]) -> None:
    """Remove what the faults have caused: a damaged CIB file, failures and a second address."""

    def until_idle() -> None:
        eventually(
            lambda: stays(lambda: pacemaker.idle(member), samples=2, every=1),
            within="resource",
            what="the cluster has nothing left to do",
            retry=(StudentError,),
        )

    for node in broken:
        node_repair.repair_cib_file(node)
    until_idle()
    if not note.had_failures and not note.tables:
        member.run("crm_resource --refresh")  # unlike a cleanup, it finds what nobody has noticed
        until_idle()
        if broken:
            placed = pacemaker.status(member).resources.get(heal.address_resource(member), ())
            heal._remove_stray_addresses(member, placed)
