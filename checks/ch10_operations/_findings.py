"""What the checks of chapter 10 say after a failure.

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


def _with_nodes(seen: dict[str, str]) -> tuple[str, str]:
    """All nodes that have the first node's answer, and that answer."""
    first = next(iter(seen.values()))
    return listed(name for name in seen if seen[name] == first), first


def _ban(cib: Element, resources: tuple[str, ...], node: str) -> Finding | None:
    for one in cib.iter("rsc_location"):
        name, resource = one.get("id"), one.get("rsc")
        bans = pacemaker.parse_score(one.get("score")) == NEVER
        if resource in resources and one.get("node") == node and bans:
            return Finding(
                f"The constraint `{name}` bans {resource} from {node}.",
                "remove that constraint, because every node must be able to run this resource",
                f"`crm configure delete {name}`",
                LOCATIONS,
            )
    return None


# -- the group and the ping rule -------------------------------------------------------------------


def group(members: list[str]) -> Finding | None:
    """Explain a group that has both members, but in the wrong order."""
    if "ClusterIP" not in members or "WebSite" not in members:
        return None
    return Finding(
        "The group Site has WebSite before ClusterIP, so Apache starts before its address.",
        "change the order of the members: a group starts them from left to right",
        "the address must come first",
    )


def no_ping(node: Node, cib: Element) -> Finding | None:
    """The ban for which a node has no `pingd`, if there is one."""
    return _ban(cib, ("Ping", "PingClone"), node.name)


def _rules(cib: Element) -> list[Element]:
    found = []
    for one in cib.iter("rsc_location"):
        if one.get("rsc", "Site") in SITE:  # a pattern or a set may mean the site
            found += one.findall("rule")
    return found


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


def _quoted(rules: list[Element]) -> str:
    """Say in a clause which score each rule gives under which condition."""
    texts = [
        f"gives the score {rule.get('score') or rule.get('score-attribute')} "
        f"to a node where `{_format_condition(rule)}`"
        for rule in rules
    ]
    return f"your configuration {listed(texts or ['has no rule for the site'])}"


def stays(cib: Element, nodes: list[str]) -> Finding:
    """Why the site would stay on these nodes without a gateway."""
    symptom, rules = f"The site would stay on {listed(nodes)} with a `pingd` of 0", _rules(cib)
    if not rules:
        return Finding(f"{symptom}, because it has no location rule.")
    if not any(pacemaker.parse_score(rule.get("score")) == NEVER for rule in rules):
        return Finding(
            f"{symptom}, because no rule has a score that bans it.",
            f"{_quoted(rules)}; change the score, so that no stickiness can outweigh it",
            "give -INFINITY to the nodes that the site must avoid",
        )
    return Finding(
        f"{symptom}, because no rule bans all of it there.",
        f"{_quoted(rules)}, but a ban of Site must hold on every node whose `pingd` is 0",
        "with `and`, both conditions must be true; with `or`, one is enough",
    )


def starts_early(cib: Element) -> Finding:
    """The site does not wait for the first ping."""
    return Finding(
        "The site would start on a node that has no attribute `pingd` yet, as after a boot.",
        f"{_quoted(_rules(cib))}; also ban the site where the attribute is missing",
        "`not_defined pingd` is true on such a node, and only -INFINITY is a ban",
    )


# -- the agent and its resource --------------------------------------------------------------------


def agent(flaws: dict[str, Flaw]) -> Finding:
    """The first flaw, with all nodes that have it."""
    nodes, seen = _with_nodes({name: flaw.seen for name, flaw in flaws.items()})
    flaw = next(iter(flaws.values()))
    # ocf-tester complains in the form `rc=1: Stop failed`.
    status, _, complaint = seen.rstrip(".").partition(": ")
    if status.startswith("rc="):
        return Finding(
            f"On {nodes}, your agent exits with {status.removeprefix('rc=')} where ocf-tester "
            f"says: “{complaint}”.",
            "correct the exit status of that action, as in the chapter's table of actions, and "
            "copy the agent to every node",
            "a second start and a second stop must succeed; monitor returns 7 after a stop",
        )
    return Finding(f"Your agent fails on {nodes}: {seen.rstrip('.')}.", flaw.hint, flaw.more)


def no_files(lab: Lab, cib: Element) -> Finding | None:
    """Why nothing answers at the port."""
    first, symptom = lab.nodes[0], f"A client gets no files from {lab.virtual_ip}:8000"
    resource = effective.resources(first, cib, first.name).get("Downloads")
    port = resource.params.get("port") if resource else None
    status = pacemaker.status(first)
    stranded = not status.resources.get("ClusterIP") and not status.failures
    if resource and port != "8000" and not stranded:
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
        f"{'The whole site' if stranded else 'Downloads'} is stopped, and no action has failed.",
        "find out why the cluster chooses not to run it",
        "`crm_simulate -sL` shows the scores",
        STATUS,
    )


def not_back(interval: float) -> Finding | None:
    """`interval` is that of the resource's monitor; 0 without one."""
    if interval:
        return None
    return Finding(
        "Downloads has no recurring monitor, so the cluster never notices that it has died.",
        f"give the resource a monitor operation, with an interval well below {LIMIT} s",
        "add `op monitor interval=5s` to its definition",
        "crm configure show Downloads",
    )


def not_served(lab: Lab, nodes: list[str]) -> Finding | str:
    """Why these nodes did not serve."""
    cib = pacemaker.cib(lab.nodes[0])
    for name in nodes:
        if banned := _ban(cib, (*SITE, "Ping", "PingClone"), name):
            return banned
    return f"{listed(nodes)} did not serve the whole site while the other nodes were in standby."


# -- alerts ----------------------------------------------------------------------------------------


def alert_line(lab: Lab, calls: list[Call], wrong: dict[str, str]) -> Finding:
    """`wrong`: node -> what its log lacks."""
    nodes, lack = _with_nodes(wrong)
    opening = f"On {nodes}, {LOG} does not have the start of Downloads as the task asks"
    return _silent(lab.node(next(iter(wrong))), calls) or Finding(
        f"{opening}: {lack}.", get_advice(lack).hint
    )


def _silent(node: Node, calls: list[Call]) -> Finding | None:
    if not calls or node.run("cd /; runuser -u hacluster -- test -w %s", LOG).ok:
        return None
    return Finding(
        f"On {node.name}, the user hacluster, who runs the alert agent, cannot write to {LOG}.",
        "that file must exist on every node, and belong to hacluster",
        f"`touch {LOG}; chown hacluster {LOG}`",
        f"ssh {node.name} ls -l {LOG}",
    )


# -- access and the backup -------------------------------------------------------------------------


def viewer_reads(node: Node, _: object) -> Finding | None:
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


def viewer_wrote(cib: Element) -> Finding | None:
    """Explain ACLs that are switched off."""
    pairs = cib.iterfind(".//crm_config//nvpair[@name='enable-acl']")
    if any(pacemaker.parse_boolean(pair.get("value", "false")) for pair in pairs):
        return None
    return Finding(
        "The user viewer could change the configuration, because ACLs are switched off.",
        "roles have no effect until the cluster property `enable-acl` switches ACLs on",
        "`crm configure property enable-acl=true`",
    )


def backup(path: str, seen: dict[str, str]) -> Finding:
    """`seen`: node -> the state of its backup."""
    if public := [name for name in seen if seen[name] == PUBLIC]:
        return Finding(
            f"On {listed(public)}, users other than root can read {path}.",
            "make every copy private, because a CIB can hold passwords",
            "`chmod 600` protects a file, and `scp -p` keeps that mode",
            f"ssh {public[0]} ls -l {path}",
        )
    save = f"`cibadmin --query > {path}` saves it, and `scp -p` copies the file with its mode"
    if bad := {name: state for name, state in seen.items() if state not in (GOOD, NO_BACKUP)}:
        nodes, state = _with_nodes(bad)
        return Finding(
            f"On {nodes}, {path} is no good backup: {state}.",
            "once the running configuration is right, save the whole CIB as XML over every copy",
            save,
            f"cibadmin --query | ssh {next(iter(bad))} diff {path} -",
        )
    if good := [name for name in seen if seen[name] == GOOD]:
        sentence = f"Only {good[0]} has {path}, so the backup would be lost with that node."
        return Finding(sentence, "copy the file to the same path on the other nodes", save)
    hint = "save the CIB as XML under that name, on two nodes or more"
    return Finding(f"{path} is missing or empty on every node.", hint, save)
