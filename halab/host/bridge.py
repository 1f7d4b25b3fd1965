"""The bridge under the nodes' network: the kernel's own, or Open vSwitch as in the handbook.

Both have the same name and the same addresses, both have the nodes' cables as ports, and both can
drop what some nodes send to some others. The commands are those of ip-link(8), nft(8), ovs-vsctl(8)
and ovs-ofctl(8).
"""

import secrets
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from typing import Protocol

from halab.host import packet_filter
from halab.host.packet_filter import Way
lazy from halab.host.lab_host import Host

#: Seconds after which we assume that Open vSwitch's daemons are down (ovs-vsctl(8), --timeout).
TIMEOUT = 5
#: The upper half of the cookies of all faults' flows in Open vSwitch. Each fault has its own lower
#: half and its own priority: a flow replaces one with the same match and priority (ovs-ofctl(8),
#: add-flow).
COOKIE, LOWER_HALF = 0x68616C61 << 32, 0xFFFFFFFF


@dataclass(frozen=True)
class Link:
    """An interface of the lab host (ip-link(8))."""

    #: `bridge`, `veth`, …, or empty.
    kind: str
    #: The bridge that it is plugged into, or empty.
    master: str
    #: True when it is switched on.
    up: bool


class Bridge(Protocol):
    """What the lab's network needs of a bridge."""

    name: str

    def create(self) -> None:
        """Make the bridge, without an address; safe when it is there."""

    def remove(self) -> None:
        """Remove the bridge; safe when there is none."""

    def plug(self, cable: str) -> None:
        """Plug in the lab host's end of a node's cable, and switch it on."""

    def exists(self, links: Mapping[str, Link]) -> bool:
        """Tell whether a bridge of this name and type is among the lab host's `links`."""

    def ports(self, links: Mapping[str, Link]) -> set[str]:
        """Return the names of the interfaces that are plugged in."""

    def dropping(self, *ways: Way) -> AbstractContextManager[None]:
        """Drop the traffic in these directions while the block runs.

        The traffic of a node that restarts meanwhile is dropped too.
        """

    def heal(self) -> None:
        """Remove all drop rules, also those of a process that has died. Safe to repeat."""


class LinuxBridge:
    """The kernel's own bridge."""

    def __init__(self, host: Host) -> None:
        self.host, self.name = host, host.settings.bridge

    def create(self) -> None:
        """Make the bridge, without an address; safe when it is there."""
        command = "ip link show %s >/dev/null 2>&1 || ip link add %s type bridge"
        self.host.check_output(command, self.name, self.name)

    def remove(self) -> None:
        """Remove the bridge; safe when there is none."""
        self.host.run("ip link del %s", self.name)

    def plug(self, cable: str) -> None:
        """Plug in the lab host's end of a node's cable, and switch it on."""
        self.host.check_output("ip link set %s master %s up", cable, self.name)

    def exists(self, links: Mapping[str, Link]) -> bool:
        """Tell whether the kernel has a bridge of this name."""
        return self.name in links and links[self.name].kind == "bridge"

    def ports(self, links: Mapping[str, Link]) -> set[str]:
        """Return the names of the interfaces that are plugged in."""
        return {name for name, link in links.items() if link.master == self.name}

    def dropping(self, *ways: Way) -> AbstractContextManager[None]:
        """Drop the traffic in these directions while the block runs."""
        return packet_filter.dropping(self.host, ways)

    def heal(self) -> None:
        """Remove all drop rules. Safe to repeat."""
        packet_filter.heal(self.host)


class OpenVSwitch:
    """Open vSwitch's bridge. Its daemons run in the lab host (`halabctl.root_side.daemons`).

    Without the kernel's datapath they forward the packets themselves (ovs-vswitchd.conf.db(5),
    "datapath_type").
    """

    def __init__(self, host: Host) -> None:
        self.host, self.name = host, host.settings.bridge

    def create(self) -> None:
        """Make the bridge, without an address; safe when it is there."""
        self._run_vsctl(
            "--may-exist add-br %s -- set bridge %s datapath_type=%s",
            self.name,
            self.name,
            self.host.settings.datapath,
        )

    def remove(self) -> None:
        """Remove the bridge; safe when there is none."""
        self.host.run(f"ovs-vsctl --timeout={TIMEOUT} --if-exists del-br %s", self.name)

    def plug(self, cable: str) -> None:
        """Plug in the lab host's end of a node's cable, and switch it on."""
        self._run_vsctl("--may-exist add-port %s %s", self.name, cable)
        self.host.check_output("ip link set %s up", cable)

    def exists(self, links: Mapping[str, Link]) -> bool:
        """Tell whether Open vSwitch has a bridge of this name."""
        return self.host.run(f"ovs-vsctl --timeout={TIMEOUT} br-exists %s", self.name).ok

    def ports(self, links: Mapping[str, Link]) -> set[str]:
        """Return the names of the interfaces that are plugged in."""
        if not self.exists(links):
            return set()
        return set(self._run_vsctl("list-ports %s", self.name).split())

    @contextmanager
    def dropping(self, *ways: Way) -> Iterator[None]:
        """Drop the traffic in these directions while the block runs.

        Flows match the cards' addresses: a machine that restarts has another port. A broadcast, as
        an ARP request is, passes; the answer to it does not.
        """
        fault_id = secrets.randbelow(LOWER_HALF)
        flow_header = f"cookie={COOKIE + fault_id:#x},priority={fault_id % 0xFFFF + 1}"
        flows = []
        for way in ways:
            flows += [f"{flow_header},{match},actions=drop" for match in self._list_matches(*way)]
        self.host.check_output(
            f"ovs-ofctl --timeout={TIMEOUT} --bundle add-flows %s -",
            self.name,
            input="\n".join(flows).encode(),
        )
        try:
            yield
        finally:
            self._delete_flows(f"{COOKIE + fault_id:#x}/-1")  # the mask -1 compares all bits

    def heal(self) -> None:
        """Remove all drop rules. Safe to repeat."""
        # VALUE/MASK: the mask compares only the upper half, which all faults' cookies share.
        self._delete_flows(f"{COOKIE:#x}/{LOWER_HALF << 32:#x}")

    def _list_matches(self, senders: list[str], receivers: list[str]) -> Iterator[str]:
        """Yield the flows' matches for one direction (ovs-fields(7), Ethernet)."""
        macs = {node.name: node.mac for node in self.host.settings.identities}
        sources = [f"dl_src={macs[name]}" for name in senders] or [""]
        targets = [f"dl_dst={macs[name]}" for name in receivers] or [""]
        for source in sources:
            for target in targets:
                yield f"{source},{target}".strip(",")

    def _delete_flows(self, cookie: str) -> None:
        """Delete the flows with this cookie; without a bridge there are none."""
        self.host.run(f"ovs-ofctl --timeout={TIMEOUT} del-flows %s cookie={cookie}", self.name)

    def _run_vsctl(self, command: str, *args: object) -> str:
        return self.host.check_output(f"ovs-vsctl --timeout={TIMEOUT} {command}", *args)


def choose_bridge(host: Host) -> Bridge:
    """Return the kind of bridge that the lab's settings ask for."""
    return OpenVSwitch(host) if host.settings.bridge_type == "openvswitch" else LinuxBridge(host)
