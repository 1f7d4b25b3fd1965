"""Faults of a whole node, and of its daemons. Each lasts until the end of its block.

    >>> with power_cut(node):
    ...     print(node.state)
    shut off
    >>> print(node.state)
    running

The node is also repaired if the block raises, or if you interrupt it.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from halab.core.errors import LabError, make_unknown_name_error
from halab.drills.node_repair import DAEMONS, repair_after
lazy from halab.lab.node import Node


@contextmanager
def power_cut(node: Node) -> Iterator[None]:
    """Cut the node's power; it comes back at the end."""
    with repair_after(node):
        node.power_off()
        yield


@contextmanager
def paused(node: Node, daemon: str | None = None) -> Iterator[None]:
    """Suspend the whole node (its clock stops), or stop one daemon with SIGSTOP (signal(7))."""
    pids = _find_pids(node, daemon) if daemon else ""
    with repair_after(node):
        if pids:
            node.check_output(f"kill -STOP {pids}")
        else:
            node.suspend()
        yield


@contextmanager
def killed(node: Node, daemon: str) -> Iterator[None]:
    """Kill a daemon with SIGKILL: it cannot catch the signal, and so tells nobody."""
    pids = _find_pids(node, daemon)
    with repair_after(node):
        node.check_output(f"kill -KILL {pids}")
        yield


@contextmanager
def stopped(node: Node) -> Iterator[None]:
    """Stop pacemaker and corosync in order, as before maintenance of the machine."""
    with repair_after(node):
        node.check_output("systemctl stop pacemaker corosync", timeout=120)
        yield


def _find_pids(node: Node, daemon: str) -> str:
    """Return the process ids of a daemon, separated by spaces.

    Raises UsageError for an unknown daemon, LabError if the daemon does not run."""
    known = (*DAEMONS, "apache2")
    if daemon not in known:
        raise make_unknown_name_error("daemon", daemon, known)
    pids = node.run("pidof %s", daemon).stdout.split()
    if not pids:
        raise LabError(f"{daemon} does not run on {node.name}", fix="halab status")
    return " ".join(pids)
