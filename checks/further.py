"""What the chapters from 10 on share: drills for their checks, and two ways to break things."""

import copy
import secrets
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from ipaddress import IPv4Address
from typing import TypeVar

import pytest
import story
from crash_test import all_ready, happens

import invariants
from halab.cluster import fencing, pacemaker
from halab.core import answers
from halab.core.errors import HalabError
from halab.core.timeouts import full_waits
from halab.grading.expect import hinted, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

T = TypeVar("T")


def check(points: int, hint: str, more: str, read: str, *needs: str) -> pytest.MarkDecorator:
    """The marker of a check."""
    return pytest.mark.check(points=points, hint=hint, more=more, read=read, needs=needs)


def address(lab: Lab, number: int) -> str:
    """The address that a cell calls `$PREFIX.NUMBER`."""
    return f"{lab.settings.names['PREFIX']}.{number}"


def at_address(lab: Lab, number: int) -> Lab:
    """The same lab, for probes and observers of another address than the virtual IP."""
    other = IPv4Address(address(lab, number))
    return Lab(lab.settings.model_copy(update={"virtual_ip": other}))


def only(*nodes: Node) -> Lab:
    """The same lab, for checks that ask "every node" and must ask only these."""
    fewer = copy.copy(nodes[0].lab)
    fewer.nodes = nodes
    return fewer


def drilled(drill: Callable[[Lab], T], lab: Lab, kind: type[T]) -> T:
    """Run a drill for a check. The evidence keeps its result, so that a regrade needs no lab."""

    def run() -> T:
        with answers.recording.paused(), full_waits(), story.told():
            return drill(lab)

    return answers.ask(run, kind, "drill", drill.__name__)


@contextmanager
def dropped(node: Node, match: str) -> Iterator[None]:
    """Drop the packets of a node that `match` selects (nft(8)), on the lab host's end of its cable.

    `halab.faults.heal` knows the table by its name.
    """
    table, host = f"netdev halab_fault_{secrets.token_hex(4)}", node.lab.host
    hook = f'type filter hook ingress device "{node.name}" priority 0;'
    rules = f"table {table} {{\n chain cable {{\n {hook}\n {match} drop\n }}\n}}\n"
    host.check_output("nft -f -", input=rules.encode())
    try:
        yield
    finally:
        host.run(f"nft delete table {table}")


def forget_failures(node: Node) -> None:
    """Clean up after a drill, and wait for the cluster."""
    with suppress(HalabError):
        happens(lambda: pacemaker.idle(node), "resource")
        if pacemaker.status(node).failures:
            node.run("crm_resource --cleanup")
            happens(
                lambda: not pacemaker.status(node).failures and pacemaker.idle(node), "resource"
            )


def all_back(lab: Lab) -> bool:
    """Wait until every node answers and is ready again."""
    return happens(lambda: all(node.answers for node in lab) and all_ready(lab), "election")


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
