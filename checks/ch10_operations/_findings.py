"""Explain why a check of chapter 10 has failed.

The check `downloads` also judges the diagnosis. So for a site that is stopped without a failure,
it names only the symptom.
"""

from halab.cluster import effective, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, listed
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.problem import get_advice
from .chapter_10 import LIMIT, LOG
from .own_agent import Flaw
from .own_alert import Call

LOCATIONS = "crm configure show type:location"
STATUS = "crm_mon -1 --inactive"
SITE = ("Site", "ClusterIP", "WebSite", "Downloads")
#: The score of a ban.
NEVER = float("-inf")
#: The states of a node's backup. Any other state says how it differs from the configuration.
GOOD, NO_BACKUP, PUBLIC = "good", "no backup", "others may read it"


def _group_first_answer(answers: dict[str, str]) -> tuple[str, str]:
    """Return the nodes that have the first node's answer, in words, and that answer."""
    first = next(iter(answers.values()))
    return listed(name for name in answers if answers[name] == first), first


def _explain_ban(cib: Element, resources: tuple[str, ...], node: str) -> Finding | None:
    """Explain a constraint that bans one of these resources from a node; None without one."""
    for constraint in cib.iter("rsc_location"):
        name, resource = constraint.get("id"), constraint.get("rsc")
        is_ban = pacemaker.parse_score(constraint.get("score")) == NEVER
        if resource in resources and constraint.get("node") == node and is_ban:
            return Finding(
                f"The constraint `{name}` bans {resource} from {node}.",
                "remove that constraint, because every node must be able to run this resource",
                f"`crm configure delete {name}`",
                LOCATIONS,
            )
    return None


# -- the group and the ping rule -------------------------------------------------------------------


def explain_group_order(members: list[str]) -> Finding | None:
    """Explain a group that has both members, but in the wrong order."""
    if "ClusterIP" not in members or "WebSite" not in members:
        return None
    return Finding(
        "The group Site has WebSite before ClusterIP, so Apache starts before its address.",
        "change the order of the members: a group starts them from left to right",
        "the address must come first",
    )


def explain_missing_pingd(node: Node, cib: Element) -> Finding | None:
    """Explain a node without `pingd` by a ban of the resource Ping; None without such a ban."""
    return _explain_ban(cib, ("Ping", "PingClone"), node.name)


def _list_site_rules(cib: Element) -> list[Element]:
    rules = []
    for constraint in cib.iter("rsc_location"):
        if constraint.get("rsc", "Site") in SITE:  # a pattern or a set may mean the site
            rules += constraint.findall("rule")
    return rules


def _format_condition(element: Element) -> str:
    """Write a rule's condition, or one of its expressions, as crmsh shows it."""
    if element.tag == "rule":
        parts = []
        for child in element:
            text = _format_condition(child)
            parts.append(f"({text})" if child.tag == "rule" else text)
        return f" {element.get('boolean-op', 'and')} ".join(parts)
    name, operation = element.get("attribute", "date"), element.get("operation", "")
    if operation.endswith("defined"):
        return f"{operation} {name}"
    return f"{name} {operation} {element.get('value', '…')}"


def _describe_rules(rules: list[Element]) -> str:
    """Say in a clause which score each rule gives under which condition."""
    texts = [
        f"gives the score {rule.get('score') or rule.get('score-attribute')} "
        f"to a node where `{_format_condition(rule)}`"
        for rule in rules
    ]
    return f"your configuration {listed(texts or ['has no rule for the site'])}"


def explain_staying(cib: Element, nodes: list[str]) -> Finding:
    """Explain why the site would stay on these nodes when they lose their gateway."""
    symptom, rules = (
        f"The site would stay on {listed(nodes)} with a `pingd` of 0",
        _list_site_rules(cib),
    )
    if not rules:
        return Finding(f"{symptom}, because it has no location rule.")
    if not any(pacemaker.parse_score(rule.get("score")) == NEVER for rule in rules):
        return Finding(
            f"{symptom}, because no rule has a score that bans it.",
            f"{_describe_rules(rules)}; change the score, so that no stickiness can outweigh it",
            "give -INFINITY to the nodes that the site must avoid",
        )
    return Finding(
        f"{symptom}, because no rule bans all of it there.",
        f"{_describe_rules(rules)}, but a ban of Site must hold on every node whose `pingd` is 0",
        "with `and`, both conditions must be true; with `or`, one is enough",
    )


def explain_early_start(cib: Element) -> Finding:
    """Explain a site that would start before the first ping has a result."""
    return Finding(
        "The site would start on a node that has no attribute `pingd` yet, as after a boot.",
        f"{_describe_rules(_list_site_rules(cib))}; also ban the site where the attribute is "
        "missing",
        "`not_defined pingd` is true on such a node, and only -INFINITY is a ban",
    )


# -- the agent and its resource --------------------------------------------------------------------


def explain_agent(flaws: dict[str, Flaw]) -> Finding:
    """Explain the first of `flaws`, which has node -> flaw, and name all nodes that have it."""
    nodes, symptom = _group_first_answer({name: flaw.symptom for name, flaw in flaws.items()})
    flaw = next(iter(flaws.values()))
    # ocf-tester complains in the form `rc=1: Stop failed`.
    status, _, complaint = symptom.rstrip(".").partition(": ")
    if status.startswith("rc="):
        return Finding(
            f"On {nodes}, your agent exits with {status.removeprefix('rc=')} where ocf-tester "
            f"says: “{complaint}”.",
            "correct the exit status of that action, as in the chapter's table of actions, and "
            "copy the agent to every node",
            "a second start and a second stop must succeed; monitor returns 7 after a stop",
        )
    return Finding(f"Your agent fails on {nodes}: {symptom.rstrip('.')}.", flaw.hint, flaw.more)


def explain_no_files(lab: Lab, cib: Element) -> Finding | None:
    """Explain why nothing answers at port 8000 of the virtual IP, if the cause is plain."""
    first, symptom = lab.nodes[0], f"A client gets no files from {lab.virtual_ip}:8000"
    resource = effective.resources(first, cib, first.name).get("Downloads")
    port = resource.params.get("port") if resource else None
    status = pacemaker.status(first)
    is_stranded = not status.resources.get("ClusterIP") and not status.failures
    if resource and port != "8000" and not is_stranded:
        has = f"`port={port}`" if port else "no parameter `port`"
        return Finding(
            f"{symptom}, and the resource Downloads has {has}.",
            "set its parameter `port` to 8000",
            "`crm resource param Downloads set port 8000`",
            "crm configure show Downloads",
        )
    if status.failures or status.places.get("Downloads"):
        return None
    return Finding(
        f"{'The whole site' if is_stranded else 'Downloads'} is stopped, and no action has failed.",
        "find out why the cluster chooses not to run it",
        "`crm_simulate -sL` shows the scores",
        STATUS,
    )


def explain_no_restart(interval: float) -> Finding | None:
    """Blame a missing monitor for files that did not come back. `interval` is 0 without one."""
    if interval:
        return None
    return Finding(
        "Downloads has no recurring monitor, so the cluster never notices that it has died.",
        f"give the resource a monitor operation, with an interval well below {LIMIT} s",
        "add `op monitor interval=5s` to its definition",
        "crm configure show Downloads",
    )


def explain_not_served(lab: Lab, nodes: list[str]) -> Finding | str:
    """Explain why these nodes did not serve in their turn."""
    cib = pacemaker.cib(lab.nodes[0])
    for name in nodes:
        if banned := _explain_ban(cib, (*SITE, "Ping", "PingClone"), name):
            return banned
    return f"{listed(nodes)} did not serve the whole site while the other nodes were in standby."


# -- alerts ----------------------------------------------------------------------------------------


def explain_missing_alert(lab: Lab, calls: list[Call], wrong: dict[str, str]) -> Finding:
    """Explain a start without its line in the log. `wrong` has node -> what its log lacks."""
    nodes, lack = _group_first_answer(wrong)
    opening = f"On {nodes}, {LOG} does not have the start of Downloads as the task asks"
    return _explain_unwritable_log(lab.node(next(iter(wrong))), calls) or Finding(
        f"{opening}: {lack}.", get_advice(lack).hint
    )


def _explain_unwritable_log(node: Node, calls: list[Call]) -> Finding | None:
    if not calls or node.run("cd /; runuser -u hacluster -- test -w %s", LOG).ok:
        return None
    return Finding(
        f"On {node.name}, the user hacluster, who runs the alert agent, cannot write to {LOG}.",
        "that file must exist on every node, and belong to hacluster",
        f"`touch {LOG}; chown hacluster {LOG}`",
        f"ssh {node.name} ls -l {LOG}",
    )


# -- access and the backup -------------------------------------------------------------------------


def explain_viewer_group(node: Node, _: object) -> Finding | None:
    """Explain a user viewer who may not talk to pacemaker."""
    groups = node.run("id --name --groups viewer")
    if not groups.ok or "haclient" in groups.stdout.split():
        return None
    return Finding(
        f"On {node.name}, viewer is not in the group haclient, which may talk to pacemaker.",
        "add the user to that group on every node",
        "`usermod --append --groups haclient viewer`",
        f"ssh {node.name} id viewer",
    )


def explain_disabled_acls(cib: Element) -> Finding | None:
    """Explain ACLs that are switched off."""
    pairs = cib.iterfind(".//crm_config//nvpair[@name='enable-acl']")
    if any(pacemaker.parse_boolean(pair.get("value", "false")) for pair in pairs):
        return None
    return Finding(
        "The user viewer could change the configuration, because ACLs are switched off.",
        "roles have no effect until the cluster property `enable-acl` switches ACLs on",
        "`crm configure property enable-acl=true`",
    )


def explain_backup(path: str, states: dict[str, str]) -> Finding:
    """Explain too few good backups, or a public one. `states` has node -> state of its backup."""
    if public := [name for name in states if states[name] == PUBLIC]:
        return Finding(
            f"On {listed(public)}, users other than root can read {path}.",
            "make every copy private, because a CIB can hold passwords",
            "`chmod 600` protects a file, and `scp -p` keeps that mode",
            f"ssh {public[0]} ls -l {path}",
        )
    save = f"`cibadmin --query > {path}` saves it, and `scp -p` copies the file with its mode"
    if bad := {name: state for name, state in states.items() if state not in (GOOD, NO_BACKUP)}:
        nodes, state = _group_first_answer(bad)
        return Finding(
            f"On {nodes}, {path} is no good backup: {state}.",
            "once the running configuration is right, save the whole CIB as XML over every copy",
            save,
            f"cibadmin --query | ssh {next(iter(bad))} diff {path} -",
        )
    if good := [name for name in states if states[name] == GOOD]:
        sentence = f"Only {good[0]} has {path}, so the backup would be lost with that node."
        return Finding(sentence, "copy the file to the same path on the other nodes", save)
    hint = "save the CIB as XML under that name, on two nodes or more"
    return Finding(f"{path} is missing or empty on every node.", hint, save)
