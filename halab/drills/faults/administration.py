"""What an administrator does to a cluster. It is no fault, but it is undone in the same way."""

from collections.abc import Iterator
from contextlib import contextmanager

from halab.drills.drill_notes import record_undo
from halab.drills.heal import run_with_quorum
from halab.drills.measure import SERVICE
from halab.drills.node_repair import repair_after
from halab.lab.node import Node
lazy from halab.lab.lab import Lab


@contextmanager
def standby(node: Node) -> Iterator[None]:
    """Put the node in standby: it stays a member and runs no resources."""
    with repair_after(node), undone_with_quorum(node, "crm_standby --node %s --delete", node.name):
        node.check_output("crm_standby --node %s --update on", node.name)
        yield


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
    with undone_with_quorum(lab.nodes[0], f"crm_attribute {attribute} --delete"):
        run_with_quorum(lab, f"crm_attribute {attribute} --update true")
        yield


@contextmanager
def moved(node: Node, resource: str = SERVICE[-1]) -> Iterator[None]:
    """Move the resource away from this node.

    Afterwards it may run there again, but stays where it is."""
    # `crm_resource --clear` would remove the student's bans and moves, too.
    ban = f'<rsc_location id="cli-ban-{resource}-on-{node.name}"/>'
    with undone_with_quorum(node, "cibadmin --delete --xml-text %s", ban):
        run_with_quorum(node.lab, "crm_resource --ban --resource %s --node %s", resource, node.name)
        yield


@contextmanager
def preferred(node: Node, resource: str) -> Iterator[None]:
    """Let the resource run on this node if it can, whatever it prefers otherwise."""
    start = '<rsc_location id="halab-drill"'
    with undone_with_quorum(node, "cibadmin --delete --xml-text %s", f"{start}/>"):
        constraint = f'{start} rsc="{resource}" node="{node.name}" score="INFINITY"/>'
        run_with_quorum(node.lab, "cibadmin --create --scope constraints --xml-text %s", constraint)
        yield


@contextmanager
def undone_with_quorum(node: Node, command: str, *args: object) -> Iterator[None]:
    """Run a command after the block, even after a kill, on any node that has quorum then."""
    with record_undo(node, command, *args):
        try:
            yield
        finally:
            run_with_quorum(node.lab, command, *args)
