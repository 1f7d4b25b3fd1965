"""Crash the primary while a client writes, and find out what becomes of the rows."""

import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from math import inf
from statistics import median
from threading import Event

from halab.core import progress_events
from halab.core.errors import HalabError, StudentError
from halab.desk.colours import BAD, OFF, PALE
from halab.desk.picture import Picture
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import drill_progress, lanes
from ..common.crash_test import wait_for
from ..common.drill_steps import drop_packets, forget_failures
from ..common.lab_views import make_address
from ..common.starting_state import require_measured
from .database import (
    PRIMARY,
    copy_primary,
    missing,
    outsiders,
    primary,
    record_copy_as_undo,
    rejoin,
    until_whole,
)
from .writer import PATIENCE, Write, Writer, query

SLOTS = "select slot_name from pg_replication_slots where slot_type = 'physical' and not temporary"
#: Seconds for which the standbys get nothing before the power cut.
BEHIND = 2
#: So many rows must be acknowledged before the fault, and by the new primary.
ROWS_BEFORE, ROWS_AFTER = 75, 50
#: What the drill expects before it breaks anything.
WRITES_AT_FIRST = "the primary acknowledges rows before the fault"
COLOURS = {
    "acknowledged": lanes.GOOD_COLOUR,
    "acknowledged, and lost": BAD,
    "unknown": OFF,
    "not written": PALE,
}


@dataclass(frozen=True)
class Rows:
    """What became of a client's rows. Times are in seconds since the power cut.

    `events` has (time, fate) for each row. `acknowledged_alone` counts the rows that the old
    primary acknowledged while the replication was cut. `gap` is the longest time without an
    acknowledgement, and `latency` that of a usual write before the fault. `heir` is the server that
    acknowledged rows afterwards; without one, nothing is known about lost rows.
    """

    events: list[tuple[float, str]]
    acknowledged_alone: int
    gap: float
    latency: float
    heir: str

    @property
    def lost(self) -> int:
        return sum(fate == "acknowledged, and lost" for _, fate in self.events)

    def __repr__(self) -> str:
        if not self.heir:
            return "no new primary acknowledged a row"
        count = Counter(fate for _, fate in self.events)
        acknowledged = count["acknowledged"] + self.lost
        return f"{self.lost or 'none'} of {acknowledged} acknowledged rows lost"


def crash(victim: Node, patience: str | float = PATIENCE) -> Rows:
    """Let the standbys fall behind, and cut the primary's power, while a client writes.

    The client waits for each answer as long as `patience`. Raises StudentError if it cannot write.
    """
    bring_back_standbys(victim)
    return _crash(victim, patience)


def bring_back_standbys(server: Node) -> None:
    """Let each node rejoin that is still out, because the next crash would cost the quorum."""
    for node in outsiders(server.lab):
        if node.name != server.name:
            print(f"{node.name} is still out of the cluster, so it first gets a new copy.")
            rejoin(node)
    with suppress(HalabError):  # a node may have only just joined
        until_whole(server.lab)


def measure_latency(client: Writer) -> float:
    """Let the client write for a while, and return its median time. Raises StudentError."""
    before = _await_acknowledgements(client, ROWS_BEFORE, since=0, within="resource")
    if not before:
        raise StudentError(WRITES_AT_FIRST, "it does not")
    return median(write.took for write in before)


def await_heir(client: Writer, off: float) -> None:
    """Wait until a new primary takes rows. `off` is the time of the power cut."""
    progress_events.publish(
        progress_events.Step("now", "waiting for the fencing, and for a promotion")
    )
    if later := _await_acknowledgements(client, ROWS_AFTER, since=off, within="failover"):
        drill_progress.report_result(f"{later[0].server} takes rows", later[0].at - off)


def _crash(victim: Node, patience: str | float) -> Rows:
    lab = victim.lab
    replication = f"tcp sport 5432 ip daddr != {lab.settings.host_address}"
    progress_events.report_step(f"a client writes rows to {victim.name}")
    with Writer(make_address(lab, PRIMARY), patience) as client:
        latency = measure_latency(client)
        try:
            progress_events.report_step("cutting the replication")
            with drop_packets(victim, replication):
                replication_cut_at = time.monotonic()
                Event().wait(BEHIND)
                progress_events.report_step(f"cutting the power of {victim.name}")
                victim.power_off()
            power_cut_at = time.monotonic()
            await_heir(client, power_cut_at)
        finally:
            with suppress(HalabError):  # the fence device may start it at this moment
                victim.start()
    progress_events.report_step(f"waiting for the boot of {victim.name}")
    victim.wait_for_ssh()
    return compare_rows(client, replication_cut_at, power_cut_at, latency)


def _await_acknowledgements(
    client: Writer, count: int, *, since: float, within: str
) -> list[Write]:
    """Wait for so many acknowledgements, and return those that came."""
    # The cluster is idle while a standby reconnects, so an idle cluster is no reason to give up.
    wait_for(lambda: len(client.acknowledged(since=since)) >= count, within, patience=inf)
    return client.acknowledged(since=since)


def compare_rows(client: Writer, cut: float, off: float, latency: float) -> Rows:
    """Compare what the client was told with what the new primary has.

    `cut` and `off` are the monotonic times at which the replication and the power were cut.
    """
    by_heir = client.acknowledged(since=off)
    stored = client.stored() if by_heir else None
    events: list[tuple[float, str]] = []
    for write in client.writes:
        lost = write.outcome == "acknowledged" and stored is not None and write.number not in stored
        events.append((write.at - off, "acknowledged, and lost" if lost else write.outcome))
    last_acknowledged_at = max(write.at for write in client.acknowledged() if write.at < off)
    end_of_gap = by_heir[0] if by_heir else client.writes[-1]
    return Rows(
        events=events,
        acknowledged_alone=len(client.acknowledged(since=cut)) - len(by_heir),
        gap=end_of_gap.at - last_acknowledged_at,
        latency=latency,
        heir=by_heir[0].server if by_heir else "",
    )


def crash_and_rejoin(lab: Lab) -> Rows:
    """Crash the primary for the checks, and then make the cluster as whole as possible."""
    # Errors of the waits and repairs are ignored, so that they cannot hide the drill's result.
    with suppress(HalabError):
        until_whole(lab)
    old_primary = primary(lab)
    slots = query(old_primary.address, SLOTS)
    with record_copy_as_undo(old_primary):
        rows = _crash(
            old_primary, patience="fact"
        )  # on a busy machine, every write may take a second
        with suppress(HalabError):
            if old_primary.name in missing(lab):
                copy_primary(old_primary, keep_settings=True)  # the next grading must find the same
    with suppress(HalabError):
        until_whole(lab)
        for (slot,) in slots:  # a copy has none (pg_basebackup omits pg_replslot)
            if [slot] not in query(old_primary.address, SLOTS):
                query(old_primary.address, f"select pg_create_physical_replication_slot('{slot}')")
        forget_failures(old_primary)
    return rows


def draw(drills: dict[str, Rows]) -> Picture:
    """Draw one lane of rows for each drill."""
    require_measured(drills, "the rows during the crash")
    row_lanes, facts = [], []
    for name, rows in drills.items():
        # Other pictures draw "failed" in red. Here such a row is harmless: the client knows of it.
        events = [(at, "not written" if fate == "failed" else fate) for at, fate in rows.events]
        row_lanes.append(lanes.Lane(f"{name}: {rows!r}", events))
        facts.append(f"{name}: {rows!r}, no write for {rows.gap:.1f} s")
    return lanes.draw_lanes(
        f"The primary dies. {'; '.join(facts)}.", row_lanes, COLOURS, "the power cut"
    )
