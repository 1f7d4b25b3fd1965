"""Where a student's virsh connects to (`halabctl.root_side.broker.virsh_socket`)."""

from pathlib import Path
from urllib.parse import quote

from halab.core.settings import Settings


def get_socket_path(settings: Settings) -> Path:
    """Return the path of the socket on which the broker speaks libvirt's protocol."""
    return settings.folder / "virsh.sock"


def get_uri(settings: Settings) -> str:
    """Return the libvirt URI of the broker's socket, or "" if the lab has no libvirt."""
    path = get_socket_path(settings)
    return settings.capabilities.libvirt_uri_through(quote(str(path))) if path.exists() else ""
