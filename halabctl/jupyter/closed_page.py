"""What a browser gets when JupyterLab has ended: a page, or JSON for JupyterLab's own requests.

The page keeps its port only until the next `halab lab` asks for it.
"""

import asyncio
import json
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from halab.core.template import render
from halab.core.timeouts import seconds
from halab.lab.lab import get_current_lab
from halabctl.root_side import container
from halabctl.root_side.broker.listener import read_peer_credentials


def explain_end(folder: Path) -> list[str]:
    """Say what has ended, where the student's notebooks are (`folder`), and how to go on."""
    what_ended = "The lab has ended, and JupyterLab with it."
    if get_current_lab().host.process:
        what_ended = "JupyterLab has ended."
    how_to_go_on = (
        'To go on, run the command that opened JupyterLab again, for example "make lab", and open '
        "the address that it prints. Use another terminal, or first press Ctrl-C in the old one."
    )
    if container.is_tied_to_this_process():
        how_to_go_on = (
            "To go on, press Ctrl-C in the terminal where you started the container. Then start it "
            "again, and open the address that it prints."
        )
    return [what_ended, f"Your saved notebooks are safe in {folder}.", how_to_go_on]


async def wait_until_replaced(relay: asyncio.Server, on_ready: Callable[[], None]) -> None:
    """Keep the page's port until a command of this user or of root asks for it; then close it.

    `on_ready` is called as soon as a command can ask.
    """
    replaced = asyncio.Event()

    def handle_request(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if read_peer_credentials(writer.get_extra_info("socket"))[1] in (0, os.getuid()):
            relay.close()
            replaced.set()
        writer.close()

    control_server = None
    if not container.is_tied_to_this_process():  # or the new JupyterLab would end with this process
        with suppress(OSError):  # a page on another address has the same port
            port = relay.sockets[0].getsockname()[1]
            control_server = await asyncio.start_unix_server(
                handle_request, _name_control_socket(port)
            )
    try:
        on_ready()
        await replaced.wait()
    finally:
        if control_server:
            control_server.close()


def ask_for_port(port: int) -> None:
    """If the page of an ended JupyterLab has this port, ask for it, and wait until it is free."""
    with socket.socket(socket.AF_UNIX) as link, suppress(OSError):
        link.settimeout(seconds("daemon"))
        link.connect(_name_control_socket(port))
        link.recv(1)


def _name_control_socket(port: int) -> str:
    """Return the address at which the page on this port can be asked to give it up.

    It is an abstract socket (unix(7)): like a port, it belongs to a network and leaves no file.
    """
    return f"\0halab-closed-page-{port}"


async def answer(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, sentences: list[str]
) -> None:
    """Answer the HTTP request of one connection with these sentences and status 503.

    JupyterLab shows the `message` of a JSON answer (ServerConnection.ResponseError).
    """
    with suppress(asyncio.IncompleteReadError, asyncio.LimitOverrunError, OSError):
        head = await reader.readuntil(b"\r\n\r\n")
        if b"text/html" in head:  # a browser accepts it when it opens a page
            content_type, text = "text/html", render("closed.html.j2", sentences=sentences)
        else:
            content_type, text = "application/json", json.dumps({"message": " ".join(sentences)})
        writer.write(_make_response(content_type, text.encode()))
        writer.write_eof()
        while await reader.read(1 << 16):  # a browser reads no answer before it has sent everything
            pass


def _make_response(content_type: str, body: bytes) -> bytes:
    lines = (
        "HTTP/1.1 503 Service Unavailable",
        f"Content-Type: {content_type}; charset=utf-8",
        f"Content-Length: {len(body)}",
        "Cache-Control: no-store",
        "Connection: close",
    )
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body
