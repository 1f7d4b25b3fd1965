"""Findings for the checks of chapter 03: each function explains one kind of failure."""

from halab.cluster import causes, corosync, pacemaker
from halab.cluster.pacemaker import Element, Status
from halab.core.errors import UnknownName
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import symptoms
from ..common.definition_findings import blame_settings
from ..common.facts import read_service_state
from ..common.problem import Problem
from . import option_names
from .chapter_03 import trouble

COROSYNC_FIRST = 'repair corosync first: `halab.check("02-corosync")` says how'


def explain_service(node: Node, state: str) -> Finding:
    """Explain why pacemaker does not run."""
    start = f"On {node.name}, the service pacemaker is {state}"
    if read_service_state(node, "corosync") != "active":
        return Finding(
            f"{start}, and corosync, which it needs, does not run.",
            f"{COROSYNC_FIRST}; then start pacemaker",
            command="systemctl status corosync pacemaker",
        )
    if corosync.joined(node) and "runtime.votequorum.this_node_id" not in corosync.cmap(node):
        return Finding(
            f"{start}, and it cannot run while corosync has no quorum provider.",
            f"{COROSYNC_FIRST}; then start pacemaker",
            command="corosync-quorumtool -s",
        )
    if state == "inactive":
        return Finding(
            f"{start}: it was not started, or it has ended.",
            "start it with `systemctl` on every node; enabling it only affects the next boot",
            "`systemctl start pacemaker`; if it ends again, `journalctl -u pacemaker` says why",
            cause="unknown",
        )
    return Finding(f"{start}.", command="journalctl -u pacemaker -n 30")


def explain_not_ready(node: Node, status: Status | None) -> Finding | None:
    """Explain why a node does not see exactly the lab's nodes ready."""
    if status is None:
        return None
    names = [member.name for member in node.lab]
    for name in status.known:
        if name not in names:
            return Finding(
                f"Pacemaker knows a node {name}, but the lab has no such node.",
                "remove it with `crm_node --remove`, and make sure that corosync.conf lacks it",
                f"`crm_node --force --remove {name}`",
            )
    if status.standby or status.maintenance:
        return symptoms.explain_not_ready(node, status, names)
    offline = [member for member in node.lab if member.name not in status.online]
    if not offline:
        return None
    start = f"{node.name} does not see {listed(member.name for member in offline)} online"
    if offline[0].number not in corosync.joined(node):
        return Finding(f"{start}, because corosync's membership is incomplete.", COROSYNC_FIRST)
    return Finding(f"{start}.")


def explain_dc(answers: dict[str, str]) -> Finding | str:
    """Say which DC each node reports."""
    for answer in answers.values():
        if isinstance(answer, Problem):
            return answer.finding
    if waiting := [name for name, answer in answers.items() if answer == "no DC"]:
        return f"Pacemaker reports no DC on {listed(waiting)}."
    odd, usual = symptoms.find_odd_node(answers)
    return Finding(
        f"On {odd}, `crm_mon` names `{answers[odd]}` as the DC, but on {usual} `{answers[usual]}`.",
        f"if that lasts, restart pacemaker on {odd}",
    )


def explain_invalid(node: Node, errors: list[str], cib: Element) -> Finding | str:
    """Explain the errors of crm_verify."""
    if not any("Resource start-up disabled" in error for error in errors):
        return f"On {node.name}, `crm_verify` rejects the configuration: `{errors[0]}`."
    hint = "switch fencing off with the property `stonith-enabled`, until there is a device"
    sentence = "Fencing is on, but the cluster has no fence device, so it would start no resource."
    more = "`crm configure property stonith-enabled=false`"
    if names := option_names.list_unknown(node, cib):
        sentence = f"Pacemaker ignores the unknown {quote_options(names)}. {sentence}"
        hint = f"delete what is unknown, and {hint}"
        return Finding(sentence, hint, more, cause="ignored option")
    return Finding(sentence, hint, more)


def quote_options(names: list[UnknownName]) -> str:
    """Return "option `NAME`" or "options …", each name with the suggestion that follows it."""
    quoted = listed(name.quoted for name in names)
    return f"{'options' if len(names) > 1 else 'option'} {quoted}"


def explain_hindrance(lab: Lab, effect: str, advice: causes.Advice) -> Finding:
    """Name the effect, and its cause unless that would solve the diagnosis "forgotten"."""
    may_be_planted = (
        "maintenance-mode" in advice.options
        and lab.nodes[0].run("test -e %s", trouble.mark_path).ok
    )
    # The file that marks the diagnosis as begun is never removed. But this chapter has no
    # resources, so a cluster that has some is past the diagnosis, and may be told the cause.
    if may_be_planted and not pacemaker.status(lab.nodes[0]).resources:
        advice = causes.Advice(
            "your colleague's change is still there, and it affects the whole cluster: read all of "
            "`crm_mon -1`, and find the property that is new in `crm configure show`"
        )
    return blame_settings(f"With the cluster's current settings, {effect}.", advice)


def explain_other_cib(lab: Lab, digests: dict[str, str]) -> Finding | str:
    """Explain a CIB that differs between nodes, or from the one on a node's disk."""
    running = {node.name: digests[node.name] for node in lab}
    if len(set(running.values())) > 1:
        odd, usual = symptoms.find_odd_node(running)
        return f"On {odd}, `cibadmin` shows a configuration that differs from that on {usual}."
    node = next(
        member for member in lab if digests[f"{member.name}'s disk"] != running[member.name]
    )
    folder = pacemaker.SAVED.rpartition("/")[0]
    sentence = f"{node.name} does not save the current configuration on its disk."
    owner = node.run("stat -c %%U:%%G %s", folder).stdout.strip()
    if owner != "hacluster:haclient":
        return Finding(
            add_cause(sentence, f"{folder} belongs to {owner}"),
            "give that folder to hacluster:haclient, and restart pacemaker",
            command=f"ls -ld {folder}",
        )
    return sentence
