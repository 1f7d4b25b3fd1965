"""Findings about the state of the cluster's nodes and resources, for all chapters' checks."""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from halab.cluster import causes, effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element, Status
from halab.core.errors import HalabError, StudentError
from halab.drills.units import DownUnit
from halab.grading.expect import Finding, describe, listed
from halab.grading.finding import add_cause, add_place
from halab.grading.verdict_parts import CauseKind
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..trouble import is_diagnosis_running
from . import agents, apache_findings
from .apache_trial import BEFORE_ERROR
from .definition_findings import blame_settings
from .problem import Problem, get_advice

SHOW_STATUS = "crm_mon -1rf"
#: The roles of a resource that runs. Pacemaker 2.1 may still use the last two.
RUNNING = ("Started", "Promoted", "Unpromoted", "Master", "Slave")


def find_odd_node(answers: Mapping[str, str]) -> tuple[str, str]:
    """Return a node with the rarest answer, and a node with the most common answer."""
    ranked = Counter(answers.values()).most_common()
    (commonest, _), (rarest, _) = ranked[0], ranked[-1]
    first_node: dict[str, str] = {}
    for name, answer in answers.items():
        first_node.setdefault(answer, name)
    return first_node[rarest], first_node[commonest]


def _read_status_xml(node: Node) -> Element:
    """Return crm_mon's XML. The command is that of pacemaker's status, so both share a cache."""
    answer = pacemaker.ask(node, "crm_mon -1 --output-as=xml --exclude=operations")
    return pacemaker.parse_result(answer.stdout)


def read_roles(node: Node) -> dict[str, str]:
    """Return resource -> role, for each that is started or starting, and has not failed."""
    by_resource = {}
    for resource in _read_status_xml(node).iterfind(".//resource"):
        role = resource.get("role", "")
        if role == "Starting" or (role == "Started" and resource.get("failed") != "true"):
            by_resource[resource.get("id", "").partition(":")[0]] = role
    return by_resource


def _is_well(node: Node, resource: str, place: str) -> bool:
    """Tell whether a resource runs on `place`, and neither starts, stops nor has failed."""
    for instance in _read_status_xml(node).iterfind(".//resource[@failed='false']"):
        is_there = place in [where.get("name") for where in instance.iterfind("node")]
        if is_there and instance.get("id", "").partition(":")[0] == resource:
            return instance.get("role") in RUNNING
    return False


def list_starting(node: Node) -> set[str]:
    """Return the resources whose start has not ended. crm_mon calls them active already."""
    return {
        resource.get("id", "")
        for resource in _read_status_xml(node).iterfind(".//resource[@role='Starting']")
    }


def explain_down(node: Node) -> Finding | None:
    """Explain a node without power, corosync or pacemaker; None if it has all three."""
    if node.state != "running":
        hint = f"power it on with `virsh start {node.name}` on the host, and check again"
        return Finding(f"{node.name} is {node.state}.", hint if node.state == "shut off" else "")
    for unit in ("corosync", "pacemaker"):
        state = node.run("systemctl is-active %s", unit).stdout.strip()
        if state != "active":
            hint = "start it, and pacemaker too" if unit == "corosync" else "start it there"
            if state != "inactive":
                hint = f"`journalctl -u {unit}` there says why; remove the cause, then {hint}"
            return Finding(
                f"On {node.name}, {unit} does not run: its service is {state}.",
                hint,
                "`systemctl start corosync pacemaker`; if it ends again, its journal says why",
                add_place(f"systemctl status {unit}", f"on {node.name}"),
                cause="unknown",
            )
    return None


def explain_first_down(lab: Lab) -> Finding | None:
    """Explain the first node without power, corosync or pacemaker; None if there is none."""
    return next(filter(None, map(explain_down, lab)), None)


def describe_down_unit(unit: DownUnit, opening: str = "") -> Problem:
    """Say why a daemon did not start at boot, with advice if it is masked, disabled or waiting."""
    text = opening + unit.reason
    if unit.state in ("masked", "disabled"):
        verb = "unmask" if unit.state == "masked" else "enable"
        hint = f"run `systemctl {verb} {unit.name}` on that node, so that it can start at boot"
        return Problem(text, hint, command=f"systemctl is-enabled {unit.name}")
    if unit.state == "waiting":
        hint = "remove that wait from the unit or its drop-in on that node"
        return Problem(text, hint, command=f"systemctl cat {unit.name}")
    return Problem(text)


def explain_boot_obstacle(sentence: str, reason: str) -> Finding | None:
    """Return the advice that a drill's `reason` has from `describe_down_unit`, if it has any."""
    advice = get_advice(reason)
    return replace(advice, sentence=sentence) if advice.hint else None


def _explain_separated(node: Node, sentence: str) -> Finding:
    """Return advice for a node that runs its services, but has not joined all others."""
    hint = f"read `journalctl -u corosync -u pacemaker` on {node.name}"
    return Finding(
        sentence,
        hint,
        command=add_place("corosync-quorumtool -s; crm_mon -1", f"on {node.name}"),
        cause="unknown",
    )


def explain_not_ready(node: Node, status: Status, names: Sequence[str]) -> Finding | None:
    """Explain why the nodes that `node` sees ready are not exactly `names`."""
    for name in names:
        for state, nodes, subcommand in (
            ("standby", status.standby, "online"),
            ("maintenance", status.maintenance, "ready"),
        ):
            if name in nodes:
                sentence = f"{name} is in {state}, so the cluster starts no resource there."
                return Finding(
                    sentence, f"end the {state} of {name}", f"`crm node {subcommand} {name}`"
                )
        if name not in status.online:
            other, sentence = node.lab.node(name), f"{node.name} does not see {name} online."
            with suppress(HalabError):
                return explain_down(other) or _explain_separated(other, sentence)
            return Finding(sentence, f"{name} does not answer us either: check its network")
    if status.ready == tuple(names):
        return None
    sentence = f"The cluster has the nodes {listed(status.ready)}, but must have {listed(names)}."
    return Finding(sentence, "remove the node that does not belong from the cluster")


@dataclass(frozen=True)
class View:
    """The cluster as one node sees it: the members' ids, the quorum, and a digest of the CIB."""

    members: tuple[int, ...]
    has_quorum: bool | None
    digest: str

    @property
    def membership(self) -> str:
        """The members and the quorum, in words."""
        members = " ".join(map(str, self.members)) or "none"
        return f"members {members}, {'quorum' if self.has_quorum else 'no quorum'}"

    def __str__(self) -> str:
        return f"{self.membership}, configuration {self.digest}"


def explain_disagreement(lab: Lab, views: Mapping[str, View | StudentError]) -> Finding:
    """Name the node whose view is the rarest."""
    memberships = {}
    for name, view in views.items():
        if isinstance(view, StudentError):
            sentence = f"The cluster does not answer on {name}: {describe(view)}."
            return explain_down(lab.node(name)) or _explain_separated(lab.node(name), sentence)
        memberships[name] = view.membership
    is_split = len(set(memberships.values())) > 1
    compared = memberships if is_split else {name: str(view) for name, view in views.items()}
    odd, other = find_odd_node(compared)
    if is_split:
        sentence = f'{odd} reports "{compared[odd]}", but {other} reports "{compared[other]}".'
        return _explain_separated(lab.node(odd), sentence)
    return Finding(
        f"{odd} reports another cluster configuration (CIB) than {other}.",
        f"compare `cibadmin --query` on both; a restart of pacemaker makes {odd} fetch it again",
    )


def explain_failure(node: Node, failures: Sequence[pacemaker.Failure]) -> Finding:
    """Explain the first of `Status.failures`."""
    first = failures[0]
    key, place, result = first.key, first.node, first.result
    resource, task = first.resource, first.task
    if not task:  # `cleanup` passes over a fail count without a failure
        sentence = f"{key} still has the {result} on {place}, although no failure is listed."
        return Finding(sentence, f"clear it with `crm resource refresh {key}`", command=SHOW_STATUS)
    cause: CauseKind = ""
    hint = "remove the cause first, then run `crm resource cleanup` so that the cluster tries again"
    with suppress(HalabError):
        if is_diagnosis_running(node.lab):
            hint = "read the failed action, remove its cause, and only then clean up"
        else:
            timed_out = False
            for failure in _read_status_xml(node).iterfind("./failures/failure"):
                if (failure.get("op_key"), failure.get("node")) != (key, place):
                    continue
                reason = failure.get("exitreason", "")
                if len(reason.split()) < 3:  # too short to explain, such as "[findif] failed"
                    hint, cause = f"the journal of {place} says why; {hint}", "unknown"
                result = reason or result
                timed_out = failure.get("status", "").lower() == "timed out"
            if timed_out:
                cause = ""
                hint = (
                    f"it ran out of time: compare its `timeout` in `crm configure show {resource}` "
                    "with what it needs on a busy node, and only then run `crm resource cleanup`"
                )
            elif task != "stop" and _is_well(node, resource, place):
                cause = ""
                hint = "it runs there again; once the cause is gone, run `crm resource cleanup`"
    task, result = task.replace("asyncmon", "monitor"), result.rstrip(" .")
    return Finding(
        f'The {task} of {resource} failed on {place}: "{result}".',
        hint,
        command=SHOW_STATUS,
        cause=cause,
    )


def explain_not_running(node: Node, resource: str) -> Finding | None:
    """Explain why a resource does not run; None if this node's pacemaker says that it does."""
    status = pacemaker.status(node)
    if resource not in status.resources:
        hint = "create it, with exactly this name"
        return Finding(f"The cluster has no resource {resource}.", hint, command=SHOW_STATUS)
    place = status.places[resource]
    if place and resource not in list_starting(node):
        return None
    sentence = f"{resource} runs on no node."
    if place:
        sentence = f"{resource} does not run yet: its start on {place} has not ended."
    where_to_look = (
        f"`{SHOW_STATUS}` and `journalctl --unit pacemaker` show what the cluster has tried"
    )
    if is_diagnosis_running(node.lab):
        return Finding(sentence, where_to_look, command=SHOW_STATUS, cause="unknown")
    if not status.quorum:
        return explain_first_down(node.lab) or Finding(
            f"{node.name} has no quorum, so it does not start {resource}.",
            f"compare the expected votes with the nodes that it sees: {listed(status.online)}",
            command=add_place("corosync-quorumtool -s", f"on {node.name}"),
        )
    if resource == "WebSite":
        starter = node.lab.node(place) if place else node
        if finding := explain_trial_start(starter):
            return finding
    failures = [failure for failure in status.failures if failure.resource.startswith(resource)]
    if failures:
        return explain_failure(node, failures)

    def would_start(cib: Element) -> bool:
        return bool(scheduler.simulate(node, cib).after(status.places).get(resource))

    cib = pacemaker.cib(node)
    advice = causes.Advice() if would_start(cib) else causes.advice(cib, would_start)
    if not advice.hint:
        advice = causes.Advice(where_to_look, is_cause_known=False)
    return replace(
        blame_settings(sentence, advice),
        command=f"{SHOW_STATUS}; crm configure show",
    )


def explain_trial_start(node: Node) -> Finding | None:
    """Explain the error of a trial start of WebSite; None if it works, or is only slow."""
    with suppress(HalabError):
        site = effective.resources(node, pacemaker.cib(node), node.name).get("WebSite")
        if site and site.agent == "ocf:heartbeat:apache":
            answer = agents.try_apache(node, site.params)
            error = BEFORE_ERROR.sub("", answer.stderr.partition("\n")[0])
            if answer.status == agents.NOT_STARTED and error and not agents.has_timed_out(answer):
                return apache_findings.explain_start_error(node, site.params, error)
    return None


def explain_no_holder(lab: Lab) -> Finding:
    """Explain why no node holds the virtual IP."""
    node = next((candidate for candidate in lab if candidate.state == "running"), lab.nodes[0])
    sentence = f"No node holds {lab.virtual_ip}."
    with suppress(HalabError):
        if finding := explain_down(node) or explain_not_running(node, "ClusterIP"):
            return finding
        definition = effective.resources(node, pacemaker.cib(node), node.name).get("ClusterIP")
        ip = definition.params.get("ip") if definition else None
        if ip and ip != str(lab.virtual_ip):
            return Finding(
                add_cause(sentence, f"ClusterIP has `ip={ip}`"),
                "correct that parameter",
                command="crm configure show ClusterIP",
            )
        return Finding(sentence)
    hint = (
        f"we could not ask the cluster why: check the network, then `{SHOW_STATUS}` on {node.name}"
    )
    return Finding(sentence, hint)


def explain_several_holders(lab: Lab, address: str, machines: Sequence[str]) -> Finding:
    """Explain an address that is on several machines, and name those that must give it up."""
    sentence = f"{address} is on {listed(machines)} at once, but only one machine may have it."
    # Who may have the address: "NODE" for its own, "NODE (RESOURCE)" if the cluster has added it.
    owners = [node.name for node in lab if str(node.address) == address]
    with suppress(HalabError):
        for node in lab:
            if node.name in machines:
                active = pacemaker.status(node).resources
                for name, resource in effective.resources(
                    node, pacemaker.cib(node), node.name
                ).items():
                    if resource.params.get("ip") == address and node.name in active.get(name, ()):
                        owners.append(f"{node.name} ({name})")
    if len(owners) > 1:
        hint = f"it is configured for {listed(owners)}: compare `crm_mon -1` on these nodes"
        return Finding(sentence, hint, command="crm_mon -1; crm configure show")
    hint = "remove it from the machine where it does not belong"
    if owners:
        others = listed(name for name in machines if name != owners[0].split()[0])
        hint = f"it belongs on {owners[0]}, so remove it from {others}"
    more = f"`ip addr del {address}/PREFIX dev DEVICE`, with the values that `ip -4 addr` shows"
    return Finding(sentence, hint, more, add_place("ip -4 addr", f"on {listed(machines)}"))


def explain_misplaced_apache(
    lab: Lab, apache: list[str], held: list[str], others: list[str]
) -> Finding:
    """Explain an Apache that does not run on the holder alone.

    `apache` names the nodes that run it, `held` those with the virtual IP, and `others` the further
    nodes that answer at port 80.
    """
    if len(held) != 1:
        return (
            explain_several_holders(lab, str(lab.virtual_ip), held)
            if held
            else explain_no_holder(lab)
        )
    holder = lab.node(held[0])
    if apache == held:
        return Finding(
            f"A program on {others[0]} answers at port 80, but only {holder.name} may serve.",
            f"find that program on {others[0]}, and stop it",
            command=add_place("ss -ltnp", f"on {others[0]}"),
        )
    where = listed(apache) if apache else "no node"
    sentence = f"Apache runs on {where}, but must run only on {holder.name}, which has the address."
    with suppress(HalabError):
        if not apache:
            return explain_not_running(holder, "WebSite") or Finding(sentence)
        started = pacemaker.status(holder).resources.get("WebSite", ())
        if strays := [name for name in apache if name not in (*started, *held)]:
            return Finding(
                add_cause(
                    f"Only {holder.name} has the address, but Apache runs on {where}.",
                    f"something outside the cluster has started it on {listed(strays)}",
                ),
                f"stop Apache on {listed(strays)}, where it is not the cluster's WebSite",
                "`systemctl disable --now apache2`, or `pkill -x apache2` after a start by hand",
            )
    return Finding(sentence)
