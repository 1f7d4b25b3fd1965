"""The experiments of chapter 15: what halab does around each cell with `--watch`."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import StudentError
from halab.desk.colours import BAD
from halab.desk.picture import Picture
from halab.experiments.comparison import Fact
from halab.experiments.experiment import announce
from halab.experiments.watch import Series, Watch
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import drill_progress, lanes, pair, stonith
from ..common.crash_test import wait_for
from ..common.experiments import Look, delete_rules, power_on
from ..common.pair import members
from . import drbd, shop
from .shop import FAST, SAFE, Orders, could_take_over, wait_for_server

Facts = dict[str, Fact]
CLIENTS = Series[Orders]("clients")
BOOT = "cat /proc/sys/kernel/random/boot_id"
#: The delay of replication before a power cut, in ms.
DELAY = 1000

# -- a node hangs ----------------------------------------------------------------------------------


def _prepare_hang(lab: Lab) -> str:
    """Return the id of the second node's boot. Raises StudentError unless sbd could fence it."""
    for node in members(lab):
        if not node.run("systemctl is-active sbd").ok:
            raise StudentError("sbd runs", f"it does not on {node.name}", "solve the exercise pill")
    shop.until_ready(lab)
    if not stonith.read_devices(lab[1]):
        raise StudentError("a fence device", "the cluster has none", "solve the exercise pill")
    return lab[2].check_output(BOOT)


def _await_reset(lab: Lab, boot: str, crashed: float) -> tuple[bool, float | None]:
    """Wait until the second node, which hangs, has been reset and is back.

    `boot` is its boot id from before the hang, and `crashed` the monotonic time of the hang. Return
    whether it came back by itself, and the seconds until the cluster counted it as off (None if it
    never did).
    """
    witness, victim = members(lab)
    victim.close()

    def counts_as_off() -> bool:
        status = pacemaker.status(witness)
        return victim.name not in (*status.online, *status.unclean)

    took = None
    if wait_for(counts_as_off, shop.STEP, every=shop.EVERY):
        took = time.monotonic() - crashed
        drill_progress.report_elapsed(crashed, f"{witness.name} counts {victim.name} as off")
    progress_events.report_step(f"waiting for {victim.name}")
    returned = wait_for(lambda: victim.answers and victim.check_output(BOOT) != boot, "boot")
    if not returned:
        victim.power_off()
        victim.start()
    shop.until_ready(lab)
    return returned, took


@contextmanager
def _follow_hang(watch: Watch[str]) -> Iterator[None]:
    yield
    watch.measured = _await_reset(watch.lab, watch.prepared, watch.began)


def _report_hang(watch: Watch) -> Facts:
    returned, took = watch.measured
    why = "The survivor waits for token, consensus, any delay, and then for `msgwait`."
    return {
        "returns": Fact("Does the node come back?", returned, "Only its watchdog can reset it."),
        "seconds": Fact("When does it count as fenced?", took, why),
    }


# -- the power fails -------------------------------------------------------------------------------


def _power_on_both(lab: Lab) -> Node:
    """Switch on a member that is off, and return the node that serves."""
    for node in members(lab):
        if node.state != "running":
            announce(f"switched {node.name} on again")
            _bring_back(node)
    return wait_for_server(lab)


def _prepare_protocol_a(lab: Lab) -> Node:
    server = _power_on_both(lab)
    if (protocol := drbd.read_options(server).get("protocol")) != "A":
        actual = f"it runs with {protocol or 'no protocol'}"
        raise StudentError("DRBD runs with protocol A", actual, "run the cell above first")
    return server


@contextmanager
def _place_orders(files: list[str], watch: Watch[Node]) -> Iterator[None]:
    """Let clients place orders until the cell cuts the power."""
    server = watch.prepared
    watch.variables["PRIMARY"] = server.name
    try:
        with shop.place_orders(server, files, DELAY) as watch.measured:
            yield
    finally:
        # The node that boots reads its file, and DRBD joins only equal protocols.
        for node in members(watch.lab):
            if node.state == "running":
                node.run("drbdadm adjust %s", drbd.NAME)
    for client in watch.measured:
        CLIENTS.add(watch, client.way, client)


def _describe_loss(client: Orders, why: str) -> Fact:
    return Fact(f"Are orders lost ({client.way})?", bool(client.lost), why)


def _report_protocol_c(watch: Watch) -> Facts:
    synced, cached = watch.measured
    return {
        "c_loses": _describe_loss(synced, "The shop answers only when both disks have the order."),
        "cache_loses": _describe_loss(cached, "DRBD never sees what is still in the page cache."),
    }


def _report_protocol_a(watch: Watch) -> Facts:
    return {"a_loses": _describe_loss(watch.measured[0], "The send queue dies with its node.")}


def draw(*clients: Orders) -> Picture:
    """Draw one lane for each client, with its acknowledged orders up to the power cut."""
    client_lanes = []
    for client in clients:
        events = []
        for number, sent_at in client.sent.items():
            events.append((sent_at, "lost" if number in client.lost else "stored"))
        _, last_fate = events[-1]
        events.append((client.cut, last_fate))  # so that the lane reaches the power cut
        client_lanes.append(lanes.Lane(repr(client), lanes.shift_to_zero(client.cut, events)))
    sentence = f"Orders before a power cut. {'; '.join(map(repr, clients))}."
    return lanes.draw_lanes(
        sentence, client_lanes, {"stored": lanes.GOOD_COLOUR, "lost": BAD}, "the power cut"
    )


def _draw_all_orders(watch: Watch) -> Picture:
    return draw(*CLIENTS.results(watch).values())


def _bring_back(node: Node) -> None:
    if problem := shop.bring_back(node):
        print(problem)


# -- only replication fails ------------------------------------------------------------------------


@contextmanager
def _judge_old_copy(watch: Watch[Node]) -> Iterator[None]:
    yield
    watch.measured = could_take_over(pair.get_peer(watch.prepared))


def _report_promotion(watch: Watch) -> Facts:
    why = "Only a constraint can tell pacemaker that this copy is old."
    return {"promoted": Fact("Would the old copy be promoted?", watch.measured, why)}


@contextmanager
def _await_resync(watch: Watch) -> Iterator[None]:
    yield
    drbd.await_resync(watch.lab[1])
    wait_for_server(watch.lab)


EXPERIMENTS = {
    "hang": Look(_prepare_hang, during=_follow_hang, facts=_report_hang),
    "protocol C": Look(
        _power_on_both, during=partial(_place_orders, [SAFE, FAST]), facts=_report_protocol_c
    ),
    "protocol A": Look(
        _prepare_protocol_a,
        continues=True,
        during=partial(_place_orders, [SAFE]),
        facts=_report_protocol_a,
        picture=_draw_all_orders,
    ),
    "power back": power_on("OLD_PRIMARY", _bring_back),
    "replication fails": Look(
        _power_on_both,
        during=_judge_old_copy,
        facts=_report_promotion,
        noted=True,
        undo=delete_rules,
    ),
    "replication fails again": Look(_power_on_both, noted=True, undo=delete_rules),
    "reconnect": Look(during=_await_resync, continues=True),
}
