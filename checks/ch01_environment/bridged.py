"""What the host's NAT rules do to packets between the nodes.

Such packets pass these rules only with the kernel's br_netfilter, and never on Open vSwitch. The
host's own packets always pass them. So the host sends a datagram in a node's name, and reads its
source address as it leaves through the bridge. That gives the same verdict on every machine.
"""

import secrets
import socket
from contextlib import suppress
from itertools import permutations

from halab.core import answers
from halab.core.errors import LabError
from halab.core.timeouts import eventually
from halab.lab.lab import Lab

#: Nothing on a node listens at this port (RFC 863).
DISCARD = 9
#: Only a socket for all protocols sees outgoing frames (packet(7)).
ETH_P_ALL = 3
#: Places in an IPv4 header (RFC 791). An ICMP error would quote the datagram, too.
PROTOCOL, SOURCE = 9, slice(12, 16)


def translated(lab: Lab) -> dict[str, str]:
    """Node -> the wrong source address that its packets to another node get. Raises LabError."""
    return answers.ask(lambda: _translated(lab), dict[str, str], "source addresses on the bridge")


def _translated(lab: Lab) -> dict[str, str]:
    found = {}
    for sender, receiver in permutations(lab.nodes, 2):
        try:
            source = _leaves_as(str(sender.address), str(receiver.address), lab.settings.bridge)
        except OSError as error:
            problem = f"the host cannot send to {receiver.name}: {error}"
            raise LabError(problem, fix="halab status") from None
        if source != str(sender.address):
            found[sender.name] = source
    return found


def _leaves_as(source: str, destination: str, bridge: str) -> str:
    """Send a datagram, and return the source address that it has on the bridge."""
    token = secrets.token_bytes(16)
    with (
        socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as tap,
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender,
    ):
        tap.bind((bridge, ETH_P_ALL))
        tap.setblocking(False)
        # It may bind to a foreign address (ip(7)). Its new port has no earlier translation.
        sender.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        sender.bind((source, 0))

        def seen() -> str:
            try:
                sender.sendto(token, (destination, DISCARD))
            except PermissionError:  # a filter of the student's drops it before any translation
                return source
            with suppress(BlockingIOError):
                while packet := tap.recv(2048):
                    if packet.endswith(token) and packet[PROTOCOL] == socket.IPPROTO_UDP:
                        return socket.inet_ntoa(packet[SOURCE])
            return ""

        return eventually(seen, within="fact", what=f"the host's datagram to {destination}")
