"""The nodes' network on the lab host: the bridge, forwarding, and the address translation.

The commands are the handbook's in their present form: `ip` for ifconfig and ovs-vsctl, `nft` for
iptables.
"""

import json
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager

from halab.access.addresses import Place, parse_addresses
from halab.core.capabilities import make_unsupported_error
from halab.core.errors import LabError, MachineLacks, UsageError
from halab.host.bridge import Link, Way, choose_bridge
lazy from halab.host.lab_host import Host

#: The table of the lab's rules (nft(8)), and what it holds; `%s` are its name and a match.
TABLE = "halab"
RULES = """
table ip %s {
  chain postrouting {
    type nat hook postrouting priority srcnat
    %s masquerade
  }
}
"""


def parse_links(text: str) -> dict[str, Link]:
    """Return name -> Link from the output of `ip -j -d link` (ip-link(8)). Raises LabError."""
    links = {}
    try:
        for link in json.loads(text):
            kind = link.get("linkinfo", {}).get("info_kind", "")
            links[link["ifname"]] = Link(kind, link.get("master", ""), "UP" in link["flags"])
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        problem = f"`ip -j -d link` printed no list of interfaces: {error}"
        raise LabError(problem, fix="halab status") from None
    return links


class LabNetwork(ABC):
    """The network that the nodes are on.

    Only a lab whose engine has the capability `owns_network` may change it; elsewhere the methods
    below raise UsageError.
    """

    def __init__(self, host: Host) -> None:
        self.host, self.settings = host, host.settings

    @property
    @abstractmethod
    def interface(self) -> str:
        """The name of the lab host's interface towards the nodes."""

    @property
    def addresses(self) -> dict[str, Place]:
        """The lab host's own IPv4 addresses."""
        return parse_addresses(self.host.check_output("ip -j -4 addr")) or {}

    @abstractmethod
    def plug(self, node: str) -> None:
        """Plug in the cable of a running node, if the lab owns the cables."""

    @abstractmethod
    def faults(self, nodes: Iterable[str]) -> dict[str, str]:
        """Return what keeps these nodes from the network: interface -> what is wrong with it."""

    def up(self) -> None:
        """Make the state at the end of chapter 01: bridge, forwarding and translation."""
        raise self._make_refusal()

    def down(self) -> None:
        """Undo `up`; safe when there is nothing."""
        raise self._make_refusal()

    def create_bridge(self) -> None:
        """Make the bridge with the host's address, and set it up; safe when it is there."""
        raise self._make_refusal()

    def remove_bridge(self) -> None:
        """Remove the bridge; safe when there is none."""
        raise self._make_refusal()

    @property
    def links(self) -> dict[str, Link]:
        """The lab host's interfaces by name."""
        raise self._make_refusal()

    @property
    def ports(self) -> set[str]:
        """The names of what is plugged into the bridge."""
        raise self._make_refusal()

    @property
    def forwarding(self) -> bool:
        """True when the lab host's kernel forwards packets (net.ipv4.ip_forward)."""
        raise self._make_refusal()

    def set_forwarding(self, on: bool) -> None:
        """Let the lab host's kernel forward packets, or not."""
        raise self._make_refusal()

    def set_masquerading(self, on: bool) -> None:
        """Translate the nodes' addresses to the host's own on the way out, or not."""
        raise self._make_refusal()

    def switch(self, node: str, *, on: bool) -> None:
        """Switch the host's end of a node's cable on or off."""
        raise self._make_refusal()

    def dropping(self, *ways: Way) -> AbstractContextManager[None]:
        """Drop the traffic in these directions while the block runs."""
        raise self._make_refusal()

    def disturbed(self, node: str, loss: float, delay: float) -> AbstractContextManager[None]:
        """Lose packets (percent) and delay them (ms) on the way to a node, while the block runs."""
        raise self._make_refusal()

    def heal(self, nodes: Iterable[str]) -> None:
        """Undo every fault of the network; safe when there is none."""
        raise self._make_refusal()

    def _make_refusal(self) -> UsageError:
        return make_unsupported_error(self.settings.engine, "change the network of its nodes")


class Network(LabNetwork):
    """The nodes' own network: a bridge on the lab host."""

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self.bridge = choose_bridge(host)

    def __repr__(self) -> str:
        return f"<network {self.settings.bridge} {self.settings.subnet}>"

    @property
    def interface(self) -> str:
        """The bridge: the lab host's interface towards the nodes."""
        return self.settings.bridge

    def create_bridge(self) -> None:
        """Make the bridge with the host's address, and set it up; safe when it is there."""
        settings = self.settings
        self.bridge.create()
        address = f"{settings.host_address}/{settings.subnet.prefixlen}"
        command = "ip addr replace %s dev %s; ip link set %s up"
        self.host.check_output(command, address, settings.bridge, settings.bridge)

    def plug(self, node: str) -> None:
        """Plug the cable of a running node into the bridge: a new bridge has no cables."""
        self.bridge.plug(node)

    def remove_bridge(self) -> None:
        """Remove the bridge; safe when there is none."""
        self.bridge.remove()

    @property
    def links(self) -> dict[str, Link]:
        """The lab host's interfaces by name."""
        return parse_links(self.host.check_output("ip -j -d link"))

    @property
    def ports(self) -> set[str]:
        """The names of the interfaces that are plugged into the bridge."""
        return self.bridge.ports(self.links)

    def faults(self, nodes: Iterable[str]) -> dict[str, str]:
        """Return what keeps these nodes from the bridge: interface -> what is wrong with it.

        Empty when all are plugged in.
        """
        links, bridge = self.links, self.settings.bridge
        ports = self.bridge.ports(links)
        problems = {}
        for name in (*nodes, bridge):
            if name not in links:
                problems[name] = "no such interface"
            elif not links[name].up:
                problems[name] = "switched off"
            elif name != bridge and name not in ports:
                problems[name] = f"not plugged into {bridge}"
        if not self.bridge.exists(links):
            problems[bridge] = "not a bridge"
        return problems

    @property
    def forwarding(self) -> bool:
        """True when the lab host's kernel forwards packets (net.ipv4.ip_forward)."""
        return self.host.check_output("sysctl -n net.ipv4.ip_forward").strip() == "1"

    def set_forwarding(self, on: bool) -> None:
        """Let the lab host's kernel forward packets, or not."""
        self.host.check_output("sysctl -q -w net.ipv4.ip_forward=%s", int(on))

    def set_masquerading(self, on: bool) -> None:
        """Translate the nodes' addresses to the host's own on the way out, or not (nft(8))."""
        # Declaring the table first lets us delete it without an error, even if it did not exist.
        rules = f"table ip {TABLE} {{}}\ndelete table ip {TABLE}\n"
        if on:
            settings = self.settings
            outbound_match = 'oifname "eth0"'
            if not settings.capabilities.private_host:
                outbound_match = f'ip saddr {settings.subnet} oifname != "{settings.bridge}"'
            rules += RULES % (TABLE, outbound_match)
        self.host.check_output("nft -f -", input=rules.encode())
        if self.settings.capabilities.private_host:
            # A connection in use keeps the translation that an earlier rule gave it.
            self.host.run("conntrack -F")

    # -- faults (halab.drills.faults) ----------------------------------------------------------

    def switch(self, node: str, *, on: bool) -> None:
        """Switch the host's end of a node's cable on or off.

        While it is off, the node's own interface has no carrier.
        """
        self.host.check_output("ip link set %s %s", node, "up" if on else "down")

    def dropping(self, *ways: Way) -> AbstractContextManager[None]:
        """Drop the traffic in these directions while the block runs."""
        return self.bridge.dropping(*ways)

    @contextmanager
    def disturbed(self, node: str, loss: float, delay: float) -> Iterator[None]:
        """Lose packets (percent) and delay them (ms) on the way to a node, while the block runs.

        Source: tc-netem(8). Raises MachineLacks without netem in the kernel.
        """
        command = "tc qdisc add dev %s root netem loss %s%% delay %sms"
        result = self.host.run(command, node, loss, delay)
        if "qdisc kind is unknown" in result.stderr:
            reason = result.stderr.strip()
            raise MachineLacks(f"this kernel lacks netem: {reason}", fix="modprobe sch_netem")
        result.check(LabError)
        try:
            yield
        finally:
            self.host.run("tc qdisc del dev %s root netem", node)

    def heal(self, nodes: Iterable[str]) -> None:
        """Undo every fault of the network; safe when there is none. `plug` plugs cables in."""
        self.bridge.heal()
        for node in nodes:
            self.host.run("tc qdisc del dev %s root netem", node)

    def up(self) -> None:
        """Make the state at the end of chapter 01: bridge, forwarding and translation."""
        self.create_bridge()
        # On the machine itself, its owner decides about forwarding
        # (halabctl.root_side.system_host).
        if self.settings.capabilities.private_host:
            self.set_forwarding(True)
        self.set_masquerading(True)
        # A process that was killed may have left a fault.
        self.heal(node.name for node in self.settings.identities)

    def down(self) -> None:
        """Undo `up`; safe when there is nothing."""
        self.heal(())  # the nodes' cables are gone with them
        self.set_masquerading(False)
        if self.settings.capabilities.private_host:
            self.set_forwarding(False)
        self.remove_bridge()
