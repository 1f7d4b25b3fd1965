"""What pacemaker's scheduler would do with a promotable clone if the roles changed."""

import copy

from lxml import etree

from halab.cluster import effective, scheduler
from halab.cluster.pacemaker import Element
from halab.lab.node import Node

from .facts import check_monitors

#: The promotion score that the database's agent gives its primary.
PRIMARY_SCORE = "1001"


def copy_as_managed(cib: Element) -> Element:
    """Return a copy of the CIB in which the cluster manages all resources and clones."""
    changed = scheduler.copy_with_all_managed(cib)
    scheduler.set_option(changed, "maintenance-mode", "false")
    return changed


def find_unmonitored_roles(node: Node, cib: Element, resource: str = "Db") -> dict[str, bool | str]:
    """Return role -> why the cluster would not notice that a server in this role dies."""
    unconstrained = scheduler.copy_without_constraints(
        scheduler.all_restarted(copy_as_managed(cib))
    )
    graph = scheduler.compute_graph(node, copy_with_primary(unconstrained, node.name, resource))
    flaws = {}
    # This node is the primary in the graph, so the actions on all others are those of standbys.
    for role, promoted in (("Promoted", True), ("Unpromoted", False)):
        role_graph = copy.deepcopy(graph)
        for action in role_graph.findall("./synapse/action_set/rsc_op"):
            if (action.get("on_node") == node.name) != promoted:
                scheduler.remove(action)
        server = effective.parse_resources(role_graph).get(resource)
        if server and check_monitors(server) is not True:
            flaws[role] = check_monitors(server)
    return flaws


def copy_with_primary(cib: Element, heir: str | None, resource: str = "Db") -> Element:
    """Return a copy of the CIB in which only `heir` can be promoted; with None, no node can."""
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


def index_steps(graph: Element) -> dict[tuple[str, str], Element]:
    """Return (resource, operation) -> its action in a transition graph."""
    steps = {}
    for action in graph.iterfind("./synapse/action_set/rsc_op"):
        for primitive in action.iterfind("primitive"):
            steps[primitive.get("id", ""), action.get("operation", "")] = action
    return steps


def can_complete(graph: Element, *wanted: tuple[str, str]) -> bool:
    """Tell whether a graph has these (resource, operation) steps, and none waits for itself."""
    steps = index_steps(graph)
    return all(step in steps and not waits_for(graph, steps[step], steps[step]) for step in wanted)


def waits_for(graph: Element, later: Element, earlier: Element) -> bool:
    """Tell whether the action `later` waits for `earlier`, directly or through others."""
    inputs = {}
    for synapse in graph.iterfind("synapse"):
        for action in synapse.iterfind("./action_set/*"):
            triggers = synapse.iterfind("./inputs/trigger/*")
            inputs[action.get("id", "")] = {trigger.get("id", "") for trigger in triggers}
    return earlier.get("id") in scheduler.find_reachable(inputs, later.get("id", ""))
