"""Find the effective values in a CIB, for checks that must accept every way to write them.

A CIB may give a value many times: in sets with rules and scores, in a template, by `id-ref`, as a
default. Pacemaker decides which one counts, so this module asks pacemaker. `crm_simulate` computes
the transition of a cluster in which nothing runs yet, and that transition starts every resource
with the agent, the parameters and the recurring operations in force.
"""

import copy
from dataclasses import dataclass
from typing import Any

from lxml import etree

from halab.cluster import pacemaker, resource_tree, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.core.shell import Shell

#: The state of a node that is online. Pacemaker also writes times instead of the first two values.
ONLINE = {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}
#: The id of the resource that a copy of the CIB gets to show the defaults of all resources.
PLAIN = "halab-plain"
#: An XPath for a node's history, and the attributes that keep resources away or promote them.
_OBSTACLES = """lrm | transient_attributes
    | .//nvpair[@name='standby' or @name='maintenance' or starts-with(@name, 'master-')]"""


@dataclass(frozen=True)
class Monitor:
    """A recurring monitor operation: its interval, its timeout and its start delay in ms."""

    interval: int
    timeout: int
    delay: int = 0


@dataclass(frozen=True)
class Resource:
    """A resource as pacemaker would start it: `agent` is `class:provider:type`.

    `timeout` is that of its start, in ms; `monitors` has the shortest interval first.
    """

    agent: str
    params: dict[str, str]
    timeout: int
    monitors: tuple[Monitor, ...]


def resources(node: Shell, cib: Element, place: str) -> dict[str, Resource]:
    """Return each resource by id, as pacemaker would start it on the node called `place`.

    `PLAIN` among them has nothing but defaults. Cluster options, constraints and `target-role` play
    no part. Raises as `scheduler.compute_graph` does.
    """
    return parse_resources(scheduler.compute_graph(node, _copy_for_fresh_start(cib, place)))


def parse_resources(graph: Element) -> dict[str, Resource]:
    """Return the resources that a transition graph starts, by id. Raises StudentError."""
    monitors: dict[str, list[Monitor]] = {}
    starts = {}
    for action in graph.iterfind("./synapse/action_set/rsc_op"):
        primitive, attributes = action.find("primitive"), action.find("attributes")
        if primitive is None or attributes is None:
            continue
        name = resource_tree.strip_instance_number(primitive.get("id", ""))
        if action.get("operation") == "start":
            starts[name] = (primitive, attributes)
        interval = _get_meta_number(attributes, "interval")
        if action.get("operation") == "monitor" and interval:
            timeout = _get_meta_number(attributes, "timeout")
            monitor = Monitor(interval, timeout, _get_meta_number(attributes, "start_delay"))
            monitors.setdefault(name, []).append(monitor)

    parsed = {}
    for name, (primitive, attributes) in starts.items():
        agent = [primitive.get(key) for key in ("class", "provider", "type")]
        parsed[name] = Resource(
            agent=":".join(text for text in agent if text),
            params=_get_params(attributes),
            timeout=_get_meta_number(attributes, "timeout"),
            monitors=tuple(sorted(monitors.get(name, []), key=lambda monitor: monitor.interval)),
        )
    return parsed


def _get_meta_number(attributes: Element, name: str) -> int:
    """Return a numeric meta attribute of an action, or 0 if it is missing."""
    value = attributes.get(f"CRM_meta_{name}", "0")
    try:
        return int(value)
    except ValueError:
        raise StudentError(f"a number for {name} in pacemaker's transition", repr(value)) from None


def _get_params(attributes: Element) -> dict[str, str]:
    """Return the agent's parameters among the attributes of an action."""
    params = {}
    for key, value in attributes.items():
        if not str(key).startswith("CRM_meta_") and key != "crm_feature_set":
            params[str(key)] = str(value)
    return params


def _copy_for_fresh_start(cib: Element, place: str) -> Element:
    """Return a copy of the CIB from which pacemaker would start every resource on node `place`.

    Nothing runs yet in this copy, and it has no other nodes, no cluster options and no constraints.
    It also has one more resource, `PLAIN`.
    """
    changed = copy.deepcopy(cib)
    changed.set("have-quorum", "1")  # a node without quorum would start nothing
    for section in ("crm_config", "constraints"):
        for element in changed.findall(f"./configuration/{section}/*"):
            scheduler.remove(element)
    scheduler.set_option(changed, "stonith-enabled", "false")
    _add_missing_node_states(changed)
    _keep_only_node(changed, place)
    operations = etree.SubElement(scheduler.add_dummy(changed, PLAIN), "operations")
    etree.SubElement(operations, "op", id=f"{PLAIN}-op", name="monitor", interval="1min")
    for primitive in changed.iter("primitive"):
        scheduler.set_meta(primitive, {"target-role": "Started"})
    return scheduler.copy_with_all_managed(changed)


def _add_missing_node_states(cib: Element) -> None:
    """Give each node a `node_state`. Some may lack it without a DC, or in a partition."""
    for node in cib.findall("./configuration/nodes/node"):
        for status in cib.findall("status"):
            if node.get("uname") not in [state.get("uname") for state in status]:
                attributes = {"id": node.get("id", ""), "uname": node.get("uname", "")}
                etree.SubElement(status, "node_state", attributes)


def _keep_only_node(cib: Element, name: str) -> None:
    """Remove all other nodes from the CIB, and make this one online, empty and available."""
    for element in [
        *cib.findall("./configuration/nodes/node"),
        *cib.findall("./status/node_state"),
    ]:
        if element.get("uname") != name:
            scheduler.remove(element)
            continue
        # The node's other attributes stay, because a rule may choose a value by them.
        obstacles: Any = element.xpath(_OBSTACLES)
        for obstacle in obstacles:
            scheduler.remove(obstacle)
        if element.tag == "node_state":
            for attribute, value in ONLINE.items():
                element.set(attribute, value)


def options(node: Shell, cib: Element) -> dict[str, str]:
    """Return name -> effective value for the cluster options that the CIB sets.

    Pacemaker chooses among the sets of `crm_config` as it does among the sets of a resource's
    parameters, except that `cib-bootstrap-options` comes first. So a resource that has these sets
    shows the choice. Raises as `scheduler.compute_graph` does.
    """
    node_names = [member.get("uname", "") for member in cib.iterfind("./configuration/nodes/node")]
    changed = _copy_for_fresh_start(cib, node_names[0])
    plain = next(
        primitive for primitive in changed.iter("primitive") if primitive.get("id") == PLAIN
    )
    for properties in cib.iterfind("./configuration/crm_config/cluster_property_set"):
        parameters = copy.deepcopy(properties)
        parameters.tag = "instance_attributes"
        if parameters.get("id") == "cib-bootstrap-options":
            parameters.set("score", "INFINITY")
            plain.insert(0, parameters)
        else:
            plain.append(parameters)
    return parse_resources(scheduler.compute_graph(node, changed))[PLAIN].params


def meta(node: Shell, resource: str, name: str) -> str:
    """Return the effective value of a resource's meta attribute, such as `failure-timeout`.

    It is empty if there is none. Raises StudentError if pacemaker does not answer or has no such
    resource.
    """
    command = "crm_resource --resource %s --meta --get-parameter %s --output-as=xml"
    answer = pacemaker.parse_result(node.run(command, resource, name, timeout=20).stdout)
    return answer.findtext("./list/item") or ""


def compute_timeouts(node: Shell, cib: Element) -> dict[tuple[str, str], int]:
    """Return (resource, operation) -> the timeout of this start, stop or monitor, in ms.

    Of several monitors, the longest timeout counts. A stop is known only if the resource runs.
    Raises as `scheduler.compute_graph` does.
    """
    stopping = copy.deepcopy(cib)
    scheduler.set_option(stopping, "stop-all-resources", "true")
    longest: dict[tuple[str, str], int] = {}
    for changed in (_copy_for_fresh_start(cib, node.name), stopping):
        for action in scheduler.compute_graph(node, changed).iterfind(
            "./synapse/action_set/rsc_op"
        ):
            primitive, attributes = action.find("primitive"), action.find("attributes")
            if primitive is not None and attributes is not None:
                key = primitive.get("id", ""), action.get("operation", "")
                longest[key] = max(longest.get(key, 0), _get_meta_number(attributes, "timeout"))
    return longest


def find_effective_locations(node: Shell, cib: Element, resource: str) -> list[str]:
    """Return the ids of the location constraints that make a resource prefer or avoid nodes.

    A constraint may concern the resource or its group, by a name, a pattern, a set or a rule. If
    all constraints together add the same score to every node, they state no preference. Raises as
    `scheduler.compute_graph` does.
    """
    constraints = cib.findall("./configuration/constraints/rsc_location")
    if not constraints:
        return []
    names = [
        resource,
        *(outer.get("id", "") for outer in resource_tree.list_parents(cib, resource)),
    ]
    free_cib = scheduler.copy_without_constraints(cib)
    etree.strip_elements(free_cib, "lrm")  # an infinite stickiness would hide a score
    free_scores = scheduler.compute_scores(node, free_cib, names)

    def compute_gains(added: list[Element]) -> set[tuple[float, ...]]:
        """Return what these constraints add to each node's scores. Equal nodes count once."""
        constrained_cib = copy.deepcopy(free_cib)
        next(constrained_cib.iter("constraints")).extend(map(copy.deepcopy, added))
        new_scores = scheduler.compute_scores(node, constrained_cib, names)
        gains: dict[str, tuple[float, ...]] = {}
        for (node_name, old), (_, new) in zip(free_scores, new_scores, strict=False):
            gain = 0 if old == new else pacemaker.parse_score(new) - pacemaker.parse_score(old)
            gains[node_name] = (*gains.get(node_name, ()), gain)
        return set(gains.values())

    # A node's gains are a tuple with one number for each of its scores. So the set has a single
    # tuple if the constraints treat all nodes alike, which is harmless unless they lower a score.
    combined_gains = compute_gains(constraints)
    are_nodes_equal = len(combined_gains) == 1
    if are_nodes_equal and min(combined_gains.pop()) >= 0:
        return []
    return [
        constraint.get("id", "")
        for constraint in constraints
        if any(any(node_gains) for node_gains in compute_gains([constraint]))
    ]
