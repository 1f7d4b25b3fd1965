"""Query DRBD on a node about the resource of chapter 15."""

import re
from contextlib import suppress
from dataclasses import dataclass

from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.lab.node import Node

NAME, PORT, FOLDER = "data", 7790, "/srv/data"
DEVICE, DISK = "/dev/drbd0", "/dev/disk/by-id/virtio-data"
#: Seconds. A device in use may copy our 64 MiB at only 250 KiB/s (drbd.conf(5), c-min-rate).
RESYNC = 360
#: The end of several hints.
ADJUST = "then let DRBD `adjust` the resource on both nodes"


@dataclass(frozen=True)
class State:
    """The resource on one node. Each field is empty where DRBD does not name it."""

    role: str = ""
    connection: str = ""
    disk: str = ""
    peer_disk: str = ""

    @property
    def problem(self) -> str:
        """Why this node's copy is not one of two equal ones; empty if it is."""
        if not self.role:
            return f"DRBD has no resource {NAME}"
        if self.connection != "Connected":
            return f"the connection is {self.connection or 'StandAlone'}"
        if {self.disk, self.peer_disk} != {"UpToDate"}:
            return f"its disk is {self.disk}, and that of its peer is {self.peer_disk}"
        return ""


def parse_state(text: str) -> State:
    """Read the output of `drbdsetup events2 --now` (drbdsetup(8))."""
    values = {}
    for kind, fields in re.findall(r"(?m)^exists (\S+) (.*)", text):
        for field in fields.split():
            key, _, value = field.partition(":")
            values[kind, key] = value
    return State(
        role=values.get(("resource", "role"), ""),
        connection=values.get(("connection", "connection"), ""),
        disk=values.get(("device", "disk"), ""),
        peer_disk=values.get(("peer-device", "peer-disk"), ""),
    )


def read_state(node: Node) -> State:
    return parse_state(node.run("drbdsetup events2 --now %s", NAME).stdout)


def await_resync(node: Node) -> None:
    """Wait while DRBD connects, and while one copy catches up. The caller judges the result."""

    def has_left(*states: str) -> bool:
        return not node.run("drbdadm cstate %s", NAME).stdout.startswith(states)

    with suppress(HalabError):
        eventually(lambda: has_left("Unconnected", "WF"), within="daemon", every=1)
        eventually(lambda: has_left("Sync"), within=RESYNC, every=1)


def parse_options(text: str) -> dict[str, str]:
    """Return option -> value, from the output of `drbdsetup show` for a single volume."""
    return dict(re.findall(r'(?m)^\s*([a-z][\w-]*)\s+"?([^\s";{}]+)"?;', text))


def read_options(node: Node) -> dict[str, str]:
    """Return the options with which the resource runs; empty if it is down."""
    return parse_options(node.run("drbdsetup show --show-defaults %s", NAME).stdout)


def describe_protocol(options: dict[str, str]) -> str:
    """Say in words which protocol these options have. A resource that is down has no options."""
    return f"protocol {options['protocol']}" if "protocol" in options else "no protocol"


def find_unloaded_change(node: Node) -> str:
    """Return the first thing that would change if DRBD read its files now; empty if nothing."""
    answer = node.run("drbdadm --dry-run adjust %s", NAME)
    output = answer.stdout if answer.ok else answer.stderr
    return output.strip().partition("\n")[0]


def list_mounts(node: Node) -> list[str]:
    """Return the sources of all mounts of the replicated data, also those that bypass DRBD."""
    disk = node.run("realpath %s", DISK).stdout.strip()
    sources = []
    for line in node.check_output("cat /proc/mounts").splitlines():
        source, folder = line.split()[:2]
        if source in (DEVICE, disk) or folder == FOLDER:
            sources.append(source)
    return sources
