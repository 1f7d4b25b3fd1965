"""The first sentences of the exam's verdicts. Each puts its evidence into words, and adds none."""

from typing import Any

from halab.grading.expect import describe, listed
from halab.lab.node import Node

from ..common.facts import STARTS_APACHE, search_boot_scripts
from .chapter_09 import Specification

#: What is wrong with a resource that the cluster lacks.
NO_SUCH_RESOURCE = "no such resource"


def unmet(item: int, seen: str) -> str:
    """A sentence for a clause that says what happened."""
    return f"Item {item} is not met: {seen.rstrip('.')}."


def cluster(node: str, seen: dict[str, object], want: dict[str, object]) -> str:
    """The first difference in a node's view of the cluster."""
    texts = {
        "name": "On {node}, the cluster's name is `{seen}` instead of `{want}`.",
        "nodes ready": "{node} sees {seen} of {want} nodes ready to run resources.",
        "votes for quorum": "On {node}, the votes needed for quorum are {seen} instead of {want}.",
        "stops without quorum": "{node} would keep its resources running without quorum.",
    }
    key = next(key for key in texts if seen[key] != want[key])
    value = "unknown" if seen[key] is None else seen[key]
    return texts[key].format(node=node, seen=value, want=want[key])


def identity(where: str, seen: dict[str, object], name: str) -> str:
    """`where` begins the sentence."""
    if not seen["name"]:
        return f"{where}, the cluster has no name, but it must be called `{name}`."
    if seen["name"] != name:
        return f"{where}, the cluster's name is `{seen['name']}` instead of `{name}`."
    return f"{where}, not every node has one vote (found: {describe(seen['votes of a node'])})."


def resource(name: str, wrong: str) -> str:
    """What is wrong with one of the two resources."""
    if wrong == NO_SUCH_RESOURCE:
        return f"The cluster has no resource called `{name}`."
    return f"The resource `{name}` exists, but {wrong}."


def page(seen: dict[str, Any], spec: Specification) -> str:
    """The first thing that is missing on the way from the address to the page."""
    holders, servers = seen["the address is on"], seen["the cluster runs Apache on"]
    if not holders:
        return f"No node holds the address {spec.address}."
    if len(holders) > 1:
        return f"{listed(holders)} hold the address {spec.address} at the same time."
    holds = f"{holders[0]} holds the address"
    if holders[0] not in servers:
        return f"{holds}, but the cluster runs Apache on {listed(servers or ['no node'])}."
    names = seen.get("the page names")
    if names and names != holders:
        return f"{holds}, but the page names {listed(names)}."
    return f"{holds} and runs Apache, but {spec.url} gives no page that names this node."


def stray(node: Node, _: object) -> str:
    """An Apache that does not follow the address."""
    if starters := search_boot_scripts(node, STARTS_APACHE):
        return f"On {node.name}, {starters[0]} starts Apache at boot, wherever the address is."
    return f"Apache runs on {node.name}, which does not have the address."
