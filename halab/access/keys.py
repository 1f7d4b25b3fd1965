"""SSH keys of a lab: the owner's key, and every node's host key, known before the node first boots.

All are Ed25519. `keys/` in the lab's folder belongs to the lab's owner, mode 0700. It contains
`id_ed25519`, one `NODE.host` for each node, and `known_hosts` (sshd(8), "SSH_KNOWN_HOSTS FILE
FORMAT"). Notebooks can write to this folder, and root reads it, so nothing here follows a link.
"""

import os
import tempfile
from contextlib import suppress
from pathlib import Path

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from halab.core.errors import LabError
from halab.core.files import read_text, write_text
from halab.core.settings import Identity


class Keys:
    """The keys in a folder. A key is made when it is first asked for."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    @property
    def user(self) -> Path:
        """The owner's private key."""
        return self._ensure_key("id_ed25519")

    def user_public(self) -> str:
        """Return the owner's public key, as a line for `authorized_keys`. Raises LabError."""
        return _read_public_key(self.user)

    def host(self, node: Identity) -> str:
        """Return the private host key of a node, in OpenSSH format."""
        return _read_key(self._ensure_key(f"{node.name}.host"))

    def private_key(self, node: Identity) -> Path:
        """Return the path of the private key with which halab logs in to this node."""
        return node.machine.key if node.machine else self.user

    def known_hosts(self, nodes: tuple[Identity, ...]) -> Path:
        """Update the `known_hosts` file for these nodes, and return its path. Raises LabError."""
        text = "".join(self._format_known_host(node) for node in nodes)
        path = self.folder / "known_hosts"
        if path.is_symlink() or not path.is_file() or _read_key(path) != text:
            try:
                # Atomically: another process may read it now.
                write_text(path, text, mode=0o600, owner=self._owner)
            except OSError as error:
                raise _make_write_error(self.folder, error) from None
        return path

    @property
    def _owner(self) -> tuple[int, int]:
        """User and group of the folder: root may make a key that the lab's owner must read."""
        folder = self.folder.stat()
        return folder.st_uid, folder.st_gid

    def _format_known_host(self, node: Identity) -> str:
        if node.machine:
            return node.machine.known_hosts_line
        key = _read_public_key(self._ensure_key(f"{node.name}.host"))
        return f"{node.name},{node.address} {key}\n"

    def _ensure_key(self, name: str) -> Path:
        """Return the path of a private key, and generate the key if it does not exist."""
        path = self.folder / name
        if not os.path.lexists(path):
            private = Ed25519PrivateKey.generate().private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.OpenSSH,
                serialization.NoEncryption(),
            )
            self._write(path, private)
        return path

    def _write(self, path: Path, data: bytes) -> None:
        """Write a key atomically, mode 0600; a key that another process made first stays."""
        try:
            with tempfile.NamedTemporaryFile(dir=self.folder) as file, suppress(FileExistsError):
                file.write(data)
                file.flush()
                os.fchown(file.fileno(), *self._owner)
                os.link(file.name, path)
        except OSError as error:
            raise _make_write_error(self.folder, error) from None


def _make_write_error(folder: Path, error: OSError) -> LabError:
    return LabError(f"keys cannot be written in {folder}: {error.strerror}", fix="halab up")


def _read_key(path: Path) -> str:
    """Return a key file's text. Raises LabError for a link, or anything but a regular file."""
    try:
        return read_text(path)
    except FileNotFoundError:  # the lab's keys go when the lab goes
        raise
    except OSError as error:
        message = f"{path} is damaged: {'it is a link' if path.is_symlink() else error}"
        raise LabError(message, fix="halab down, then halab up") from None


def _read_public_key(path: Path) -> str:
    """Return the public key for a private key's file. Raises LabError if it is damaged."""
    try:
        return derive_public_key(_read_key(path))
    except ValueError, UnsupportedAlgorithm:
        message = f"{path} is damaged: it has no private key"
        raise LabError(message, fix="halab down, then halab up") from None


def derive_public_key(private: str) -> str:
    """Return the public key (`ssh-ed25519 …`) for a private key in OpenSSH format.

    Raises ValueError, UnsupportedAlgorithm.
    """
    key = serialization.load_ssh_private_key(private.encode(), password=None)
    return (
        key.public_key()
        .public_bytes(serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
        .decode()
    )
