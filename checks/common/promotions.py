"""What pacemaker's scheduler would do with a promotable clone if the roles changed.

Also the explanations for a clone that does not run, or that an address does not follow.
"""

import copy
import re
from collections.abc import Callable

from lxml import etree

from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, listed
from halab.lab.lab import Lab
from halab.lab.node import Node

from .facts import watched


def managed(cib: Element) -> Element:
    """A copy of the CIB in which the cluster manages all resources and clones."""
    changed = scheduler.managed(cib)
    scheduler.set_option(changed, "maintenance-mode", "false")
    for clone in changed.iter("clone"):
        scheduler.set_meta(clone, {"is-managed": "true", "maintenance": "false"})
    return changed


def unwatched(node: Node, cib: Element, resource: str = "Db") -> dict[str, bool | str]:
    """role -> why the cluster would not notice that a server in this role dies."""
    free = scheduler.all_restarted(managed(cib))
    for constraint in free.findall("./configuration/constraints/*"):
        scheduler.remove(constraint)
    graph = scheduler.graph(node, with_another_primary(free, node.name, resource))
    found = {}
    for role, promoted in (("Promoted", True), ("Unpromoted", False)):
        part = copy.deepcopy(graph)
        for action in part.findall("./synapse/action_set/rsc_op"):
            if (action.get("on_node") == node.name) != promoted:
                scheduler.remove(action)
        server = effective.parse_resources(part).get(resource)
        if server and watched(server) is not True:
            found[role] = watched(server)
    return found


def with_another_primary(cib: Element, heir: str | None, resource: str = "Db") -> Element:
    """A copy of the CIB in which the agent prefers this node, and refuses all others."""
    changed = copy.deepcopy(cib)
    attribute = f"master-{resource}"
    for score in changed.findall(f".//nvpair[@name='{attribute}']"):
        scheduler.remove(score)
    for node in changed.iterfind("./configuration/nodes/node"):
        name, value = (
            f"what-if-{node.get('id')}",
            "1001" if node.get("uname") == heir else "-INFINITY",
        )
        scores = etree.SubElement(node, "instance_attributes", id=name)
        etree.SubElement(scores, "nvpair", id=f"{name}-score", name=attribute, value=value)
    return changed


def steps_of(graph: Element) -> dict[tuple[str, str], Element]:
    """(resource, operation) -> its action in a transition graph."""
    found = {}
    for action in graph.iterfind("./synapse/action_set/rsc_op"):
        for primitive in action.iterfind("primitive"):
            found[primitive.get("id", ""), action.get("operation", "")] = action
    return found


def all_done(graph: Element, *wanted: tuple[str, str]) -> bool:
    """Whether a graph has these steps, and none of them waits for itself."""
    steps = steps_of(graph)
    return all(one in steps and not waits(graph, steps[one], steps[one]) for one in wanted)


def waits(graph: Element, later: Element, earlier: Element) -> bool:
    """Whether one action waits for another, directly or through others."""
    inputs = {}
    for synapse in graph.iterfind("synapse"):
        for action in synapse.iterfind("./action_set/*"):
            before = synapse.iterfind("./inputs/trigger/*")
            inputs[action.get("id", "")] = {one.get("id", "") for one in before}
    return earlier.get("id") in scheduler._reachable(inputs, later.get("id", ""))


# -- explanations after a failure ------------------------------------------------------------------


def colocation_flaw(cib: Element, follower: str, clone: str, *, promoted: bool = False) -> str:
    """Advice for the colocation of a resource with a clone; empty if it has no obvious flaw."""
    target = f"the role `Promoted` of {clone}" if promoted else clone
    advice = f"no colocation ties {follower} to {target}: add one with the score INFINITY"
    for one in cib.iter("rsc_colocation"):
        name, pair = f"the colocation {one.get('id')}", (one.get("rsc"), one.get("with-rsc"))
        if one.find(f".//resource_ref[@id='{follower}']") is not None:
            return ""
        if pair == (clone, follower):
            return f"{name} makes {clone} follow {follower}: name {follower} first"
        if pair != (follower, clone):
            continue
        if promoted and one.get("with-rsc-role") not in ("Promoted", "Master"):
            advice = f"{name} does not name {target}, so a standby satisfies it: add that role"
        elif one.get("score") not in ("INFINITY", "+INFINITY", "1000000"):
            advice = f"{name} has the score {one.get('score')}: make it INFINITY, a strict rule"
        else:
            return ""
    return advice


def why_absent(lab: Lab, name: str, advice: Callable[[Node], str]) -> Finding | None:
    """Why a cloned resource does not run on every node; None if it does.

    `advice` gives the hint for a node if the cluster's configuration does not explain it.
    """
    status, cib = pacemaker.status(lab.nodes[0]), pacemaker.cib(lab.nodes[0])
    absent = [node.name for node in lab if node.name not in status.resources.get(name, ())]
    if not absent:
        return None
    if cib.find(f".//primitive[@id='{name}']") is None:
        hint = f"create it under exactly that name; the cluster has {listed(status.resources)}"
        return Finding(f"The cluster has no primitive called {name}.", hint)
    sentence = f"The cluster does not run {name} on {listed(absent)}."
    for node in absent:
        if node in status.standby:
            return Finding(sentence, f"{node} is in standby mode: bring it online")
        if node not in status.online:
            hint = f"{node} is not in the cluster: start pacemaker there when the node is ready"
            return Finding(sentence, hint)
    if failed := [one for one in status.failures if re.search(rf"\b{name}(?![A-Za-z])", one)]:
        hint = f"{advice(lab.node(absent[0]))}; the cluster reports `{failed[0]}`"
        return Finding(sentence, hint, f"remove the cause, then run `crm resource refresh {name}`")
    if hint := _held_back(cib, name):
        return Finding(sentence, hint, command="crm configure show")
    return Finding(sentence, advice(lab.node(absent[0])))


def _held_back(cib: Element, name: str) -> str:
    """Advice for a configuration that keeps a resource from some nodes; empty if none does."""
    path = f".//primitive[@id='{name}']"
    clone = next((one for one in cib.iter("clone") if one.find(path) is not None), None)
    if clone is None:
        return f"{name} is in no clone, so it runs only once: wrap it in the clone {name}Clone"
    outer = clone.get("id")
    for pair in clone.iterfind(".//meta_attributes/nvpair"):
        option, value = pair.get("name"), pair.get("value", "")
        if option == "target-role" and value.lower() == "stopped":
            return f"{outer} has `target-role=Stopped`: start the clone"
        if option == "clone-max" and value in ("0", "1", "2"):
            return f"{outer} has `clone-max={value}`: remove that limit"
    for one in cib.iterfind("./configuration/constraints/*"):
        role = one.get("role") or one.get("rsc-role")
        if one.get("rsc") not in (name, outer) or role in ("Promoted", "Master"):
            continue
        if other := one.get("with-rsc"):
            return (
                f"the colocation {one.get('id')} makes {outer} follow {other}, because the first "
                "resource follows the second: an address must follow the clone instead"
            )
        if any(part.get("score", "").startswith("-") for part in one.iter("*")):
            return f"the location constraint {one.get('id')} bans {outer}: remove it"
    return ""
