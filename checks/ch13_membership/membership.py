"""The two members at the end of the chapter, and the vote of their device."""

from halab.access.http import ask
from halab.cluster import pacemaker
from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import quorum_device


def members(lab: Lab) -> tuple[Node, ...]:
    """The nodes that are members at the end of the chapter. The second one is the device."""
    return tuple(node for node in lab if node.number != 2)


def votes(node: Node) -> str:
    """The votes that a node counts, and those that it expects: `2 of 3`."""
    return quorum_device.parse_votes(quorum_device.quorum(node))


def all_votes(lab: Lab) -> str:
    """What `votes` says when the members and the device are there."""
    return f"{len(lab.nodes)} of {len(lab.nodes)}"


def vote_problem(node: Node) -> str:
    """Why a member does not count the vote of the second node's server; empty if it does."""
    return quorum_device.vote_problem(node, node.lab[2], all_votes(node.lab))


def missing(lab: Lab) -> dict[str, object]:
    """What the members lack; empty if they are ready, serve the page, and count the device."""
    names = tuple(node.name for node in members(lab))
    lacks: dict[str, object] = {}
    for node in members(lab):
        if (seen := votes(node)) != all_votes(lab):
            lacks[f"votes on {node.name}"] = seen
        elif (ready := pacemaker.status(node).ready) != names:
            lacks[f"ready, as {node.name} sees it"] = ready
    if not lacks and not ask(f"http://{lab.virtual_ip}/", 2):
        lacks["the page"] = None
    return lacks


def until_whole(lab: Lab) -> None:
    """Wait until nothing is missing, and the cluster is idle."""
    eventually(
        lambda: missing(lab) or ("" if pacemaker.idle(lab[1]) else "the cluster is busy"),
        lambda seen: not seen,
        within="election",
        every=0.5,
        retry=(HalabError,),
        what="both members are ready, and count the vote of the device",
    )
