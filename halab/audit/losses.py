"""Simulate the loss of each node, and see what moves, what restarts and what stays down."""

import os
import shlex
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from dataclasses import dataclass
from typing import NamedTuple

from halab.audit.simulation import (
    Instance,
    Outcome,
    name_of,
    simulate_until_rest,
)
from halab.audit.starting_point import StartingPoint, name_primary
from halab.audit.votes import Votes
from halab.cluster import scheduler
from halab.core.shell import Shell

BUNDLE_CONNECTIONS = "resources/bundle//resource[@resource_agent='ocf:pacemaker:remote']"
UNIQUE_INSTANCES = "resources/clone[@unique='true']//resource"


class Service(NamedTuple):
    """What a client needs: a resource that runs, or its promoted role."""

    resource: str
    promoted: bool = False

    def __str__(self) -> str:
        return name_primary(self.resource) if self.promoted else self.resource


class Effects(NamedTuple):
    """What a loss does, in words. `down` has the services behind the words of `stays_down`."""

    moves: list[str]
    restarts: list[str]
    stays_down: list[str]
    down: list[Service]


@dataclass(frozen=True)
class Loss:
    """The loss of one node, as the scheduler plans it. It takes every fencing on trust.

    `transitions` is empty for the last cluster node, with which the scheduler itself is lost.
    """

    node: str
    before: Outcome
    transitions: list[Outcome]
    keeps_quorum: bool

    @property
    def fenced(self) -> list[str]:
        """The nodes that the cluster fences."""
        return sorted({node for transition in self.transitions for node in transition.fenced})

    @property
    def stays_unclean(self) -> bool:
        """True if the scheduler does not even ask for the fencing of the lost node."""
        unclean = self.transitions[-1].nodes("unclean") if self.transitions else []
        return self.node in [node.get("name") for node in unclean]

    @property
    def running(self) -> list[Instance]:
        """What runs in the end."""
        running = self.transitions[-1].running if self.transitions else []
        return [instance for instance in running if instance.node != self.node]

    def describe(self) -> Effects:
        """Say what the loss does."""
        return self._compare(self.running, self._list_interrupted(), self.fenced)

    def describe_without_fencing(self) -> Effects:
        """Say what the loss does if the fencing never succeeds, so that nothing starts again."""
        kept = {(instance.resource, instance.node) for instance in self.running}
        kept -= self._list_interrupted()
        undisturbed = [
            instance
            for instance in self.before.running
            if (instance.resource, instance.node) in kept
        ]
        return self._compare(undisturbed, set(), [])

    def _list_interrupted(self) -> set[tuple[str, str]]:
        """Return (resource, node) for each stop on the way."""
        return {stop for transition in self.transitions for stop in transition.stopped}

    def _compare(
        self, running: list[Instance], interrupted: set[tuple[str, str]], fenced: list[str]
    ) -> Effects:
        """Compare what runs after the loss with what ran before it."""
        old, new = _count_places(self.before.running), _count_places(running)
        lost_nodes = {self.node, *self.before.guests(self.node)}
        # The instances of a globally unique clone differ, so none stands in for another.
        unique = {name_of(item) for item in self.before.status.iterfind(UNIQUE_INSTANCES)}
        # A fence device serves no client, and neither does the connection to a bundle's container
        # or to the lost node.
        connections = {name_of(item) for item in self.before.status.iterfind(BUNDLE_CONNECTIONS)}
        no_services = {self.node, *self.before.devices, *connections}
        effects = Effects([], [], [], [])
        for service in sorted(old.keys() | new.keys()):
            was, now = old[service], new[service]
            for node in sorted(was & now):
                is_hit = (service.resource, node) in interrupted or node in fenced
                if is_hit and not service.promoted:
                    effects.restarts.append(f"{service} on {node}")
            if now - was:
                left, came = (", ".join(sorted(nodes)) for nodes in (was - now, now - was))
                effects.moves.append(f"{service}: {left or 'nowhere'} → {came}")
            # Any other clone survives without the lost node's instance.
            elsewhere = was.total() - sum(was[node] for node in lost_nodes)
            needed = was.total() if service.resource in unique else max(1, elsewhere)
            is_short = bool(was) and now.total() < needed
            if is_short and service.resource not in no_services:
                rest = f" ({now.total()} of {was.total()} left)" if now else ""
                effects.stays_down.append(f"{service}{rest}")
                effects.down.append(service)
        return effects


def simulate_losses(
    shell: Shell, cluster: StartingPoint, votes: Votes, report_progress: Callable[[str], None]
) -> list[Loss]:
    """Return the loss of each node that is online. Raises Refused."""
    nodes = cluster.online_machines

    def simulate(node: str) -> Loss:
        report_progress(f"simulating the loss of {node} ({nodes.index(node) + 1} of {len(nodes)})")
        return _simulate_loss(shell, cluster, votes, node)

    return run_side_by_side(simulate, nodes)


def run_side_by_side[Item, Answer](
    function: Callable[[Item], Answer], items: Iterable[Item]
) -> list[Answer]:
    """Call a function with each item, on all processors. An error or Ctrl-C waits for no other."""
    pool = ThreadPoolExecutor(min(4, (os.process_cpu_count() or 1) + 1))
    try:
        return list(pool.map(function, items))
    finally:
        pool.shutdown(wait=False, cancel_futures=True)


def _simulate_loss(shell: Shell, cluster: StartingPoint, votes: Votes, node: str) -> Loss:
    before, survivors = cluster.at_rest, cluster.list_survivors(node)
    if not survivors:
        return Loss(node, before, [], keeps_quorum=False)
    keeps_quorum = node not in cluster.members or votes.has_quorum(survivors)
    if node in cluster.members:
        cib = deepcopy(before.cib)
        ids = {member.get("name"): member.get("id", "") for member in cluster.machines}
        if cib.get("dc-uuid") == ids[node]:  # the others elect a new DC
            cib.set("dc-uuid", ids[survivors[0]])
        options = f"--node-fail {shlex.quote(node)}" + ("" if keeps_quorum else " --quorum false")
    else:  # `--node-fail` does nothing to a remote node. Its connection fails, and starts nowhere.
        cib, options = scheduler.only_on(before.cib, node, ""), ""
        for instance in before.running:
            if instance.resource == node:
                options += " --op-inject " + shlex.quote(f"{node}_monitor_1000@{instance.node}=1")
    return Loss(node, before, simulate_until_rest(shell, cib, options), keeps_quorum)


def _count_places(running: list[Instance]) -> dict[Service, Counter[str]]:
    """Return service -> node -> how many of its instances run there."""
    places: dict[Service, Counter[str]] = defaultdict(Counter)
    for instance in running:
        places[Service(instance.resource)][instance.node] += 1
        if instance.promoted:
            places[Service(instance.resource, promoted=True)][instance.node] += 1
    return places
