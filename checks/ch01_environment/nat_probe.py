"""What the host's NAT rules do to packets between the nodes.

Such packets pass these rules only with the kernel's br_netfilter, and never on Open vSwitch. The
host's own packets always pass them. So the host sends a packet in a node's name, and reads its
source address as it leaves through the bridge. That gives the same verdict on every machine.
"""

import random
import socket
from contextlib import suppress
from itertools import permutations, product

from halab.core import answers
from halab.core.errors import LabError
from halab.core.timeouts import eventually
from halab.lab.lab import Lab

#: What the host sends: to UDP's discard port (RFC 863), and the first packet of a web request.
PROBES = ((socket.SOCK_DGRAM, 9), (socket.SOCK_STREAM, 80))
#: Only a socket for all protocols sees outgoing frames (packet(7)).
ETH_P_ALL = 3
#: Places in an IPv4 header (RFC 791).
TTL, SOURCE, DESTINATION = 8, slice(12, 16), slice(16, 20)


def find_wrong_sources(lab: Lab) -> dict[str, str]:
    """Return node -> the wrong source address of its packets to a peer. Raises LabError."""
    return answers.ask(
        lambda: _probe_all_pairs(lab), dict[str, str], "source addresses on the bridge"
    )


def _probe_all_pairs(lab: Lab) -> dict[str, str]:
    wrong_sources = {}
    for (sender, receiver), (kind, port) in product(permutations(lab.nodes, 2), PROBES):
        own_address = str(sender.address)
        try:
            source = _probe_source(
                own_address, str(receiver.address), kind, port, lab.settings.bridge
            )
        except OSError as error:
            problem = f"the host cannot send to {receiver.name}: {error}"
            raise LabError(problem, fix="halab status") from None
        if source != own_address:
            wrong_sources[sender.name] = source
    return wrong_sources


def _probe_source(source: str, destination: str, kind: int, port: int, bridge: str) -> str:
    """Send a packet, and return the source address that it has on the bridge."""
    # We recognize our packet by its TTL: no other packet has such a one, and NAT leaves it alone.
    unique_ttl = random.randrange(129, 255)
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as tap:
        tap.bind((bridge, ETH_P_ALL))
        tap.setblocking(False)

        def send_and_capture() -> str:
            """Return the packet's source address on the bridge; empty if it has not appeared."""
            with socket.socket(socket.AF_INET, kind | socket.SOCK_NONBLOCK) as sender:
                # It may bind to a foreign address (ip(7)). Its new port has no earlier translation.
                sender.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
                sender.setsockopt(socket.SOL_IP, socket.IP_TTL, unique_ttl)
                sender.bind((source, 0))
                try:
                    with suppress(BlockingIOError):  # TCP has sent its first packet
                        sender.connect((destination, port))
                        sender.send(b"?")
                except PermissionError:  # a filter of the student's drops it before any translation
                    return source
            with suppress(BlockingIOError):
                while packet := tap.recv(2048):
                    if (
                        packet[DESTINATION] == socket.inet_aton(destination)
                        and packet[TTL] == unique_ttl
                    ):
                        return socket.inet_ntoa(packet[SOURCE])
            return ""

        return eventually(
            send_and_capture, within="fact", what=f"the host's packet to {destination}"
        )
