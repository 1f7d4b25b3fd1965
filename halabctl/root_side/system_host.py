"""This machine as the lab host (`host = "system"`), with its own libvirtd, as in the handbook.

Nothing that exists is changed: whatever is in the lab's way is refused before anything is made.
`halab down` removes what the lab made.
"""

import json
import pwd
from ipaddress import IPv4Address
from pathlib import Path

from halab.access.addresses import parse_addresses
from halab.access.hypervisor import Hypervisor
from halab.core.command import run_here
from halab.core.errors import LabError, MachineLacks, UsageError
from halab.core.settings import Settings
from halab.host.network import TABLE, parse_links

#: The user that QEMU runs as.
QEMU = "libvirt-qemu"
#: Here the lab's first process has a folder of its own, which only it and its children see.
RUN = Path("/run/halab")
#: Files with name servers. The second is for a machine whose own resolver answers only that machine
#: (systemd-resolved(8)).
RESOLVERS = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
FORWARDING = Path("/proc/sys/net/ipv4/ip_forward")


def admit(settings: Settings) -> dict[str, object]:
    """Check that the lab can be made on this machine, and return facts for its record.

    These are the ids that QEMU runs with, and the nodes' name server. Raises MachineLacks without a
    libvirtd; UsageError when something is in the lab's way, or forwarding is off: this machine's
    owner decides about that.
    """
    if namesakes := _find_namesakes(settings):
        raise UsageError(
            f"this machine's libvirt has machines with the names of nodes: {', '.join(namesakes)}",
            fix="rename them there (virsh domrename), or set HALAB_HOST=private",
        )
    if settings.bridge_type == "openvswitch":
        switch = run_here("ovs-vsctl", "--timeout=5", "show", timeout=10)
        if not switch.ok:
            raise MachineLacks(
                f"this machine's Open vSwitch does not answer: {switch.stderr.strip()}",
                fix="systemctl start openvswitch-switch",
            )
    _refuse_existing_network(settings)
    _refuse_taken_port(settings)
    if FORWARDING.read_text().strip() != "1":
        raise UsageError(
            "this machine does not forward packets: net.ipv4.ip_forward is 0",
            fix="sysctl -w net.ipv4.ip_forward=1, if its owner agrees",
        )
    texts = [path.read_text() for path in RESOLVERS if path.exists()]
    return {"qemu": _get_qemu_ids(), "nameserver": find_nameserver(texts)}


def admit_again(settings: Settings, *, port: bool) -> None:
    """Check a machine that has the lab already, while maybe no process of ours runs.

    Machines with the names of nodes must be the nodes; with `port`, port 80 must be free. Raises
    MachineLacks, UsageError.
    """
    uuids = {node.name: node.uuid for node in settings.identities}
    others = [name for name, uuid in _find_namesakes(settings).items() if uuid != uuids[name]]
    if others:
        raise UsageError(
            f"machines have the names of nodes but are not this lab's: {', '.join(others)}",
            fix="rename them (virsh domrename), then repeat the command",
        )
    if port:
        _refuse_taken_port(settings)


def _get_qemu_ids() -> tuple[int, int]:
    """Return the user id and the group id of Debian's QEMU user. Raises MachineLacks."""
    try:
        user = pwd.getpwnam(QEMU)
    except KeyError:
        raise MachineLacks(
            f"this machine has no user {QEMU}",
            fix="apt-get install libvirt-daemon-system",
        ) from None
    return user.pw_uid, user.pw_gid


def find_nameserver(files: list[str]) -> str | None:
    """Return the first name server in these resolv.conf texts that other machines can reach."""
    for text in files:
        for line in text.splitlines():
            match line.split():
                case ["nameserver", address]:
                    if "." in address and not address.startswith("127."):
                        return address
    return None


def _find_namesakes(settings: Settings) -> dict[str, str]:
    """Return name -> UUID for the domains in this machine's libvirt that have a node's name."""
    uri = settings.capabilities.libvirt_uri
    try:
        uuids = Hypervisor(uri).uuids()
    except LabError as error:
        raise MachineLacks(
            f"this machine's libvirtd does not answer at {uri}: {error.seen or error.expected}",
            fix="systemctl start libvirtd",
        ) from None
    return {node.name: uuids[node.name] for node in settings.identities if node.name in uuids}


def _refuse_existing_network(settings: Settings) -> None:
    """Raises UsageError when this machine has a part of the lab's network already."""
    links = parse_links(run_here("ip", "-j", "-d", "link", timeout=10).check(LabError))
    names = {settings.bridge, *(node.name for node in settings.identities)}
    if taken_names := names & links.keys():
        raise UsageError(
            f"this machine has interfaces with the lab's names: {', '.join(sorted(taken_names))}",
            fix="HALAB_BRIDGE=another halab up",
        )
    if conflicts := _find_subnet_conflicts(settings):
        raise UsageError(
            f"the network {settings.subnet} is not free: this machine has {conflicts[0]}",
            fix="HALAB_SUBNET=10.7.7.0/24 HALAB_VIRTUAL_IP=10.7.7.100 halab up",
        )
    if run_here("nft", "list", "table", "ip", TABLE, timeout=10).ok:
        raise UsageError(
            f"nft has a table ip {TABLE} already",
            fix=f"nft delete table ip {TABLE}, if an earlier lab left it",
        )


def _find_subnet_conflicts(settings: Settings) -> list[str]:
    """Describe this machine's addresses and routes that overlap with the lab's subnet."""
    addresses = (
        parse_addresses(run_here("ip", "-j", "-4", "addr", timeout=10).check(LabError)) or {}
    )
    conflicts = [address for address in addresses if IPv4Address(address) in settings.subnet]
    for which in ("root", "match"):  # within the network, and around it (ip-route(8))
        selected = ("show", "table", "all", which, str(settings.subnet))
        answer = run_here("ip", "-j", "-4", "route", *selected, timeout=10).stdout
        routes = json.loads(answer or "[]")
        conflicts += [f"a route to {route['dst']}" for route in routes if route["dst"] != "default"]
    return conflicts


def _refuse_taken_port(settings: Settings) -> None:
    """Raises UsageError when something listens where the packages are served, on the bridge."""
    for line in run_here("ss", "-Hltn", "sport = :80", timeout=10).check(LabError).splitlines():
        address = line.split()[3].rpartition(":")[0]
        # A server on every address has that of the bridge too.
        if address in ("*", "0.0.0.0", "[::]", str(settings.host_address)):
            raise UsageError(
                f"port 80 of {settings.host_address} is taken: something listens at {address}:80",
                fix="run `ss -ltnp 'sport = :80'` to see which program, and stop it",
            )
