"""Connect a Jupyter client on the machine to a kernel in the lab host (`lab_kernel`).

ZeroMQ sends the same bytes over TCP and over Unix sockets, so a plain relay is enough.
"""

import asyncio
import json
import os
import select
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

import psutil
lazy from ipykernel.ipkernel import IPythonKernel
lazy from ipykernel.kernelapp import IPKernelApp

from halab.access import network_guard
from halab.core.command import build_python_command
from halab.core.errors import HalabError, HostDown
from halab.core.settings import PREFIX, load
from halab.course import clusters
from halab.desk import hidden_folder
from halab.host.broker import Client
from halab.host.lab_host import Host
from halabctl.jupyter.kernel import papermill_arguments
from halabctl.jupyter.kernel.lab_kernel import CHANNELS, ELSEWHERE, READY
from halabctl.jupyter.proxy import copy_stream
from halabctl.root_side.broker.listener import Broker, Program, read_peer_credentials
from halabctl.root_side.images import mirror_access
from halabctl.root_side.images.root_file_system import Image

#: Seconds for the lab's start. papermill, nbval and JupyterLab wait 60 s for a kernel.
START_TIMEOUT = 45
#: In the lab's folder: where its owner gets a kernel without sudo.
SOCKET = "kernels.sock"
#: Seconds without a kernel after which that socket closes: behind it, root runs the owner's code.
IDLE_TIMEOUT = 600
#: A mark in the connection file. Jupyter restarts a dead kernel, which must not undo `halab stop`.
ENDED_KEY = "halab_ended"


def main() -> None:
    """Take ipykernel's arguments, `-f FILE …`, and relay until the kernel or the client ends."""
    signal.signal(signal.SIGINT, lambda *_: None)  # an interrupt comes as a message
    file = Path(sys.argv[2])
    connection = json.loads(file.read_text())
    if connection["transport"] == "tcp" and connection["ip"] not in ("127.0.0.1", "localhost"):
        sys.exit(f"halab: the kernel listens on 127.0.0.1 only, not on {connection['ip']}")
    client = psutil.Process(os.getppid())
    request = {"connection": connection, "cwd": os.getcwd(), "more": ["--ext=halab", *sys.argv[3:]]}
    by_nbval = ".ipynb::" in os.environ.get("PYTEST_CURRENT_TEST", "")
    request["nbgrader"] = "NBGRADER_EXECUTION" in os.environ
    request["parallel"] = by_nbval and os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1") != "1"
    try:
        if connection.pop(ENDED_KEY, False):
            file.write_text(json.dumps(connection))
            raise HostDown("the lab was stopped", fix="restart the kernel to start it again")
        with ExitStack() as stack:
            with suppress(psutil.Error):
                papermill_arguments.choose_lab(client.cmdline(), running=True)
                os.chdir(client.cwd())  # an installed halab makes `runs/` and `work/` there
            link = _start_kernel(stack, json.dumps(request).encode() + b"\n")
            asyncio.run(_relay(link, connection, client.pid))
    except HalabError as error:
        _run_refusing_kernel(error)
    else:
        with suppress(HalabError, OSError):
            if not Host(load()).process and file.exists():
                file.write_text(json.dumps(connection | {ENDED_KEY: True}))


def _make_kernel_command(*options: str) -> list[str]:
    """Return root's command for the kernel. It counts as halab's, so it takes no cluster over."""
    variables = os.environ | {clusters.COMMAND_VARIABLE: clusters.make_command_id()}
    settings = [f"{name}={value}" for name, value in variables.items() if name.startswith(PREFIX)]
    inside = build_python_command("halabctl.jupyter.kernel.lab_kernel")
    return ["env", *settings, *build_python_command("halab", "exec", *options, "--", *inside)]


def _find_sudo_prefix() -> list[str] | None:
    """Return the words that run a command as root without a password; None if there are none."""
    if os.geteuid() == 0:
        return []
    for options in (mirror_access.sudo_options(), []):
        sudo = ["sudo", "-n", *options]
        if not subprocess.run(["env", *sudo, "env", "true"], capture_output=True).returncode:
            return sudo
    return None


def _start_kernel(stack: ExitStack, request: bytes) -> socket.socket:
    """Start the kernel, and its lab if need be, and return a socket to it. Raises HalabError."""
    settings, log = load(), stack.enter_context(TemporaryFile())  # noqa: SIM115
    assignments = [
        f"{name}={shlex.quote(value)} "
        for name, value in os.environ.items()
        if name.startswith(PREFIX)
    ]
    kernel_command = f"{''.join(assignments)}{network_guard.find_halab_command()} kernel"
    advice = f"so first run `{kernel_command}` in a terminal"
    if (service := Client(settings.folder / SOCKET)).answers:
        link = stack.enter_context(service.talk("kernel"))
    elif (sudo := _find_sudo_prefix()) is None:
        raise HostDown(f"the lab needs root, and a kernel cannot ask for a password, {advice}")
    elif settings.capabilities.makes_nodes and not (
        settings.folder.exists() or Image(settings).built
    ):
        raise HostDown(f"the nodes' image takes longer to build than Jupyter waits, {advice}")
    else:
        link, kernel_end = map(stack.enter_context, socket.socketpair())
        # In a session of its own, it survives a kill of our process group, and can clean up.
        command = [*sudo, *_make_kernel_command("--up")]
        subprocess.Popen(
            command, stdin=kernel_end.fileno(), stdout=log, stderr=log, start_new_session=True
        )
        kernel_end.close()
    link.settimeout(START_TIMEOUT)
    try:
        link.sendall(request)
        answer = link.recv(1)
        if answer == ELSEWHERE:
            print(hidden_folder.make_notice(json.loads(request)["cwd"]), file=sys.stderr)
        if answer in (READY, ELSEWHERE):
            return link
    except TimeoutError:
        raise HostDown(f"the lab takes longer to start than Jupyter waits, {advice}") from None
    except ConnectionError:
        pass
    log.seek(0)
    output = log.read().decode(errors="replace").strip()
    raise HostDown(
        output or "the kernel did not start in the lab", fix="" if output else "halab status"
    )


async def _relay(link: socket.socket, connection: dict, client_pid: int) -> None:
    """Accept the client's connections, and pass each to the kernel, until one of them ends."""

    async def connect(
        channel: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with suppress(OSError, ValueError, asyncio.CancelledError):  # the kernel has ended
            if _find_peer_user(writer.get_extra_info("socket")) != os.geteuid():
                raise PermissionError("Jupyter signs its messages, but anyone could read them")
            link.sendall(bytes([channel]))
            (descriptor,) = socket.recv_fds(link, 1, 1)[1]
            from_kernel, to_kernel = await asyncio.open_unix_connection(
                sock=socket.socket(fileno=descriptor)
            )
            await asyncio.gather(copy_stream(reader, to_kernel), copy_stream(from_kernel, writer))
        writer.close()

    with ExitStack() as stack:
        for name, channel in CHANNELS.items():
            if connection["transport"] == "ipc":
                path = Path(f"{connection['ip']}-{connection[name]}")
                await asyncio.start_unix_server(partial(connect, channel), path)
                stack.callback(path.unlink, missing_ok=True)
            else:
                await asyncio.start_server(partial(connect, channel), "127.0.0.1", connection[name])
        ended = asyncio.Event()
        # The other end writes only to answer `connect`, which reads that at once. So a link that
        # becomes readable here has been closed.
        asyncio.get_running_loop().add_reader(link, ended.set)
        while not ended.is_set() and os.getppid() == client_pid:
            await asyncio.sleep(0.2)


def _find_peer_user(link: socket.socket) -> int | None:
    """Return the user id at the other end of a local connection; None if that end has closed.

    TCP has no SO_PEERCRED, so we look for the other end's socket in /proc (proc_net(5)).
    """
    if link.family == socket.AF_UNIX:
        return read_peer_credentials(link)[1]
    ends = []
    for address, port in (link.getpeername(), link.getsockname()):
        ends.append(f"{int.from_bytes(socket.inet_aton(address), sys.byteorder):08X}:{port:04X}")
    # In the table for IPv6, an IPv4 address has the prefix ::ffff:.
    for table, prefix in (("tcp", ""), ("tcp6", "0000000000000000FFFF0000")):
        with suppress(FileNotFoundError):  # a kernel without IPv6
            for line in Path("/proc/net", table).read_text().splitlines():
                _, local, remote, _, _, _, _, user, _, inode, *_ = line.split()
                # A socket that its program has closed has no inode, and seems to be root's.
                if [local, remote] == [prefix + end for end in ends] and inode != "0":
                    return int(user)
    return None


def _run_refusing_kernel(error: HalabError) -> None:
    """Run a kernel that fails each cell with this error, because most clients hide its stderr."""
    lines = error._render_traceback_()
    problem = {"ename": type(error).__name__, "evalue": str(error), "traceback": lines}

    class Refusing(IPythonKernel):
        async def do_execute(self, *args: Any, **kwargs: Any) -> dict:
            self.send_response(self.iopub_socket, "error", problem)
            return {"status": "error", "execution_count": 0, **problem}

    # This kernel runs as the user, often in a folder where notebooks can leave modules.
    IPKernelApp.launch_instance(kernel_class=Refusing, log_level="ERROR", ignore_cwd=True)


def serve(host: Host) -> None:
    """Let the lab's owner start kernels without sudo, until the lab ends or is idle. Needs root.

    Jupyter starts a kernel without a terminal, where sudo remembers no password.
    """
    path, process = host.folder / SOCKET, host.process
    if not process or Client(path).answers:
        return
    with Broker(
        path, host.record.uid, {"kernel": lambda: Program(_make_kernel_command())}
    ) as broker:
        if os.fork():
            return
        try:
            os.setsid()
            for stream in range(3):
                os.dup2(os.open(os.devnull, os.O_RDWR), stream)
            _serve_until_idle(broker, lambda: process.alive)
            path.unlink()
        finally:
            os._exit(0)


def _serve_until_idle(broker: Broker, lab_runs: Callable[[], bool]) -> None:
    """Answer requests until the lab ends, or until no kernel has run for `IDLE_TIMEOUT`."""
    now = partial(time.clock_gettime, time.CLOCK_BOOTTIME)  # it goes on while a laptop sleeps
    last_used, earlier_threads = now(), set(threading.enumerate())
    while lab_runs():
        has_request = select.select([broker], [], [], 0.5)[0]
        if set(threading.enumerate()) - earlier_threads:  # the broker has a thread for each kernel
            last_used = now()
        elif now() - last_used >= IDLE_TIMEOUT:
            return
        if has_request:
            last_used = now()
            broker.handle_request()
