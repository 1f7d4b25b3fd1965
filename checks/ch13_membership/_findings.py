"""Explain why a check of chapter 13 has failed. `test_13_membership.py` calls these functions."""

from collections.abc import Callable, Mapping

from halab.cluster import corosync, effective, pacemaker
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import corosync_conf
from ..common.facts import read_service_state
from ..common.pair import FILE
from ..common.problem import Problem, explain_on_node
from .chapter_13 import find_vote_problem, members
from .member_boot import second_address
from .quorum_device import RELOAD, SERVER, describe_unit


def _read_nodelist(node: Node) -> list[str]:
    """Return all names, ids and addresses in the `nodelist` of a node's corosync.conf."""
    return [value for _, value in corosync_conf.read_section(node, "nodelist.node")]


def _explain_invalid_file(lab: Lab) -> Finding | None:
    """Explain a corosync.conf that corosync refuses; None if it accepts the first node's file.

    This comes before any advice to copy and reload, which would spread the broken file.
    """
    test = lab[1].run("corosync -t 2>&1")
    errors = [line for line in test.stdout.splitlines() if "parse error" in line]
    if test.ok or not errors:
        return None
    return Finding(
        f"On {lab[1].name}, corosync refuses its file: `{errors[0].partition('config: ')[2]}`.",
        f"correct the file until `corosync -t` accepts it; only then {RELOAD}",
        command="corosync -t",
    )


def explain_links(node: Node, problem: str) -> Finding | None:
    """Explain a missing second link. We look at each member, because either end can break it."""
    if invalid := _explain_invalid_file(node.lab):
        return invalid
    nodes = [member for member in members(node.lab) if member.state == "running"]
    if node.lab[2].name in _read_nodelist(node):  # it has not retired yet
        nodes.append(node.lab[2])
    for member in nodes:
        peer = second_address(nodes[-1] if member is nodes[0] else nodes[0])
        route = member.run("ip route get %s", peer)
        if not route.ok or " via " in route.stdout:
            return Finding(
                f"{member.name} has no direct route to {peer}, so the second link is down.",
                "restore its route to 10.0.1.0/24, which comes with the address "
                f"{second_address(member)}/24",
                command="ip route; ip -brief address",
            )
    return explain_on_node(node, problem)


def explain_newcomer(new: Node, view: Mapping[str, object]) -> Finding | None:
    """Explain why the third node is no ready member, or would not be one after a boot."""
    if view["ready"] and isinstance(view["at boot"], Problem):
        return explain_on_node(new, view["at boot"])
    return _explain_invalid_file(new.lab)


def explain_listed_in_file(node: Node, old: Node, traces: set[str]) -> Finding | None:
    """Explain a corosync.conf that has one of `traces`: the name and addresses of `old`."""
    if traces.isdisjoint(_read_nodelist(node)):
        return None
    return Finding(
        f"On {node.name}, corosync.conf still has the name or an address of {old.name}.",
        f"delete its whole section `node`, {RELOAD}",
        "`corosync -t` tests the file, and `corosync-cfgtool -R` reloads it on all members",
        f"grep -E 'name:|nodeid|_addr' {FILE}",
    )


def explain_slow_link(lab: Lab) -> Finding:
    """Explain a member that was lost with link 0, although link 1 still worked."""
    last, values = members(lab)[-1], corosync.cmap(lab[1])
    token = corosync.timeouts(values)[0]
    options = corosync_conf.read_section(lab[1], "totem.interface")
    pings = [f"`{name}: {value}`" for name, value in options if name.startswith("knet_ping")]
    sentence = (
        f"When link 0 of {last.name} failed, corosync lost a member instead of going on over "
        "link 1."
    )
    hint = ""
    if pings:
        sentence = add_cause(sentence, f"corosync.conf has {listed(pings)}")
        hint = (
            f"corosync must notice a dead link well within the token of {token} ms, so lower or "
            f"remove the `knet_ping` options, {RELOAD}"
        )
    return Finding(sentence, hint, command="corosync-cmapctl | grep -E 'knet_ping|totem.token '")


def explain_no_takeover(node: Node, problem: str) -> Finding:
    """Explain why a member could not serve without the other one."""
    cib = pacemaker.cib(node)
    rules: set[str] = set()
    for resource in ("ClusterIP", "WebSite"):
        rules.update(effective.find_effective_locations(node, cib, resource))
    sentence, hint = f"{node.name} could not take over: {problem}.", ""
    if rules:
        kind = "constraints" if len(rules) > 1 else "constraint"
        names = listed(f"`{name}`" for name in sorted(rules))
        sentence = add_cause(sentence, f"the site has the location {kind} {names}")
        hint = "remove each location constraint that keeps the site from a member"
    return Finding(sentence, hint, command="crm configure show; crm_simulate -sL")


def explain_no_vote(lab: Lab) -> Finding | None:
    """Explain a vote that is not back after a restart of the server and the clients."""
    if read_service_state(lab[2], SERVER) != "active":
        return explain_on_node(lab[2], describe_unit(lab[2], SERVER))
    return explain_first_problem(lab, find_vote_problem)


def explain_first_problem(lab: Lab, find_problem: Callable[[Node], str]) -> Finding | None:
    """Ask the members again for a problem that a drill has found, and explain the first one."""
    for node in members(lab):
        if problem := find_problem(node):
            return explain_on_node(node, problem)
    return None
