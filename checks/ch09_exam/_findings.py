"""The first sentence for each failed check of the exam.

A sentence only puts into words what the check has seen, because an exam gives no advice.
"""

from typing import Any

from halab.grading.expect import describe, listed
from halab.lab.node import Node

from ..common.facts import STARTS_APACHE, search_boot_scripts
from .chapter_09 import Specification

#: What is wrong with a resource that the cluster lacks.
NO_SUCH_RESOURCE = "no such resource"


def describe_unmet_item(item: int, clause: str) -> str:
    """Say that an item of the specification is not met. `clause` says what happened."""
    return f"Item {item} is not met: {clause.rstrip('.')}."


def describe_cluster(node: str, view: dict[str, object], want: dict[str, object]) -> str:
    """Describe the first difference between a node's view of the cluster and the wanted one."""
    texts = {
        "name": "On {node}, the cluster's name is `{seen}` instead of `{want}`.",
        "nodes ready": "{node} sees {seen} of {want} nodes ready to run resources.",
        "votes for quorum": "On {node}, the votes needed for quorum are {seen} instead of {want}.",
        "stops without quorum": "{node} would keep its resources running without quorum.",
    }
    key = next(key for key in texts if view[key] != want[key])
    value = "unknown" if view[key] is None else view[key]
    return texts[key].format(node=node, seen=value, want=want[key])


def describe_identity(where: str, identity: dict[str, object], name: str) -> str:
    """Describe a wrong cluster name, or else wrong votes. `where` begins the sentence."""
    if not identity["name"]:
        return f"{where}, the cluster has no name, but it must be called `{name}`."
    if identity["name"] != name:
        return f"{where}, the cluster's name is `{identity['name']}` instead of `{name}`."
    return f"{where}, not every node has one vote (found: {describe(identity['votes of a node'])})."


def describe_resource(name: str, wrong: str) -> str:
    """Say what is wrong with one of the two resources."""
    if wrong == NO_SUCH_RESOURCE:
        return f"The cluster has no resource called `{name}`."
    return f"The resource `{name}` exists, but {wrong}."


def describe_page(view: dict[str, Any], spec: Specification) -> str:
    """Describe the first thing that is missing on the way from the address to the page."""
    holders, servers = view["the address is on"], view["the cluster runs Apache on"]
    if not holders:
        return f"No node holds the address {spec.address}."
    if len(holders) > 1:
        return f"{listed(holders)} hold the address {spec.address} at the same time."
    holds = f"{holders[0]} holds the address"
    if holders[0] not in servers:
        return f"{holds}, but the cluster runs Apache on {listed(servers or ['no node'])}."
    names = view.get("the page names")
    if names and names != holders:
        return f"{holds}, but the page names {listed(names)}."
    return f"{holds} and runs Apache, but {spec.url} gives no page that names this node."


def describe_stray_apache(node: Node, _: object) -> str:
    """Describe an Apache that runs, or starts at boot, on a node without the address."""
    if starters := search_boot_scripts(node, STARTS_APACHE):
        return f"On {node.name}, {starters[0]} starts Apache at boot, wherever the address is."
    return f"Apache runs on {node.name}, which does not have the address."
