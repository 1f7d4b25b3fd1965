"""Do the packets of a service arrive? Finds the filter on their way, in both directions."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import product
from typing import NamedTuple

from halab.cluster import firewall_rules
from halab.core.errors import HalabError
from halab.grading import planted_faults
from halab.grading.finding import Finding
from halab.lab.lab import Lab
from halab.lab.node import Node

HOST, OUTSIDE, NODE = "the host", "the outside", "a node"
#: nft also shows the rules of iptables, except those of its legacy form.
RULES = "{ nft list ruleset || iptables-save; iptables-legacy-save; } 2> /dev/null"
#: Stands for the port that the kernel chooses for a client.
ANY_PORT = 50000


class Flow(NamedTuple):
    """Who begins, who answers, and where. `address` replaces the receiver's own."""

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


class Blocked(NamedTuple):
    """The machine with the filter, the packets in words, and the rule."""

    machine: str
    packets: str
    drop: firewall_rules.Drop

    def __str__(self) -> str:
        verb = "drops" if self.drop.certain else "may drop"
        return (
            f"the packet filter of {self.machine} {verb} {self.packets}, with `{self.drop.rule}` "
            f"in the chain `{self.drop.chain}`"
        )


def filtered(node: Node, flows: tuple[Flow, ...], sentence: str) -> Finding | None:
    """A finding that begins with `sentence`, if a filter drops these packets of this node."""
    lab = node.lab
    rules = lab.each(_rules) | {HOST: lab.host.run(RULES).stdout}
    # While the fence device waits for one node, it answers no other.
    for one in blocked(lab, rules, flows, "" if flows == FENCING else node.name):
        if one.drop.certain:
            if planted_faults.unsolved(
                lab
            ):  # not None: the caller would go on to blame something else
                return Finding(f"{sentence.removesuffix('.')}.")
            tool = "iptables-save" if one.drop.rule.startswith("-") else "nft list ruleset"
            return Finding(
                f"{sentence.removesuffix('.')}: {one}.",
                f"on {one.machine}, let that chain accept these packets before it drops them",
                command=f"{tool}, on {one.machine}",
            )
    return None


def _rules(node: Node) -> str:
    with suppress(HalabError):
        if node.state == "running":
            return node.run(RULES, timeout=2).stdout or node.lab.engine.packet_filter(node.identity)
    return ""


def blocked(
    lab: Lab, rules: dict[str, str], flows: tuple[Flow, ...], only: str = ""
) -> Iterator[Blocked]:
    """What these rules (machine -> text) do to the flows of all nodes, or `only` to one's."""
    nodes = [node.name for node in lab]
    for flow in flows:
        ends = [nodes if end == NODE else [end] for end in (flow.sender, flow.receiver)]
        kind = flow.protocol.upper()
        what = f"packets to {kind} port {flow.port}" if flow.port else f"{kind} packets"
        for sender, receiver in product(*ends):
            if sender == receiver or only not in ("", sender, receiver):
                continue
            request, reply = _packets(lab, flow, sender, receiver)
            yield from _on_the_way(lab, rules, sender, receiver, request, what)
            if flow.address in ("", "virtual"):  # a multicast address sends no reply
                yield from _on_the_way(lab, rules, receiver, sender, reply, f"replies to {what}")


def _packets(lab: Lab, flow: Flow, sender: str, receiver: str) -> tuple[dict, dict]:
    """The first packet of a flow, and the reply."""
    known = {node.name: node.address for node in lab} | {"virtual": lab.virtual_ip}
    known |= {HOST: lab.settings.host_address, OUTSIDE: lab.settings.outside_address}
    source, target = str(known[sender]), str(known.get(flow.address or receiver, flow.address))
    # corosync sends from the port at which it listens.
    both = flow.protocol == "udp" and receiver not in (HOST, OUTSIDE)
    own, port = str(flow.port if both else ANY_PORT), str(flow.port)
    keys = ("protocol", "saddr", "sport", "daddr", "dport", "state", "type")
    request = (flow.protocol, source, own, target, port, "new", "echo-request")
    reply = (flow.protocol, target, port, source, own, "established", "echo-reply")
    return dict(zip(keys, request, strict=True)), dict(zip(keys, reply, strict=True))


def _on_the_way(
    lab: Lab, rules: dict[str, str], sender: str, receiver: str, packet: dict, what: str
) -> Iterator[Blocked]:
    bridge, ends = lab.settings.bridge, (sender, receiver)
    leaves, arrives = (bridge if end == HOST else "eth0" for end in ends)
    stations = [(sender, "output postrouting egress", "", leaves)]
    if HOST not in ends:
        comes, goes = ("eth0" if end == OUTSIDE else bridge for end in ends)
        stations.append((HOST, "ingress prerouting forward postrouting egress", comes, goes))
    stations.append((receiver, "ingress prerouting input", arrives, ""))
    for machine, hooks, iif, oif in stations:
        here = packet | {"iif": iif, "oif": oif}
        if machine == receiver and packet["sport"] == packet["dport"] != "0":
            here["state"] = "established"  # the receiver's own packets have opened the way
        for drop in firewall_rules.drops(rules.get(machine, ""), hooks, here):
            # Bridged packets pass the host's rules only with the kernel's br_netfilter.
            yield Blocked(machine, what, drop._replace(certain=drop.certain and iif != oif))
