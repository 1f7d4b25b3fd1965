"""What pacemaker's scheduler would do with a promotable clone if the roles changed."""

import copy

from lxml import etree

from halab.cluster import effective, scheduler
from halab.cluster.pacemaker import Element
from halab.lab.node import Node

from .facts import watched

#: The promotion score that the database's agent gives its primary.
PRIMARY_SCORE = "1001"


def managed(cib: Element) -> Element:
    """A copy of the CIB in which the cluster manages all resources and clones."""
    changed = scheduler.managed(cib)
    scheduler.set_option(changed, "maintenance-mode", "false")
    return changed


def unwatched(node: Node, cib: Element, resource: str = "Db") -> dict[str, bool | str]:
    """role -> why the cluster would not notice that a server in this role dies."""
    free = scheduler.unconstrained(scheduler.all_restarted(managed(cib)))
    graph = scheduler.graph(node, with_another_primary(free, node.name, resource))
    found = {}
    # This node is the primary in the graph, so the actions on all others are those of standbys.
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
        name = f"what-if-{node.get('id')}"
        value = PRIMARY_SCORE if node.get("uname") == heir else "-INFINITY"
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
    return earlier.get("id") in scheduler.reachable(inputs, later.get("id", ""))
