"""Report who holds an address, many times a second, from the nodes' network namespaces.

    python lxc_observer.py SECONDS ADDRESS NODE…

The observer runs as root in the lab host (`Engine.observe`), without any other module of halab, and
ends when its stdin does. It prints one JSON line for each poll:

    {"at": monotonic s, "seen": {node: true, false, or null for unknown}}

It enters a node's namespace for each poll and leaves it at once. A process that kept the namespace
of a dead node open would keep it alive, and the node's address would go on answering.
"""

import ctypes
import json
import os
import select
import socket
import struct
import sys
import time

#: setns(2).
CLONE_NEWNET = 0x40000000
#: rtnetlink(7) and netlink(7): message types, and the flags NLM_F_REQUEST | NLM_F_DUMP.
RTM_NEWADDR = 20
RTM_GETADDR = 22
NLMSG_ERROR = 2
NLMSG_DONE = 3
DUMP = 0x301
#: The attribute with the interface's own address, and the sizes of the headers of a message, of
#: what it says about an address, and of an attribute.
IFA_LOCAL = 2
NLMSGHDR, IFADDRMSG, RTATTR = 16, 8, 4
LIBC = ctypes.CDLL(None, use_errno=True)


def find_first_process(name: str) -> str | None:
    """Return the process id of a container's first process; None when the container is off.

    It is the only child of libvirt's controller, whose process id libvirt keeps in a file."""
    try:
        with open(f"/run/libvirt/lxc/{name}.pid") as file:
            controller = file.read().strip()
        with open(f"/proc/{controller}/task/{controller}/children") as file:
            children = file.read().split()
    except FileNotFoundError:
        return None
    return children[0] if children else None


def enter_namespace(namespace: int) -> None:
    """Move this thread into the network namespace of a descriptor (setns(2)). Raises OSError."""
    if LIBC.setns(namespace, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "setns")


def align(size: int) -> int:
    """Round a size up to a multiple of four, as netlink(7) aligns messages and attributes."""
    return (size + 3) & ~3


def parse_local_addresses(answer: bytes) -> tuple[set[str], bool]:
    """Parse a part of a netlink answer: its local IPv4 addresses, and whether it was the last part.

    Raises OSError for an error that the kernel reports, struct.error for a truncated answer."""
    addresses: set[str] = set()
    offset = 0
    while offset < len(answer):
        length, kind = struct.unpack_from("=IH", answer, offset)
        if length < NLMSGHDR:
            raise struct.error("a message is shorter than its header")
        if kind == NLMSG_DONE:
            return addresses, True
        if kind == NLMSG_ERROR:
            raise OSError("netlink")
        if kind == RTM_NEWADDR:
            message = answer[offset : offset + length]
            addresses |= _parse_message(message)
        offset += align(length)
    return addresses, False


def _parse_message(message: bytes) -> set[str]:
    """Return the local addresses in the attributes of one RTM_NEWADDR message."""
    addresses: set[str] = set()
    offset = NLMSGHDR + IFADDRMSG
    while offset < len(message):
        size, attribute = struct.unpack_from("=HH", message, offset)
        if size < RTATTR:
            raise struct.error("an attribute is shorter than its header")
        if attribute == IFA_LOCAL:
            addresses.add(socket.inet_ntoa(message[offset + 4 : offset + 8]))
        offset += align(size)
    return addresses


def read_namespace_addresses() -> set[str]:
    """Return the IPv4 addresses of the network namespace that this process is in."""
    # A `struct nlmsghdr`, and a `struct ifaddrmsg` that asks for all IPv4 addresses.
    request = struct.pack("=IHHIIBBBBi", 24, RTM_GETADDR, DUMP, 1, 0, socket.AF_INET, 0, 0, 0, 0)
    addresses: set[str] = set()
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0) as link:
        link.settimeout(1)
        link.send(request)
        is_last = False
        while not is_last:
            part, is_last = parse_local_addresses(link.recv(1 << 16))
            addresses |= part
    return addresses


def has_address(name: str, address: str, home: int) -> bool | None:
    """Tell whether a node holds the address. None: the node cannot be observed.

    A node without a running kernel holds nothing. `home` is the descriptor of the namespace to
    return to."""
    first = find_first_process(name)
    if first is None:
        return False
    try:
        namespace = os.open(f"/proc/{first}/ns/net", os.O_RDONLY)
    except FileNotFoundError, ProcessLookupError:  # the node has just ended
        return False
    except OSError:
        return None
    try:
        enter_namespace(namespace)
        return address in read_namespace_addresses()
    except OSError, struct.error:
        return None
    finally:
        enter_namespace(home)
        os.close(namespace)


def main() -> None:
    """Poll and print until stdin ends."""
    every, address, names = float(sys.argv[1]), sys.argv[2], sys.argv[3:]
    home = os.open("/proc/self/ns/net", os.O_RDONLY)
    while True:
        at = time.monotonic()
        sights = {name: has_address(name, address, home) for name in names}
        print(json.dumps({"at": at, "seen": sights}), flush=True)
        wait = max(0.0, at + every - time.monotonic())
        readable, _, _ = select.select([sys.stdin], [], [], wait)
        if readable:
            return


if __name__ == "__main__":
    main()
