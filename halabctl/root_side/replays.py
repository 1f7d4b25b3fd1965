"""Pass a request for a replay from a lab's broker to `halabctl.cli.replay_service`.

No process can leave the lab host, and a second lab in there would share the student's limits and
show them its processes. So a small root process waits outside, for as long as the lab host lives.

    python -m halabctl.root_side.replays SOCKET HOLDER COMMAND…   that process
    python -m halabctl.root_side.replays SOCKET                   gives it our stdin
"""

import os
import select
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from halab.core import progress_events
from halab.core.command import build_python_command
from halab.core.locks import lock_or_wait
from halab.core.process import pidfd_open
lazy from halab.core.settings import Settings

#: The socket in a lab's folder, and the folder in the cache with each lab's last replay.
SOCKET, FOLDER = "replay.sock", "halab-replays"
#: What a student reads who asks for a second replay.
WAITING_FOR_OWN = "waiting until your earlier replay has ended"
#: The settings that describe this machine. For the others, a teacher's lab has the defaults.
_MACHINE_SETTINGS = {
    "name",
    "state",
    "cache",
    "mirror",
    "course",
    "release",
    "accel",
    "timeout_scale",
}


def build_command(settings: Settings) -> list[str]:
    """Return the command line that replays a hand-in for this lab's student. It needs root."""
    machine_settings = settings.model_dump_json(include=_MACHINE_SETTINGS, exclude_none=True)
    return build_python_command("halabctl.cli.replay_service", machine_settings)


def offer(settings: Settings) -> None:
    """Start the process that waits. It ends with the caller, which must still be outside."""
    env, paths, holder = dict(os.environ), settings.paths, pidfd_open(os.getpid())
    if "SUDO_COMMAND" not in env:  # a hub's user has no sudo, and must own no file that root obeys
        env = {name: value for name, value in env.items() if not name.startswith("SUDO_")}
    server_command = build_python_command(
        __name__, str(paths.folder / SOCKET), str(holder), *build_command(settings)
    )
    with (paths.logs / "broker.log").open("ab") as log:
        orphan = ["setsid", "--fork", *server_command]
        subprocess.run(orphan, env=env, stderr=log, pass_fds=[holder], check=True)
    os.close(holder)


def _serve(path: str, holder: str, *argv: str) -> None:
    """Run `argv` for one client after the other, with the client's connection as its streams."""
    Path(path).unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX) as server:
        os.fchmod(server.fileno(), 0o600)  # Linux gives the file this mode
        server.bind(path)
        server.listen()
        # `holder` is a pidfd, which becomes readable when the lab host ends.
        while int(holder) not in select.select([server.fileno(), int(holder)], [], [])[0]:
            with server.accept()[0] as link, suppress(OSError):
                for client in socket.recv_fds(link, 1, 1)[1]:
                    with open(client, "rb"):
                        subprocess.run(argv, stdin=client, stdout=client, check=False)


def _hand_over(path: str) -> None:
    """Send our stdin, the client's connection, to the waiting process, and wait for its end."""
    tell_client = progress_events.make_line_writer(sys.stdout)
    notice = progress_events.Step("step", WAITING_FOR_OWN)
    # The waiting process takes one client at a time. This lock only tells a second one why.
    with (
        lock_or_wait(Path(f"{path}.lock"), lambda: tell_client(notice)),
        socket.socket(socket.AF_UNIX) as link,
    ):
        link.connect(path)
        socket.send_fds(link, [b"."], [0])
        link.recv(1)  # when we end, the broker shuts the client's connection down


if __name__ == "__main__":
    _serve(*sys.argv[1:]) if sys.argv[2:] else _hand_over(sys.argv[1])
