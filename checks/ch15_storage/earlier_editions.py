"""What only the notebooks up to 0.6.0 use."""

import time
from dataclasses import dataclass

from halab.core import _steps
from halab.core.errors import StudentError
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import pair
from ..common.crash_test import happens
from ..common.pair import members
from . import drbd, shop, timing
from .experiments import BOOT, DELAY, after_a_hang, before_a_hang
from .shop import FAST, SAFE, Orders, could_take_over, serving

#: Seconds of orders before a cut. Linux writes data back once it is 30 s old.
DURATION = 40


@dataclass(frozen=True)
class Hang:
    """`seconds`: from the crash until the other node counted the hung one as off."""

    returned: bool
    seconds: float | None


def hang(lab: Lab) -> Hang:
    """Crash the kernel of the second node. Nobody touches its power, unless it stays hung."""
    boot, victim = before_a_hang(lab), lab[2]
    _steps.say(f"crashing the kernel of {victim.name}")
    victim.check_output("sync; sysctl -q kernel.panic=0")
    crash = "sleep 1; echo c > /proc/sysrq-trigger"  # the command itself must still return
    victim.check_output("setsid -f sh -c %s > /dev/null 2>&1", crash)
    return Hang(*after_a_hang(lab, boot, time.monotonic() + 1))


def trial(lab: Lab, *, without_fsync: bool = False) -> list[Orders]:
    """Cut the power of the primary while orders come in, count them, and bring that node back.

    One client's orders are synced. With `without_fsync`, there is a second one whose are not.
    """
    for node in members(lab):
        node.start()  # an interrupted trial has left one off
    server = serving(lab)
    try:
        return shop.cut_power(server, [SAFE, FAST] if without_fsync else [SAFE], DURATION, DELAY)
    finally:
        # The node that boots reads its file, and DRBD joins only equal protocols.
        pair.other(server).run("drbdadm adjust %s", drbd.NAME)
        if problem := shop.bring_back(server):
            print(problem)


def stale_copy_could_win(lab: Lab) -> bool:
    """Cut replication, and place an order. Returns whether the secondary could still take over."""
    spare = pair.other(serving(lab))
    with shop.replication_cut(lab):
        if not shop.order(lab, SAFE, "without a copy", shop.STEP):
            raise StudentError("the service acknowledges an order", "it does not", "pcs status")
        could = could_take_over(spare)
    serving(lab)
    return could


@dataclass(frozen=True)
class _Cut:
    """After a cut link: the node that had served, those that were reset, and a client's orders."""

    server: str
    reset: list[str]
    orders: Orders

    def __repr__(self) -> str:
        return f"primary: {self.server}; reset: {', '.join(self.reset) or 'no node'}; {self.orders}"


def _require_handlers(server: Node) -> None:
    """Without them, the drill could leave a split brain that no exercise repairs."""
    problem = timing.handler_problem(server)
    if drbd.options(server).get("fencing") != "resource-and-stonith":
        problem = "its fencing policy lets writes go on"
    elif "fence-peer" not in server.run("drbdadm dump all").stdout:
        problem = "it has no fence handler"
    elif not could_take_over(pair.other(server)):
        problem = "the other node could not take over"
    if problem:
        expected = f"{server.name} holds its writes back until the race is decided"
        raise StudentError(expected, problem, 'solve the exercise "handlers" first')


def cut_link(lab: Lab) -> _Cut:
    """Cut corosync and replication while orders come in. Both nodes still reach the shared disk."""
    server = serving(lab)
    _require_handlers(server)
    spare, client = pair.other(server), Orders(SAFE, drbd.options(server).get("protocol", "?"))
    boots = {node: node.check_output(f"sync; {BOOT}") for node in members(lab)}

    def reset() -> list[str]:
        lab.close()  # a connection from before a reset would hang
        up = [node for node in boots if node.answers]
        return [node.name for node in up if node.check_output(BOOT, timeout=5) != boots[node]]

    def decided() -> bool:
        count = len(reset())
        return count == 2 or (count == 1 and shop.order(lab, SAFE, "after the race", 5))

    with client.placed(lab):
        if not happens(lambda: client.sent, "http"):
            raise StudentError("the service acknowledges orders", "it does not", "pcs status")
        _steps.say(f"cutting the link while {server.name} serves")
        with lab.network.dropping(([server.name], [spare.name]), ([spare.name], [server.name])):
            happens(decided, shop.STEP, patience=shop.STEP, every=10 * shop.EVERY)
    _steps.say("the link is back; waiting for both nodes")
    client.compare_with(serving(lab))
    return _Cut(server.name, reset(), client)
