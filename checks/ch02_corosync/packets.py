"""Find out whether corosync's packets arrive, by sending test packets to each node's port."""

from halab.cluster import corosync
from halab.core.command import quote
from halab.grading.expect import Finding
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import node_evidence

#: How many packets a node sends to another node's port. Corosync drops them: they are not its own.
COUNT = 200
#: Sends them. Takes an address and a port.
SEND = f"for n in $(seq {COUNT}); do echo test > /dev/udp/%s/%s; done 2> /dev/null"
#: How many UDP packets programs have read so far, and how many found a full queue (InDatagrams and
#: RcvbufErrors; nstat(8)).
DELIVERED = "awk '/^Udp: [0-9]/ { print $2 + $6 }' /proc/net/snmp"
#: How many packets wait for corosync, which may be busy or hang. The kernel counts more than 500
#: bytes for each (ss(8), Recv-Q).
WAITING = "ss -Hunap | awk '/\"corosync\"/ { sum += $2 } END { print int(sum / 500) }'"


def read_complaint(node: Node) -> str:
    """Return what corosync complains about, except that it cannot decrypt our test packets."""
    line = node_evidence.read_corosync_error(node)
    if "(size 5)" not in line:  # each of our test packets has five bytes
        return line
    rejected = f"{node_evidence.JOURNAL} --since=-15s --grep=rejected"
    return min(node.run(rejected, "corosync", "corosync").stdout.splitlines(), default="").strip()


def find_lost(lab: Lab) -> dict[str, list[str]]:
    """Return "UDP port NUMBER of NODE" -> the nodes whose packets do not arrive there."""
    senders: dict[str, list[str]] = {}
    failures = _probe_once(lab)
    if failures:  # a busy node may lose some: ask twice
        failures &= _probe_once(lab)
    for port, sender in sorted(failures):
        senders.setdefault(port, []).append(sender)
    return senders


def _probe_once(lab: Lab) -> set[tuple[str, str]]:
    """Send test packets between all nodes, and return (port, sender) where they got lost.

    In each round, every node sends `COUNT` packets to a different receiver. They count as lost if
    the receiver's counters of UDP packets grow by less than half of that.
    """
    sockets = lab.each(_read_socket)
    names = [node.name for node in lab]
    failures = set()
    for distance in range(1, len(names)):
        # Each node sends to one other node, and gets packets from one.
        receivers = dict(zip(names, names[distance:] + names[:distance], strict=True))
        commands = {name: quote(SEND, *sockets[other]) for name, other in receivers.items()}
        delivered_before = lab.each(lambda node: _read_number(node, DELIVERED))
        _run_each(lab, commands)
        waiting = lab.each(lambda node: _read_number(node, WAITING))
        delivered_after = lab.each(lambda node: _read_number(node, DELIVERED))
        for name, other in receivers.items():
            # What goes to a loopback address comes back to its sender, and is counted there.
            is_loopback = sockets[other][0].startswith("127.")
            arrived = delivered_after[other] - delivered_before[other] + waiting[other]
            if is_loopback or arrived < COUNT / 2:
                failures.add((f"UDP port {sockets[other][1]} of {other}", name))
    return failures


def _run_each(lab: Lab, commands: dict[str, str]) -> None:
    """Run a command of its own on each node."""
    lab.each(lambda node: node.run(commands[node.name]))


def _read_socket(node: Node) -> tuple[str, str]:
    """Return the address and the port at which corosync gets its packets."""
    for address, port in corosync.parse_sockets(node.run("ss -Hunap").stdout):
        if port != "*":
            return address, port
    return str(node.address), "5405"


def _read_number(node: Node, command: str) -> int:
    return int(node.check_output(command))


def explain_loopback_address(lab: Lab) -> Finding | None:
    """Explain a corosync that listens at a loopback address; None if none does."""
    for node in lab:
        address, _ = _read_socket(node)
        if address.startswith("127."):
            return Finding(
                f"On {node.name}, corosync listens at {address}, which no other node can reach.",
                f"its `ring0_addr` must be {node.address}, or a name that /etc/hosts resolves to "
                "this address",
                "correct that, and then run `systemctl restart corosync` there",
            )
    return None
