"""Ask pacemaker's own scheduler what the cluster would do if something changed.

`crm_simulate` (crm_simulate(8)) computes the transition that would follow from a CIB, as the DC
does, and writes it as a graph: operations on nodes, and what each of them waits for. Nothing is
carried out. The answer does not depend on how constraints are written: as a colocation, a group or
a resource set.

The answer needs no cluster, only the CIB. Notebooks compute it on a node. Checks compute it outside
the nodes if the lab has a machine's side, because root on a node could forge it.
"""

import copy
import time
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from itertools import pairwise
from typing import NamedTuple

from lxml import etree

from halab.cluster import pacemaker, resource_tree
from halab.cluster.pacemaker import Element
from halab.core.errors import LabError, StudentError
from halab.core.shell import Shell

#: Where crm_simulate runs instead of the node that a caller names. The checker sets it.
trusted: Shell | None = None
#: Prints the file that crm_simulate saves. Version 2.1.5 does not end if that is /dev/stdout.
SAVING_COMMAND = (
    "file=$(mktemp) && trap 'cat $file; rm $file' EXIT && "
    "crm_simulate --xml-pipe --output-to /dev/null"
)


class Operation(NamedTuple):
    """`start` or `stop` of a resource on a node."""

    resource: str
    task: str
    node: str

    def __str__(self) -> str:
        return f"{self.task} {self.resource} on {self.node}"


@dataclass(frozen=True)
class Transition:
    """The starts and stops that pacemaker would run, and their order.

    `waits` has a pair (first, second) if the second waits for the first, directly or through
    others.
    """

    operations: frozenset[Operation]
    waits: frozenset[tuple[Operation, Operation]]

    def __str__(self) -> str:
        operations = [str(operation) for operation in sorted(self.operations)]
        return ", ".join(operations) or "nothing"

    def is_in_order(self, *steps: tuple[str, str]) -> bool:
        """Tell whether each of these (resource, task) runs, and waits for the one before it."""
        ordered = set()
        for first, second in self.waits:
            ordered.add(((first.resource, first.task), (second.resource, second.task)))
        return ordered.issuperset(pairwise(steps))

    def after(self, before: dict[str, str | None]) -> dict[str, str | None]:
        """Return resource -> node after this transition; None for a stopped resource.

        `before` maps the resources to their nodes before the transition.
        """
        places = dict(before)
        for operation in self.operations:
            if operation.task == "stop":
                places[operation.resource] = None
        for operation in self.operations:
            if operation.task == "start":
                places[operation.resource] = operation.node
        return places


def read_graph(graph: Element) -> Transition:
    """Return the operations in a transition graph, and their order."""
    # Both have an action's id as their key. An action's successors wait directly for it.
    operations: dict[str, Operation] = {}
    successors: dict[str, set[str]] = defaultdict(set)
    for synapse in graph.iterfind("synapse"):
        triggers = synapse.findall("./inputs/trigger/*")
        for action in synapse.iterfind("./action_set/*"):
            action_id = action.get("id", "")
            for trigger in triggers:
                earlier = trigger.get("id", "")
                successors[earlier].add(action_id)
            operation = _parse_operation(action)
            if operation:
                operations[action_id] = operation

    waits = set()
    for action_id, operation in operations.items():
        for later in find_reachable(successors, action_id):
            if later in operations:
                waits.add((operation, operations[later]))

    # An operation that waits for itself is never done.
    feasible = {
        operation for operation in operations.values() if (operation, operation) not in waits
    }
    waits = {pair for pair in waits if feasible.issuperset(pair)}
    return Transition(frozenset(feasible), frozenset(waits))


def _parse_operation(action: Element) -> Operation | None:
    """Return the start or stop of a resource that this action stands for.

    Other actions (monitors, cluster events, pseudo actions) give None: they only carry the order.
    """
    resource = action.find("primitive")
    task = action.get("operation", "")
    if action.tag != "rsc_op" or resource is None:
        return None
    if task not in ("start", "stop"):
        return None
    node = action.get("on_node", "")
    return Operation(resource.get("id", ""), task, node)


def find_reachable(successors: dict[str, set[str]], start: str) -> set[str]:
    """Return everything that follows `start` in a graph, over any number of steps."""
    reached: set[str] = set()
    pending = list(successors.get(start, ()))
    while pending:
        action_id = pending.pop()
        if action_id not in reached:
            reached.add(action_id)
            pending += successors.get(action_id, ())
    return reached


def simulate(node: Shell, cib: Element, *options: str) -> Transition:
    """Return what pacemaker would do with this CIB. `options` are those of crm_simulate(8).

    Raises as `compute_graph` does.
    """
    return read_graph(compute_graph(node, cib, *options))


def compute_graph(node: Shell, cib: Element, *options: str) -> Element:
    """Return the transition graph that crm_simulate(8) computes from this CIB.

    Raises StudentError when pacemaker refuses the CIB, LabError when crm_simulate does not run.
    """
    command = f"{SAVING_COMMAND} --run --save-graph $file"
    return pacemaker.parse(_run_crm_simulate(node, cib, command, *options), "transition_graph")


def has_work(node: Shell, cib: Element) -> bool:
    """Tell whether pacemaker would do anything on a node. Raises as `compute_graph` does.

    Pseudo events only order other actions, and with a placement strategy every graph has some.
    """
    actions = compute_graph(node, cib).iterfind("synapse/action_set/*")
    return any(action.tag != "pseudo_event" for action in actions)


def apply_transition(node: Shell, cib: Element, *options: str) -> Element:
    """Return the CIB as it would be after the transition, if every operation succeeded.

    Raises as `compute_graph` does.
    """
    command = f"{SAVING_COMMAND} --simulate --save-output $file"
    return pacemaker.parse(_run_crm_simulate(node, cib, command, *options), "cib")


def compute_scores(node: Shell, cib: Element, names: Collection[str]) -> list[tuple[str, str]]:
    """Return (node, score) for these resources and groups, in pacemaker's own order.

    Raises as `compute_graph` does.
    """
    all_scores = compute_all_scores(node, cib)
    return [(node_name, score) for resource, node_name, score in all_scores if resource in names]


def compute_all_scores(node: Shell, cib: Element) -> list[tuple[str, str, str]]:
    """Return each (resource, node, score) of a transition, in pacemaker's own order.

    Raises as `compute_graph` does.
    """
    command = "crm_simulate --xml-pipe --show-scores --output-as=xml"
    answer = pacemaker.parse_result(_run_crm_simulate(node, cib, command))
    return [
        (score.get("id", ""), score.get("node", ""), score.get("score", ""))
        for score in answer.iterfind("./allocations/node_weight")
    ]


def _run_crm_simulate(node: Shell, cib: Element, command: str, *options: str) -> str:
    """Run a command line that ends with crm_simulate on this CIB, and return its output."""
    command += " %s" * len(options)
    shell = trusted or node
    answer = shell.run(command, *options, timeout=20, input=etree.tostring(cib))
    reason = answer.stderr.strip()[-300:]
    if answer.status > 125:  # the shell's statuses for not found, not executable, or killed
        raise LabError(f"crm_simulate runs on {shell.name}", reason, "halab status")
    if not answer.ok:
        fix = "crm_verify --live-check -V"
        raise StudentError("pacemaker can compute a transition", reason, fix)
    return answer.stdout


# -- changed copies of a CIB, to ask "what if" -----------------------------------------------------

#: An agent that every node has (ocf_pacemaker_Dummy(7)).
DUMMY = {"class": "ocf", "provider": "pacemaker", "type": "Dummy"}


def copy_without_locations(cib: Element) -> Element:
    """Return a copy of the CIB without location constraints, so anything may run anywhere."""
    changed = copy.deepcopy(cib)
    constraints = _ensure_section(changed, "constraints")
    for location in constraints.findall("rsc_location"):
        constraints.remove(location)
    set_option(changed, "symmetric-cluster", "true")  # or nothing would run without a location
    return changed


def copy_without_constraints(cib: Element) -> Element:
    """Return a copy of the CIB without any constraints, so anything may run anywhere."""
    changed = copy_without_locations(cib)
    del _ensure_section(changed, "constraints")[:]
    return changed


def only_on(cib: Element, resource: str, name: str) -> Element:
    """Return a copy of the CIB in which a resource is banned from all nodes but `name`."""
    changed = copy.deepcopy(cib)
    for node in changed.findall("./configuration/nodes/node"):
        other = node.get("uname", "")
        if other != name:
            _add_location(changed, f"what-if-{resource}-{other}", resource, other, "-INFINITY")
    return changed


def copy_with_preference(cib: Element, resource: str, name: str, score: int) -> Element:
    """Return a copy of the CIB in which a resource prefers the node `name` with this score."""
    changed = copy.deepcopy(cib)
    _add_location(changed, f"what-if-{resource}-likes", resource, name, str(score))
    return changed


def copy_with_stopped(cib: Element, resource: str) -> Element:
    """Return a copy of the CIB in which a resource has the target role Stopped."""
    changed = copy.deepcopy(cib)
    for primitive in resource_tree.list_primitives(changed, resource):
        set_meta(primitive, {"target-role": "Stopped"})
    return changed


def copy_with_all_managed(cib: Element) -> Element:
    """Return a copy of the CIB in which no resource is set to unmanaged or to maintenance."""
    changed = copy.deepcopy(cib)
    for resource in changed.iter(*resource_tree.KINDS):
        set_meta(resource, {"is-managed": "true", "maintenance": "false"})
    return changed


def copy_with_shutdown(cib: Element, name: str) -> Element:
    """Return a copy of the CIB in which the node `name` has asked to be shut down."""
    changed = copy.deepcopy(cib)
    for state in changed.findall("./status/node_state"):
        if state.get("uname") == name:
            attributes = state.find("transient_attributes")
            if attributes is None:
                attributes = etree.SubElement(state, "transient_attributes", id=state.get("id", ""))
            request = etree.SubElement(attributes, "instance_attributes", id="what-if-shutdown")
            since = str(int(time.time()))
            etree.SubElement(request, "nvpair", id="what-if-since", name="shutdown", value=since)
    return changed


def copy_without_history(cib: Element, resource: str) -> Element:
    """Return a copy of the CIB without a resource's history, so that it runs nowhere yet."""
    changed = copy.deepcopy(cib)
    names = resource_tree.list_member_ids(cib, resource) or [resource]
    for history in changed.findall("./status//lrm_resource"):
        if resource_tree.strip_instance_number(history.get("id", "")) in names:
            remove(history)
    return changed


def all_restarted(cib: Element) -> Element:
    """Return a copy of the CIB as it would be after a restart of all nodes.

    It has no history of resources, no transient attributes of nodes, and no tickets.
    """
    changed = copy.deepcopy(cib)
    for name in ("lrm_resource", "transient_attributes", "tickets"):
        for element in changed.findall(f"./status//{name}"):
            remove(element)
    return changed


def copy_without_failures(cib: Element) -> Element:
    """Return a copy of the CIB without the last failures in its history.

    A clean-up leaves a successful probe there, whose digest an injected failure takes over. The
    scheduler would then believe that the parameters have changed since, and clear the fail count.
    """
    changed = copy.deepcopy(cib)
    for resource in changed.iter("lrm_resource"):
        for operation in resource.findall("lrm_rsc_op"):
            if operation.get("id", "").endswith("_last_failure_0"):
                resource.remove(operation)
    return changed


def copy_without_quorum(cib: Element) -> Element:
    """Return a copy of the CIB as a partition without quorum has it."""
    changed = copy.deepcopy(cib)
    changed.set("have-quorum", "0")
    return changed


#: Option -> its name from pacemaker 3.0.2 on, which overrides the older name.
_NEWER_NAMES = {"stonith-enabled": "fencing-enabled"}


def set_option(cib: Element, name: str, value: str) -> None:
    """Set a cluster option in this CIB, whatever other sets say of it."""
    config = _ensure_section(cib, "crm_config")
    for pair in config.findall(".//nvpair"):
        if pair.get("name") in (name, _NEWER_NAMES.get(name, name)):
            remove(pair)
    for earlier in config.findall(f"*[@id='what-if-{name}']"):
        remove(earlier)
    properties = etree.SubElement(config, "cluster_property_set", id=f"what-if-{name}")
    etree.SubElement(properties, "nvpair", id=f"what-if-{name}-value", name=name, value=value)


def set_meta(parent: Element, values: dict[str, str]) -> None:
    """Set meta attributes of a resource or of a set of defaults, in a set of their own.

    The set with the highest score wins (Pacemaker Explained, rules).
    """
    name = f"what-if-{parent.get('id', parent.tag)}-{'-'.join(values)}"
    for earlier in parent.findall(f"*[@id='{name}']"):
        remove(earlier)
    attributes = etree.SubElement(parent, "meta_attributes", id=name, score="INFINITY")
    for key, value in values.items():
        etree.SubElement(attributes, "nvpair", id=f"{name}-{key}", name=key, value=value)


def add_dummy(cib: Element, name: str) -> Element:
    """Add a resource to this CIB that every node could run."""
    return etree.SubElement(_ensure_section(cib, "resources"), "primitive", {"id": name, **DUMMY})


def remove(element: Element) -> None:
    """Remove an element from its document."""
    parent = element.getparent()
    if parent is not None:
        parent.remove(element)


def _ensure_section(cib: Element, name: str) -> Element:
    """Return a section of the CIB's configuration, and make it if it is missing."""
    configuration = cib.find("configuration")
    if configuration is None:
        configuration = etree.SubElement(cib, "configuration")
    section = configuration.find(name)
    if section is None:
        section = etree.SubElement(configuration, name)
    return section


def _add_location(cib: Element, id: str, resource: str, node: str, score: str) -> None:
    for outer in resource_tree.list_parents(cib, resource):
        if outer.tag == "clone":  # a constraint must name the clone, not what is in it
            resource = outer.get("id", "")
    location = etree.SubElement(_ensure_section(cib, "constraints"), "rsc_location")
    location.set("id", id)
    location.set("rsc", resource)
    location.set("node", node)
    location.set("score", score)
