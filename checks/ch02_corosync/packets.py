"""Whether the packets of corosync arrive: who sends to whom in vain, and which rule drops them."""

from halab.cluster import corosync
from halab.core.command import quote
from halab.grading.expect import Finding
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import node_evidence

#: How many packets a node sends to another node's port. Corosync drops them: they are not its own.
COUNT = 200
SEND = f"for n in $(seq {COUNT}); do echo test > /dev/udp/%s/%s; done 2> /dev/null"
#: How many UDP packets programs have read so far, and how many found a full queue (InDatagrams and
#: RcvbufErrors; nstat(8)).
DELIVERED = "awk '/^Udp: [0-9]/ { print $2 + $6 }' /proc/net/snmp"
#: How many packets wait for corosync, which may be busy or hang. The kernel counts more than 500
#: bytes for each (ss(8), Recv-Q).
WAITING = "ss -Hunap | awk '/\"corosync\"/ { sum += $2 } END { print int(sum / 500) }'"


def complaint(node: Node) -> str:
    """What corosync complains about, unless it is only that it cannot decrypt our test packets."""
    line = node_evidence.read_corosync_error(node)
    if "(size 5)" not in line:  # each of our test packets has five bytes
        return line
    rejected = f"{node_evidence.JOURNAL} --since=-15s --grep=rejected"
    return min(node.run(rejected, "corosync", "corosync").stdout.splitlines(), default="").strip()


def lost(lab: Lab) -> dict[str, list[str]]:
    """For each port of corosync that misses packets: the nodes that send to it in vain."""
    found: dict[str, list[str]] = {}
    in_vain = _lost_once(lab)
    if in_vain:  # a busy node may lose some: ask twice
        in_vain &= _lost_once(lab)
    for port, sender in sorted(in_vain):
        found.setdefault(port, []).append(sender)
    return found


def _lost_once(lab: Lab) -> set[tuple[str, str]]:
    """(port, sender), for each port of corosync and each node whose packets do not arrive there."""
    sockets = lab.each(_socket)
    names = [node.name for node in lab]
    found = set()
    for distance in range(1, len(names)):
        # Each node sends to one other node, and gets packets from one.
        receivers = dict(zip(names, names[distance:] + names[:distance], strict=True))
        commands = {name: quote(SEND, *sockets[other]) for name, other in receivers.items()}
        before = lab.each(lambda node: _number(node, DELIVERED))
        _run(lab, commands)
        waiting = lab.each(lambda node: _number(node, WAITING))
        after = lab.each(lambda node: _number(node, DELIVERED))
        for name, other in receivers.items():
            # What goes to a loopback address comes back to its sender, and is counted there.
            local = sockets[other][0].startswith("127.")
            arrived = after[other] - before[other] + waiting[other]
            if local or arrived < COUNT / 2:
                found.add((f"UDP port {sockets[other][1]} of {other}", name))
    return found


def _run(lab: Lab, commands: dict[str, str]) -> None:
    """Run a command of its own on each node."""
    lab.each(lambda node: node.run(commands[node.name]))


def _socket(node: Node) -> tuple[str, str]:
    """Address and port at which corosync gets its packets."""
    for address, port in corosync.parse_sockets(node.run("ss -Hunap").stdout):
        if port != "*":
            return address, port
    return str(node.address), "5405"


def _number(node: Node, command: str) -> int:
    return int(node.check_output(command))


def cause(lab: Lab) -> Finding | None:
    """The cause of lost packets that no packet filter drops."""
    for node in lab:
        address, _ = _socket(node)
        if address.startswith("127."):
            return Finding(
                f"On {node.name}, corosync listens at {address}, which no other node can reach.",
                f"its `ring0_addr` must be {node.address}, or a name that /etc/hosts resolves to "
                "this address",
                "correct that, and then run `systemctl restart corosync` there",
            )
    return None
