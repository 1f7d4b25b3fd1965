"""What the chapters from 10 on demand of a healthy cluster."""

from collections.abc import Callable, Iterable
from functools import partial

from halab.cluster import fencing, pacemaker
from halab.grading.expect import hinted, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import invariants
from .lab_views import only
from .marker import check


def require_healthy(*members: Node) -> None:
    """Raise Mismatch unless exactly these nodes are ready, without failures and with fencing."""
    names = tuple(node.name for node in members)

    def complaint() -> str:
        status = pacemaker.status(members[0])
        if status.ready != names:
            return f"ready: {', '.join(status.ready) or 'no node'}"
        if status.failures:
            return f"failed: {'; '.join(status.failures)}"
        return f"unmanaged: {', '.join(status.unmanaged)}" if status.unmanaged else ""

    expected = f"{', '.join(names)} are ready, and no failure is listed"
    require_soon(
        complaint, lambda text: not text, within="resource", expected=expected, command="crm_mon -1"
    )
    require(
        fencing.enabled(members[0]),
        expected="fencing is on",
        observed="the cluster would not fence a lost node",
        command="crm configure show type:property",
    )


def require_no_problem(
    nodes: Iterable[Node],
    problem: Callable[[Node], object],
    expected: str,
    command: str,
    within: str = "fact",
) -> None:
    """Ask these nodes, until none of them has such a problem."""
    require_on_every_node(
        only(*nodes),
        lambda node: problem(node) or "",
        "",
        within=within,
        expected=expected,
        command=command,
    )


def require_invariants(lab: Lab, *members: Node) -> None:
    """Raise Mismatch unless the invariants hold that `require_healthy` leaves out.

    Name the members if some nodes have left the cluster. Those must not hold its addresses either.
    """
    require_invariant(invariants.test_one_holder_each, lab)
    for test in (invariants.test_agreement, invariants.test_no_orphans, invariants.test_no_cores):
        require_invariant(test, only(*members) if members else lab)


def require_invariant(test: Callable[[Lab], None], lab: Lab) -> None:
    """Run a check of `invariants` as a part of another check, with its own hints."""
    words = vars(test)["pytestmark"][0].kwargs
    with hinted(partial("{hint}\n{more}".format_map, words)):
        test(lab)


#: The marker of the check that calls `require_healthy`.
HEALTHY = check(
    2,
    "`crm_mon -1 --inactive` shows what is not ready, and what has failed",
    "remove the cause of a failure first; then `crm resource cleanup` clears it",
    "crm_mon(8)",
)
