"""Boot a cluster that was stopped or replaced, and wait until a chapter can go on with it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from halab.cluster import stonith
from halab.core.capabilities import NodeState
from halab.core.errors import DeadlinePassed, HalabError, UsageError
from halab.core.timeouts import eventually, stays
from halab.course import prerequisites
from halab.grading import settled
from halab.host import _saved
from halab.host.broker import Client
from halab.lab._keeper import Resumed
from halab.lab.fence_device import FenceDevice

if TYPE_CHECKING:
    from halab.lab.lab import Lab
    from halab.lab.node import Node


def resume(lab: Lab, line: Callable[[str], None]) -> bool:
    """Boot the lab's own disks, if they wait for that. True if all nodes answer afterwards.

    The cluster may have been broken before, so only a damaged disk is an error (LabError).
    """
    if not _saved.stopped(lab.settings.paths).exists():
        return False
    line("resuming your lab")
    done = _broker(lab).ask("resume_cluster", Resumed)
    for note in done.notes:
        line(note)
    nodes = tuple(lab.node(name) for name in done.nodes)
    answers = lab.each(lambda node: _booted(node, line), nodes)
    if sum(answers.values()) < len(lab.nodes):
        return False
    if not done.recorded:
        with suppress(FileNotFoundError):
            FenceDevice(lab).start(lab.nodes[0].get(stonith.KEY))
    try:
        until_settled(lab)
    except DeadlinePassed:
        line("the cluster has not settled yet; `crm_mon -1` on a node shows its state")
    return True


def _booted(node: Node, line: Callable[[str], None]) -> bool:
    try:
        node.wait_for_ssh()
    except HalabError:
        line(f"{node.name} runs, but does not answer SSH; `halab console {node.name}` reaches it")
        return False
    line(f"{node.name} answers")
    return True


def until_settled(lab: Lab) -> None:
    """Wait until no service starts and pacemaker has nothing to do. Raises DeadlinePassed."""
    eventually(
        lambda: stays(lambda: settled.views(lab), samples=2),
        within="election",
        every=0.3,
        what="the cluster has settled",
    )


def set_aside(lab: Lab, by: str, line: Callable[[str], None]) -> None:
    """Keep the lab's cluster for `restore`; `by` names what replaces it. Raises LabError."""
    if lab.settings.capabilities.makes_nodes:
        chapters = _count_and_close(lab)
        for text in _broker(lab).ask("set_cluster_aside", list[str], by=by, chapters=chapters):
            line(text)


def restore(lab: Lab, number: int, line: Callable[[str], None]) -> None:
    """Exchange the lab's cluster for a replaced one. Raises UsageError, LabError."""
    chapters = _count_and_close(lab)
    for text in _broker(lab).ask("bring_cluster_back", list[str], number=number, chapters=chapters):
        line(text)
    resume(lab, line)


def _count_and_close(lab: Lab) -> int:
    """Close the connections to the nodes. Returns how far the cluster is, for `halab status`."""
    chapters = 0
    with suppress(HalabError):
        if all(node.state is NodeState.RUNNING for node in lab):
            chapters = prerequisites.reached(lab)
    lab.close()
    return chapters


def choose(lab: Lab, number: int | None) -> int:
    """The number of a replaced cluster; by default the newest. Raises UsageError."""
    known = [one.number for one in _saved.replaced(lab.settings.paths)]
    if not known:
        raise UsageError(
            f"lab {lab.settings.name} has no cluster that a reset or a run has replaced",
            fix="`halab status` shows what the lab has",
        )
    if number is not None and number not in known:
        raise UsageError(f"there is no cluster {number}", fix="`halab status` lists them")
    return known[-1] if number is None else number


def _broker(lab: Lab) -> Client:
    return Client(lab.settings.paths.broker)
