"""Note what a drill or a check is about to break, and undo it if that does not end in order.

`halab.drills.recovery` does the repair. It leaves each fault, standby and ban that somebody else
has made.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import HalabError
from halab.core.locks import lock_or_refuse
from halab.core.records import write_record
from halab.core.timeouts import eventually
from halab.drills import drill_notes, node_repair, recovery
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
    path = saved_clusters.drill_note_file(lab.settings.paths)
    with lock_or_refuse(lab.settings.paths.drill_lock, "a drill") as lock:
        write_record(path, _make_note(lab, by))
        os.environ[IN_DRILL] = str(lock.fileno())
        try:
            yield
        except BaseException:  # the interrupt may have hit the block's own repair
            with suppress(HalabError):  # the note stays, so the next command tries again
                progress_events.report_step(f"taking back the faults of {by}")
                undo_drill(lab)
            raise
        finally:
            del os.environ[IN_DRILL]
        path.unlink(missing_ok=True)


def _make_note(lab: Lab, by: str) -> DrillNote:
    """Return a note of what is well in the cluster now."""
    reachable = node_repair.list_reachable(lab)
    members = node_repair.list_healthy(lab, reachable)
    note = DrillNote(by=by, tables=packet_filter.list_tables(lab.host))
    note.reachable = [node.name for node in reachable]
    note.healthy = [node.name for node in members]
    for member in members[:1]:
        with suppress(HalabError):
            note.had_failures = bool(pacemaker.status(member).failures)
    return note


def undo_drill(lab: Lab) -> None:
    """Undo what the drill's note lists, and remove it. Raises HalabError if that fails."""
    note = drill_notes.read(lab.settings.paths)
    if note:
        recovery.recover(
            lab,
            _make_baseline(note),
            undo_on_nodes=lambda: _run_before_joining(lab, note),
            undo_in_cluster=lambda: _run_undo_commands(lab, note),
        )
    saved_clusters.drill_note_file(lab.settings.paths).unlink(missing_ok=True)


def _make_baseline(note: DrillNote) -> recovery.Baseline:
    # Somebody else's partition may keep nodes away, and cause failures of its own.
    return recovery.Baseline(
        reachable=note.reachable,
        members=note.healthy,
        online=() if note.tables else note.healthy,
        damaged=[name for name, command in note.owed if command == REPAIR],
        had_failures=note.had_failures or bool(note.tables),
        repairs_network=True,
        foreign_tables=note.tables,
        reprobes=True,
    )


def _run_before_joining(lab: Lab, note: DrillNote) -> None:
    for name, command in note.before_joining:
        _repeat_until_done(lab.node(name), command)


def _run_undo_commands(lab: Lab, note: DrillNote) -> None:
    for name, command in reversed(note.owed):
        if command != REPAIR:
            lab.node(name).run(command)


def _repeat_until_done(node: Node, command: str) -> None:
    """Repeat a command until it succeeds: the cluster may still be about to fence the node."""

    def attempt() -> bool:
        node_repair.bring_up(node)
        return node.run(command).ok

    what = f"{node.name} is ready to join the cluster"
    eventually(attempt, within="boot", every=1, what=what, retry=(HalabError,))
