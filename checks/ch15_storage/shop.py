"""The drills that break chapter 15's cluster while a client places orders in its shop.

A grading stores the results of `lose_the_primary` and `cut_replication` under these names.
"""

import re
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from http.client import HTTPConnection, HTTPException
from threading import Event, Thread

from halab.access import network_guard
from halab.cluster import fencing, pacemaker, scheduler
from halab.core import progress_events
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually, seconds
from halab.drills.drill_notes import record_undo
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import drill_progress, pair, promotions
from ..common.crash_test import wait_for
from ..common.drill_steps import Verdicts, drop_packets
from . import drbd

DISK, FILES, ADDRESS, SERVICE = "Disk", "Files", "ClusterIP", "Orders"
#: The two files that a request can name for its order. The service syncs only `SAFE` to the disk.
SAFE, FAST = "orders", "fast"
#: Seconds between two polls. Each takes processor time from an emulated machine.
EVERY = 1
#: Seconds that a step may take: DRBD's fence handler waits for up to 90 s by default.
STEP = 150
#: Seconds in which an emulated node usually takes over, before they are scaled.
USUAL = 30
#: Lets replication leave a node late. The queue is in that node, and so it dies with it (tc(8)).
DELAY = f"""set -e; tc qdisc replace dev eth0 root handle 1: prio bands 4
tc qdisc replace dev eth0 parent 1:4 netem delay %sms
for end in sport dport; do
    tc filter add dev eth0 parent 1: protocol ip u32 match ip $end {drbd.PORT} 0xffff flowid 1:4
done"""
NO_DELAY = "tc qdisc del dev eth0 root"


#: What we see of a node that cannot take over, because it cannot fence its peer.
UNFENCED = "its fencing fails again and again"


def missing(lab: Lab) -> dict[str, object]:
    """Return what the cluster lacks; empty if one node serves, and the other has an equal copy."""
    lacks = pair.missing(lab)
    if not lacks and (problem := drbd.read_state(lab[1]).problem):
        lacks[f"DRBD on {lab[1].name}"] = problem
    return lacks


def until_ready(lab: Lab) -> None:
    """Wait until both nodes are ready, and the cluster is idle."""
    names = tuple(node.name for node in pair.members(lab))
    eventually(
        lambda: pacemaker.status(lab[1]).ready,
        lambda ready: ready == names and pacemaker.idle(lab[1]),
        within=STEP,  # sbd may delay a start by up to 90 s
        every=EVERY,
        retry=(HalabError,),
        what="both nodes are ready",
    )


def is_whole(lab: Lab) -> bool:
    return not missing(lab) and pacemaker.idle(lab[1])


def _retry_after_resync(lab: Lab, condition: Callable[[], bool]) -> bool:
    """Wait for a resync in progress, and tell whether `condition` holds then.

    Callers use this after their deadline, because a copy that catches up late is slow, not wrong.
    """
    with suppress(HalabError):
        if lab[1].run("drbdadm cstate %s", drbd.NAME).stdout.startswith(("Sync", "Connected")):
            drbd.await_resync(lab[1])
            return wait_for(condition, "resource", every=EVERY)
    return False


def wait_for_server(lab: Lab) -> Node:
    """Wait until nothing is missing, and return the node that serves."""
    eventually(
        lambda: missing(lab),
        lambda lacks: not lacks,
        within="election",
        every=EVERY,
        retry=(HalabError,),
        what="one node serves, and the other one has an equal copy",
    )
    return pair.wait_for_server(lab)


# -- the client ------------------------------------------------------------------------------------


def place_order(lab: Lab, file: str, text: str, patience: float) -> bool:
    """Place one order. Returns whether the service has acknowledged it."""
    network_guard.require_reachable(lab.virtual_ip)
    client = HTTPConnection(str(lab.virtual_ip), timeout=patience)
    try:
        client.request("POST", f"/{file}", text)
        return client.getresponse().status == 200
    except OSError, HTTPException:
        return False
    finally:
        client.close()


@dataclass
class Orders:
    """The orders of one client, which go to one `file` while DRBD runs with one `protocol`.

    `sent` has number -> time for each acknowledged order, and `lost` the numbers of those that the
    other node lacks. `cut` is the time of the power cut, and `client` a random name for the client.
    """

    file: str
    protocol: str
    sent: dict[int, float] = field(default_factory=dict)
    lost: set[int] = field(default_factory=set)
    cut: float = 0
    client: str = field(default_factory=lambda: secrets.token_hex(4))

    @property
    def way(self) -> str:
        """How these orders reach the other node."""
        return f"protocol {self.protocol}, {'with' if self.file == SAFE else 'without'} fsync"

    def __repr__(self) -> str:
        return f"{self.way}: {len(self.lost)} of {len(self.sent)} acknowledged orders lost"

    @contextmanager
    def keep_placing(self, lab: Lab) -> Iterator[None]:
        """Place one order after the other while the block runs."""
        ended = Event()

        def place() -> None:
            number = 0
            while not ended.wait(0.1):
                number, began = number + 1, time.monotonic()
                if place_order(lab, self.file, f"{self.client}-{number}", 10):
                    self.sent[number] = began

        thread = Thread(target=place, daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def compare_with(self, node: Node) -> None:
        """Set `lost` from the file on this node. We read the file, because the service may lie."""
        text = node.run("grep -a -o %s %s", f"{self.client}-[0-9]*$", f"{drbd.FOLDER}/{self.file}")
        self.lost = set(self.sent) - set(map(int, re.findall(r"-(\d+)", text.stdout)))


# -- the power fails -------------------------------------------------------------------------------


def cut_power(server: Node, files: list[str], duration: float, delay: int = 0) -> list[Orders]:
    """Place orders for `duration` seconds, and cut the power. The node stays off."""
    with place_orders(server, files, delay) as clients:
        Event().wait(duration)
        progress_events.report_step(f"cutting the power of {server.name}")
        server.power_off()
    return clients


@contextmanager
def place_orders(server: Node, files: list[str], delay: int) -> Iterator[list[Orders]]:
    """Place orders while the block cuts the power, and then count them on the other node.

    `delay` holds replication back, in ms. Raises StudentError.
    """
    lab, heir = server.lab, pair.get_peer(server)
    clients = [Orders(file, drbd.read_options(server).get("protocol", "?")) for file in files]
    server.check_output("sync")  # the cut must not take the student's last changes
    since = fencing.read_clock(heir)
    progress_events.report_step(f"placing orders on {server.name}")
    with ExitStack() as stack:
        if delay:
            stack.enter_context(record_undo(server, NO_DELAY))
            stack.callback(_remove_delay, server)
            server.check_output(DELAY, delay)
        for client in clients:
            stack.enter_context(client.keep_placing(lab))
        if not wait_for(lambda: all(client.sent for client in clients), "http"):
            raise StudentError("the service acknowledges orders", "it does not")
        yield clients
        cut = time.monotonic()
    if server.state == "running":
        raise StudentError(f"the cell cuts the power of {server.name}", "it still runs")
    _await_takeover(heir, since)
    drill_progress.report_elapsed(cut, f"{heir.name} serves")
    for client in clients:
        client.cut = cut
        client.compare_with(heir)


def _await_takeover(heir: Node, since: float) -> None:
    """Wait until `heir` serves. Raises StudentError if it does not.

    A cluster that cannot fence tries again and again, so we give up after its third failure.
    """
    problem = "it does not serve"

    def serves() -> bool:
        return pair.fetch_page(heir.lab) == heir.name

    def is_decided() -> bool:
        nonlocal problem
        if serves():
            problem = ""
            return True
        events = fencing.read_history(heir, since)
        failures = [event for event in events if event.status == "failed"]
        if len(failures) > 2:
            problem = UNFENCED
            return True
        return False

    # At first, only the client asks: a command on an emulated node would slow its takeover down.
    if wait_for(serves, USUAL, patience=STEP, every=EVERY):
        return
    wait_for(is_decided, STEP, every=EVERY)
    if problem:
        raise StudentError(f"{heir.name} takes over", problem, "pcs status")


def _remove_delay(server: Node) -> None:
    """Remove the delay of replication, if an interrupted drill has left the node running."""
    if server.state == "running":
        server.run(NO_DELAY)


def bring_back(node: Node) -> str:
    """Power on the node that does not serve. Returns what went wrong; empty if nothing did."""
    progress_events.report_step(f"{node.name} boots, and catches up")
    node.start()
    node.wait_for_ssh()
    double_mounts = []

    def has_joined() -> bool:
        if (mounted := drbd.list_mounts(node)) and drbd.list_mounts(pair.get_peer(node)):
            double_mounts.append(
                f"after its boot, {node.name} mounted {mounted[0]}, as did the other node"
            )
        return bool(double_mounts) or is_whole(node.lab)

    joined = wait_for(has_joined, STEP, patience=STEP, every=4 * EVERY)
    if not (joined or _retry_after_resync(node.lab, has_joined)):
        return f"after its boot, {node.name} did not get an equal copy and join the cluster"
    return double_mounts[0] if double_mounts else ""


@dataclass(frozen=True)
class PowerCut(Verdicts):
    """What went wrong at a power cut, and whether that was a loss of orders or a failed fencing."""

    has_lost_orders: bool = False
    is_unfenced: bool = False


def lose_the_primary(lab: Lab) -> PowerCut:
    """Cut the primary's power while a client places orders, and bring that node back.

    Return what went wrong in the failover, and what went wrong when the node came back.
    """
    server = wait_for_server(lab)
    has_lost_orders = is_unfenced = False
    try:
        (client,) = cut_power(server, [SAFE], 3)
        has_lost_orders = bool(client.lost)
        failover_problem = repr(client) if client.lost else ""
        if not failover_problem and not place_order(
            lab, SAFE, "after the failover", seconds("http")
        ):
            failover_problem = "after the failover, the service acknowledges no order"
    except StudentError as error:
        failover_problem, is_unfenced = error.one_line, error.seen == UNFENCED
    finally:
        rejoin_problem = bring_back(server) if server.state != "running" else ""
    # `cut_replication` shows that the other node may be promoted again. Ask that of this one, too.
    if not (
        failover_problem
        or rejoin_problem
        or wait_for(lambda: could_take_over(server), "daemon", every=EVERY)
    ):
        rejoin_problem = f"{server.name} has an equal copy again, but would not be promoted"
    return PowerCut(failover_problem, rejoin_problem, has_lost_orders, is_unfenced)


# -- only replication fails ------------------------------------------------------------------------


def could_take_over(spare: Node) -> bool:
    """Tell whether the cluster would promote this node's copy if the other node died now."""
    if drbd.read_state(spare).disk != "UpToDate":
        return False
    lost = ("--quorum", "true", "--node-fail", pair.get_peer(spare).name)
    # The score in the CIB may be old. The agent renews it when it hears of the loss.
    cib = promotions.copy_with_primary(pacemaker.cib(spare), spare.name, DISK)
    graph = scheduler.compute_graph(spare, cib, *lost)
    return (DISK, "promote") in promotions.index_steps(graph)


@contextmanager
def drop_replication(lab: Lab) -> Iterator[None]:
    """Drop DRBD's packets. Those of corosync still arrive."""
    with ExitStack() as stack:
        for node in pair.members(lab):
            for end in ("sport", "dport"):
                stack.enter_context(drop_packets(node, f"tcp {end} {drbd.PORT}"))
        yield


def cut_replication(lab: Lab) -> Verdicts:
    """Place an order that only the primary can store, and see whether the old copy could win."""
    spare, cut_problem = pair.get_peer(wait_for_server(lab)), ""
    progress_events.report_step("cutting replication, and placing an order")
    with drop_replication(lab):
        if not place_order(lab, SAFE, "without a copy", max(STEP, seconds(STEP) / 2)):
            cut_problem = "without its peer, the primary acknowledges no order"
        elif could_take_over(spare):
            cut_problem = f"an order was acknowledged, and {spare.name} could take over without it"
    progress_events.report_step("replication is back; waiting for the copy")
    whole = partial(is_whole, lab)
    if not (wait_for(whole, "resource", every=EVERY) or _retry_after_resync(lab, whole)):
        return Verdicts(cut_problem, f"when the link was back, {spare.name} got no equal copy")
    if not wait_for(lambda: could_take_over(spare), "daemon", every=EVERY):
        return Verdicts(cut_problem, f"{spare.name} has an equal copy, but would not be promoted")
    return Verdicts(cut_problem)
