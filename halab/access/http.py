"""An HTTP and TCP client that tests whether the service answers, and from which node."""

import re
import socket
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from urllib.parse import urlsplit

from halab.access import network_guard
from halab.core import answers
from halab.core.timeouts import seconds

#: How many bytes of an answer we read: a server may never stop sending.
MAX_PAGE_BYTES = 1 << 20
#: The name of a node, such as `pacemaker01`. Each node's page contains its name.
NODE_NAME = re.compile(r"\b[a-z]{3,12}\d\d\b")


def ask(url: str, timeout: float = 0.5) -> str | None:
    """Return the name of the node whose page is at `url`; None without a good answer in time.

    `timeout` is in seconds, times HALAB_TIMEOUT_SCALE.
    """
    return fetch(url, timeout)[0]


def fetch(url: str, timeout: float) -> tuple[str | None, bool]:
    """Ask `url`, which begins with `http://`, for a page.

    Returns the name of the node whose page it is, or None, and whether there was any answer.
    """
    return answers.ask(lambda: fetch_once(url, timeout), tuple[str | None, bool], "GET", url)


def fetch_once(url: str, timeout: float) -> tuple[str | None, bool]:
    """Request the page as `fetch` does, but bypass the recording of answers."""
    parts = urlsplit(url)
    network_guard.require_reachable(parts.hostname)
    try:
        with closing(HTTPConnection(parts.netloc, timeout=seconds(timeout))) as client:
            client.request("GET", parts.path)
            response = client.getresponse()
            text = response.read(MAX_PAGE_BYTES).decode(errors="replace")
            if response.length:  # the page is cut off, or too large
                return None, False
    except OSError, HTTPException:
        return None, False
    node_name = NODE_NAME.search(text) if response.status == 200 else None
    return (node_name.group() if node_name else None), True


def is_listening(address: object, port: int, timeout: float = 0.5) -> bool:
    """Tell whether a TCP port accepts a connection within `timeout` seconds, which are scaled."""
    return answers.ask(
        lambda: _try_connect(address, port, timeout) is None,
        bool,
        *("connect", str(address), str(port)),
    )


def is_filtered(address: object, port: int, timeout: float = 2) -> bool:
    """Tell whether a TCP port neither accepts nor refuses a connection, as behind a firewall.

    `timeout` is in seconds, times HALAB_TIMEOUT_SCALE.
    """

    def get() -> bool:
        error = _try_connect(address, port, timeout)
        return error is not None and not isinstance(error, ConnectionRefusedError)

    return answers.ask(get, bool, "wait for", str(address), str(port))


def _try_connect(address: object, port: int, timeout: float) -> OSError | None:
    """Connect to a TCP port, and return the error, or None if it worked."""
    network_guard.require_reachable(address)
    try:
        with socket.create_connection((str(address), port), seconds(timeout)):
            return None
    except OSError as error:
        return error
