"""Findings for the checks of chapter 05: each function explains one kind of failure."""

from contextlib import suppress

from halab.access.http import is_listening
from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.command import quote
from halab.core.errors import HalabError
from halab.grading import traffic
from halab.grading.expect import Finding, holder_names
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import apache_findings, symptoms
from ..common.facts import STARTS_APACHE, search_boot_scripts
from ..trouble import is_diagnosis_running

REPLACE = "first delete a wrong one with `crm configure delete ID`; then "
COLOCATE = f"{REPLACE}`crm configure colocation website-with-ip INFINITY: WebSite ClusterIP`"
ORDER = f"{REPLACE}`crm configure order apache-after-ip Mandatory: ClusterIP WebSite`"
BOTH = ("ClusterIP", "WebSite")


def explain_other_starter(node: Node, _: object) -> Finding:
    """Explain an Apache that is missing, or that something besides the cluster starts."""
    if not node.run("command -v apache2").ok:
        return Finding(f"Apache is not installed on {node.name}.")
    more = "`systemctl disable --now apache2` on every node"
    starters = search_boot_scripts(node, STARTS_APACHE)
    if not starters:
        sentence = f"On {node.name}, systemd runs Apache now, but only the cluster may."
        return Finding(sentence, "stop the service: `disable` alone affects only the boot", more)
    name = starters[0]
    sentence = f"On {node.name}, {name} starts Apache at boot, but only the cluster may start it."
    if name != "apache2.service":
        command = f"systemctl cat {name}" if name.endswith(".service") else ""
        if "/" in name:
            command = quote("grep -n apache %s", name)
        return Finding(sentence, f"remove the line that starts Apache from {name}", "", command)
    if node.run("systemctl is-enabled apache2").stdout.strip() == "disabled":
        dependents = node.run("systemctl show -P WantedBy,RequiredBy apache2").stdout.split()
        dependent = dependents[0] if dependents else "another unit"
        symptom = f"On {node.name}, the disabled {name} still starts at boot."
        hint = "remove that dependency, so that only the cluster starts Apache"
        return Finding(add_cause(symptom, f"{dependent} pulls it in"), hint)
    return Finding(sentence, "disable the service: a stop lasts only until the next boot", more)


def explain_page(lab: Lab, named: object) -> Finding:
    """Explain why a client does not get the holder's page. `named` is the node in the page."""
    held, address = holder_names(lab), str(lab.virtual_ip)
    if not held:
        return symptoms.explain_no_holder(lab)
    if address in lab.network.addresses:
        held = [*held, "the host"]
    if len(held) > 1:
        return symptoms.explain_several_holders(lab, address, held)
    node = lab.node(held[0])
    sentence = f"Apache runs on {node.name}, but a client does not get its page at {address}."
    if named in [member.name for member in lab]:
        sentence = f"The page at {address} names {named}, but {node.name} holds the address."
    if is_diagnosis_running(lab):
        return Finding(sentence, "follow a request: what does a client ask, and what the monitor?")
    if is_listening(lab.virtual_ip, 80):
        return apache_findings.explain_wrong_page(node, sentence)
    blocked = traffic.explain_filter(node, traffic.WEB, sentence)
    return blocked or apache_findings.explain_not_listening(node, sentence)


def _explain_group_or_absence(
    cib: Element, tag: str, sentence: str, hint: str, more: str
) -> Finding | None:
    """Explain a group with the wrong order, or the lack of any constraint with this XML tag.

    `sentence`, `hint` and `more` are for that lack. Return None if neither is the case.
    """
    for group in cib.iter("group"):
        members = [member.get("id") for member in group if member.get("id") in BOTH]
        if members == ["WebSite", "ClusterIP"]:
            return Finding(
                f"The group `{group.get('id')}` has WebSite first, so the address depends on it.",
                "swap them: each member of a group depends on the one before it",
                command="crm configure show type:group",
            )
    if cib.findall(f".//{tag}") or cib.findall(".//group"):
        return None
    return Finding(sentence, hint, more)


def explain_colocation(cib: Element) -> Finding | None:
    """Explain a mistake that the colocations show without a simulation; else return None."""
    rules = {(rule.get("rsc"), rule.get("with-rsc")): rule for rule in cib.iter("rsc_colocation")}
    right, reverse = rules.get(("WebSite", "ClusterIP")), rules.get(BOTH)
    if reverse is not None:
        sentence = (
            f"The colocation `{reverse.get('id')}` places ClusterIP with WebSite, so the address "
            "depends on Apache."
        )
        if right is None:
            hint = "swap the two: the resource that you name first depends on the second"
            return Finding(sentence, hint, COLOCATE)
        hint = f"delete it, and keep `{right.get('id')}`"
        return Finding(sentence, hint, f"`crm configure delete {reverse.get('id')}`")
    if right is not None and pacemaker.parse_score(right.get("score")) != float("inf"):
        return Finding(
            f"The colocation `{right.get('id')}` has the score {right.get('score', '0')}, so "
            "Apache may run on a node without the address.",
            "give it the score that means must: other scores can outweigh any smaller one",
            COLOCATE,
        )
    sentence = "No colocation ties WebSite to ClusterIP, so Apache may run without the address."
    hint = "add a colocation that places WebSite with ClusterIP, with the score that means must"
    return _explain_group_or_absence(cib, "rsc_colocation", sentence, hint, COLOCATE)


def explain_order(cib: Element) -> Finding | None:
    """Explain a mistake that the orders show without a simulation; else return None."""
    for rule in cib.iter("rsc_order"):
        first, then, name = rule.get("first"), rule.get("then"), rule.get("id")
        action = rule.get("first-action", "start")
        if {first, then} != set(BOTH) or rule.get("then-action", action) != action:
            continue
        if (first, action) in (("WebSite", "start"), ("ClusterIP", "stop")):
            return Finding(
                f"The order `{name}` {action}s {first} before {then}: the wrong way round.",
                "keep only one order, which starts the address first; the cluster stops in "
                "reverse by itself",
                ORDER,
            )
    sentence = "No order makes WebSite wait for ClusterIP, so Apache may run without its address."
    hint = "add an order that starts the address first, of the kind that allows no exception"
    return _explain_group_or_absence(cib, "rsc_order", sentence, hint, ORDER)


def explain_timeout(cib: Element, now: object) -> Finding:
    """Explain a default timeout that is missing, too short or too long."""
    written = pacemaker.get_nvpairs(cib, "op_defaults").get("timeout")
    symptom = f"The task asks for a default timeout of 240 s, but operations get {now}."
    if written is None:
        sentence = add_cause(symptom, "`op_defaults` has no `timeout`")
        hint = "set it there, not for one resource or operation"
    elif cib.findall(".//op_defaults/*[rule]/nvpair[@name='timeout']"):
        sentence = f"A rule limits `timeout` in `op_defaults`, so the default is {now}, not 240 s."
        hint = "remove the rule, so that the value always counts"
    else:
        sentence = add_cause(symptom, f"`op_defaults` has `timeout={written}`")
        hint = "correct that value; a number without a unit means seconds"
    return Finding(sentence, hint, "`crm configure op_defaults timeout=240s`")


def explain_untidy(node: Node, states: dict[str, str]) -> Finding:
    """Explain one of the two resources that does not run, or else a third resource."""
    for name in BOTH:
        if states.get(name) != "runs":
            with suppress(HalabError):
                if finding := symptoms.explain_not_running(node, name):
                    return finding
            return Finding(f"{node.name} reports that {name} {states.get(name, 'is missing')}.")
    extra = next(name for name in states if name not in BOTH)
    return Finding(
        f"The cluster has a resource {extra}, which is no part of this chapter.",
        f"stop {extra}, and then delete it",
        f"`crm --wait resource stop {extra}`, then `crm configure delete {extra}`",
    )
