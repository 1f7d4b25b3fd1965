"""The way from the machine's browser to JupyterLab, which runs in the lab host.

`open_jupyterlab` starts `halabctl.jupyter.jupyterlab` by `halab exec`. It passes the bytes of
127.0.0.1:PORT on to Jupyter's unix socket and back, until the user closes JupyterLab or presses
Ctrl-C. If JupyterLab ends otherwise, usually with the lab, the browser gets a page that says so,
until the next `halab lab` takes the port.
In a container it must listen on 0.0.0.0: a published port does not arrive at 127.0.0.1. Behind
JupyterHub it listens on a unix socket, and the hub admits the user.
"""

import asyncio
import errno
import os
import re
import socket
import subprocess
import webbrowser
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from halab.core.command import build_python_command
from halab.core.errors import HostDown, LabError, UsageError
from halab.core.files import read_text
from halab.core.locks import is_held
from halab.core.timeouts import eventually
from halab.lab.lab import get_current_lab
from halabctl.jupyter import closed_page
from halabctl.root_side import container
from halabctl.root_side.broker.listener import read_peer_credentials
from halabctl.root_side.isolation import cgroups

#: In the folder of sockets: where Jupyter listens.
SOCKET = "jupyter.sock"
#: In the folder of sockets: the file with the address of JupyterLab's page.
ADDRESS_FILE = "page"
#: In the student's folder: the folder with the files of the server and of the kernels.
SERVER_FOLDER = ".jupyter"
#: In that folder: the server's log.
LOG = "server.log"
#: The port that is used when it is free and the user names no other.
DEFAULT_PORT = 8888
LOCALHOST = "127.0.0.1"
#: The address of JupyterLab's page (`halabctl.jupyter.jupyterlab`).
PAGE_ADDRESS = re.compile(rf"http://{re.escape(LOCALHOST)}:[0-9]+/lab\?token=[0-9a-f]+")


class Hub(NamedTuple):
    """How JupyterHub reaches JupyterLab: the unix socket, and the user's address in the browser.

    `ready` is called when JupyterLab answers.
    """

    socket: Path
    url: str
    ready: Callable[[], None]


def open_jupyterlab(
    folder: Path,
    edition: str,
    port: int | None,
    sockets_folder: Path,
    print_line: Callable[[str], None],
    *,
    address: str = LOCALHOST,
    browser: bool = True,
    hub: Hub | None = None,
) -> int:
    """Start JupyterLab in the lab host, print its address, and relay to it. Return its exit code.

    `folder` is the student's folder, and `edition` is "student" or "solved". `sockets_folder` is
    the lab's folder for sockets, which belongs to the lab's owner. Without a `port`, 8888 or any
    free port is used. `print_line` is called with each line for the user. `address` is the one to
    listen on. With `browser`, the page opens in a browser if there is a display. With a `hub`, only
    that one can connect.

    Raises UsageError when it cannot listen on `port` or `address`, HostDown when JupyterLab does
    not start, or when it fails behind a hub.
    """
    with (
        TemporaryDirectory(dir=sockets_folder, ignore_cleanup_errors=True) as sockets,
        _listen_for_hub(hub, sockets_folder) if hub else _listen(address, port) as listener,
    ):
        url = hub.url if hub else f"http://{LOCALHOST}:{listener.getsockname()[1]}"
        _give_to_owner(Path(sockets), sockets_folder)
        host, lab_pid = get_current_lab().host, None
        if host.process and host.settings.capabilities.private_host:
            lab_pid = host.process.children[0]
        server = _Server(folder, Path(sockets), url, edition, host.record.student, lab_pid)

        if hub:  # so that the lab's limits also hold for the notebooks
            server.before_start = partial(cgroups.enter, host.settings.name)

        def ready() -> None:
            if hub:
                hub.ready()
            else:
                _announce(read_text(server.sockets / ADDRESS_FILE), print_line, browser)

        def ended() -> None:
            print_line("\n".join(closed_page.explain_end(folder)))
            if host.process:  # so the lab is not the reason
                print_line(f"The log of JupyterLab is {folder / SERVER_FOLDER / LOG}")

        try:
            code = asyncio.run(server.serve(listener, ready, ended))
        except KeyboardInterrupt:
            code = 0
    if server.replaced:
        print_line("another `halab lab` has taken over this port")
        return 0
    if code not in (0, UsageError.exit_code):  # the server itself has printed its usage error
        raise HostDown(
            f"JupyterLab ended with status {code}; its log is {folder / SERVER_FOLDER / LOG}",
            fix="run `halab status`, then `halab lab` again",
        )
    if code == 0 and not hub and host.process:
        if container.is_tied_to_this_process():
            print_line("JupyterLab is closed; the container ends, and its volume keeps the lab")
        elif "microsoft" in os.uname().release:
            print_line(
                "JupyterLab is closed; WSL stops the lab when it is idle, but your nodes are kept"
            )
        else:
            print_line("JupyterLab is closed; the lab keeps running")
    return code


def _listen(address: str, port: int | None) -> socket.socket:
    """Listen on a port of an address; without a port, on `DEFAULT_PORT` or any free one."""
    closed_page.ask_for_port(port or DEFAULT_PORT)
    try:
        return socket.create_server((address, port or DEFAULT_PORT))
    except OSError as error:
        if port is None and error.errno == errno.EADDRINUSE:
            return socket.create_server((address, 0))
        raise UsageError(
            f"cannot listen on port {port or DEFAULT_PORT} of {address}: {error}",
            fix="choose another --port or --address",
        ) from None


def _listen_for_hub(hub: Hub, sockets_folder: Path) -> socket.socket:
    """Listen on a unix socket that only the lab's owner can use. Its folder belongs to root."""
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(str(hub.socket))
    hub.socket.chmod(0o600)
    os.chown(hub.socket, sockets_folder.stat().st_uid, sockets_folder.stat().st_gid)
    listener.listen(100)
    return listener


def _give_to_owner(folder: Path, sockets_folder: Path) -> None:
    """Give a folder to the owner of `sockets_folder`, without following a link of theirs."""
    descriptor = os.open(folder, os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        os.fchown(descriptor, sockets_folder.stat().st_uid, sockets_folder.stat().st_gid)
    finally:
        os.close(descriptor)


class _Server:
    """JupyterLab as a process of the lab host, and the relay to it."""

    def __init__(
        self,
        folder: Path,
        sockets: Path,
        url: str,
        edition: str,
        user: int,
        lab_pid: int | None = None,
    ) -> None:
        """Jupyter runs as the user of the machine who has the id `user`.

        `lab_pid` is a process of the lab host, if that has processes of its own.
        """
        self.folder = folder
        self.sockets = sockets
        self.url = url
        self.edition = edition
        self.user = user
        self.lab_pid = lab_pid
        #: What the server's process calls before it starts.
        self.before_start: Callable[[], None] | None = None
        #: Whether the browser gets an explanation when Jupyter does not answer.
        self.explains = False
        #: Whether another command has taken over the port from that explanation.
        self.replaced = False

    async def serve(
        self, listener: socket.socket, on_ready: Callable[[], None], on_ended: Callable[[], None]
    ) -> int:
        """Start the server, call `on_ready` when it answers, and return its exit code at its end.

        If it ends with an error after it has answered, call `on_ended`, and explain this to the
        browser until the user presses Ctrl-C or opens JupyterLab again. JupyterHub has a page of
        its own for that.
        """
        inner = build_python_command(
            "halabctl.jupyter.jupyterlab",
            str(self.folder),
            str(self.sockets),
            self.url,
            self.edition,
        )
        # If this process is killed, nobody can reach Jupyter, so it must end and free its lock.
        # sudo(8) clears this signal, so it works for root only.
        # stdin is no terminal: Jupyter would ask there whether Ctrl-C was meant. setsid keeps
        # SIGINT from it, because it shuts its kernels down only on the SIGTERM that we send.
        process = await asyncio.create_subprocess_exec(
            *("setpriv", "--pdeathsig", "TERM"),
            *build_python_command("halab", "exec", "--", "setsid", *inner),
            stdin=asyncio.subprocess.DEVNULL,
            preexec_fn=self.before_start,
        )
        if listener.family == socket.AF_UNIX:
            relay = await asyncio.start_unix_server(self._connect, sock=listener)
        else:
            relay = await asyncio.start_server(self._connect, sock=listener)
        answered = False
        try:
            answered = await asyncio.to_thread(self._wait_for_answer, process)
            if answered:
                on_ready()
                self.explains = listener.family != socket.AF_UNIX
            code = await process.wait()
            if code and self.explains:
                answered = False  # later, the lock may be that of the next JupyterLab
                await asyncio.to_thread(self._wait_for_end)
                await closed_page.wait_until_replaced(relay, on_ended)
                self.replaced = True
            return code
        finally:
            relay.close()
            if process.returncode is None:
                _terminate(process)
                await process.wait()
            if answered:
                await asyncio.to_thread(self._wait_for_end)

    def _wait_for_answer(self, process: asyncio.subprocess.Process) -> bool:
        """Wait until Jupyter answers. Return False if it has ended instead, and said why."""
        eventually(
            lambda: process.returncode is not None or is_listening(self.sockets / SOCKET),
            within="boot",
            what="JupyterLab answers",
        )
        return process.returncode is None

    def _wait_for_end(self) -> None:
        """Wait for Jupyter itself: what ended may be only the process that entered the lab host.

        Jupyter holds its lock until it has ended.
        """
        eventually(
            lambda: not is_held(self.folder / SERVER_FOLDER / "lock"),
            within="daemon",
            what="JupyterLab ends when asked",
        )

    async def _connect(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Relay one connection of the browser, both ways."""
        try:
            from_server, to_server = await asyncio.open_unix_connection(str(self.sockets / SOCKET))
        except OSError:  # the server does not listen yet, or not any more
            if self.explains:
                await closed_page.answer(reader, writer, closed_page.explain_end(self.folder))
            writer.close()
            return
        # A notebook could put a link to another program's socket there.
        process, user = read_peer_credentials(to_server.get_extra_info("socket"))
        if user != self.user or not self._is_in_this_lab(process):
            to_server.close()
            writer.close()
            return
        await asyncio.gather(copy_stream(reader, to_server), copy_stream(from_server, writer))

    def _is_in_this_lab(self, process: int) -> bool:
        """Tell by its pid namespace whether a process is in this lab; all labs share a user id."""
        if os.geteuid() != 0 or self.lab_pid is None:
            return True
        namespaces = [os.readlink(f"/proc/{pid}/ns/pid") for pid in (self.lab_pid, process)]
        return namespaces[0] == namespaces[1]


def is_listening(path: Path) -> bool:
    """Tell whether a server listens on this unix socket. The file stays if a server is killed."""
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(1)
        return link.connect_ex(str(path)) == 0


def _terminate(process: asyncio.subprocess.Process) -> None:
    """Ask a process to end.

    One that was started by sudo belongs to root, and sudo passes the signal on.
    """
    try:
        process.terminate()
    except PermissionError:
        subprocess.run(
            ["sudo", "--non-interactive", "kill", "-TERM", str(process.pid)], check=False
        )


async def copy_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy all bytes from the reader to the writer, and then close the writer."""
    with suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
    writer.close()


def _announce(page: str, print_line: Callable[[str], None], browser: bool) -> None:
    """Print the page's address, and open it in a browser where there is a display.

    Raises LabError for the address of something else: notebooks can write to the file.
    """
    if not PAGE_ADDRESS.fullmatch(page):
        raise LabError("JupyterLab gives no address of its own", fix="halab lab")
    print_line(f"JupyterLab is open at\n    {page}")
    if container.is_tied_to_this_process():
        print_line("Ctrl-C here closes it, and ends the container. Its volume keeps the lab.")
    else:
        print_line("Ctrl-C here closes it; the lab keeps running. `halab stop` stops it.")
    display = "DISPLAY" in os.environ or "WAYLAND_DISPLAY" in os.environ
    if browser and display and os.geteuid() != 0:  # browsers refuse to run as root
        webbrowser.open(page)
