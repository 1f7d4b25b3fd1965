"""What the cluster would do with a resource that does not exist yet.

Cluster options and node attributes decide what happens to every resource. So we add trial resources
to a copy of the CIB, and ask pacemaker's scheduler what it would do with them. Nothing is carried
out.
"""

import copy

from halab.cluster import scheduler
from halab.cluster.pacemaker import Element
from halab.core.shell import Shell

#: The prefix of a trial resource's id. The name of the only node that may run it follows.
TRIAL = "halab-trial-"
#: Options that can keep the cluster from starting or stopping anything, with harmless values.
HARMLESS_OPTIONS = {
    "maintenance-mode": "false",
    "stop-all-resources": "false",
    "symmetric-cluster": "true",
}


def list_hindrances(node: Shell, cib: Element, places: list[str]) -> list[str]:
    """Return what the cluster would fail to do for a resource that is added and later deleted.

    `places` are names of nodes: each must start a new resource. Fencing plays no part. Raises as
    `scheduler.compute_graph` does.
    """
    with_trials = _add_trials(cib, places)
    graph = scheduler.compute_graph(node, with_trials)
    started = {op.node for op in scheduler.read_graph(graph).operations if _is_trial(op, "start")}
    problems = []
    not_started_on = [place for place in places if place not in started]
    if not_started_on:
        problems.append(f"a new resource does not start on {', '.join(not_started_on)}")
    if started and not graph.findall(f".//rsc_op[@operation_key='{TRIAL}{places[0]}_monitor_0']"):
        problems.append("pacemaker does not ask the nodes whether a new resource already runs")
    if started:
        after_deletion = _delete_trials(scheduler.apply_transition(node, with_trials))
        stops = [
            op
            for op in scheduler.simulate(node, after_deletion).operations
            if _is_trial(op, "stop")
        ]
        if not stops:
            problems.append("a deleted resource goes on running")
    return problems


def list_kept_without_quorum(
    node: Shell, cib: Element, running: dict[str, str | None]
) -> list[str]:
    """Return the resources that a partition without quorum would not stop.

    The name `a new resource` stands for one that does not exist yet. `running` says on which node
    each resource runs now. Raises StudentError if the scheduler fails.
    """
    place = next(cib.iterfind("./configuration/nodes/node")).get("uname", "")
    with_trial = _add_trials(cib, [place])
    for option, value in HARMLESS_OPTIONS.items():
        scheduler.set_option(with_trial, option, value)
    without_quorum = scheduler.copy_without_quorum(scheduler.apply_transition(node, with_trial))
    final_places = scheduler.simulate(node, without_quorum).after({**running, TRIAL + place: place})
    kept = [name for name, where in final_places.items() if where]
    return ["a new resource" if name.startswith(TRIAL) else name for name in kept]


def _add_trials(cib: Element, places: list[str]) -> Element:
    """Return a copy of the CIB with a trial resource for each of these nodes, all managed."""
    changed = copy.deepcopy(cib)
    changed.set("have-quorum", "1")
    scheduler.set_option(changed, "stonith-enabled", "false")
    for place in places:
        trial = scheduler.add_dummy(changed, TRIAL + place)
        scheduler.set_meta(trial, {"target-role": "Started"})
        changed = scheduler.only_on(changed, TRIAL + place, place)
    return scheduler.copy_with_all_managed(changed)


def _delete_trials(cib: Element) -> Element:
    """Delete the trial resources and their constraints from this CIB, and return it."""
    for element in cib.findall("./configuration/*/*"):
        if TRIAL in (element.get("rsc") or element.get("id") or ""):
            scheduler.remove(element)
    return cib


def _is_trial(operation: scheduler.Operation, task: str) -> bool:
    """Tell whether this operation is the given task, such as `start`, of a trial resource."""
    return operation.resource.startswith(TRIAL) and operation.task == task
