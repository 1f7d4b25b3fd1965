"""Findings about the definition of a resource. Only checks that have failed call these."""

from collections.abc import Mapping

from halab.cluster import causes, effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.cluster.redaction import redact_parameters
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_place
from halab.lab.node import Node

from ..trouble import is_diagnosis_running


def blame_settings(sentence: str, advice: causes.Advice) -> Finding:
    """Return a finding with this advice, whose sentence names the settings that it blames."""
    if advice.settings:
        sentence = f"{sentence.rstrip('.')}, because of {listed(advice.settings)}."
    return Finding(
        sentence, advice.hint, advice.more, cause="" if advice.is_cause_known else "unknown"
    )


def explain_missing(
    resource: str, agent: object, resources: Mapping[str, effective.Resource], define: str
) -> Finding:
    """Explain why the cluster has no resource of this name.

    `resources` are those that it has, and `define` is the command that creates the right one.
    """
    show = "crm configure show"
    if resource in resources:  # but only as `ID:0` and `ID:1` in the status
        sentence = f"{resource} is in a unique clone, but the task asks for a single resource."
        return Finding(sentence, "define it without the clone", command=show)
    for name, other in resources.items():
        if name.lower() == resource.lower() or other.agent == agent:
            return Finding(
                f"The resource is called {name}, but the task asks for the name {resource}.",
                f"rename it to {resource}, spelt exactly like this",
                f"`crm --wait resource stop {name}`, then `crm configure rename {name} {resource}` "
                f"and `crm resource start {resource}`",
                show,
            )
    hint = "create it; if `crm` refused your command, its output says why"
    return Finding(f"The cluster has no resource {resource}.", hint, f"`{define}`", show)


def explain_refusal(
    node: Node, resource: str, definition: effective.Resource, reason: str
) -> Finding:
    """Explain an agent that is missing on a node, or does not accept its parameters."""
    if is_diagnosis_running(node.lab):
        return Finding(
            f"{resource} cannot start on {node.name}.",
            "read the failed action and the agent's lines in the journal; remove the cause "
            "before you clean up",
            command="crm_mon -1 --inactive",
            cause="unknown",
        )
    if "not a known resource" in reason:
        path = "/usr/lib/ocf/resource.d/" + "/".join(definition.agent.split(":")[1:])
        return Finding(
            f"{node.name} lacks the agent {definition.agent}, so it cannot run {resource}.",
            f"restore {path} there: reinstall the package that `dpkg -S` names for this file",
            command=add_place(f"ls -l {path}", f"on {node.name}"),
        )
    nic = definition.params.get("nic")
    if nic and not node.run("ip link show dev %s", nic).ok:
        return Finding(
            f"{resource} has `nic={nic}`, but {node.name} has no interface {nic}.",
            "leave `nic` out, because the agent finds the interface by itself",
            f"`crm resource param {resource} delete nic`, then `crm resource cleanup`",
            f"crm configure show {resource}; ip -brief link",
        )
    settings = listed(f"`{setting}`" for setting in redact_parameters(definition.params))
    hint = f"compare that with its parameters, which are {settings}"
    if "findif" in reason:
        hint += f": they must fit the node's network, {node.lab.settings.subnet}"
    return Finding(f'On {node.name}, the agent refuses {resource}: "{reason.strip()}".', hint)


def explain_unmanaged(node: Node, resource: str) -> Finding:
    """Name what keeps the cluster from stopping a resource."""

    def can_stop(cib: Element) -> bool:
        transition = scheduler.simulate(node, scheduler.copy_with_stopped(cib, resource))
        return resource in [op.resource for op in transition.operations if op.task == "stop"]

    sentence = f"The cluster does not manage {resource}, and would neither restart nor move it."
    cib = pacemaker.cib(node)
    if is_diagnosis_running(node.lab) or can_stop(cib):
        return Finding(sentence)
    return blame_settings(sentence, causes.advice(cib, can_stop))
