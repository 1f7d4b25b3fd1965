"""Find rules in the lab host's network that redirect packets meant for a node.

Notebooks may change this network. With such a rule, another program could answer in a node's place,
so halab looks for them before and after the checks (`halabctl.checker.runner`).
"""

import json
from collections.abc import Iterator
from ipaddress import IPv4Network, ip_address
from pathlib import Path
from typing import Any

lazy from halab.host.lab_host import Host

#: Statements that change a packet or give it to somebody else (nft(8), "STATEMENTS"). No chapter
#: uses them.
STATEMENTS = {"dnat", "dup", "flow", "fwd", "mangle", "queue", "redirect", "synproxy", "tproxy"}
#: The same as targets of iptables (iptables-extensions(8)).
TARGETS = {"DNAT", "MARK", "NETMAP", "NFQUEUE", "REDIRECT", "TEE", "TPROXY"}
#: The tables of iptables-legacy(8) in this network.
LEGACY = Path("/proc/net/ip_tables_names")
#: Priorities of the routing rules that every network has (ip-rule(8)).
PRIORITIES = {0, 32766, 32767}
#: The handle of a card's default queueing discipline. Nobody can give it a filter (tc(8)).
DEFAULT = "0:"
#: Queueing disciplines that cannot have filters. Chapter 06 uses the first one; libvirt gives the
#: second one to the cards of virtual machines.
WITHOUT_FILTERS = ("netem", "noqueue")


def redirections(host: Host) -> list[str]:
    """Describe every rule in the lab host that could redirect what is meant for a node.

    Raises LabError.
    """
    return [
        *_packet_filter(host),
        *_routing(host),
        *_routes(host),
        *_queues(host),
        *_neighbours(host),
        *_flows(host),
    ]


def _packet_filter(host: Host) -> Iterator[str]:
    """Rules of nft(8) and iptables(8)."""
    by_iptables = bool(LEGACY.exists() and LEGACY.read_text().strip())
    for item in _ask(host, "nft --json list ruleset")["nftables"]:
        rule = item.get("rule", {})
        used = {name for part in rule.get("expr", ()) for name in part}
        by_iptables = by_iptables or "xt" in used
        for name in sorted(used & STATEMENTS):
            yield f"nft: {name} in table {rule['family']} {rule['table']}"
    if by_iptables:
        saved = host.run("iptables-save; iptables-legacy-save").stdout
        for line in saved.splitlines():
            if TARGETS.intersection(line.split()):
                yield f"iptables: {line}"


def _routing(host: Host) -> Iterator[str]:
    for rule in _ask(host, "ip -json rule"):
        if rule["priority"] not in PRIORITIES:
            yield f"ip rule: priority {rule['priority']}"


def _routes(host: Host) -> Iterator[str]:
    """Routes for nodes that lead to the lab host itself, or not to the bridge (ip-route(8))."""
    settings = host.settings
    nodes = {str(node.address) for node in settings.identities}
    for route in _ask(host, "ip -4 -json route show table all"):
        to, device = route["dst"], route.get("dev", "nothing")
        if to == "default" or not IPv4Network(to).subnet_of(settings.subnet):
            continue
        if device != settings.bridge or (route.get("type") == "local" and to in nodes):
            yield f"ip route: {to} leads to {device}"


def _queues(host: Host) -> Iterator[str]:
    """Queueing disciplines that can have filters (tc(8))."""
    for queue in _ask(host, "tc -json qdisc"):
        if queue["handle"] != DEFAULT and queue["kind"] not in WITHOUT_FILTERS:
            yield f"tc qdisc: {queue['kind']} on {queue['dev']}"


def _neighbours(host: Host) -> Iterator[str]:
    """Permanent entries that lead to a machine other than a node (ip-neighbour(8))."""
    cards = {node.mac for node in host.settings.identities}
    for entry in _ask(host, "ip -4 -json neigh show nud all"):
        # An entry that the kernel has just made has no state.
        lasting = {"PERMANENT", "NOARP"}.intersection(entry.get("state", ()))
        to_a_node = ip_address(entry["dst"]) in host.settings.subnet
        if lasting and to_a_node and entry.get("lladdr") not in cards:
            yield f"ip neigh: {entry['dst']} is permanently at {entry.get('lladdr')}"


def _flows(host: Host) -> Iterator[str]:
    """Flows of Open vSwitch that do more than switch or drop (ovs-actions(7))."""
    if host.settings.bridge_type != "openvswitch":
        return
    command = "ovs-ofctl --timeout=5 --no-stats dump-flows %s"
    for line in host.run(command, host.settings.bridge).stdout.splitlines():
        _, found, actions = line.partition("actions=")
        if found and actions not in ("NORMAL", "drop"):
            yield f"ovs-ofctl: {line.strip()}"


def _ask(host: Host, command: str) -> Any:
    """What a command prints as JSON; nothing printed is an empty list."""
    return json.loads(host.check_output(command) or "[]")
