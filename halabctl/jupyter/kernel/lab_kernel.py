"""Run ipykernel in the lab host, for a client outside it (`halabctl.jupyter.kernel.relay`).

stdin is a Unix socket. Its first line describes the kernel. Then each byte names a channel, and we
answer with a connection to it. So nobody outside opens a path that a notebook could replace.
The kernel ends when that socket does.
"""

import json
import os
import select
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil

from halab.core.paths import IN_CHECKOUT
from halab.core.timeouts import eventually
from halab.course import batch_runs, clusters
from halab.desk import hidden_folder
from halabctl.jupyter.kernel.papermill_paths import find_temporary_mount

#: The numbers that end the names of the kernel's sockets.
CHANNELS = {"shell_port": 1, "iopub_port": 2, "stdin_port": 3, "control_port": 4, "hb_port": 5}
#: Our first answer: the kernel runs in the client's folder, or in another one.
READY = b"!"
ELSEWHERE = b"?"


def main(link: socket.socket, folder: Path) -> None:
    """Start the kernel with its sockets in `folder`, and serve `link` until either one ends."""
    line = link.makefile("rb", buffering=0).readline()
    if not line:  # the client has gone already
        sys.exit()
    request = json.loads(line)
    connection = request["connection"] | CHANNELS | {"transport": "ipc", "ip": f"{folder}/k"}
    (folder / "kernel.json").write_text(json.dumps(connection))
    # An installed halab writes its verdicts below the working directory.
    # So the client's folder is usable only if the kernel can write to it, or to its `runs`.
    is_writable = any(os.access(request["cwd"] + end, os.W_OK) for end in ("", "/runs"))
    is_cwd_usable = (IN_CHECKOUT or is_writable) and os.path.isdir(request["cwd"])
    os.environ.pop(clusters.COMMAND_VARIABLE, None)
    env = os.environ | {batch_runs.RELAYED: batch_runs.PARALLEL if request.get("parallel") else "1"}
    if request.get("nbgrader"):
        env[batch_runs.NBGRADER] = "1"
    is_cwd_hidden = not is_cwd_usable or find_temporary_mount(Path(request["cwd"]))
    if is_cwd_hidden:
        env[hidden_folder.FOLDER_VARIABLE] = request["cwd"]
        request["more"].append(f"--ext={hidden_folder.__name__}")
    kernel = psutil.Popen(
        [
            sys.executable,
            "-m",
            "ipykernel_launcher",
            "-f",
            folder / "kernel.json",
            *request["more"],
        ],
        cwd=request["cwd"] if is_cwd_usable else Path.home(),
        env=env,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        eventually(
            lambda: kernel.poll() is not None or len(list(folder.glob("k-*"))) == len(CHANNELS),
            within="boot",
        )
        link.sendall(ELSEWHERE if is_cwd_hidden else READY)
        while kernel.poll() is None:
            if not select.select([link], [], [], 0.2)[0]:
                continue
            if not (channel := link.recv(1)):
                return
            with socket.socket(socket.AF_UNIX) as end:
                end.connect_ex(f"{folder}/k-{channel[0]}")  # if that fails, the client tries again
                socket.send_fds(link, [channel], [end.fileno()])
    finally:
        with suppress(psutil.Error):
            for process in [kernel, *kernel.children(recursive=True)]:
                with suppress(psutil.Error):
                    process.kill()
        with suppress(OSError):  # background jobs, also of a kernel that has ended by itself
            os.killpg(kernel.pid, signal.SIGKILL)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with TemporaryDirectory(prefix="halab-kernel-") as name, suppress(ConnectionError):
        main(socket.socket(fileno=0), Path(name))
