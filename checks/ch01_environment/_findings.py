"""Findings for the checks of chapter 01: each function explains one kind of failure."""

import re
from contextlib import suppress
from ipaddress import IPv4Interface
from typing import NamedTuple

from halab.access.addresses import Place
from halab.cluster import pacemaker
from halab.core.errors import HalabError
from halab.grading import traffic
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

INTERFACES = "/etc/network/interfaces"
NO_UDEV = "eth0 is marked allow-hotplug, and this node has no udev"


class HeldAddress(NamedTuple):
    """An address that a node has, with its prefix and its interface."""

    address: str
    place: Place

    def __str__(self) -> str:
        return f"{self.address}{self.place}"


class Configured(NamedTuple):
    """What a node's files give eth0, and what keeps a boot from applying that."""

    interface: str
    gateway: str
    obstacle: str = ""

    def __str__(self) -> str:
        values = f"{self.interface} via {self.gateway}"
        return f"{values}, but {self.obstacle}" if self.obstacle else values


def explain_link(faults: dict[str, str], bridge: str) -> Finding | str:
    """Explain the first fault of the bridge or of a cable."""
    name, fault = next(iter(faults.items()))
    if name == bridge and fault == "switched off":
        return Finding(
            f"On the host, the bridge {bridge} is down.",
            "switch it on with `ip link set`",
            f"`ip link set {bridge} up` on the host",
        )
    if name == bridge:
        return f"The host has no bridge named {bridge}."
    if fault == "no such interface":
        return f"The host has no interface {name}, which would be the cable of that node."
    return f"On the host, the cable of {name} is {fault}."


def explain_host_address(addresses: list[str], want: str) -> Finding:
    """Explain the host's addresses in the nodes' network."""
    extra = listed(address for address in addresses if address != want)
    if want in addresses:
        return Finding(
            f"The host has {extra}, but its only address in this network must be {want}.",
            "remove the extra address from the host with `ip addr del`",
        )
    hint = "run the first cell below the heading The bridge again"
    if not addresses:
        return Finding(f"The host has no address in this network, but it needs {want}.", hint)
    return Finding(
        f"The host has {extra}, but it needs {want}.",
        f"remove that address with `ip addr del`, and {hint}",
    )


def explain_not_running(name: str, state: str) -> Finding:
    """Explain a node that is absent, paused or switched off."""
    if state == "absent":
        return Finding(
            f"{name} does not exist yet.",
            "run the cells of chapter 01 that make its disk, define it and start it",
        )
    method = "resume" if state == "paused" else "start"
    return Finding(f"{name} is {state}.", f'run `lab.node("{name}").{method}()` in a cell')


def explain_address(lab: Lab, wrong: dict[str, list[HeldAddress]]) -> Finding:
    """Explain the addresses of the first node in `wrong`, which maps a name to its addresses.

    Without the node's own address, SSH cannot read its files, so the advice uses the console.
    """
    name, addresses = next(iter(wrong.items()))
    own_address = f"{lab.node(name).address}/{lab.settings.subnet.prefixlen}"
    want = HeldAddress(str(lab.node(name).address), Place("eth0", lab.settings.subnet.prefixlen))
    console = f"in a `%%console {name}` cell"
    if not addresses:
        return Finding(
            f"{name} has no address in the lab's network, but it needs {want}.",
            f"read {INTERFACES} {console}: a boot gives eth0 its address only with `auto eth0`, "
            f"`iface eth0 inet static` and `address {own_address}`; reboot the node after a "
            "correction",
            f"`journalctl -b -u networking --no-pager` {console} shows what the boot refused",
            f"cat {INTERFACES}; ip -4 addr",
            cause="unknown",
        )
    if HeldAddress(want.address, want.place._replace(up=False)) in addresses:
        return Finding(
            f"On {name}, eth0 has the right address, but it is down.",
            f"switch eth0 on {console}, or reboot the node, which also restores its default route",
            f"`ip addr flush dev eth0; ifdown eth0; ifup eth0` {console}",
        )
    if want not in addresses:
        return Finding(
            f"{name} has {listed(addresses)}, but it needs {want}.",
            f"make sure that {INTERFACES} gives eth0 exactly {own_address}, and reboot the node",
        )
    extra = next(interface for interface in addresses if interface != want)
    sentence = f"{name} has {extra} besides its own address, {own_address}."
    if resource := _find_resource_with_ip(lab.node(name), extra.address):
        return Finding(
            add_cause(sentence, f"the resource {resource} adds it"),
            f"set its parameter `ip` to the virtual IP, {lab.virtual_ip}",
            command=f"crm configure show {resource}",
        )
    return Finding(
        sentence, f"remove it with `ip addr del`, and make sure that {INTERFACES} does not have it"
    )


def _find_resource_with_ip(node: Node, ip: str) -> str:
    """Return the id of the resource whose parameter `ip` is this address; empty without one."""
    with suppress(HalabError):
        for resource in pacemaker.cib(node).iter("primitive"):
            if resource.find(f".//nvpair[@name='ip'][@value='{ip}']") is not None:
                return resource.get("id", "")
    return ""


def explain_boot_configuration(
    name: str, configured: Configured, own_address: str, gateway: str, *, networkd: bool
) -> Finding:
    """Explain why a node's files do not give eth0 this address and gateway at boot."""
    file, command = INTERFACES, f"cat {INTERFACES}; ifquery eth0"
    if networkd:
        file, command = "the file in /etc/systemd/network", "cat /etc/systemd/network/*.network"
    interface, via, obstacle = configured
    written = interface.partition("/")[0]
    if written == "no address":
        fault = "gives eth0 no static address that `ifquery` can read"
        hint = f"give eth0 the method `static`, and the option `address` with {own_address}"
    elif interface != own_address:
        fault = f"gives eth0 `{interface}`, but the node needs {own_address}"
        hint = f"write {own_address} as the address"
        try:
            IPv4Interface(written)
        except ValueError:
            fault = f"gives eth0 the address `{written}`, which is not an IPv4 address"
    elif via != gateway:
        fault = "gives eth0 " + (via if via == "no gateway" else f"the wrong gateway, `{via}`")
        hint = f"set the option `{'Gateway' if networkd else 'gateway'}` to the host, {gateway}"
    elif obstacle == NO_UDEV:
        fault = "marks eth0 `allow-hotplug`, which needs udev, but this node has no udev"
        hint = "replace `allow-hotplug` with `auto`"
    else:
        fault = "does not mark eth0 `auto`, so the next boot leaves it down"
        hint = "add an `auto` line for eth0"
    return Finding(f"On {name}, {file} {fault}.", f"{hint}, and reboot the node", command=command)


def read_host_names(node: Node) -> list[str]:
    """Return the kernel's host name, then the words of /etc/hostname without its comments."""
    return re.sub(r"(?m)^\s*#.*", "", node.check_output("uname -n; cat /etc/hostname")).split()


def explain_hostname(node: Node, _: object) -> Finding | None:
    """Explain a wrong name in /etc/hostname."""
    in_file = read_host_names(node)[1:]
    if in_file == [node.name]:
        return None
    has = f"`{' '.join(in_file)}`" if in_file else "nothing"
    return Finding(
        f"On {node.name}, /etc/hostname has {has} instead of the node's name.",
        f"write only `{node.name}` into that file, which the node reads at every boot",
    )


def explain_bypassed_source(node: Node, source: str, want: dict[str, list[str]]) -> Finding | None:
    """Explain names that programs cannot resolve, although this source has them right.

    `source` is `files` or `dns` (nsswitch.conf(5)). Return None if the source is wrong, too.
    """
    for name, addresses in want.items():
        lines = node.run("timeout 2 getent -s %s ahostsv4 %s", source, name).stdout.splitlines()
        if {line.split()[0] for line in lines} != set(addresses):
            return None
    command = "grep ^hosts: /etc/nsswitch.conf"
    words = node.run(command).stdout.split()
    place = "/etc/hosts" if source == "files" else "the name server"
    sentence = f"On {node.name}, {place} has the right answer, but programs do not get it"
    if words[1:] in ([], ["files", "dns"]):  # the line is absent or right, so the cause is unknown
        return Finding(f"{sentence}.", command=f"getent ahostsv4 {' '.join(want)}")
    return Finding(
        f"{sentence}: /etc/nsswitch.conf has `{' '.join(words)}`.",
        "that line says where programs look for a name: make it `hosts: files dns`",
        command=command,
    )


def explain_hosts_file(
    node: str, resolved: dict[str, list[str]], want: dict[str, list[str]]
) -> Finding:
    """Explain the first wrong entry of /etc/hosts, and name the others."""
    name, *others = [host for host in want if resolved.get(host) != want[host]]
    addresses, right = resolved.get(name, []), want[name][0]
    wrong = listed(address for address in addresses if address != right)
    if not addresses:
        fault = f"has no valid line for {name}"
        hint = f"add a line with its address, {right}, first and its name second"
    elif right in addresses:
        fault = f"gives {name} the address {wrong} as well as the right one, {right}"
        hint = f"delete the entry that gives it {wrong}"
    else:
        fault = f"gives {name} the address {wrong}, but it has {right}"
        hint = "correct the address in that line"
    if others:
        also = listed(f"{host} ({want[host][0]})" for host in others)
        hint += f"; the file is also wrong about {also}"
    return Finding(f"On {node}, /etc/hosts {fault}.", hint, command="cat /etc/hosts")


def explain_no_ping(node: Node, silent: list[str]) -> Finding:
    """Explain why these nodes do not answer a node's ping."""
    sentence = f"{node.name} gets no answer when it pings {listed(silent)}."
    other, option = node.lab.node(silent[0]), "net.ipv4.icmp_echo_ignore_all"
    hint = ""
    with suppress(HalabError):
        if other.run("sysctl -n %s", option).stdout.strip() == "1":
            sentence = add_cause(sentence, f"`{option}` is 1 on {other.name}")
            hint = "set it to 0 with `sysctl`, so that this node answers pings"
        elif finding := traffic.explain_filter(node, traffic.PING, sentence):
            return finding
    return Finding(sentence, hint, command=f"ping -c 1 {other.name}")


def _grep_words(text: str, words: str) -> list[str]:
    """Return the stripped lines that have one of these words, which `|` separates."""
    return [line.strip() for line in text.splitlines() if re.search(rf"\b({words})\b", line)]


def explain_no_way_out(node: Node, answer: str) -> Finding:
    """Explain a failed request to the outside: by the node's route, a filter, or NAT."""
    lab, gateway = node.lab, str(node.lab.settings.host_address)
    symptom = f"{node.name} gets no answer from outside"
    if answer != "no answer":
        symptom = f"{node.name} gets the wrong answer from outside"
    route = node.run("ip -4 route show default").stdout.split()
    if gateway not in route:
        has = f"the route `{' '.join(route)}`" if route else "no default route"
        return Finding(
            f"{symptom}, because it has {has}.",
            f"make the host, {gateway}, its default gateway",
            f"`ip route replace default via {gateway}` on {node.name} lasts until the next boot",
            "ip route",
        )
    if finding := traffic.explain_filter(node, traffic.WAY_OUT, symptom):
        return finding
    rules = _grep_words(lab.host.run("nft list ruleset").stdout, "masquerade|snat")
    if not rules:
        return Finding(
            f"{symptom}, because the host has no NAT rule.",
            "on the host, add a rule to the chain `postrouting` that translates the source address "
            "of packets that leave through eth0",
            "`nft add rule ip halab postrouting oifname eth0 masquerade` on the host",
            "nft list ruleset",
        )
    quoted = listed(f"`{rule}`" for rule in rules)
    return Finding(f"{symptom}; the host's rules say {quoted}.", command="nft list ruleset")


def explain_translation(lab: Lab, sources: dict[str, str]) -> str:
    """Say which source address the packets between the nodes get."""
    name, source = next(iter(sources.items()))
    rules = _grep_words(lab.host.run("nft list ruleset").stdout, "masquerade|snat")
    rule = f"rule `{rules[0]}`" if len(rules) == 1 else "NAT"
    return f"The host's {rule} gives packets from {name} to other nodes the source {source}."


def explain_resolver(node: Node, want: str) -> Finding:
    """Explain a failed lookup from /etc/resolv.conf or /etc/nsswitch.conf."""
    command = "cat /etc/resolv.conf"
    text = node.run(command).stdout
    servers = re.findall(r"(?m)^nameserver[ \t]+(\S+)", text)
    # Behind a silent server, a lookup is sometimes just quick enough, which would prove nothing.
    if servers[:1] == [want] and (
        finding := explain_bypassed_source(node, "dns", {"www.example.org": [want]})
    ):
        return finding
    where = f"On {node.name}, /etc/resolv.conf"
    hint = f"make {want} the only name server in that file"
    if set(servers) == {want}:
        fails = f"{where} names the right server, {want}, but the lookup of www.example.org fails."
        return traffic.explain_filter(node, traffic.DNS, fails) or Finding(fails)
    if want in servers:
        others = listed(server for server in servers if server != want)
        fault = f"names {others} besides the server {want}"
    elif servers:
        fault = (
            f"names {listed(f'`{server}`' for server in servers)}, but the name server is {want}"
        )
    else:
        lines = re.findall(r"(?m)^[^#;\n].*", text)
        fault = "has no valid `nameserver` line" + (f"; it says `{lines[0]}`" if lines else "")
        hint = f"write a line that begins with the word `nameserver`, followed by {want}"
    return Finding(f"{where} {fault}.", hint, command=command)


def explain_repository(node: Node, _: object) -> Finding | None:
    """Explain sources of apt that lack the lab's repository."""
    host = node.lab.settings.host_address
    sources = "grep -rhsv '^#' /etc/apt/sources.list /etc/apt/sources.list.d"
    if re.search(rf"//{host}\b", node.run(sources).stdout):
        return None
    return Finding(
        f"On {node.name}, apt's sources do not name the lab's repository, http://{host}/.",
        command="cat /etc/apt/sources.list",
    )
