"""What a verdict says about the state of the cluster's nodes and resources."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from halab.cluster import causes, effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element, Status
from halab.core.errors import HalabError, StudentError
from halab.grading.expect import Finding, describe, listed
from halab.grading.finding import because
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..trouble import diagnosis_runs
from . import agents, apache_findings
from .apache_trial import BEFORE_ERROR
from .definition_findings import blamed

MON = "crm_mon -1rf"
#: The roles of a resource that runs. Pacemaker 2.1 may still use the last two.
RUNNING = ("Started", "Promoted", "Unpromoted", "Master", "Slave")
#: What `agents.apache` says when timeout(1) has ended the agent.
TIMED_OUT = "exit status 124"


def odd_one(answers: Mapping[str, str]) -> tuple[str, str]:
    """A node with the rarest answer, and one with the most common answer."""
    ranked = Counter(answers.values()).most_common()
    (commonest, _), (rarest, _) = ranked[0], ranked[-1]
    first_node: dict[str, str] = {}
    for name, answer in answers.items():
        first_node.setdefault(answer, name)
    return first_node[rarest], first_node[commonest]


def _report(node: Node) -> Element:
    """The XML behind `pacemaker.status`. It is the same command, so both share one answer."""
    answer = pacemaker.ask(node, "crm_mon -1 --output-as=xml --exclude=operations")
    return pacemaker.result(answer.stdout)


def roles(node: Node) -> dict[str, str]:
    """The role of each resource that runs or starts. One that fails or stops has a place, too."""
    found = {}
    for one in _report(node).iterfind(".//resource"):
        role = one.get("role", "")
        if role == "Starting" or (role == "Started" and one.get("failed") != "true"):
            found[one.get("id", "").partition(":")[0]] = role
    return found


def _is_well(node: Node, resource: str, place: str) -> bool:
    """Whether a resource runs on the node `place`, and neither starts, stops nor has failed."""
    for one in _report(node).iterfind(".//resource[@failed='false']"):
        is_there = place in [where.get("name") for where in one.iterfind("node")]
        if is_there and one.get("id", "").partition(":")[0] == resource:
            return one.get("role") in RUNNING
    return False


def starting(node: Node) -> set[str]:
    """The resources whose start has not ended. crm_mon calls them active already."""
    return {one.get("id", "") for one in _report(node).iterfind(".//resource[@role='Starting']")}


def down(node: Node) -> Finding | None:
    """The node has no power, or one of the cluster's services does not run there."""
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
                f"systemctl status {unit}, on {node.name}",
            )
    return None


def first_down(lab: Lab) -> Finding | None:
    """`down` for the first node that is."""
    return next(filter(None, map(down, lab)), None)


def kept_from_booting(sentence: str, reason: str) -> Finding | None:
    """Advice for a drill's stored reason that has an answer of `units.why_down`."""
    if state := re.search(r"(\w+)\.service is (masked|disabled)", reason):
        verb = "unmask" if state[2] == "masked" else "enable"
        hint = f"run `systemctl {verb} {state[1]}` on that node, so that it can start at boot"
        return Finding(sentence, hint, command=f"systemctl is-enabled {state[1]}")
    if waits := re.search(r"(\w+)\.service waits", reason):
        hint = "remove that wait from the unit or its drop-in on that node"
        return Finding(sentence, hint, command=f"systemctl cat {waits[1]}")
    return None


def _apart(node: Node, sentence: str) -> Finding:
    """The node runs its services, but is not together with all others."""
    hint = f"read `journalctl -u corosync -u pacemaker` on {node.name}"
    return Finding(sentence, hint, command=f"corosync-quorumtool -s; crm_mon -1, on {node.name}")


def not_ready(node: Node, status: Status, names: Sequence[str]) -> Finding | None:
    """Why the nodes that `node` sees ready are not exactly `names`."""
    for name in names:
        for state, nodes, end in (
            ("standby", status.standby, "online"),
            ("maintenance", status.maintenance, "ready"),
        ):
            if name in nodes:
                sentence = f"{name} is in {state}, so the cluster starts no resource there."
                return Finding(sentence, f"end the {state} of {name}", f"`crm node {end} {name}`")
        if name not in status.online:
            other, sentence = node.lab.node(name), f"{node.name} does not see {name} online."
            with suppress(HalabError):
                return down(other) or _apart(other, sentence)
            return Finding(sentence, f"{name} does not answer us either: check its network")
    if status.ready == tuple(names):
        return None
    sentence = f"The cluster has the nodes {listed(status.ready)}, but must have {listed(names)}."
    return Finding(sentence, "remove the node that does not belong from the cluster")


def disagreement(lab: Lab, views: Mapping[str, str | StudentError]) -> Finding:
    """Name the node whose view, "MEMBERS, QUORUM, CONFIGURATION", is the rarest."""
    for name, view in views.items():
        if isinstance(view, StudentError):
            sentence = f"The cluster does not answer on {name}: {describe(view)}."
            return down(lab.node(name)) or _apart(lab.node(name), sentence)
    groups = {name: str(view).rpartition(", ")[0] for name, view in views.items()}
    split = len(set(groups.values())) > 1
    seen = groups if split else {name: str(view) for name, view in views.items()}
    odd, other = odd_one(seen)
    if split:
        sentence = f'{odd} reports "{seen[odd]}", but {other} reports "{seen[other]}".'
        return _apart(lab.node(odd), sentence)
    return Finding(
        f"{odd} reports another cluster configuration (CIB) than {other}.",
        f"compare `cibadmin --query` on both; a restart of pacemaker makes {odd} fetch it again",
    )


def failed(node: Node, failures: Sequence[str]) -> Finding:
    """Put the first of `Status.failures` into words."""
    key, _, rest = failures[0].partition(" on ")
    place, _, result = rest.partition(": ")
    if result.startswith("fail count"):  # `cleanup` passes over a count without a failure
        sentence = f"{key} still has the {result} on {place}, although no failure is listed."
        return Finding(sentence, f"clear it with `crm resource refresh {key}`", command=MON)
    without_interval, _, _ = key.rpartition("_")  # the key is RESOURCE_TASK_INTERVAL
    resource, _, task = without_interval.rpartition("_")
    hint = "remove the cause first, then run `crm resource cleanup` so that the cluster tries again"
    with suppress(HalabError):
        if diagnosis_runs(node.lab):
            hint = "read the failed action, remove its cause, and only then clean up"
        else:
            timed_out = False
            for failure in _report(node).iterfind("./failures/failure"):
                if (failure.get("op_key"), failure.get("node")) != (key, place):
                    continue
                reason = failure.get("exitreason", "")
                if len(reason.split()) < 3:  # too short to explain, such as "[findif] failed"
                    hint = f"the journal of {place} says why; {hint}"
                result = reason or result
                timed_out = failure.get("status", "").lower() == "timed out"
            if timed_out:
                hint = (
                    f"it ran out of time: compare its `timeout` in `crm configure show {resource}` "
                    "with what it needs on a busy node, and only then run `crm resource cleanup`"
                )
            elif task != "stop" and _is_well(node, resource, place):
                hint = "it runs there again; once the cause is gone, run `crm resource cleanup`"
    task, result = task.replace("asyncmon", "monitor"), result.rstrip(" .")
    return Finding(f'The {task} of {resource} failed on {place}: "{result}".', hint, command=MON)


def not_running(node: Node, resource: str) -> Finding | None:
    """Why a resource does not run, as this node sees it; None if the cluster says that it does."""
    status = pacemaker.status(node)
    if resource not in status.resources:
        hint = "create it, with exactly this name"
        return Finding(f"The cluster has no resource {resource}.", hint, command=MON)
    place = status.places[resource]
    if place and resource not in starting(node):
        return None
    sentence = f"{resource} runs on no node."
    if place:
        sentence = f"{resource} does not run yet: its start on {place} has not ended."
    look = f"`{MON}` and `journalctl --unit pacemaker` show what the cluster has tried"
    if diagnosis_runs(node.lab):
        return Finding(sentence, look, command=MON)
    if not status.quorum:
        return first_down(node.lab) or Finding(
            f"{node.name} has no quorum, so it does not start {resource}.",
            f"compare the expected votes with the nodes that it sees: {listed(status.online)}",
            command=f"corosync-quorumtool -s, on {node.name}",
        )
    starter = node.lab.node(place) if place else node
    if resource == "WebSite" and (found := start_error(starter)):
        return found
    if own := [one for one in status.failures if one.startswith(resource)]:
        return failed(node, own)

    def starts(cib: Element) -> bool:
        return bool(scheduler.simulate(node, cib).after(status.places).get(resource))

    cib = pacemaker.cib(node)
    advice = "" if starts(cib) else causes.advice(cib, starts)
    return replace(blamed(sentence, advice or look), command=f"{MON}; crm configure show")


def start_error(node: Node) -> Finding | None:
    """The error of a trial start of WebSite on this node. A trial that is only slow has none."""
    with suppress(HalabError):
        site = effective.resources(node, pacemaker.cib(node), node.name).get("WebSite")
        if site and site.agent == "ocf:heartbeat:apache":
            answer = agents.apache(node, site.params)
            said = BEFORE_ERROR.sub("", answer.stderr.partition("\n")[0])
            if answer.status == agents.NOT_STARTED and said not in ("", TIMED_OUT):
                return apache_findings.not_started(node, site.params, said)
    return None


def no_holder(lab: Lab) -> Finding:
    """No node holds the virtual IP."""
    node = next((one for one in lab if one.state == "running"), lab.nodes[0])
    sentence = f"No node holds {lab.virtual_ip}."
    with suppress(HalabError):
        if found := down(node) or not_running(node, "ClusterIP"):
            return found
        known = effective.resources(node, pacemaker.cib(node), node.name).get("ClusterIP")
        ip = known.params.get("ip") if known else None
        if ip and ip != str(lab.virtual_ip):
            return Finding(
                because(sentence, f"ClusterIP has `ip={ip}`"),
                "correct that parameter",
                command="crm configure show ClusterIP",
            )
        return Finding(sentence)
    hint = f"we could not ask the cluster why: check the network, then `{MON}` on {node.name}"
    return Finding(sentence, hint)


def held_twice(lab: Lab, address: str, machines: Sequence[str]) -> Finding:
    """Several machines have one address. Name those that must give it up."""
    sentence = f"{address} is on {listed(machines)} at once, but only one machine may have it."
    # Who may have the address: "NODE" for its own, "NODE (RESOURCE)" if the cluster has added it.
    owners = [node.name for node in lab if str(node.address) == address]
    with suppress(HalabError):
        for node in lab:
            if node.name in machines:
                active = pacemaker.status(node).resources
                for name, one in effective.resources(node, pacemaker.cib(node), node.name).items():
                    if one.params.get("ip") == address and node.name in active.get(name, ()):
                        owners.append(f"{node.name} ({name})")
    if len(owners) > 1:
        hint = f"it is configured for {listed(owners)}: compare `crm_mon -1` on these nodes"
        return Finding(sentence, hint, command="crm_mon -1; crm configure show")
    hint = "remove it from the machine where it does not belong"
    if owners:
        others = listed(name for name in machines if name != owners[0].split()[0])
        hint = f"it belongs on {owners[0]}, so remove it from {others}"
    more = f"`ip addr del {address}/PREFIX dev DEVICE`, with the values that `ip -4 addr` shows"
    return Finding(sentence, hint, more, f"ip -4 addr, on {listed(machines)}")


def misplaced(lab: Lab, apache: list[str], held: list[str], others: list[str]) -> Finding:
    """Apache does not run on the holder alone, or `others` answer at port 80."""
    if len(held) != 1:
        return held_twice(lab, str(lab.virtual_ip), held) if held else no_holder(lab)
    holder = lab.node(held[0])
    if apache == held:
        return Finding(
            f"A program on {others[0]} answers at port 80, but only {holder.name} may serve.",
            f"find that program on {others[0]}, and stop it",
            command=f"ss -ltnp, on {others[0]}",
        )
    where = listed(apache) if apache else "no node"
    sentence = f"Apache runs on {where}, but must run only on {holder.name}, which has the address."
    with suppress(HalabError):
        if not apache:
            return not_running(holder, "WebSite") or Finding(sentence)
        started = pacemaker.status(holder).resources.get("WebSite", ())
        if strays := [name for name in apache if name not in (*started, *held)]:
            return Finding(
                because(
                    f"Only {holder.name} has the address, but Apache runs on {where}.",
                    f"something outside the cluster has started it on {listed(strays)}",
                ),
                f"stop Apache on {listed(strays)}, where it is not the cluster's WebSite",
                "`systemctl disable --now apache2`, or `pkill -x apache2` after a start by hand",
            )
    return Finding(sentence)
