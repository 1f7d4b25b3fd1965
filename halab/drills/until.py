"""Waiting for states of the cluster: `until.members(node, 1, 2)`, `until.held(lab, by=home)`.

Each function returns what it waited for, or raises DeadlinePassed with what it saw last. A daemon
that does not answer yet counts as "not yet".
"""

from collections.abc import Callable

from halab.access.addresses import Sight
from halab.cluster import corosync, fencing, pacemaker
from halab.core.errors import DeadlinePassed, StudentError
from halab.core.timeouts import WAITS, eventually
lazy from halab.drills.probe import Probe
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: A daemon that does not answer raises this.
RETRY = (StudentError,)


def members(node: Node, *ids: int) -> list[int]:
    """Wait until this node sees exactly the members of these ids."""
    return eventually(
        lambda: corosync.joined(node),
        lambda seen: seen == sorted(ids),
        within="membership",
        what=f"{node.name} sees the members {', '.join(map(str, ids))}",
    )


def quorate(node: Node) -> bool | None:
    """Wait until this node's partition has quorum.

    Votes are counted a moment after the membership changes."""
    return eventually(
        lambda: corosync.quorate(node),
        within="membership",
        what=f"{node.name} sees quorum",
    )


def all_ready(lab: Lab) -> dict[str, pacemaker.Status]:
    """Wait until every node sees a DC, and all nodes online, neither in standby nor in maintenance.

    Returns node name -> what it sees."""
    names = tuple(node.name for node in lab)
    try:
        return eventually(
            lambda: lab.each(pacemaker.status),
            lambda seen: all(status.ready == names and status.dc for status in seen.values()),
            within="election",
            what="all nodes are ready",
            retry=RETRY,
        )
    except DeadlinePassed as passed:
        if not isinstance(passed.seen, dict):
            raise
        views = []
        for node, status in passed.seen.items():
            ready, dc = ", ".join(status.ready) or "none", status.dc or "none"
            views.append(f"{node} sees as ready: {ready}; as DC: {dc}")
        raise passed.copy_with("\n  ".join(views), "crm_mon -1") from None


def idle(node: Node) -> bool:
    """Wait until the DC has nothing left to do, as this node sees it."""
    return eventually(
        lambda: pacemaker.idle(node), within="resource", what="the DC is idle", retry=RETRY
    )


def runs(lab: Lab, resource: str) -> str:
    """Wait until the resource runs on one node; return its name.

    The DeadlinePassed says what failed."""
    try:
        return _wait_for_name(
            lambda: lab.where(resource),
            lambda name: name is not None,
            within="resource",
            what=f"{resource} runs on one node",
        )
    except DeadlinePassed as passed:
        failures = set()
        for status in lab.each(pacemaker.status).values():
            failures |= {failure for failure in status.failures if resource in failure.resource}
        seen = "; ".join(sorted(failures)) or "nowhere, and no failure"
        raise passed.copy_with(seen, "crm_mon -1rf") from None


def gone(node: Node, *names: str) -> list[str]:
    """Wait until none of these resources is configured or runs, as this node sees it.

    Returns those that are left: none."""
    return eventually(
        lambda: list(pacemaker.status(node).resources),
        lambda left: not {*names} & {*left},
        within="resource",
        what=f"{', '.join(names)} gone",
        retry=RETRY,
    )


def held(lab: Lab, *, by: Node | None = None, other_than: Node | None = None) -> str:
    """Wait until one node holds the virtual IP, as an observer outside sees it; return its name."""
    return _wait_for_name(
        lab.holder,
        _make_name_test(by, other_than),
        within="failover",
        what=f"one node holds {lab.virtual_ip}{_describe_wanted_node(by, other_than)}",
    )


def served(probe: Probe, *, by: Node | None = None, other_than: Node | None = None) -> str:
    """Wait until the client outside gets a page that it requested after this call.

    Returns the name of the node that served it."""
    begun = probe.clock
    return _wait_for_name(
        lambda: probe.since(begun),
        _make_name_test(by, other_than),
        within="failover",
        what=f"a page at {probe.url}{_describe_wanted_node(by, other_than)}",
    )


def silent(probe: Probe) -> None:
    """Wait until the client outside got no page three times in a row."""
    eventually(
        lambda: [sample.node for sample in probe.history.samples[-3:]],
        lambda last: last == [None] * 3,
        within="failover",
        what="no page any more",
    )


def twice(lab: Lab) -> list[str]:
    """Wait until two nodes hold the virtual IP, seen from outside; return their names."""

    def holders() -> list[str]:
        """The nodes that hold the address now."""
        sights = lab.holders()
        return [name for name in sights if sights[name] is Sight.HELD]

    return eventually(
        holders,
        lambda names: len(names) == 2,
        within="failover",
        what=f"two nodes hold {lab.virtual_ip}",
    )


def failed(node: Node, times: int) -> tuple[str, ...]:
    """Wait until so many failed operations are recorded, with 0 until none is; return them."""
    return eventually(
        lambda: pacemaker.status(node).failures,
        lambda failures: len(failures) == times,
        within="resource",
        what=f"{times} failed operations are recorded",
        retry=RETRY,
    )


def fenced(node: Node, target: Node, since: float = 0) -> fencing.Event:
    """Wait until the history on this node says that the target was fenced; return the event.

    `since`: seconds of the node's clock (`fencing.read_clock`) before which events do not count."""

    def successes() -> list[fencing.Event]:
        """The events that fenced the target."""
        events_of_target = []
        for event in fencing.read_history(node, since):
            if event.target == target.name and event.status == "success":
                events_of_target.append(event)
        return events_of_target

    events = eventually(successes, within="failover", what=f"{target.name} is fenced", retry=RETRY)
    return events[0]


def unclean(node: Node, target: Node) -> tuple[str, ...]:
    """Wait until this node's cluster does not know what the target still runs, and would fence it.

    Returns the names of all such nodes."""
    return eventually(
        lambda: pacemaker.status(node).unclean,
        lambda names: target.name in names,
        within="failover",
        what=f"{target.name} is unclean",
        retry=RETRY,
    )


def process(node: Node, program: str) -> bool:
    """Wait until a process of that name runs on the node, as an observer outside sees it."""
    return eventually(
        lambda: node.lab.engine.runs(node.identity, program) is True,
        within=2 * WAITS["boot"],  # a node may delay its cluster's start by up to a minute
        every=0.02,
        what=f"{program} runs on {node.name}",
    )


def _wait_for_name(
    find: Callable[[], str | None],
    matches: Callable[[str | None], bool],
    *,
    within: str,
    what: str,
) -> str:
    """Wait until the name that `find` returns matches, and return it."""
    name = eventually(find, matches, within=within, what=what, retry=RETRY)
    assert name
    return name


def _make_name_test(by: Node | None, other_than: Node | None) -> Callable[[str | None], bool]:
    """Return a test that accepts the name of `by`, or of any node but `other_than`."""

    def matches(name: str | None) -> bool:
        if name is None or (other_than and name == other_than.name):
            return False
        return by is None or name == by.name

    return matches


def _describe_wanted_node(by: Node | None, other_than: Node | None) -> str:
    if by:
        return f", {by.name}"
    return f", other than {other_than.name}" if other_than else ""
