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
LEGACY_TABLES = Path("/proc/net/ip_tables_names")
#: Priorities of the routing rules that every network has (ip-rule(8)).
PRIORITIES = {0, 32766, 32767}
#: The handle of a card's default queueing discipline. Nobody can give it a filter (tc(8)).
DEFAULT_HANDLE = "0:"
#: Queueing disciplines that cannot have filters. Chapter 06 uses the first one; libvirt gives the
#: second one to the cards of virtual machines.
WITHOUT_FILTERS = ("netem", "noqueue")


def find_redirections(host: Host) -> list[str]:
    """Describe every rule in the lab host that could redirect what is meant for a node.

    Raises LabError.
    """
    return [
        *_find_filter_rules(host),
        *_find_routing_rules(host),
        *_find_routes(host),
        *_find_queues(host),
        *_find_neighbours(host),
        *_find_flows(host),
    ]


def _find_filter_rules(host: Host) -> Iterator[str]:
    """Describe the rules of nft(8) and iptables(8) that redirect packets."""
    uses_iptables = bool(LEGACY_TABLES.exists() and LEGACY_TABLES.read_text().strip())
    for item in _read_json(host, "nft --json list ruleset")["nftables"]:
        rule = item.get("rule", {})
        statements = {name for part in rule.get("expr", ()) for name in part}
        uses_iptables = uses_iptables or "xt" in statements
        for name in sorted(statements & STATEMENTS):
            yield f"nft: {name} in table {rule['family']} {rule['table']}"
    if uses_iptables:
        saved = host.run("iptables-save; iptables-legacy-save").stdout
        for line in saved.splitlines():
            if TARGETS.intersection(line.split()):
                yield f"iptables: {line}"


def _find_routing_rules(host: Host) -> Iterator[str]:
    """Describe the routing rules that somebody has added (ip-rule(8))."""
    for rule in _read_json(host, "ip -json rule"):
        if rule["priority"] not in PRIORITIES:
            yield f"ip rule: priority {rule['priority']}"


def _find_routes(host: Host) -> Iterator[str]:
    """Describe the routes for nodes that end at the lab host, or avoid the bridge (ip-route(8))."""
    settings = host.settings
    nodes = {str(node.address) for node in settings.identities}
    for route in _read_json(host, "ip -4 -json route show table all"):
        destination, device = route["dst"], route.get("dev", "nothing")
        if destination == "default" or not IPv4Network(destination).subnet_of(settings.subnet):
            continue
        if device != settings.bridge or (route.get("type") == "local" and destination in nodes):
            yield f"ip route: {destination} leads to {device}"


def _find_queues(host: Host) -> Iterator[str]:
    """Describe the queueing disciplines that can have filters (tc(8))."""
    for queue in _read_json(host, "tc -json qdisc"):
        if queue["handle"] != DEFAULT_HANDLE and queue["kind"] not in WITHOUT_FILTERS:
            yield f"tc qdisc: {queue['kind']} on {queue['dev']}"


def _find_neighbours(host: Host) -> Iterator[str]:
    """Describe the permanent ARP entries that lead to no node's card (ip-neighbour(8))."""
    node_macs = {node.mac for node in host.settings.identities}
    for entry in _read_json(host, "ip -4 -json neigh show nud all"):
        # An entry that the kernel has just made has no state.
        is_permanent = {"PERMANENT", "NOARP"}.intersection(entry.get("state", ()))
        is_in_subnet = ip_address(entry["dst"]) in host.settings.subnet
        if is_permanent and is_in_subnet and entry.get("lladdr") not in node_macs:
            yield f"ip neigh: {entry['dst']} is permanently at {entry.get('lladdr')}"


def _find_flows(host: Host) -> Iterator[str]:
    """Describe the flows of Open vSwitch that do more than switch or drop (ovs-actions(7))."""
    if host.settings.bridge_type != "openvswitch":
        return
    command = "ovs-ofctl --timeout=5 --no-stats dump-flows %s"
    for line in host.run(command, host.settings.bridge).stdout.splitlines():
        _, has_actions, actions = line.partition("actions=")
        if has_actions and actions not in ("NORMAL", "drop"):
            yield f"ovs-ofctl: {line.strip()}"


def _read_json(host: Host, command: str) -> Any:
    """Run a command on the lab host, and parse its JSON. No output gives an empty list."""
    return json.loads(host.check_output(command) or "[]")
