"""Existing machines for engine ssh: the entries `[[machines]]` of halab.toml, in nodes' order.

    engine = "ssh"
    subnet = "10.1.2.0/24"
    virtual_ip = "10.1.2.100"

    [[machines]]
    address = "10.1.2.11"
    key = "/home/me/.ssh/id_ed25519"
    host_key = "ssh-ed25519 AAAA…"
    power = "fence_ipmilan --ip 10.1.3.11 --username lab --password-script /root/bmc"

The first machine is pacemaker01, and gets that name. halab logs in over SSH with that key as
`user`, who is root or may use sudo without a password. Any other host key than the given one is
refused.
"""

from ipaddress import IPv4Address
from pathlib import Path

from pydantic import BaseModel, ConfigDict, Field, field_validator
lazy from paramiko.hostkeys import HostKeyEntry


class Machine(BaseModel):
    """One machine of the inventory; immutable."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    address: IPv4Address = Field(
        description="its IPv4 address, in the subnet, on the interface eth0"
    )
    user: str = Field(
        "root",
        pattern=r"^[a-z_][a-z0-9_-]*$",
        description="root, or a user who may use sudo without a password",
    )
    key: Path = Field(description="absolute path of that user's private key")
    host_key: str = Field(
        description="the content of its /etc/ssh/ssh_host_ed25519_key.pub, or a key of another type"
    )
    power: str = Field(
        "",
        description="a fence agent's command, which halab calls with --action on, off or status",
    )

    @field_validator("key")
    @classmethod
    def _require_absolute_path(cls, key: Path) -> Path:
        if not key.is_absolute():
            raise ValueError(
                "must be an absolute path: root and you have different home directories"
            )
        return key

    @field_validator("host_key")
    @classmethod
    def _validate_host_key(cls, text: str) -> str:
        """Validate a public host key, and return its type and key without the comment."""
        type_and_key = text.split()[:2]
        line = " ".join(type_and_key)
        try:
            entry = HostKeyEntry.from_line(f"machine {line}")
        except Exception as error:  # paramiko's InvalidHostKey has no nearer base
            raise ValueError(f"must be a public key: {error}") from None
        # paramiko accepts a key that was cut short, and completes it
        if entry is None or entry.key is None or entry.key.get_base64() != type_and_key[1]:
            raise ValueError("must be a whole public key, such as `ssh-ed25519 AAAA…`")
        return line

    @property
    def known_hosts_line(self) -> str:
        """The machine's line in a `known_hosts` file (sshd(8))."""
        return f"{self.address} {self.host_key}\n"
