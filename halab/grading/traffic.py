"""Find the packet filter rule that drops a service's packets or their replies, for verdicts."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import product
from typing import NamedTuple

from halab.cluster import firewall_rules
from halab.core.errors import HalabError
from halab.grading import planted_faults
from halab.grading.finding import Finding, add_place
from halab.lab.lab import Lab
from halab.lab.node import Node

HOST, OUTSIDE, NODE = "the host", "the outside", "a node"
#: nft also shows the rules of iptables, except those of its legacy form.
RULES = "{ nft list ruleset || iptables-save; iptables-legacy-save; } 2> /dev/null"
#: Stands for the port that the kernel chooses for a client.
ANY_PORT = 50000


class Flow(NamedTuple):
    """The packets of a service. `sender` and `receiver` are `HOST`, `OUTSIDE` or `NODE`.

    `address` is the destination if that is not the receiver's own address: a multicast address, or
    "virtual" for the virtual IP.
    """

    sender: str
    receiver: str
    protocol: str
    port: int = 0
    address: str = ""


PING = (Flow(NODE, NODE, "icmp"),)
WAY_OUT = (Flow(NODE, OUTSIDE, "tcp", 80),)
DNS = (Flow(NODE, OUTSIDE, "udp", 53),)
COROSYNC = (Flow(NODE, NODE, "udp", 5405),)
WEB = (Flow(HOST, NODE, "tcp", 80, "virtual"),)
#: The agent asks by multicast, and the device calls it back (fence_xvm(8)).
FENCING = (Flow(NODE, HOST, "udp", 1229, "225.0.0.12"), Flow(HOST, NODE, "tcp", 1229))


class Blockage(NamedTuple):
    """A rule that drops packets: its machine, those packets in words, and the rule itself."""

    machine: str
    packets: str
    drop: firewall_rules.Drop

    def __str__(self) -> str:
        verb = "drops" if self.drop.certain else "may drop"
        return (
            f"the packet filter of {self.machine} {verb} {self.packets}, with `{self.drop.rule}` "
            f"in the chain `{self.drop.chain}`"
        )


def explain_filter(node: Node, flows: tuple[Flow, ...], sentence: str) -> Finding | None:
    """Return a finding that begins with `sentence`, if a filter drops these flows of this node."""
    lab = node.lab
    rules = lab.each(_read_rules) | {HOST: lab.host.run(RULES).stdout}
    # While the fence device waits for one node, it answers no other, so any node's filter counts.
    only_node = "" if flows == FENCING else node.name
    symptom = sentence.removesuffix(".")
    for blockage in find_blockages(lab, rules, flows, only_node):
        if not blockage.drop.certain:
            continue
        if planted_faults.has_unsolved_fault(lab):
            # Keep the rule secret. With None, the caller would go on to blame something else.
            return Finding(f"{symptom}.")
        tool = "iptables-save" if blockage.drop.rule.startswith("-") else "nft list ruleset"
        return Finding(
            f"{symptom}: {blockage}.",
            f"on {blockage.machine}, let that chain accept these packets before it drops them",
            command=add_place(tool, f"on {blockage.machine}"),
        )
    return None


def _read_rules(node: Node) -> str:
    """Return a node's packet filter rules; an empty text if it does not answer."""
    with suppress(HalabError):
        if node.state == "running":
            return node.run(RULES, timeout=2).stdout or node.lab.engine.packet_filter(node.identity)
    return ""


def find_blockages(
    lab: Lab, rules: dict[str, str], flows: tuple[Flow, ...], only: str = ""
) -> Iterator[Blockage]:
    """Yield each rule that drops one of these flows. `rules` is machine name -> its rules.

    With `only`, look only at the packets from and to that node.
    """
    nodes = [node.name for node in lab]
    for flow in flows:
        ends = [nodes if end == NODE else [end] for end in (flow.sender, flow.receiver)]
        protocol = flow.protocol.upper()
        description = (
            f"packets to {protocol} port {flow.port}" if flow.port else f"{protocol} packets"
        )
        for sender, receiver in product(*ends):
            if sender == receiver or only not in ("", sender, receiver):
                continue
            request, reply = _make_packets(lab, flow, sender, receiver)
            yield from _trace_packet(lab, rules, sender, receiver, request, description)
            if flow.address in ("", "virtual"):  # a multicast address sends no reply
                yield from _trace_packet(
                    lab, rules, receiver, sender, reply, f"replies to {description}"
                )


def _make_packets(lab: Lab, flow: Flow, sender: str, receiver: str) -> tuple[dict, dict]:
    """Return the first packet of a flow and the reply, each as nft's field -> its value."""
    addresses = {node.name: node.address for node in lab} | {"virtual": lab.virtual_ip}
    addresses |= {HOST: lab.settings.host_address, OUTSIDE: lab.settings.outside_address}
    source = str(addresses[sender])
    target = str(addresses.get(flow.address or receiver, flow.address))
    # UDP between nodes is corosync's, which sends from the port at which it listens.
    is_symmetric = flow.protocol == "udp" and receiver not in (HOST, OUTSIDE)
    source_port, target_port = str(flow.port if is_symmetric else ANY_PORT), str(flow.port)
    request = {
        "protocol": flow.protocol,
        "saddr": source,
        "sport": source_port,
        "daddr": target,
        "dport": target_port,
        "state": "new",
        "type": "echo-request",
    }
    reply = {
        "protocol": flow.protocol,
        "saddr": target,
        "sport": target_port,
        "daddr": source,
        "dport": source_port,
        "state": "established",
        "type": "echo-reply",
    }
    return request, reply


class _Hop(NamedTuple):
    """A machine on a packet's way, the netfilter hooks there, and the interfaces that it uses."""

    machine: str
    hooks: str
    iif: str = ""
    oif: str = ""


def _list_hops(bridge: str, sender: str, receiver: str) -> list[_Hop]:
    """Return the machines that a packet passes. The host lies between any two others."""

    def name_own_interface(machine: str) -> str:
        return bridge if machine == HOST else "eth0"

    def name_host_interface(peer: str) -> str:
        return "eth0" if peer == OUTSIDE else bridge

    hops = [_Hop(sender, "output postrouting egress", oif=name_own_interface(sender))]
    if HOST not in (sender, receiver):
        hooks = "ingress prerouting forward postrouting egress"
        hops.append(_Hop(HOST, hooks, name_host_interface(sender), name_host_interface(receiver)))
    hops.append(_Hop(receiver, "ingress prerouting input", iif=name_own_interface(receiver)))
    return hops


def _trace_packet(
    lab: Lab, rules: dict[str, str], sender: str, receiver: str, packet: dict, description: str
) -> Iterator[Blockage]:
    """Yield each rule that drops one packet on its way from `sender` to `receiver`."""
    for hop in _list_hops(lab.settings.bridge, sender, receiver):
        fields = packet | {"iif": hop.iif, "oif": hop.oif}
        # Equal ports mean corosync's traffic, which flows both ways. Port 0 stands for ICMP.
        if hop.machine == receiver and packet["sport"] == packet["dport"] != "0":
            fields["state"] = "established"  # the receiver's own packets have opened the way
        # Bridged packets pass the host's rules only if the kernel has loaded br_netfilter.
        is_bridged = hop.iif == hop.oif
        for drop in firewall_rules.find_drops(rules.get(hop.machine, ""), hop.hooks, fields):
            is_certain = drop.certain and not is_bridged
            yield Blockage(hop.machine, description, drop._replace(certain=is_certain))
