"""A target is the URL of a user's own service, for which a drill's client asks."""

import re
import socket
from base64 import b64encode
from contextlib import closing
from dataclasses import dataclass, field
from functools import cache
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from ipaddress import IPv4Address
from typing import NamedTuple
from urllib.parse import unquote, urljoin, urlsplit
lazy import ssl

from halab.access import network_guard
from halab.access.http import MAX_PAGE_BYTES
from halab.core.errors import UsageError
from halab.core.timeouts import seconds
lazy from halab.lab.lab import Lab

DEFAULT_PORTS = {"http": 80, "https": 443, "tcp": 0}
SSH_PORT = 22
#: Seconds for which the client of a drill waits for the answer of a user's service.
PATIENCE = 2
FORMS = "write http://ADDRESS[:PORT]/PATH, the same with https, or tcp://ADDRESS:PORT"


class Reply(NamedTuple):
    """What a client got for one request.

    Attributes:
        problem: what was wrong with it, such as "HTTP status 502"; empty for a good answer.
        is_answer: the service answered, if only with an error.
        server: the node that served it, if the answer names one.
        redirect: where a redirect leads.
    """

    problem: str = ""
    is_answer: bool = True
    server: str = ""
    redirect: str = ""


@dataclass(frozen=True)
class Target:
    """A web page, or a TCP port. `expect` is a text that the page must contain."""

    scheme: str
    address: IPv4Address
    port: int
    path: str = ""
    expect: str = ""
    login: str = field(default="", repr=False)

    @classmethod
    def parse(cls, lab: Lab, url: str, expect: str = "") -> Target:
        """Read a URL. Raises UsageError unless a client can ask for it in this lab."""
        try:
            parts = urlsplit(url)
            address = IPv4Address(parts.hostname or "")
            port = parts.port or DEFAULT_PORTS[parts.scheme]
        except ValueError, KeyError:
            port = 0
        if not port or parts.scheme not in DEFAULT_PORTS or not re.fullmatch("[!-~]+", url):
            shown = re.sub(r"(?s)^(\w+://)?.*@", r"\1", url).partition("?")[0]  # without secrets
            raise UsageError(f'"{shown}" is not a target', fix=FORMS)
        if address not in lab.settings.subnet:
            message = f"{address} is not in the lab's subnet {lab.settings.subnet}"
            raise UsageError(message, fix=FORMS)
        if port == SSH_PORT:  # sshd_config(5), PerSourcePenalties
            raise UsageError(
                "sshd locks out a client that connects to port 22 this often, and halab with it",
                fix="name the service's own port, or give a `--command` that logs in",
            )
        if parts.scheme == "tcp":
            if expect:
                raise UsageError("a tcp:// target has no text", fix="leave `--expect` out")
            return cls("tcp", address, port)
        path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        login = unquote(f"{parts.username}:{parts.password or ''}") if parts.username else ""
        return cls(parts.scheme, address, port, path, expect, login)

    @property
    def url(self) -> str:
        """The URL for messages and reports, without its login and its query's values."""
        port = "" if self.port == DEFAULT_PORTS[self.scheme] else f":{self.port}"
        path = re.sub(r"=[^&]*", "=…", self.path)
        return f"{self.scheme}://{self.address}{port}{path}"

    def ask(self, timeout: float) -> Reply:
        """Send one request. A good answer is a connection, or a page with a status below 300."""
        network_guard.require_reachable(self.address)
        try:
            if self.scheme == "tcp":
                socket.create_connection((str(self.address), self.port), seconds(timeout)).close()
                return Reply()
            return self._get_page(timeout)
        except TimeoutError:
            return Reply("no answer", is_answer=False)
        except ConnectionRefusedError:
            return Reply("a refused connection", is_answer=False)
        except ssl.SSLError as error:
            return Reply(f"the TLS error {error.reason}")
        except OSError, HTTPException:
            return Reply("no connection", is_answer=False)

    def refuse_redirect(self, reply: Reply) -> None:
        """Raise UsageError for a redirect, which says nothing about the page behind it."""
        if not reply.redirect:
            return
        place = urlsplit(urljoin(self.url, reply.redirect))
        port = re.search(r"(:\d+)?$", place.netloc)
        instead = f"{place.scheme}://{self.address}{port[0] if port else ''}{place.path}"
        raise UsageError(
            f"{self.url} answers with a redirect, and halab follows none",
            fix=f"give the address to which it leads as the target: {instead}",
        )

    def _get_page(self, timeout: float) -> Reply:
        host, limit = str(self.address), seconds(timeout)
        connection = (
            HTTPSConnection(host, self.port, timeout=limit, context=_make_tls_context())
            if self.scheme == "https"
            else HTTPConnection(host, self.port, timeout=limit)
        )
        headers = {}
        if self.login:
            headers["Authorization"] = f"Basic {b64encode(self.login.encode()).decode()}"
        with closing(connection):
            connection.request("GET", self.path, headers=headers)
            response = connection.getresponse()
            if response.status >= 300:
                location = response.getheader("Location", "") if response.status < 400 else ""
                return Reply(f"HTTP status {response.status}", redirect=location)
            if self.expect and self.expect.encode() not in response.read(MAX_PAGE_BYTES):
                return Reply("a page without the expected text")
            return Reply()


@cache
def _make_tls_context() -> ssl.SSLContext:
    """Accept any certificate: a service in the lab has its own, and we ask it by its address."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
