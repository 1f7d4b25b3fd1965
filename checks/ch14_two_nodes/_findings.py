"""Explain why a check of chapter 14 has failed. `test_14_two_nodes.py` calls these functions."""

from collections.abc import Mapping

from halab.cluster import effective, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, describe, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import corosync_conf, pair
from ..common.facts import read_service_state
from ..common.pair import ADDRESS, FILE, WEB, members
from ..common.problem import Problem, explain_on_node
from ..trouble import is_diagnosis_running
from .fence_race import LONGEST_OUTAGE

DELAYS = "pcs config | grep -E 'Resource:|Group:|priority|delay'"


def explain_login(lab: Lab, lines: list[str]) -> Finding:
    """Explain why pcs cannot use both nodes. `lines` is the output of `pcs pcsd status`."""
    lacking = listed(node.name for node in members(lab) if f"{node.name}: Online" not in lines)
    if any(line.endswith("Offline") for line in lines):
        return Finding(f"pcs on {lab[1].name} cannot reach pcsd on {lacking}.")
    for node in members(lab):
        # The second word is L for a locked password, and NP for none (passwd(1)).
        words = node.run("passwd --status hacluster").stdout.split()
        if len(words) > 1 and words[1] in ("L", "NP"):
            return Finding(
                f"On {node.name}, `hacluster` has no usable password, so pcs cannot log in there.",
                "set the password on that node, too, and then log in to both nodes again",
                command=f"ssh {node.name} passwd --status hacluster",
            )
    return Finding(f"pcs on {lab[1].name} is not logged in to {lacking}.")


def explain_wrong_file(
    node: Node, in_file: Mapping[str, object], want: Mapping[str, object]
) -> Finding:
    """Explain a corosync.conf whose name, nodes or token differ from those in `want`."""
    other = pair.get_peer(node)
    peer_totem = (
        dict(corosync_conf.read_section(other, "totem")) if other.state == "running" else {}
    )
    name = peer_totem.get("cluster_name")
    hint = "`pcs cluster setup` takes the cluster's name, then both nodes, then `totem` options"
    if not any(in_file.values()):
        there = f', but {other.name} has one for a cluster called "{name}"' if name else ""
        sentence = f"{node.name} has no corosync.conf{there}."
    else:
        wrong = []
        for key, value in want.items():
            if in_file[key] != value:
                actual = f"the {key} {describe(in_file[key])}" if in_file[key] else f"no {key}"
                wrong.append(f"{actual} instead of {describe(value)}")
        sentence = f"On {node.name}, corosync.conf has {', and '.join(wrong)}."
    if (name, peer_totem.get("token")) == (want["name"], want["token"]):
        nodes = corosync_conf.read_section(other, "nodelist.node")
        if sorted(value for option, value in nodes if option == "name") == want["nodes"]:
            hint = f"the file on {other.name} is right, so copy it to {node.name}"
    return Finding(sentence, hint, "`pcs cluster setup --help` shows the order of the arguments")


def explain_not_started(node: Node, problem: str) -> Finding | None:
    """Explain a member that is not ready, first of all by a cluster that nobody has started."""
    for member in members(node.lab):
        if read_service_state(member, "pacemaker") == "inactive":
            return Finding(
                f"The cluster does not run on {member.name}.",
                "start it on both nodes; without `--all`, pcs acts only on the node where you type",
                "run `pcs cluster start --all`",
                "systemctl status corosync pacemaker",
            )
    return explain_on_node(node, problem)


def explain_no_page(node: Node) -> Finding | None:
    """Explain a missing page by a missing or disabled resource, or by a lack of quorum."""
    status = pacemaker.status(node)
    if absent := [name for name in (ADDRESS, WEB) if name not in status.resources]:
        return Finding(
            f"The cluster has no resource {' or '.join(absent)}; it has "
            f"{listed(status.resources)}.",
            "use exactly the task's names; a change in a file counts only once you push it",
        )
    if not status.quorum:
        return Finding(
            f"{node.name} has no quorum, so it starts no resource.",
            "it waits for the other node; if that one is surely off, `pcs quorum --help` lists a "
            "command that ends the wait",
            command="corosync-quorumtool -s",
        )
    for name in (ADDRESS, WEB):
        if effective.meta(node, name, "target-role").lower() == "stopped":
            sentence = f"{name} does not run, because it is disabled (`target-role=Stopped`)."
            return Finding(sentence, "enable it again with `pcs resource enable`")
    return None


def explain_group(grouped: list[str]) -> Finding:
    """Explain a group Site that is missing, or has these members in the wrong order."""
    sentence = "The cluster has no group called Site."
    if grouped:
        sentence = f"The group Site has {', then '.join(grouped)}."
    return Finding(
        sentence,
        f"Site needs {ADDRESS} first and then {WEB}, because a group starts in its order",
        "`pcs resource group add` makes a group, and its option `--before` moves a member",
    )


def _quote_settings(cib: Element, *names: str) -> str:
    """Quote each of these options in the configuration, with the resource that has it."""
    texts = []
    for nvpair in cib.iterfind("./configuration//nvpair"):
        if nvpair.get("name") in names:
            owners = [above.get("id") for above in nvpair.iterancestors("primitive", "group")]
            where = f" on {owners[0]}" if owners else ""
            texts.append(f"`{nvpair.get('name')}={nvpair.get('value', '')}`{where}")
    return listed(texts)


def describe_preferences(cib: Element) -> str:
    """Put each location constraint into words; one with a rule or a pattern gets only its id."""
    texts = []
    for constraint in pacemaker.list_constraints(cib):
        if constraint["type"] != "rsc_location":
            continue
        if {"score", "rsc", "node"} <= constraint.keys():
            texts.append(f"{constraint['score']} for {constraint['rsc']} on {constraint['node']}")
        else:
            texts.append(constraint["id"])
    return listed(texts)


def explain_move_back(node: Node, cib: Element) -> Finding:
    """Explain a site that would leave this node, because a preference outweighs its stickiness."""
    return Finding(
        add_cause(
            f"The site would leave {node.name} as soon as {pair.get_peer(node).name} is ready.",
            f"the stickiness ({_quote_settings(cib, 'resource-stickiness')}) does not outweigh the "
            f"preference ({describe_preferences(cib)})",
        ),
        "let the stickiness outweigh the preference; without a score, `prefers` means INFINITY",
        "a group adds up the stickiness of its members",
    )


def _quote_delays(lab: Lab) -> str:
    names = ("priority-fencing-delay", "pcmk_delay_base", "pcmk_delay_max", "delay")
    return _quote_settings(pacemaker.cib(lab[1]), *names)


def explain_head_start(node: Node, problem: str) -> Finding | None:
    """Explain why the serving node could lose the race.

    During the diagnosis, this does not name the priority that the student must find.
    """
    if isinstance(problem, Problem):
        return explain_on_node(node, problem)
    if is_diagnosis_running(node.lab):
        return Finding(
            f"While {node.name} serves, {pair.get_peer(node).name} could still fence it without "
            "waiting, however long the delay is.",
            "a node's priority is the sum of those of all resources that it runs; work out both",
        )
    return Finding(
        f"The serving node can lose the race: {problem}.",
        "the site's `priority` must exceed that of the fence devices, which count for their node, "
        f"too; the priorities are: {_quote_settings(pacemaker.cib(node), 'priority')}",
        "`pcs stonith meta DEVICE priority=` removes a device's priority",
        DELAYS,
    )


def explain_lost_race(lab: Lab, problem: str) -> Finding:
    return Finding(
        f"When the link was cut, {problem}.",
        f"{pair.USE_PRIORITY_DELAY}, whereas a device's delay protects a fixed node; "
        f"your delays are: {_quote_delays(lab)}",
        command=DELAYS,
    )


def explain_fence_loop(lab: Lab, problem: str) -> Finding:
    """Explain a loser that had quorum after its boot, or did not join again."""
    for node in members(lab):
        if ("wait_for_all", "0") in corosync_conf.read_section(node, "quorum"):
            return Finding(
                add_cause(problem, f"{node.name} has `wait_for_all: 0`"),
                f"a node that boots must wait for the other one, so remove that line from {FILE}",
                command=f"ssh {node.name} grep -A 6 ^quorum {FILE}",
            )
    return Finding(f"{problem}.")


def explain_late_takeover(lab: Lab, problem: str) -> Finding:
    sentence = f"After the serving node's death, {problem}."
    if pair.missing(lab):
        return Finding(sentence, command="pcs status --full")
    return Finding(
        sentence,
        f"the limit is {LONGEST_OUTAGE} s, and the survivor waits for all delays before it fences, "
        f"so shorten them: {_quote_delays(lab)}",
        f"the head start must stay above {pair.HANDICAP} s",
        DELAYS,
    )
