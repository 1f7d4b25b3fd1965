"""Chapter 01: three machines on one bridge, with names, addresses and a way out."""

import json
import re
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Interface
from socket import AF_INET

import pytest

from halab.access.addresses import Place
from halab.access.http import is_listening
from halab.core.errors import LabError
from halab.grading.expect import Finding, hinted, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.node_evidence import explain_invisible_character
from . import _findings, nat_probe
from ._findings import Configured, HeldAddress

#: A failed check shows the errors and files of these services.
LOOK_AT = "network"
#: Prints the page at an address. Every node has Python; curl may have been removed.
FETCH = """import sys, urllib.request
print(urllib.request.urlopen(sys.argv[1], timeout=4).read().decode())"""
#: Two hints, one on each line, for a NAT rule that also matches packets between the nodes.
TOO_WIDE = (
    "a NAT rule on the host also matches packets that cross the bridge, so in chapter 02 the nodes "
    "could reject each other; match the outgoing interface\n`nft flush chain ip halab postrouting; "
    "nft add rule ip halab postrouting oifname eth0 masquerade; conntrack -F` on the host"
)


@pytest.mark.check(
    points=1,
    guard=True,
    hint="create the bridge on the host with `ip link add`, and give it its address",
    more="run the first cell below the heading The bridge again",
    read="ip-link(8)",
)
def test_bridge(lab: Lab) -> None:
    """The bridge is up with the host's address, the host's only address in this network"""
    settings = lab.settings
    faults = lab.network.faults([])
    require(
        not faults,
        expected=f"{settings.bridge} is a bridge, and up",
        observed=faults,
        command=f"ip -d link show dev {settings.bridge}",
        says=lambda: _findings.explain_link(faults, settings.bridge),
    )
    want = f"{settings.host_address}/{settings.subnet.prefixlen} on {settings.bridge}"
    addresses = [
        f"{address}{place}"
        for address, place in lab.network.addresses.items()
        if IPv4Address(address) in settings.subnet
    ]
    require(
        addresses == [want],
        expected=f"the host has {want}, and no other address in this network",
        observed=addresses,
        command="ip -4 addr",
        says=lambda: _findings.explain_host_address(addresses, want),
    )


@pytest.mark.check(
    points=1,
    guard=True,
    hint="a node is not defined or not started: `node.define()`, then `node.start()`",
    more="`lab.node(NAME).start()` in a notebook, or `halab up` in the terminal of your machine",
    read="virsh(1), define and start",
)
def test_running(lab: Lab) -> None:
    """Every node runs"""
    states = lab.each(lambda node: node.state)
    wrong = {name: state for name, state in states.items() if state != "running"}
    require(
        not wrong,
        expected="every node is running",
        observed=wrong,
        command="virsh list --all",
        says=lambda: _findings.explain_not_running(*min(wrong.items())),
    )


@pytest.mark.check(
    points=1,
    guard=True,
    needs=("bridge", "running"),
    hint=(
        "the cable is the host's interface with the node's name: attach it to $BRIDGE and "
        "switch it on, with `ip link set`"
    ),
    more="`ip link set NODE master $BRIDGE up` on the host, for each such node",
    read="bridge(8), ip-link(8)",
)
def test_plugged(lab: Lab) -> None:
    """Every node's cable is plugged into the bridge and is up"""
    openvswitch = lab.settings.bridge_type == "openvswitch"
    require_soon(
        lambda: lab.network.faults(node.name for node in lab),
        lambda faults: not faults,
        expected=f"every node plugged into {lab.settings.bridge}",
        command="ovs-vsctl show" if openvswitch else "bridge link",
        says=lambda faults: _findings.explain_link(faults, lab.settings.bridge),
    )


@pytest.mark.check(
    points=2,
    needs=("running",),
    hint="correct the entry of eth0 in /etc/network/interfaces, and reboot the node",
    more=(
        "`ip link set eth0 up; ip addr flush dev eth0; ifdown eth0; ifup eth0` on its console "
        "(`halab console NODE`)"
    ),
    read="interfaces(5)",
)
def test_addresses(lab: Lab) -> None:
    """Every node has its own address and no other address in this network, except the virtual IP"""
    prefix = lab.settings.subnet.prefixlen

    def is_in_this_network(address: str) -> bool:
        return IPv4Address(address) in lab.settings.subnet and address != str(lab.virtual_ip)

    def read_addresses(node: Node) -> list[HeldAddress]:
        places = node.seen_addresses
        if places is None:
            raise LabError(f"the addresses of {node.name} cannot be seen", fix="halab status")
        return sorted(
            HeldAddress(address, place)
            for address, place in places.items()
            if is_in_this_network(address)
        )

    def find_wrong_addresses() -> dict[str, list[HeldAddress]]:
        by_node = {node: read_addresses(node) for node in lab}
        return {
            node.name: addresses
            for node, addresses in by_node.items()
            if addresses != [HeldAddress(str(node.address), Place("eth0", prefix))]
        }

    require_soon(
        find_wrong_addresses,
        lambda wrong: not wrong,
        within="boot",
        expected=(
            f"each node has its own address with /{prefix} on eth0, and no other address in this "
            "network"
        ),
        command="ip -4 addr",
        says=lambda wrong: _findings.explain_address(lab, wrong),
    )


@pytest.mark.check(
    points=1,
    partial=True,
    needs=("addresses",),
    hint="correct /etc/network/interfaces, because a reboot loses what `ip addr add` added",
    more=(
        "/etc/network/interfaces needs `auto eth0`, and `iface eth0 inet static` with `address` "
        "and `gateway`"
    ),
    read="interfaces(5)",
)
def test_addresses_at_boot(lab: Lab) -> None:
    """Every node gets its address and gateway from its configuration file at boot"""
    prefix_and_gateway = f"/{lab.settings.subnet.prefixlen} via {lab.settings.host_address}"

    def judge(node: Node) -> bool | str:
        """Return True if the node's files are right; otherwise what they configure."""
        configured = str(_read_networkd_configuration(node) or _read_ifupdown_configuration(node))
        return True if configured == f"{node.address}{prefix_and_gateway}" else configured

    def explain(node: Node, _: object) -> Finding:
        networkd = _read_networkd_configuration(node)
        return _findings.explain_boot_configuration(
            node.name,
            networkd or _read_ifupdown_configuration(node),
            f"{node.address}/{lab.settings.subnet.prefixlen}",
            str(lab.settings.host_address),
            networkd=bool(networkd),
        )

    with hinted(lambda: explain_invisible_character(lab, "/etc/network/interfaces")):
        require_on_every_node(
            lab,
            judge,
            True,
            expected=f"eth0 comes up with the node's own address{prefix_and_gateway}",
            command="ifquery --list; ifquery eth0",
            says=explain,
        )


def _read_networkd_configuration(node: Node) -> Configured | None:
    """Return eth0's address and gateway in systemd-networkd's files; None if it sets none.

    networkctl also lists addresses that others have set, as `foreign` (networkctl(1), --json).
    """
    # Without the second condition, networkctl would start systemd-networkd through D-Bus.
    answer = node.run(
        "systemctl -q is-enabled systemd-networkd && systemctl -q is-active systemd-networkd && "
        "networkctl --json=short status eth0"
    )
    link = json.loads(answer.stdout) if answer.ok else {}
    addresses, gateways = [], []
    for address in link.get("Addresses", ()):
        if address["Family"] == AF_INET and address["ConfigSource"] != "foreign":
            addresses.append(f"{_format_ipv4(address['Address'])}/{address['PrefixLength']}")
    for route in link.get("Routes", ()):
        is_default = route["Family"] == AF_INET and route["DestinationPrefixLength"] == 0
        if is_default and route["ConfigSource"] != "foreign":
            gateways.append(_format_ipv4(route.get("Gateway", ())))
    if not addresses:
        return None
    return Configured(" ".join(addresses), " ".join(gateways) or "no gateway")


def _format_ipv4(address: Iterable[int]) -> str:
    return ".".join(map(str, address))


def _read_ifupdown_configuration(node: Node) -> Configured:
    """Return eth0's address and gateway in /etc/network/interfaces, and any obstacle at boot."""
    lines = node.run("ifquery eth0").stdout.splitlines()
    options = dict(line.split(": ", 1) for line in lines if ": " in line)
    address = options.get("address", "no address").partition("/")[0]
    interface = f"{address}/{options.get('netmask', 'no netmask')}"
    with suppress(ValueError):  # anything that is no address is reported as it is
        interface = str(IPv4Interface(interface))
    # A command such as `up ip route add default via …` can replace the option `gateway`.
    routes = re.findall(r"default via (\S+)", " ".join(options.values()))
    gateway = options.get("gateway") or next(iter(routes), "no gateway")
    configured = Configured(interface, gateway)
    if node.run("ifquery --list | grep -qx eth0").ok:
        return configured
    if not node.run("ifquery --list --allow=hotplug | grep -qx eth0").ok:
        return Configured(interface, gateway, "eth0 is not marked auto")
    # udev brings up what is marked allow-hotplug (interfaces(5)). A container has no udev.
    if node.run("systemctl -q is-active systemd-udevd").ok:
        return configured
    return Configured(interface, gateway, _findings.NO_UDEV)


@pytest.mark.check(
    points=1,
    partial=True,
    needs=("addresses",),
    hint="/etc/hostname is wrong, or the node was not rebooted since it was changed",
    more="`hostnamectl hostname NAME`, with the node's name",
    read="hostname(5)",
)
def test_hostnames(lab: Lab) -> None:
    """Every node has its own hostname, now and after a reboot"""

    def describe_wrong_name(node: Node) -> str:
        now, *in_file = _findings.read_host_names(node)
        if now == node.name and in_file == [node.name]:
            return ""
        return f"uname -n prints {now}, /etc/hostname has {' '.join(in_file) or 'nothing'}"

    require_on_every_node(
        lab,
        describe_wrong_name,
        "",
        expected="uname -n and /etc/hostname are the node's name",
        command="uname -n; cat /etc/hostname",
        says=_findings.explain_hostname,
    )


@pytest.mark.check(
    points=2,
    partial=True,
    needs=("addresses",),
    hint="/etc/hosts needs one line for each node: first its address, then its name",
    more=(
        "on that node, delete each wrong line, and `echo 'ADDRESS NAME' >> /etc/hosts` for each "
        "missing name; localhost is 127.0.0.1"
    ),
    read="hosts(5), getent(1)",
)
def test_names(lab: Lab) -> None:
    """Every node resolves every node's name to its address, without a name server"""
    want = {node.name: [str(node.address)] for node in lab}
    want["localhost"] = ["127.0.0.1"]
    # The file must have the name, and a program that asks in the usual way must get it.
    # For each name, `lookup` prints a line with the name and its addresses.
    ask = "getent -s files ahostsv4 $n > /dev/null && timeout 5 getent ahostsv4 $n"
    lookup = f"for n in {' '.join(want)}; do echo $n $({ask} | cut -d ' ' -f 1 | sort -u); done"

    def resolve_names(node: Node) -> dict[str, list[str]]:
        lines = [line.split() for line in node.run(lookup).stdout.splitlines()]
        return {name: addresses for name, *addresses in lines}

    with hinted(lambda: explain_invisible_character(lab, "/etc/hosts")):
        require_on_every_node(
            lab,
            resolve_names,
            want,
            expected=(
                f"the names of {len(lab.nodes)} nodes and localhost in /etc/hosts, with one "
                "address each"
            ),
            command="getent -s files ahostsv4 NAME",
            says=lambda node, resolved: (
                _findings.explain_bypassed_source(node, "files", want)
                or _findings.explain_hosts_file(node.name, resolved, want)
            ),
        )


@pytest.mark.check(
    points=2,
    needs=("names",),
    hint="`tcpdump -n icmp or arp` on both nodes shows how far the packets get",
    more=(
        "ping its address first: `ip neigh` shows whether its network card answers; `sysctl "
        "net.ipv4.icmp_echo_ignore_all` must be 0"
    ),
    read="ping(8)",
)
def test_each_reaches_each(lab: Lab) -> None:
    """Every node reaches every node by name"""
    names = " ".join(node.name for node in lab)
    ping = "for n in %s; do ping -q -c 1 -W 2 $n >/dev/null 2>&1 || echo $n; done" % names
    require_on_every_node(
        lab,
        lambda node: node.run(ping, timeout=60).stdout.split(),
        [],
        expected="every name answers",
        command="ping -c 1 NAME",
        says=_findings.explain_no_ping,
    )


@pytest.mark.check(
    points=1,
    guard=True,
    hint="forwarding is off: `sysctl -w net.ipv4.ip_forward=1`",
    more="the host forwards, not a node: use `%%host`, or `halab exec -- bash`",
    read="ip-sysctl in the kernel's documentation",
)
def test_forwarding(lab: Lab) -> None:
    """The host forwards packets"""
    require(
        lab.network.forwarding,
        expected="net.ipv4.ip_forward is 1",
        observed="0",
        command="sysctl net.ipv4.ip_forward",
        says=lambda: "The host does not forward packets, because `net.ipv4.ip_forward` is 0.",
    )


@pytest.mark.check(
    points=2,
    needs=("addresses", "forwarding"),
    hint=(
        "the host's NAT rule must match the nodes' packets as they leave through eth0, and "
        "give them the address of eth0"
    ),
    more=(
        "`nft flush chain ip halab postrouting; nft add rule ip halab postrouting oifname eth0"
        " masquerade` on the host"
    ),
    read="nft(8), NAT statements",
)
def test_way_out(lab: Lab) -> None:
    """Every node reaches the outside world through NAT, and the other nodes without it"""
    _require_outside_server(lab, 80)
    url = f"http://{lab.settings.outside_address}/"
    want = f"hello {lab.settings.uplink_address}"
    require_on_every_node(
        lab,
        lambda node: node.run("python3 -c %s %s", FETCH, url).stdout.strip() or "no answer",
        want,
        within="http",
        expected=f"the server outside answers {want!r}",
        command=f"curl {url}",
        says=_findings.explain_no_way_out,
    )
    translated = nat_probe.find_wrong_sources(lab)
    with hinted(lambda: TOO_WIDE):
        require(
            not translated,
            expected="packets between the nodes keep their source address",
            observed={name: f"its packets get {address}" for name, address in translated.items()},
            command="nft list ruleset",
            says=lambda: _findings.explain_translation(lab, translated),
        )


@pytest.mark.check(
    points=1,
    needs=("way_out",),
    hint=(
        "/etc/resolv.conf must have one line `nameserver ADDRESS`, without any other sign, with "
        "the address of the server outside"
    ),
    more="`echo nameserver $OUTSIDE > /etc/resolv.conf` on that node",
    read="resolv.conf(5)",
)
def test_resolver(lab: Lab) -> None:
    """Every node resolves an outside name through its name server, within two seconds"""
    _require_outside_server(lab, 53)
    want = str(lab.settings.outside_address)
    lookup = "timeout 2 getent -s dns ahostsv4 www.example.org"
    usual = "timeout 2 getent ahostsv4 www.example.org"

    def resolve(node: Node) -> str:
        words = node.run(f"{lookup} > /dev/null && {usual}").stdout.split()
        return words[0] if words else "no answer within 2 s"

    with hinted(lambda: explain_invisible_character(lab, "/etc/resolv.conf")):
        require_on_every_node(
            lab,
            resolve,
            want,
            expected=f"a name server resolves www.example.org to {want}",
            command=lookup,
            says=lambda node, _: _findings.explain_resolver(node, want),
        )


@pytest.mark.check(
    points=1,
    needs=("addresses",),
    hint="restore /etc/apt/sources.list, for example from another node",
    more=(
        "its only line is `deb [trusted=yes] http://GATEWAY/ ./`, where GATEWAY is the host's "
        "address on the bridge"
    ),
    read="apt-get(8)",
)
def test_packages(lab: Lab) -> None:
    """apt-get update works on every node"""
    _require_server("127.0.0.1", 80)  # the package server: no student can cut this connection
    options = "-o Acquire::http::Timeout=5 -o Acquire::Retries=0 -o APT::Update::Error-Mode=any"
    update = f"apt-get {options} update >/dev/null 2>&1 && apt-cache policy corosync | grep -q %s"
    require_on_every_node(
        lab,
        lambda node: node.run(update, lab.settings.host_address).ok or "it failed",
        True,
        expected="apt-get update reaches the lab's repository",
        command="apt-get update && apt-cache policy corosync",
        says=_findings.explain_repository,
    )


def _require_outside_server(lab: Lab, port: int) -> None:
    """Raise LabError unless the server outside answers the host on this port.

    A host whose uplink is down cannot ask: that is the student's doing, and the check finds it.
    """
    uplink = lab.network.links.get("eth0")
    if uplink and uplink.up:
        _require_server(lab.settings.outside_address, port)


def _require_server(address: object, port: int) -> None:
    """Raise LabError unless the lab's server answers, so that no node gets the blame."""
    if not is_listening(address, port):
        raise LabError(
            f"the lab's server at {address}, port {port}, does not answer", fix="halab up"
        )
