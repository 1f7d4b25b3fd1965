"""The experiments of chapter 12: what halab does around each cell with `--watch`."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from threading import Event

from halab.cluster import pacemaker
from halab.core.timeouts import eventually
from halab.course import questions
from halab.drills.recovery import wait_until_at_rest
from halab.experiments.comparison import Fact
from halab.experiments.experiment import announce
from halab.experiments.watch import Series, Watch
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.experiments import Look, delete_rules, power_on, skip_if_done
from ..common.lab_views import make_address
from . import crashed_folder, failover, power_failure
from .database import PRIMARY, until_primary, until_whole
from .writer import Writer

#: The table with which a cell cuts the replication.
TABLE = "netdev halab_fault_replication"
DRILLS = Series[failover.Rows]("drills")
#: Succeeds if the first server runs, or the cluster has taken it over.
STARTED = "pg_lsclusters | grep online || crm_resource --resource DbClone --locate"


def before_try(lab: Lab, exercise: str) -> None:
    """Undo what an earlier try has left, if that would make a right answer fail."""
    if exercise == "rewind":
        crashed_folder.save_or_restore(lab)
    elif exercise == "switchover" and questions.is_interactive():
        first = lab[1]
        if lab[3].name in [name for _, name in pacemaker.status(first).promoted]:
            first.run("crm_resource --resource DbClone --clear")
            until_whole(lab)
            try:
                first.run("crm_resource --resource DbClone --move --promoted --node %s", first.name)
                wait_until_at_rest(first)
            finally:
                first.run("crm_resource --resource DbClone --clear")
            until_whole(lab)
            announce(f"made {first.name} the primary again, where this exercise begins")


def _prepare_crash(lab: Lab) -> Node:
    """Bring all standbys back, and return the primary."""
    if action := delete_rules(lab):
        announce(action)
    server = until_primary(lab)
    failover.bring_back_standbys(server)
    crashed_folder.forget(lab)
    return server


def _prepare_crash_to_rewind(lab: Lab) -> Node:
    server = _prepare_crash(lab)
    crashed_folder.mark(server)
    return server


def _await_cut(lab: Lab, ended: Event) -> float:
    """Wait until the cell has cut the replication, and return that time on the monotonic clock."""
    listing = f"nft list table {TABLE}"
    eventually(lambda: ended.is_set() or lab.host.run(listing).ok, within="boot", every=0.05)
    return time.monotonic()


@contextmanager
def _write_during_crash(title: str, watch: Watch[Node]) -> Iterator[None]:
    """Let a client write through the crash that the cell causes."""
    lab, ended = watch.lab, Event()
    watch.variables["PRIMARY"] = watch.prepared.name
    with Writer(make_address(lab, PRIMARY)) as client, ThreadPoolExecutor(1) as pool:
        latency = failover.measure_latency(client)
        cut_time = pool.submit(_await_cut, lab, ended)
        try:
            yield
        finally:
            power_cut_at = time.monotonic()
            ended.set()
            if action := delete_rules(lab):  # the cell has not reached its last line
                announce(action)
        failover.await_heir(client, power_cut_at)
    rows = failover.compare_rows(client, cut_time.result(), power_cut_at, latency)
    watch.measured = rows
    DRILLS.add(watch, title, rows)
    watch.failover = (watch.prepared.name, rows.heir, rows.gap)


def _report_rows(watch: Watch) -> dict[str, Fact]:
    rows = watch.measured
    why_lost = "A failover keeps only the rows that had reached a standby."
    why_gap = (
        "The cluster must notice the loss, fence the node, promote a standby, and move the address."
    )
    return {
        "lost": Fact("Is an acknowledged row missing?", rows.lost > 0, why_lost),
        "seconds": Fact(
            "How long can the client not write?", rows.gap if rows.heir else None, why_gap
        ),
    }


def _report_synchronous_rows(watch: Watch) -> dict[str, Fact]:
    question = "Are rows acknowledged while the replication is cut?"
    why = "A synchronous commit waits for a standby."
    writes = Fact(question, watch.measured.acknowledged_alone > 0, why)
    return {"lost": _report_rows(watch)["lost"], "writes": writes}


@contextmanager
def _await_boot(watch: Watch) -> Iterator[None]:
    yield
    watch.lab.each(Node.wait_for_ssh)


def _draw_crashes(watch: Watch) -> object:
    return failover.draw(DRILLS.results(watch))


# halab undoes none of these by itself, because a crashed primary must not simply rejoin.
EXPERIMENTS = {
    "first start": skip_if_done(STARTED, "the server runs, or belongs to the cluster now", 1),
    "asynchronous": Look(
        _prepare_crash_to_rewind,
        during=partial(_write_during_crash, "asynchronous"),
        facts=_report_rows,
        picture=_draw_crashes,
    ),
    "power back": power_on("OLD_PRIMARY"),
    "rescue": skip_if_done(
        "pgrep -x postgres", "the old primary has rejoined, so its extra rows are gone"
    ),
    "synchronous": Look(
        _prepare_crash,
        during=partial(_write_during_crash, "synchronous"),
        facts=_report_synchronous_rows,
        picture=_draw_crashes,
    ),
    "blackout": Look(power_failure.prepare, during=_await_boot),
}
