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
from cryptography.hazmat.primitives import serialization as form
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
        return self._key("id_ed25519")

    def user_public(self) -> str:
        """The owner's public key, as a line for `authorized_keys`. Raises LabError."""
        return _public(self.user)

    def host(self, node: Identity) -> str:
        """The private host key of a node, in OpenSSH format."""
        return _read(self._key(f"{node.name}.host"))

    def private_key(self, node: Identity) -> Path:
        """The private key with which halab logs in to this node."""
        return node.machine.key if node.machine else self.user

    def known_hosts(self, nodes: tuple[Identity, ...]) -> Path:
        """The file with which ssh and paramiko verify the nodes. Raises LabError."""
        text = "".join(self._known(node) for node in nodes)
        path = self.folder / "known_hosts"
        if path.is_symlink() or not path.is_file() or _read(path) != text:
            try:
                # Atomically: another process may read it now.
                write_text(path, text, mode=0o600, owner=self._owner)
            except OSError as error:
                raise _unwritable(self.folder, error) from None
        return path

    @property
    def _owner(self) -> tuple[int, int]:
        """User and group of the folder: root may make a key that the lab's owner must read."""
        folder = self.folder.stat()
        return folder.st_uid, folder.st_gid

    def _known(self, node: Identity) -> str:
        if node.machine:
            return node.machine.known_hosts_line
        key = _public(self._key(f"{node.name}.host"))
        return f"{node.name},{node.address} {key}\n"

    def _key(self, name: str) -> Path:
        path = self.folder / name
        if not os.path.lexists(path):
            private = Ed25519PrivateKey.generate().private_bytes(
                form.Encoding.PEM, form.PrivateFormat.OpenSSH, form.NoEncryption()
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
            raise _unwritable(self.folder, error) from None


def _unwritable(folder: Path, error: OSError) -> LabError:
    return LabError(f"keys cannot be written in {folder}: {error.strerror}", fix="halab up")


def _read(path: Path) -> str:
    """The text of a key's file. Raises LabError for a link, and for anything but a regular file."""
    try:
        return read_text(path)
    except FileNotFoundError:  # the lab's keys go when the lab goes
        raise
    except OSError as error:
        message = f"{path} is damaged: {'it is a link' if path.is_symlink() else error}"
        raise LabError(message, fix="halab down, then halab up") from None


def _public(path: Path) -> str:
    """The public line of the private key in a file. Raises LabError for a damaged file."""
    try:
        return public(_read(path))
    except ValueError, UnsupportedAlgorithm:
        message = f"{path} is damaged: it has no private key"
        raise LabError(message, fix="halab down, then halab up") from None


def public(private: str) -> str:
    """The public line (`ssh-ed25519 …`) of a private key in OpenSSH format.

    Raises ValueError, UnsupportedAlgorithm.
    """
    key = form.load_ssh_private_key(private.encode(), password=None)
    return key.public_key().public_bytes(form.Encoding.OpenSSH, form.PublicFormat.OpenSSH).decode()
