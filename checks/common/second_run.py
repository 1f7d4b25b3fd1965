"""Where a chapter or its drill begins, also if its cell has run before or was interrupted."""

from halab.core.errors import HalabError
from halab.drills import faults, until
from halab.drills.node_repair import status_if_healthy
from halab.lab.lab import Lab
from halab.lab.node import Node

#: A pacemaker that has no DC yet would wait for one before it ends.
END_PACEMAKER = """systemctl is-active --quiet pacemaker || exit 0
systemctl stop --no-block pacemaker; systemctl kill --signal=KILL pacemaker
systemctl stop pacemaker; systemctl reset-failed pacemaker; true"""


def serving(lab: Lab) -> Node:
    """Return the node that holds the address, once the cluster is whole and idle."""
    # Healing takes seconds even if nothing is broken, so a first run must not pay for it.
    if not _is_whole(lab):
        faults.heal(lab, settings=False)  # a constraint may be an exercise's to remove
    until.idle(lab.nodes[0])
    return lab.node(until.held(lab))


def spare(lab: Lab) -> Node:
    """Return the last node that does not hold the address, once the cluster is whole and idle."""
    home = serving(lab)
    return next(node for node in reversed(lab.nodes) if node is not home)


def _is_whole(lab: Lab) -> bool:
    """Whether one node holds the address, and each sees all nodes ready and no failure."""
    if any(node.state != "running" for node in lab) or not lab.holder():
        return False
    try:
        views = lab.each(status_if_healthy).values()
    except HalabError:
        return False
    names = tuple(node.name for node in lab)
    return all(view.ready == names and not view.failures for view in views)
