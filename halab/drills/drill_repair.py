"""Bring the user's cluster back after a drill. It restarts no daemon on a node that was well."""

from contextlib import suppress

from halab.access.addresses import Sight
from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, HalabError, StudentError
from halab.core.timeouts import eventually
from halab.drills import heal, node_repair, recovery, side_effects
lazy from halab.drills.service import Service
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Seconds that we wait for the cluster beyond the longest timeout of an action, and at most.
BEYOND_TIMEOUT, LONGEST_WAIT = 40, 300
#: Pacemaker's timeout for an action without one, in seconds.
DEFAULT_TIMEOUT = 20


def wait_for_actions(lab: Lab) -> None:
    """Wait until the cluster is at rest, or until each action must have timed out."""

    def is_at_rest() -> bool:
        return recovery.is_at_rest(heal.find_quorate_node(lab))  # any node may get fenced

    with suppress(HalabError):  # the verdict names the actions that hang
        patience = _calculate_patience(heal.find_quorate_node(lab))
        eventually(is_at_rest, within=patience, every=0.3, retry=(HalabError,))


def bring_nodes_back(lab: Lab, victim: Node | None) -> None:
    """Let all nodes be members again, and wait for the cluster. Its list of failures stays.

    If the first try fails, restart the daemons of `victim`, wait for the cluster's actions, and try
    once more. `victim` is the node whose daemons a fault may have damaged. Raises HalabError if a
    node does not answer any more.
    """
    names = [node.name for node in lab]
    baseline = recovery.Baseline(
        reachable=names, members=names, online=names, had_failures=True, repairs_network=True
    )
    with suppress(HalabError):
        recovery.recover(lab, baseline)
        return
    with suppress(HalabError):
        has_pending_action = side_effects.parse_pending(pacemaker.cib(heal.find_quorate_node(lab)))
        if victim and not has_pending_action and node_repair.is_reachable(victim):
            # Without fencing, nobody has reset a node whose daemons have lost their state.
            node_repair.restart(victim)
    wait_for_actions(lab)
    try:
        recovery.recover(lab, baseline)
    except HalabError:  # if all nodes answer, `find_problem` says what remains wrong
        if len(node_repair.list_reachable(lab)) < len(names):
            raise


def wait_for_answer(lab: Lab, service: Service, within: str) -> str:
    """Wait until the client gets a good answer. Return what it got instead; empty if it got one."""
    try:
        return eventually(
            lambda: service.find_client_problem(lab),
            lambda problem: not problem,
            within=within,
            every=1,
        )
    except DeadlinePassed as passed:
        return str(passed.seen)


def clean_up(lab: Lab, service: Service) -> None:
    """Remove the failures that a drill has caused, and let the cluster find what it has missed."""
    with suppress(HalabError):  # `find_problem` says what remains wrong
        member = heal.find_quorate_node(lab)
        if pacemaker.status(member).failures:
            member.run("crm_resource --cleanup")
            recovery.wait_until_at_rest(member)
        if service.find_client_problem(lab) or not lab.holder(service.address):
            member.run("crm_resource --refresh")  # or it waits for the next monitor
            recovery.wait_until_at_rest(member)
        recovery.remove_stray_addresses(member)


def find_problem(lab: Lab, service: Service) -> str:
    """Return the first thing that is wrong with the cluster or the service; empty if nothing is.

    A cluster that has just been changed gets a moment to finish.
    """

    def find_now() -> str:
        if problem := next(heal.list_cluster_problems(lab), ""):
            return problem
        sights = lab.holders(service.address)
        if list(sights.values()).count(Sight.HELD) != 1 or Sight.UNKNOWN in sights.values():
            seen = ", ".join(f"{sight} by {name}" for name, sight in sights.items())
            return f"{service.address} is {seen}"
        problem = service.find_client_problem(lab)
        return f"the client gets {problem}" if problem else ""

    try:
        return eventually(
            find_now, lambda problem: not problem, within="fact", every=0.5, retry=(StudentError,)
        )
    except DeadlinePassed as passed:
        return str(passed.seen)


def _calculate_patience(node: Node) -> float:
    """Return the seconds to wait for the cluster: its longest action timeout, and a margin."""
    cib = pacemaker.cib(node)
    timeouts = [action.get("timeout", "") for action in cib.iter("op")]
    timeouts.append(pacemaker.get_nvpairs(cib, "op_defaults").get("timeout", ""))
    longest_seconds = max(pacemaker.parse_duration(text) / 1000 for text in timeouts)
    return min(max(longest_seconds, DEFAULT_TIMEOUT) + BEYOND_TIMEOUT, LONGEST_WAIT)
