"""The client of a drill or a probe: the course's page, a user's URL, or a user's command."""

import re
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address

from halab.access.http import fetch
from halab.core.errors import UsageError
from halab.drills.command_client import CommandClient
from halab.drills.target import Reply, Target
lazy from halab.lab.lab import Lab


@dataclass(frozen=True)
class PageClient:
    """Asks for the course's page, which names the node that serves it."""

    url: str

    def ask(self, timeout: float) -> Reply:
        """Send one request."""
        server, is_answer = fetch(self.url, timeout)
        if server:
            return Reply(server=server)
        return Reply("an answer that is no node's page" if is_answer else "no answer", is_answer)


Client = PageClient | Target | CommandClient


@dataclass(frozen=True)
class ClientOptions:
    """What the user has said about the client. Without any of it, it asks for the course's page.

    Attributes:
        target: a URL. Beside a command, it only says which address halab watches.
        expect: a text that the page must contain.
        command: a shell command that uses the service once, with a counter in $N.
        verify: a shell command that succeeds if the service still has the write number $N.
    """

    target: str | None = field(default=None, repr=False)
    expect: str | None = None
    command: str | None = field(default=None, repr=False)
    verify: str | None = field(default=None, repr=False)

    def __post_init__(self) -> None:
        if self.verify and not self.command:
            raise UsageError("`--verify` looks for the writes of a command", fix="add `--command`")
        if self.expect and self.command:
            raise UsageError("`--expect` reads a page", fix="let your command look, as with grep")

    @property
    def is_default(self) -> bool:
        """Whether the client asks for the course's page."""
        return not (self.target or self.expect or self.command)

    def find_address(self, lab: Lab) -> IPv4Address:
        """Return the address that the client asks, by default the course's virtual IP.

        A command asks the first address in its text that is in the lab's subnet, and belongs
        neither to a node nor to the lab host. Raises UsageError for a wrong target.
        """
        if self.target:
            return Target.parse(lab, self.target).address
        fixed = {lab.settings.host_address, *(node.identity.address for node in lab)}
        for word in re.findall(r"\b\d+(?:\.\d+){3}\b", self.command or ""):
            with suppress(ValueError):
                address = IPv4Address(word)
                if address in lab.settings.subnet and address not in fixed:
                    return address
        return lab.virtual_ip

    def make_client(self, lab: Lab, address: IPv4Address) -> Client:
        """Return a new client of the service at this address. Raises UsageError."""
        if self.command:
            return CommandClient(lab, address, self.command, self.verify or "")
        if self.is_default:
            return PageClient(f"http://{address}/")
        return Target.parse(lab, self.target or f"http://{address}/", self.expect or "")

    def describe(self, lab: Lab, address: IPv4Address) -> str:
        """Say what the client asks for, without a command or a password."""
        if self.command:
            return f"your command, for {address}"
        return Target.parse(lab, self.target).url if self.target else f"http://{address}/"
