"""Assertions about a healthy cluster, which the checks from chapter 10 on share."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from halab.cluster import fencing, pacemaker
from halab.core.errors import StudentError
from halab.grading.expect import Finding, Mismatch, require, require_on_every_node, require_soon
from halab.grading.needs import needs_met
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import definition_findings, invariants, symptoms
from .lab_views import restrict_to
from .marker import check
from .problem import explain_on_node


def require_healthy(*members: Node) -> None:
    """Raise Mismatch unless exactly these nodes are ready, without failures and with fencing."""
    names = tuple(node.name for node in members)

    def find_complaint() -> str:
        status = pacemaker.status(members[0])
        if status.ready != names:
            return f"ready: {', '.join(status.ready) or 'no node'}"
        if status.failures:
            return f"failed: {'; '.join(pacemaker.merge_failures(status.failures))}"
        return f"unmanaged: {', '.join(status.unmanaged)}" if status.unmanaged else ""

    def explain(_: str) -> Finding | None:
        node = members[0]
        status = pacemaker.status(node)
        if status.ready != names:
            return symptoms.explain_not_ready(node, status, names)
        if status.failures:
            return symptoms.explain_failure(node, status.failures)
        if status.unmanaged:
            return definition_findings.explain_unmanaged(node, status.unmanaged[0])
        return None

    expected = f"{', '.join(names)} are ready, and no failure is listed"
    try:
        require_soon(
            find_complaint,
            lambda text: not text,
            within="resource",
            expected=expected,
            command="crm_mon -1",
            says=explain,
        )
    except Mismatch:
        # This check fails anyway. But if only a monitor has failed once, the cluster still works,
        # so `require_invariants` may let the checks run that need this one.
        with suppress(StudentError):
            status = pacemaker.status(members[0])
            at_work = status.ready == names and not status.unmanaged and not status.inactive
            worse_failed = any(failure.task != "monitor" for failure in status.failures)
            if at_work and not worse_failed and fencing.is_enabled(members[0]):
                require_invariants(restrict_to(*members))
        raise
    require(
        fencing.is_enabled(members[0]),
        expected="fencing is on",
        observed="the cluster would not fence a lost node",
        command="crm configure show type:property",
        says=lambda: Finding(
            "Fencing is off, so the cluster would not fence a lost node.",
            "switch it on again with the cluster property `stonith-enabled`",
        ),
    )


def require_no_problem(
    nodes: Iterable[Node],
    problem: Callable[[Node], object],
    expected: str,
    command: str,
    within: str = "fact",
    *,
    says: Callable[[Node, Any], Finding | str | None] = explain_on_node,
) -> None:
    """Raise Mismatch unless `problem` soon returns nothing for each of these nodes.

    `says` explains the first problem that remains.
    """

    require_on_every_node(
        restrict_to(*nodes),
        lambda node: problem(node) or "",
        "",
        within=within,
        expected=expected,
        command=command,
        says=says,
    )


def require_invariants(lab: Lab, *members: Node) -> None:
    """Raise Mismatch unless the invariants hold that `require_healthy` leaves out.

    Name the members if some nodes have left the cluster. Those must not hold its addresses either.
    """
    require_invariant(invariants.test_one_holder_each, lab)
    cluster = restrict_to(*members) if members else lab
    require_invariant(invariants.test_agreement, cluster)
    needs_met()
    require_invariant(invariants.test_no_orphans, cluster)
    require_invariant(invariants.test_no_cores, cluster)


def require_invariant(test: Callable[[Lab], None], lab: Lab) -> None:
    """Run a check of `invariants` as a part of another check, with its own hints."""
    advice = vars(test)["pytestmark"][0].kwargs  # the arguments of its marker `check`
    try:
        test(lab)
    except Mismatch as mismatch:
        if not mismatch.unobserved and not mismatch.hint:
            mismatch.explain(lambda: Finding("", advice["hint"], advice["more"], cause="unknown"))
        raise


#: The marker of the check that calls `require_healthy`: points, two hints, and what to read.
HEALTHY = check(
    2,
    "`crm_mon -1 --inactive` shows what is not ready, and what has failed",
    "remove the cause of a failure first; then `crm resource cleanup` clears it",
    "crm_mon(8)",
    guard=True,
)
