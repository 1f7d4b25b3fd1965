"""Findings for the checks of chapter 04: each function explains one kind of failure."""

import re

from halab.access.addresses import Place, Sight
from halab.cluster import effective, pacemaker
from halab.cluster.ignored_options import IgnoredOption, find_ignored
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, describe, listed
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import symptoms

STICKINESS = "resource-stickiness"


def explain_holders(lab: Lab, sights: dict[str, Sight]) -> Finding:
    """Explain a virtual IP that no node holds, or several do."""
    held = [name for name, sight in sights.items() if sight is Sight.HELD]
    if not held:
        return symptoms.explain_no_holder(lab)
    return symptoms.explain_several_holders(lab, str(lab.virtual_ip), held)


def explain_reported_holder(views: dict[str, object]) -> str:
    """Explain a node whose pacemaker names another holder than the real one.

    `views` maps "held by" to the real holders, and "NODE says" to those that this node names.
    """
    node_says = next(key for key in views if key != "held by")
    claimed = describe(views[node_says] or "no node")
    real = describe(views["held by"] or "no node")
    return (
        f"`crm_mon` on {node_says} that ClusterIP runs on {claimed}, but the address is on {real}."
    )


def explain_arp(lab: Lab, answering: list[str], of_holder: list[str]) -> Finding:
    """Explain why the network cards that answer for the address are not just the holder's."""
    names = {node.mac: node.name for node in lab}
    others = [card for card in answering if card not in of_holder]
    if not answering:
        return Finding(f"No machine answers ARP requests for {lab.virtual_ip}.")
    if not others:
        return Finding(f"The cards {listed(answering)} answer for {lab.virtual_ip}.")
    machine = names.get(others[0], "a machine that is no node")
    return Finding(
        f"The card {others[0]} of {machine} answers for {lab.virtual_ip}, but only the holder may.",
        "remove the address from that machine, or take the machine off the bridge",
        f"`bridge fdb show | grep {others[0]}` on the host names its port",
    )


def explain_placement(address: object, place: Place | str, prefix: int, more: str) -> Finding:
    """Explain an address that is there twice, on another interface, or with a wrong prefix."""
    if not isinstance(place, Place):
        return Finding(f"No node holds {address} any more.", "`crm_mon -1rf` says why")
    if place.again:
        return Finding(
            f"The holder has {address} more than once: as {place}.",
            f"keep only /{prefix} on eth0, and remove the other with `ip addr del`",
        )
    sentence = f"The holder has {address}{place}, but needs it as /{prefix} on eth0."
    if place.prefix != prefix:
        return Finding(sentence, "set ClusterIP's `cidr_netmask` to the network's prefix", more)
    return Finding(sentence)


def explain_not_sticky(node: Node, cib: Element) -> Finding:
    """Explain why a location score of 50 would move the address."""
    if not pacemaker.status(node).resources.get("ClusterIP"):
        sentence = "ClusterIP does not run, so it has no node to stay on."
        return Finding(sentence, "let it start first", command="crm_mon -1rf")
    return explain_stickiness(cib, effective.meta(node, "ClusterIP", STICKINESS))


def _concerns_address(option: IgnoredOption) -> bool:
    """Tell whether an ignored option was meant as a default stickiness, or as that of ClusterIP."""
    return option.meant == STICKINESS and option.resource in ("", "ClusterIP")


def explain_stickiness(cib: Element, value: str) -> Finding:
    """Say where the effective stickiness, `value`, comes from."""
    has = f"a stickiness of {value}" if value else "no stickiness"
    effect = "a score of 50 for another node would move it"
    sentence = f"ClusterIP has {has}, and {effect}."
    pair = f"nvpair[@name='{STICKINESS}']"
    hint = f"set `{STICKINESS}` in `rsc_defaults` to the task's 100 points"
    more = f"`crm configure rsc_defaults {STICKINESS}=100`"
    ignored = [option for option in find_ignored(cib) if _concerns_address(option)]
    if ignored and pacemaker.parse_score(value) < 100:
        sentence, hint = f"{ignored[0].sentence} So ClusterIP has {has}.", ignored[0].hint
        return Finding(sentence, hint, more, "crm configure show", cause="ignored option")
    if value and not re.fullmatch(r"[+-]?(\d+|INFINITY)", value):
        sentence = f"The stickiness `{value}` of ClusterIP is no score, so {effect}."
        hint = "write a score as a whole number without a unit, such as `100`"
    elif cib.findall(f".//primitive[@id='ClusterIP']/meta_attributes/{pair}"):
        sentence = f"ClusterIP's own `{STICKINESS}={value}` overrides the default, so {effect}."
        hint, more = "remove that value", f"`crm resource meta ClusterIP delete {STICKINESS}`"
    elif cib.findall(f".//rsc_defaults/*[rule]/{pair}"):
        sentence = f"A rule limits `{STICKINESS}` in `rsc_defaults`, so ClusterIP has {has} now."
        hint = "remove the rule, so that the value always counts"
    elif len(cib.findall(f".//rsc_defaults/*/{pair}")) > 1:
        sentence = f"Several sets in `rsc_defaults` have `{STICKINESS}`, so ClusterIP has {has}."
        hint = "keep only one of them, with 100"
    elif pacemaker.parse_score(value) >= 100:
        hint, more = "`crm_simulate -sL` shows the scores that outweigh it", ""
    return Finding(sentence, hint, more, "crm configure show")


def explain_added_at_boot(node: Node, names: list[str]) -> Finding:
    """Explain the first of these units, scripts or interfaces that add the address at boot."""
    name = names[0]
    hint = f"remove the address from {name}, or from the script that it calls"
    if name.startswith("interface "):
        hint = f"remove the address from {name}, in /etc/network/interfaces or interfaces.d"
    elif name.endswith(".service"):
        hint += f"; `systemctl cat {name}` shows the unit with its drop-ins"
    address = node.lab.virtual_ip
    return Finding(
        f"On {node.name}, {name} adds {address} at boot, but only the cluster may.", hint
    )


def explain_locations(ties: list[str]) -> Finding:
    """Explain the location constraints with these ids, which tie the address to a node."""
    names = listed(f"`{name}`" for name in ties)
    kind = "constraints" if len(ties) > 1 else "constraint"
    sentence = (
        f"ClusterIP still prefers one node to another, because of the location {kind} {names}."
    )
    hint = f"delete {names}; `crm resource clear` removes only what `move` or `ban` has created"
    return Finding(sentence, hint, f"`crm configure delete {' '.join(ties)}`")
