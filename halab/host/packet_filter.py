"""Drop packets on the kernel's bridge, with the netdev family of nft(8).

The bridge family would be simpler, but WSL's kernel does not have it. A netdev chain belongs to one
interface. Ours see a packet where it leaves the bridge: on a node's cable, or towards the lab host.
"""

import json
import re
import secrets
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from threading import Event, Thread

from halab.core.errors import HalabError
lazy from halab.host.lab_host import Host

#: One direction of traffic: from these nodes to those, by name. An empty list means everybody, the
#: lab host too.
Way = tuple[list[str], list[str]]
#: Each fault has a table whose name begins like this.
_PREFIX = "halab_fault_"
#: Seconds between two polls for new cables. A node needs longer than this to boot.
_POLL_SECONDS = 0.2


@contextmanager
def dropping(host: Host, ways: Iterable[Way]) -> Iterator[None]:
    """Drop the traffic in these directions while the block runs. Raises LabError."""
    table = f"netdev {_PREFIX}{secrets.token_hex(4)}"
    commands = [f"add table {table}", f"add chain {table} drops"]
    for senders, receivers in ways:
        commands.append(f"add rule {table} drops {_build_match(host, senders, receivers)} drop")
    interfaces = _list_interfaces(host)
    for index, name in interfaces.items():
        commands += _build_hook(host, table, index, name)
    ended = Event()
    follower = Thread(
        target=_hook_new_cables, args=(host, table, set(interfaces), ended), daemon=True
    )
    try:
        _apply(host, commands)
        follower.start()
        yield
    finally:
        ended.set()
        host.run(f"nft delete table {table}")  # `heal` may have deleted it


def heal(host: Host, but: Collection[str] = ()) -> None:
    """Delete the tables of all faults, except those named in `but`. Safe to repeat."""
    for name in list_tables(host):
        if name not in but:
            host.run("nft delete table netdev %s", name)


def list_tables(host: Host) -> list[str]:
    """Return the names of the tables of all faults."""
    answer = host.run("nft --json list tables netdev")
    if not answer.ok:  # a kernel without this family has no such table
        return []
    items = json.loads(answer.stdout)["nftables"]
    names = [item.get("table", {}).get("name", "") for item in items]
    # A notebook can make tables too, and nft would parse a crafted name as commands.
    return [name for name in names if re.fullmatch(rf"{_PREFIX}\w+", name)]


def _build_match(host: Host, senders: list[str], receivers: list[str]) -> str:
    """Return nft's match for one direction. On egress, only the MAC address names the sender."""
    macs = {node.name: node.mac for node in host.settings.identities}
    parts = []
    if senders:
        addresses = ", ".join(macs[name] for name in senders)
        parts.append(f"ether saddr {{ {addresses} }}")
    if receivers:
        cables = ", ".join(f'"{name}"' for name in receivers)
        parts.append(f"oifname {{ {cables} }}")
    return " ".join(parts)


def _list_interfaces(host: Host) -> dict[int, str]:
    """Return index -> name for the bridge and the cables. A node that is off has no cable."""
    names = {host.settings.bridge, *(node.name for node in host.settings.identities)}
    links = json.loads(host.check_output("ip -j link"))
    return {link["ifindex"]: link["ifname"] for link in links if link["ifname"] in names}


def _build_hook(host: Host, table: str, index: int, name: str) -> list[str]:
    """Return the nft commands that apply a fault's rules to one interface."""
    chain = f"{table} link{index}"
    hook = "ingress" if name == host.settings.bridge else "egress"
    return [
        f'add chain {chain} {{ type filter hook {hook} device "{name}" priority 0; }}',
        f"add rule {chain} jump drops",
    ]


def _hook_new_cables(host: Host, table: str, hooked: set[int], ended: Event) -> None:
    """Apply a fault's rules to each new cable, until the fault has ended.

    A node that restarts gets a new cable, and older kernels remove a chain with its interface.
    """
    while not ended.wait(_POLL_SECONDS):
        with suppress(HalabError):  # the cable or the table has just gone
            for index, name in _list_interfaces(host).items():
                if index not in hooked:
                    _apply(host, _build_hook(host, table, index, name))
                    hooked.add(index)


def _apply(host: Host, commands: list[str]) -> None:
    """Run commands of nft as one transaction: all take effect, or none."""
    host.check_output("nft -f -", input="\n".join([*commands, ""]).encode())
