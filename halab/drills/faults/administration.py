"""What an administrator does to a cluster. It is no fault, but it is undone in the same way."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from halab.drills.heal import run_with_quorum
from halab.drills.measure import SERVICE
from halab.drills.node_repair import repair_after
from halab.lab.node import Node

if TYPE_CHECKING:
    from halab.lab.lab import Lab


@contextmanager
def standby(node: Node) -> Iterator[None]:
    """Put the node in standby: it stays a member and runs no resources."""
    with repair_after(node):
        try:
            node.check_output("crm_standby --node %s --update on", node.name)
            yield
        finally:
            run_with_quorum(node.lab, "crm_standby --node %s --delete", node.name)


@contextmanager
def maintenance(what: Lab | Node) -> Iterator[None]:
    """Put the cluster, or one node, in maintenance.

    Resources run on, and nothing is monitored or started."""
    if isinstance(what, Node):
        lab = what.lab
        attribute = f"--node {what.name} --name maintenance"
    else:
        lab = what
        attribute = "--type crm_config --name maintenance-mode"
    try:
        run_with_quorum(lab, f"crm_attribute {attribute} --update true")
        yield
    finally:
        run_with_quorum(lab, f"crm_attribute {attribute} --delete")


@contextmanager
def moved(node: Node, resource: str = SERVICE[-1]) -> Iterator[None]:
    """Move the resource away from this node.

    Afterwards it may run there again, but stays where it is."""
    try:
        run_with_quorum(node.lab, "crm_resource --ban --resource %s --node %s", resource, node.name)
        yield
    finally:
        run_with_quorum(node.lab, "crm_resource --clear --resource %s", resource)
