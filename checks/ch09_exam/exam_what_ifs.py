"""Ask the scheduler what the exam's cluster would do in the cases that no drill tries.

Each `check_` method returns what would go wrong, and an empty text if nothing would.
"""

import copy
from collections import defaultdict
from datetime import timedelta

from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.lab.lab import Lab

from ..common import recovery
from .chapter_09 import Specification

#: By then every failure-timeout has passed.
MUCH_LATER = timedelta(days=3650)


class WhatIfs:
    """Simulations that begin with the present state of a cluster."""

    def __init__(self, lab: Lab, spec: Specification, cib: Element) -> None:
        self.node, self.spec = lab.nodes[0], spec
        self.names = [node.name for node in lab]
        self.cib = scheduler.copy_without_failures(cib)
        status = pacemaker.status(self.node)
        self.places = status.places
        #: The resources besides the site and the fence devices.
        self.further = set(self.places) - {spec.address_resource, spec.web_resource}
        self.further -= set(status.devices)

    def simulate_restart(self) -> Element:
        """Return the CIB after a restart of all nodes.

        The nodes lose their transient attributes, unless a further resource could set them again.
        """
        return recovery.copy_after_restart(self.cib, bool(self.further))

    def _inject_failure(self, resource: str, monitor: effective.Monitor) -> tuple[str, str]:
        """Return the options of crm_simulate with which this monitor returns OCF_NOT_RUNNING."""
        return "--op-inject", f"{resource}_monitor_{monitor.interval}@{self.places[resource]}=7"

    def list_effective_monitors(self, resource: str) -> list[effective.Monitor]:
        """Return the monitors whose failure makes the cluster act, the most frequent first.

        A resource that does not run cannot fail, so all its monitors count.
        """
        home = self.places.get(resource)
        resources = effective.resources(self.node, self.cib, home or self.node.name)
        if not home:
            return list(resources[resource].monitors)
        monitors = []
        for monitor in resources[resource].monitors:
            transition = scheduler.simulate(
                self.node, self.cib, *self._inject_failure(resource, monitor)
            )
            if resource in [operation.resource for operation in transition.operations]:
                monitors.append(monitor)
        return monitors

    def check_address_failure(self) -> str:
        """Check that Apache stops first, also if the address restarts on the same node."""
        address, web = self.spec.address_resource, self.spec.web_resource
        if not self.places.get(address):
            return ""
        for monitor in self.list_effective_monitors(address):
            transition = scheduler.simulate(
                self.node, self.cib, *self._inject_failure(address, monitor)
            )
            address_stops = _has_operation(transition, address, "stop")
            if address_stops and not transition.is_in_order((web, "stop"), (address, "stop")):
                return "when the address fails and restarts, Apache does not stop first"
        return ""

    def check_failure_expiry(self, monitor: effective.Monitor) -> str:
        """Check that the site does not return by itself to a node on which Apache has died."""
        web = self.spec.web_resource
        home = self.places.get(web)
        if not home:
            return ""
        moved = scheduler.apply_transition(self.node, self.cib, *self._inject_failure(web, monitor))
        later = f"--set-datetime={recovery.read_clock() + MUCH_LATER:%Y-%m-%d %H:%M:%SZ}"
        if scheduler.simulate(self.node, moved, later).after({}).get(web) == home:
            return f"the site would move back to {home} without a cleanup, when the failure expires"
        return ""

    def check_failback(self) -> str:
        """Check that the site moves back or stays as specified, from each node and at any time."""
        address, web = self.spec.address_resource, self.spec.web_resource
        preferred = self.spec.preferred
        # Options of crm_simulate: none for now, then one for each time that a date rule may affect.
        time_options: list[list[str]] = [[]]
        time_options += [
            [f"--set-datetime={at}"] for at in recovery.list_times_to_simulate(self.cib)
        ]
        for heir in [name for name in self.names if name != preferred]:
            # Imitate a failover in two steps: force the site onto the heir, and then only ban it
            # from the preferred node, so that it may move on. Afterwards the student's own rules
            # return, and we see whether the site goes back.
            state = self.simulate_restart()
            banned = scheduler.copy_with_preference(self.cib, address, preferred, -1_000_000)
            place = None
            for rules in (scheduler.only_on(self.cib, address, heir), banned):
                state = _combine_cibs(rules, state)
                place = scheduler.simulate(self.node, state).after({web: place})[web]
                state = scheduler.apply_transition(self.node, state)
            state = _combine_cibs(self.cib, state)
            if not place:
                continue
            for when in time_options:
                final = scheduler.simulate(self.node, state, *when).after({web: place})[web]
                if (final == preferred) != self.spec.failback:
                    does = "stay there" if self.spec.failback else "move back"
                    hours = " at certain times" if when else ""
                    return f"after a failover to {place}, it would {does}{hours}"
        return ""

    def check_fencing_first(self) -> str:
        """Check that no node starts the address while another one may still hold it."""
        address = self.spec.address_resource
        home = self.places.get(address)
        if not home:
            return ""
        lost = scheduler.compute_graph(self.node, self.cib, "--node-fail", home)
        if starts_unfenced(lost, address):
            return f"when {home} stops answering, the address does not wait for the fencing"
        if not pacemaker.parse_boolean(
            effective.options(self.node, self.cib).get("startup-fencing", "1")
        ):
            return "nodes that have just started take over from a silent node without fencing it"
        # Without fencing, the scheduler shows whether it takes a failed stop for a stop.
        leaving = scheduler.copy_with_shutdown(self.cib, home)
        scheduler.set_option(leaving, "stonith-enabled", "false")
        transition = scheduler.simulate(
            self.node, leaving, "--op-inject", f"{address}_stop_0@{home}=1"
        )
        if _has_operation(transition, address, "start"):
            return f"if the address fails to stop on {home}, another node starts it all the same"
        return ""


def _has_operation(transition: scheduler.Transition, resource: str, task: str) -> bool:
    return any(op.resource == resource and op.task == task for op in transition.operations)


def _combine_cibs(rules: Element, state: Element) -> Element:
    """Return a CIB with the configuration of `rules` and the status of `state`."""
    changed = copy.deepcopy(rules)
    for status in changed.findall("status"):
        scheduler.remove(status)
    changed.extend(copy.deepcopy(status) for status in state.findall("status"))
    return changed


def starts_unfenced(graph: Element, resource: str) -> bool:
    """Tell whether a transition fences a node, but starts a resource without waiting for that."""
    successors: dict[str, set[str]] = defaultdict(set)
    for synapse in graph.iterfind("synapse"):
        for trigger in synapse.iterfind("./inputs/trigger/*"):
            for action in synapse.iterfind("./action_set/*"):
                successors[trigger.get("id", "")].add(action.get("id", ""))
    fencing = graph.find("./synapse/action_set/crm_event[@operation='stonith']")
    if fencing is None:
        return False
    waiting = scheduler.find_reachable(successors, fencing.get("id", ""))
    starts = graph.iterfind(f"./synapse/action_set/rsc_op[@operation_key='{resource}_start_0']")
    return any(start.get("id") not in waiting for start in starts)
