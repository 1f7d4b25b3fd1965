"""What chapter 12 does around its cells, so that these need no guards."""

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
    """Take back what would make the tool refuse a right answer."""
    if exercise == "rewind":
        crashed_folder.take_back(lab)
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


def _before_a_crash(lab: Lab) -> Node:
    if what := delete_rules(lab):
        announce(what)
    server = until_primary(lab)
    failover.bring_back_standbys(server)
    crashed_folder.forget(lab)
    return server


def _before_the_crash_to_rewind(lab: Lab) -> Node:
    server = _before_a_crash(lab)
    crashed_folder.mark(server)
    return server


def _time_of_the_cut(lab: Lab, ended: Event) -> float:
    """When the cell's table is there, on the monotonic clock."""
    listing = f"nft list table {TABLE}"
    eventually(lambda: ended.is_set() or lab.host.run(listing).ok, within="boot", every=0.05)
    return time.monotonic()


@contextmanager
def _writing(title: str, watch: Watch[Node]) -> Iterator[None]:
    """Let a client write through the crash that the cell causes."""
    lab, ended = watch.lab, Event()
    watch.variables["PRIMARY"] = watch.prepared.name
    with Writer(make_address(lab, PRIMARY)) as client, ThreadPoolExecutor(1) as pool:
        latency = failover.usual_latency(client)
        cut = pool.submit(_time_of_the_cut, lab, ended)
        try:
            yield
        finally:
            off = time.monotonic()
            ended.set()
            if what := delete_rules(lab):  # the cell has not reached its last line
                announce(what)
        failover.await_heir(client, off)
    rows = failover.fates(client, cut.result(), off, latency)
    watch.measured = rows
    DRILLS.add(watch, title, rows)
    watch.failover = (watch.prepared.name, rows.heir, rows.gap)


def _rows(watch: Watch) -> dict[str, Fact]:
    rows = watch.measured
    lost = "A failover keeps only the rows that had reached a standby."
    gap = (
        "The cluster must notice the loss, fence the node, promote a standby, and move the address."
    )
    return {
        "lost": Fact("Is an acknowledged row missing?", rows.lost > 0, lost),
        "seconds": Fact("How long can the client not write?", rows.gap if rows.heir else None, gap),
    }


def _confirmed_rows(watch: Watch) -> dict[str, Fact]:
    question = "Are rows acknowledged while the replication is cut?"
    why = "A synchronous commit waits for a standby."
    writes = Fact(question, watch.measured.acknowledged_alone > 0, why)
    return {"lost": _rows(watch)["lost"], "writes": writes}


@contextmanager
def _booting(watch: Watch) -> Iterator[None]:
    yield
    watch.lab.each(Node.wait_for_ssh)


def _all_crashes(watch: Watch) -> object:
    return failover.draw(DRILLS.results(watch))


# halab undoes none of these by itself, because a crashed primary must not simply rejoin.
EXPERIMENTS = {
    "first start": skip_if_done(STARTED, "the server runs, or belongs to the cluster now", 1),
    "asynchronous": Look(
        _before_the_crash_to_rewind,
        during=partial(_writing, "asynchronous"),
        facts=_rows,
        picture=_all_crashes,
    ),
    "power back": power_on("OLD_PRIMARY"),
    "rescue": skip_if_done(
        "pgrep -x postgres", "the old primary has rejoined, so its extra rows are gone"
    ),
    "synchronous": Look(
        _before_a_crash,
        during=partial(_writing, "synchronous"),
        facts=_confirmed_rows,
        picture=_all_crashes,
    ),
    "blackout": Look(power_failure.announce, during=_booting),
}
