"""Let root on every node log in to the other nodes, as administrators arrange on real servers.

Each node logs in with its own host key, so no secret is copied (ssh_config(5), sshd(8)).
"""

from collections.abc import Callable, Iterator
from ipaddress import IPv4Address
from typing import Protocol

from halab.access.keys import Keys
from halab.core.settings import Settings
from halab.core.shell import Shell
from halab.lab import mutual_pcs, shell_profile

KEY = "/etc/ssh/ssh_host_ed25519_key"
#: sshd reads this file besides `authorized_keys`. Lines that do not end in `halab` stay.
WRITE = """mkdir -p -m 700 /root/.ssh && cd /root/.ssh && touch authorized_keys2 &&
sed -i '/ halab$/d' authorized_keys2 && printf %%s %s >> authorized_keys2 &&
printf %%s %s > /etc/ssh/halab_known_hosts && printf %%s %s > /etc/ssh/ssh_config.d/halab.conf"""
HOST = f"""Host {{name}}
    HostName {{address}}
    IdentityFile {KEY}
    GlobalKnownHostsFile /etc/ssh/halab_known_hosts
    KexAlgorithms curve25519-sha256
"""


class Peer(Shell, Protocol):
    """A node that the others reach."""

    address: IPv4Address


class Peers(Protocol):
    """What `allow` needs of a lab."""

    settings: Settings

    @property
    def keys(self) -> Keys:
        """The lab's SSH keys."""

    def __iter__(self) -> Iterator[Peer]:
        """The nodes."""

    def each[T](self, do: Callable[[Peer], T]) -> dict[str, T]:
        """Call `do(node)` for all nodes, and return name -> result."""


def allow(lab: Peers) -> None:
    """Let ssh and pcs on each node reach all nodes. Safe to repeat; raises Unreachable."""
    keys = lab.each(_read_public_key)
    authorized_keys, known_hosts, client_config = "", "", ""
    for node in lab:
        if key := keys[node.name]:
            authorized_keys += f"{key} halab\n"
            known_hosts += f"{node.address} {key}\n"
            client_config += HOST.format(name=node.name, address=node.address)
    lab.each(lambda node: node.run(WRITE, authorized_keys, known_hosts, client_config))
    if lab.settings.capabilities.makes_nodes:  # on a user's own machines, we open no port
        secret = lab.keys.host(lab.settings.identities[0])
        addresses = {node.name: str(node.address) for node in lab}
        lab.each(lambda node: mutual_pcs.allow(node, addresses, secret))
        # Disks from an older release lack the file with the course's variables.
        path, text = shell_profile.PATH, shell_profile.render(lab.settings)
        lab.each(lambda node: node.run("test -e %s || printf %%s %s > %s", path, text, path))


def _read_public_key(node: Shell) -> str:
    """Return the type and key of the node's public host key, or "" if it has none."""
    return " ".join(node.run("ssh-keygen -y -f %s", KEY).stdout.split()[:2])
