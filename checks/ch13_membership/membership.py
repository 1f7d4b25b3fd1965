"""The state that chapter 13 ends in: two members, and the vote of their quorum device."""

from halab.access.http import ask
from halab.cluster import pacemaker
from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import quorum_device


def members(lab: Lab) -> tuple[Node, ...]:
    """Return the members at the end of the chapter: all nodes but the second, the device."""
    return tuple(node for node in lab if node.number != 2)


def read_votes(node: Node) -> str:
    """Return the votes that a node counts, and those that it expects: `2 of 3`."""
    return quorum_device.parse_votes(quorum_device.run_quorumtool(node))


def format_all_votes(lab: Lab) -> str:
    """Return what `read_votes` gives when the members and the device are all there."""
    return f"{len(lab.nodes)} of {len(lab.nodes)}"


def find_vote_problem(node: Node) -> str:
    """Say why a member does not count the vote of the second node's server; empty if it does."""
    return quorum_device.find_vote_problem(node, node.lab[2], format_all_votes(node.lab))


def missing(lab: Lab) -> dict[str, object]:
    """Return what the members lack; empty if they are ready, serve, and count the device."""
    names = tuple(node.name for node in members(lab))
    lacks: dict[str, object] = {}
    for node in members(lab):
        if (counted := read_votes(node)) != format_all_votes(lab):
            lacks[f"votes on {node.name}"] = counted
        elif (ready := pacemaker.status(node).ready) != names:
            lacks[f"ready, as {node.name} sees it"] = ready
    if not lacks and not ask(f"http://{lab.virtual_ip}/", 2):
        lacks["the page"] = None
    return lacks


def until_whole(lab: Lab) -> None:
    """Wait until nothing is missing, and the cluster is idle."""
    eventually(
        lambda: missing(lab) or ("" if pacemaker.idle(lab[1]) else "the cluster is busy"),
        lambda lacks: not lacks,
        within="election",
        every=0.5,
        retry=(HalabError,),
        what="both members are ready, and count the vote of the device",
    )
