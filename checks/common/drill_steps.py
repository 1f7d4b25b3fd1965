"""Steps that the drills of several chapters share: keep a result, drop packets, clean up."""

import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from halab.cluster import pacemaker
from halab.core import answers
from halab.core.errors import HalabError
from halab.core.timeouts import full_waits
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import drill_progress
from .crash_test import is_all_ready, wait_for


@dataclass(frozen=True)
class Verdicts:
    """What went wrong during a fault, and after its end. Each is empty if nothing did."""

    during: str = ""
    after: str = ""


def run_drill[T](drill: Callable[[Lab], T], lab: Lab, kind: type[T]) -> T:
    """Run a drill for a check, and return its result, whose type is `kind`.

    The grading's record of answers keeps only that result, under the name of the function `drill`.
    A later regrade reads it from there, and needs no lab.
    """

    def run() -> T:
        with answers.recording.paused(), full_waits(), drill_progress.offer_timelines():
            return drill(lab)

    return answers.ask(run, kind, "drill", drill.__name__)


@contextmanager
def drop_packets(node: Node, selector: str) -> Iterator[None]:
    """Drop the packets of a node that `selector` matches (nft(8)), on the host's end of its cable.

    `halab.faults.heal` knows the table by its name.
    """
    table, host = f"netdev halab_fault_{secrets.token_hex(4)}", node.lab.host
    hook = f'type filter hook ingress device "{node.name}" priority 0;'
    rules = f"table {table} {{\n chain cable {{\n {hook}\n {selector} drop\n }}\n}}\n"
    host.check_output("nft -f -", input=rules.encode())
    try:
        yield
    finally:
        host.run(f"nft delete table {table}")


def forget_failures(node: Node) -> None:
    """Clear the failures that a drill has left, and wait until the cluster is idle."""
    with suppress(HalabError):
        wait_for(lambda: pacemaker.idle(node), "resource")
        if pacemaker.status(node).failures:
            node.run("crm_resource --cleanup")
            wait_for(
                lambda: not pacemaker.status(node).failures and pacemaker.idle(node), "resource"
            )


def wait_for_all_nodes(lab: Lab) -> bool:
    """Wait until every node answers and is ready again, and return whether they are."""
    return wait_for(lambda: all(node.answers for node in lab) and is_all_ready(lab), "election")
