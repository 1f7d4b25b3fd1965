"""Faults of the network and of the virtual IP.

Faults of the network act on the lab host's end of the cables (`halab.host.network`), where a node
can neither see nor undo them.
"""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Literal

from halab.access.addresses import Sight
from halab.cluster import pacemaker
from halab.core.errors import MachineLacks, UsageError
from halab.drills.heal import run_with_quorum
from halab.drills.node_repair import remove_address, repair_after
from halab.drills.recovery import find_address_resource
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


@contextmanager
def partition(
    lab: Lab, nodes: Iterable[Node], ways: Literal["both", "in", "out"] = "both"
) -> Iterator[None]:
    """Cut these nodes off from the others; both sides still reach the lab host.

    Args:
        lab: the lab of the nodes.
        nodes: the nodes on one side.
        ways: `in`: these nodes receive nothing from the others; `out`: the others receive nothing
            from them; `both`: both.

    Packets are dropped, not rejected: a rejection is an answer, and a dead network gives none.
    Raises UsageError if one of the sides is empty, or for another value of `ways`."""
    cut = list(nodes)
    inside = [node.name for node in cut]
    outside = [node.name for node in lab if node.name not in inside]
    if not inside or not outside:
        raise UsageError(
            "a partition needs nodes on both sides, here it is "
            f"{', '.join(inside) or 'none'} against {', '.join(outside) or 'none'}"
        )
    outwards, inwards = (inside, outside), (outside, inside)
    directions = {"both": [outwards, inwards], "out": [outwards], "in": [inwards]}
    if ways not in directions:
        raise UsageError(f'unknown ways "{ways}"', fix="ways is both, in or out")
    with ExitStack() as stack:
        for node in cut:
            stack.enter_context(repair_after(node))
        stack.enter_context(lab.network.dropping(*directions[ways]))
        yield


@contextmanager
def cable_pulled(node: Node) -> Iterator[None]:
    """Pull the node's cable: it has no carrier and reaches nobody, not even the lab host.

    A node that is fenced meanwhile comes back with a cable that has a carrier and leads nowhere."""
    network = node.lab.network
    with repair_after(node), network.dropping(([node.name], []), ([], [node.name])):
        network.switch(node.name, on=False)
        yield


@contextmanager
def disturbed(node: Node, *, loss: float = 0, delay: float = 0) -> Iterator[None]:
    """Lose `loss` percent of the packets that the node receives, and delay the rest by `delay` ms.

    tc-netem(8) does it.

    If the machine's kernel has no netem, and the node has a kernel of its own, what the node sends
    is disturbed instead. Raises MachineLacks if neither kernel has netem."""
    with repair_after(node), ExitStack() as stack:
        try:
            stack.enter_context(node.lab.network.disturbed(node.name, loss, delay))
        except MachineLacks as lacks:
            added = node.run(
                "modprobe -q sch_netem; tc qdisc add dev eth0 root netem loss %s%% delay %sms",
                loss,
                delay,
            )
            if not added.ok:
                fix = "modprobe sch_netem, or nodes with a kernel of their own"
                raise MachineLacks(lacks.expected, lacks.seen, fix) from None
            stack.callback(node.run, "tc qdisc del dev eth0 root netem")
        yield


@contextmanager
def address_removed(node: Node) -> Iterator[None]:
    """Delete the virtual IP on its holder by hand.

    The cluster notices at its next monitor, or when the block ends.

    Raises UsageError if the node does not hold it."""
    if not _holds(node):
        raise UsageError(
            f"{node.name} does not hold {node.lab.virtual_ip}", fix="lab.holder() names the holder"
        )
    try:
        with repair_after(node):
            remove_address(node)
            yield
    finally:
        # A cluster that has noticed is left to finish its work. A refresh between its stop and its
        # start would make it forget where the resource was, and stickiness counts only where it
        # knows that a resource runs (Pacemaker Explained, "Resource Meta-Attributes").
        if set(node.lab.holders().values()) == {Sight.NOT_HELD} and pacemaker.idle(node):
            run_with_quorum(
                node.lab, "crm_resource --refresh --resource %s", find_address_resource(node)
            )


@contextmanager
def address_added(node: Node) -> Iterator[None]:
    """Add the virtual IP by hand to a node that does not hold it. Raises UsageError if it does."""
    address = node.lab.virtual_ip
    if _holds(node):
        raise UsageError(f"{node.name} already holds {address}", fix="choose another node")
    try:
        with repair_after(node):
            prefix = node.lab.settings.subnet.prefixlen
            node.check_output("ip addr add %s dev eth0", f"{address}/{prefix}")
            yield
    finally:
        if node.lab.where(find_address_resource(node)) != node.name:
            remove_address(node)


def _holds(node: Node) -> bool:
    return str(node.lab.virtual_ip) in (node.seen_addresses or {})
