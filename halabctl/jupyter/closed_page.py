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


def explanation(folder: Path) -> list[str]:
    """Say what has ended, where the student's notebooks are (`folder`), and how to go on."""
    what = "The lab has ended, and JupyterLab with it."
    if get_current_lab().host.process:
        what = "JupyterLab has ended."
    how = (
        'To go on, run the command that opened JupyterLab again, for example "make lab", and open '
        "the address that it prints. Use another terminal, or first press Ctrl-C in the old one."
    )
    if container.is_tied_to_this_process():
        how = (
            "To go on, press Ctrl-C in the terminal where you started the container. Then start it "
            "again, and open the address that it prints."
        )
    return [what, f"Your saved notebooks are safe in {folder}.", how]


async def _until_replaced(relay: asyncio.Server, offered: Callable[[], None]) -> None:
    """Keep the page's port until a command of this user or of root asks for it; then close it.

    `offered` is called as soon as a command can ask.
    """
    replaced = asyncio.Event()

    def asked(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if read_peer_credentials(writer.get_extra_info("socket"))[1] in (0, os.getuid()):
            relay.close()
            replaced.set()
        writer.close()

    offer = None
    if not container.is_tied_to_this_process():  # or the new JupyterLab would end with this process
        with suppress(OSError):  # a page on another address has the same port
            port = relay.sockets[0].getsockname()[1]
            offer = await asyncio.start_unix_server(asked, _name(port))
    try:
        offered()
        await replaced.wait()
    finally:
        if offer:
            offer.close()


def _ask_for(port: int) -> None:
    """If such a page has this port, ask for it, and wait until it is free."""
    with socket.socket(socket.AF_UNIX) as link, suppress(OSError):
        link.settimeout(seconds("daemon"))
        link.connect(_name(port))
        link.recv(1)


def _name(port: int) -> str:
    """An abstract socket (unix(7)): like a port, it belongs to a network and leaves no file."""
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
            kind, text = "text/html", render("closed.html.j2", sentences=sentences)
        else:
            kind, text = "application/json", json.dumps({"message": " ".join(sentences)})
        writer.write(_response(kind, text.encode()))
        writer.write_eof()
        while await reader.read(1 << 16):  # a browser reads no answer before it has sent everything
            pass


def _response(kind: str, body: bytes) -> bytes:
    lines = (
        "HTTP/1.1 503 Service Unavailable",
        f"Content-Type: {kind}; charset=utf-8",
        f"Content-Length: {len(body)}",
        "Cache-Control: no-store",
        "Connection: close",
    )
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body
