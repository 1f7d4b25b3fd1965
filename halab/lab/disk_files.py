"""The files that a new disk carries: the node's keys, its package source and its identity."""

from halab.core.template import render
from halab.lab import shell_profile
lazy from halab.core.settings import Identity
lazy from halab.host.lab_host import Host

#: Files that give a node its identity on the network: template -> path (interfaces(5), hosts(5),
#: resolv.conf(5)).
IDENTITY = {
    "hostname": "/etc/hostname",
    "interfaces": "/etc/network/interfaces",
    "hosts": "/etc/hosts",
    "resolv.conf": "/etc/resolv.conf",
}


def render_identity_files(host: Host, node: Identity) -> dict[str, str]:
    """Return the files that make a machine this node: path -> text."""
    settings = host.settings
    values = {
        "node": node,
        "nodes": settings.identities,
        "netmask": settings.subnet.netmask,
        "gateway": settings.host_address,
        "broadcast": settings.subnet.broadcast_address,
        "nameserver": host.nameserver,
    }
    return {path: render(f"{name}.j2", **values) for name, path in IDENTITY.items()}


def render_disk_files(
    host: Host, node: Identity, host_key: str, user_key: str, *, configured: bool
) -> dict[str, tuple[str, int]]:
    """Return all files of a new disk: path -> text, mode.

    The package source depends on the lab's addresses, so it cannot be in the image. With
    `configured` the disk carries the node's identity too."""
    source = render("sources.list.j2", host=host.settings.host_address)
    files = {
        "/etc/apt/sources.list": (source, 0o644),
        "/etc/ssh/ssh_host_ed25519_key": (host_key, 0o600),
        "/root/.ssh/authorized_keys": (user_key + "\n", 0o600),
        shell_profile.PATH: (shell_profile.render(host.settings), 0o644),
    }
    if configured:
        for path, text in render_identity_files(host, node).items():
            files[path] = (text, 0o644)
    return files
