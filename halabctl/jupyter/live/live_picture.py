"""The live picture: a page that shows the current state of the lab, and polls it every second.

    python -m halabctl.jupyter.live.live_picture SOCKET

This web server runs as a process of its own, with connections of its own. It polls the nodes only
while somebody has the page open (`halabctl.jupyter.live.live_state`). It also passes on what the
virtual IP serves, and switches a node's power.
"""

import http.client
import json
import re
import secrets
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress
from functools import cached_property
from http.server import BaseHTTPRequestHandler
from io import BytesIO

from halab.core.errors import HalabError
from halab.core.template import render
from halab.core.timeouts import seconds
from halab.course import whose_cluster
from halab.desk import colours
from halab.lab.lab import get_current_lab
from halabctl.checker.busy import is_busy
from halabctl.jupyter.live import live_incident
from halabctl.jupyter.live.live_state import Poller
from halabctl.jupyter.live.visitor import Visitor

#: Content-Security-Policy (https://www.w3.org/TR/CSP3/) of our own pages: they load nothing, and
#: only Jupyter may frame them.
OWN_POLICY = "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'self'"
#: The policy of a page with styles and without a script.
STYLED_POLICY = f"{OWN_POLICY}; style-src 'unsafe-inline'"
#: The policy of what a node serves. The browser sees that page at Jupyter's own address, where a
#: script could start a kernel, which is root in the lab. With `sandbox` the page runs no script,
#: submits no form, opens no window and gets no cookies.
NODE_PAGE_POLICY = f"{STYLED_POLICY}; img-src data:; sandbox"

#: The content types of a node's page that the browser gets; every other one becomes plain text.
ALLOWED_CONTENT_TYPE = re.compile(
    r"text/(html|plain)(; ?charset=[\w-]+)?", re.ASCII | re.IGNORECASE
)
PLAIN = "text/plain; charset=utf-8"
HTML = "text/html; charset=utf-8"
#: Bytes that a node may answer with.
MAX_ANSWER_BYTES = 1 << 20
#: Seconds that a node's whole answer may take.
ANSWER_TIMEOUT = 3.0
#: A button sends this back. Jupyter checks only the login, which a browser may add to the request
#: of any page. But only a script from our own origin can read `/now`, and so learn the key.
_KEY = secrets.token_urlsafe()


class PictureServer(socketserver.ThreadingUnixStreamServer):
    """A web server on a unix socket, to which Jupyter passes on the browser's requests."""

    daemon_threads = True
    poller: Poller

    @cached_property
    def _visitor(self) -> Visitor:
        return Visitor(self.poller.lab)


class PictureHandler(BaseHTTPRequestHandler):
    """Serves the page that draws (`/`), its data (`/now`, `/ticket`) and a node's `/page`."""

    server: PictureServer

    def do_GET(self) -> None:
        """Answer one request (BaseHTTPRequestHandler)."""
        # The path at the virtual IP may have only printable ASCII, so it cannot add a header.
        page_match = re.fullmatch(r"/page(/[!-~]*)?", self.path)
        paths = self.server.poller.lab.settings.paths
        if page_match:
            self._send_node_page(page_match[1] or "/")
        elif self.path == "/now":
            state = self.server.poller.poll() | {"incident": live_incident.read_clock(paths)}
            state |= {
                "pages": self.server._visitor.update_strip(state),
                "busy": is_busy(paths),
                "key": _KEY,
            }
            if all(node["state"] == "not made" for node in state["nodes"] or ()):
                last_cluster = whose_cluster.find_cluster_left_aside(paths)
                state["way_back"] = last_cluster.how_to_get_back if last_cluster else ""
            self._send("application/json", json.dumps(state).encode(), OWN_POLICY)
        elif self.path == "/ticket":
            try:
                self._send(PLAIN, live_incident.fetch_ticket(paths).encode(), OWN_POLICY)
            except HalabError as error:
                self._send(PLAIN, error.one_line.encode(), OWN_POLICY, status=503)
        elif self.path == "/":
            self._send_picture_page()
        else:
            self._send(PLAIN, b"There is no such page.\n", OWN_POLICY, status=404)

    def do_POST(self) -> None:
        """Switch a node's power, at `/power/NODE/on` or `/power/NODE/off`."""
        status, text = self._switch_power()
        self._send(PLAIN, text.encode(), OWN_POLICY, status)

    def _switch_power(self) -> tuple[int, str]:
        """Switch a node as the path says, and return the HTTP status and text of the answer."""
        lab = self.server.poller.lab
        button = re.fullmatch(r"/power/(?P<node>[\w-]+)/(?P<state>on|off)", self.path)
        if not secrets.compare_digest(self.headers.get("X-Halab-Key", "").encode(), _KEY.encode()):
            return 403, "Only the live picture's own buttons can do this."
        if not button:
            return 404, "There is no such button."
        if is_busy(lab.settings.paths):
            return 409, "A check or a reset is running. Try again when it has ended."
        try:
            node = lab.node(button["node"])
            if button["state"] == "on":
                node.start()
            else:
                node.power_off()
        except HalabError as error:
            return 409, error.one_line
        return 200, ""

    def _send_picture_page(self) -> None:
        """Send the page that draws. Only its own script knows the nonce, so no other one runs."""
        nonce = secrets.token_urlsafe()
        policy = (
            f"{OWN_POLICY}; script-src 'nonce-{nonce}'; "
            f"style-src 'nonce-{nonce}'; connect-src 'self'"
        )
        self._send(HTML, render("live.html.j2", nonce=nonce, colours=colours).encode(), policy)

    def _send_node_page(self, target: str) -> None:
        """Send what the virtual IP serves at this target, or a page that says why there is none."""
        virtual_ip = str(self.server.poller.lab.virtual_ip)
        try:
            content_type, body = fetch_page((virtual_ip, 80), target)
        except (OSError, ValueError, http.client.HTTPException) as error:
            text = render("no_page.html.j2", virtual_ip=virtual_ip, why=error)
            self._send(HTML, text.encode(), STYLED_POLICY)
        else:
            self._send(content_type, body, NODE_PAGE_POLICY)

    def _send(self, content_type: str, body: bytes, policy: str, status: int = 200) -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Security-Policy", policy)
        self.send_header("X-Content-Type-Options", "nosniff")
        self.send_header("Referrer-Policy", "no-referrer")
        self.send_header("Cache-Control", "no-store")
        with suppress(ConnectionError):  # the browser has left the page
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Log nothing: the page asks every second."""


def fetch_page(address: tuple[str, int], target: str) -> tuple[str, bytes]:
    """Return the content type and the body of a web server's answer, and nothing else of it.

    The target (path and query) is sent as it is; no part of an address is made from it. With
    HTTP/1.0 the server closes the connection at the end (RFC 1945), so one loop can limit the size
    and the time of the whole answer. Raises OSError, ValueError or http.client.HTTPException
    without a complete answer.
    """
    request = f"GET {target} HTTP/1.0\r\nHost: {address[0]}\r\n\r\n"
    answer = BytesIO(_exchange(address, request.encode("ascii")))
    status = answer.readline()
    if not status.startswith(b"HTTP/"):
        raise ValueError(f"the answer is not HTTP: {status[:40]!r}")
    content_type = http.client.parse_headers(answer).get("Content-Type", PLAIN)
    return content_type if ALLOWED_CONTENT_TYPE.fullmatch(content_type) else PLAIN, answer.read()


def _exchange(address: tuple[str, int], request: bytes) -> bytes:
    """Send a request, and return all that the server sends until it closes the connection."""
    limit = seconds(ANSWER_TIMEOUT)
    deadline = time.monotonic() + limit
    answer = bytearray()
    try:
        with socket.create_connection(address, timeout=limit) as connection:
            connection.sendall(request)
            while len(answer) <= MAX_ANSWER_BYTES:
                seconds_left = deadline - time.monotonic()
                if seconds_left <= 0:
                    raise TimeoutError
                connection.settimeout(seconds_left)
                received = connection.recv(1 << 16)
                if not received:
                    return bytes(answer)
                answer += received
    except TimeoutError:
        raise TimeoutError(f"timeout: no complete answer within {limit:g} s") from None
    raise ValueError(f"the answer has more than {MAX_ANSWER_BYTES} bytes")


def main() -> None:
    """Serve the picture of the current lab on the unix socket that is named on the command line."""
    with PictureServer(sys.argv[1], PictureHandler) as server:
        server.poller = Poller(get_current_lab())
        threading.Thread(target=server._visitor.run, daemon=True).start()
        server.serve_forever()


if __name__ == "__main__":
    main()
