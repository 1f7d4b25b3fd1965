"""Boot the guest, run commands in it, and stop it."""

import ctypes
import os
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from install.guest import DATA, ROOT, Failure, full_disk, qemu, say

LOG = DATA / "console.log"
#: The port of SSH and the lab, while the guest is ready for further commands.
READY = DATA / "ready"
#: Seconds. The first boot installs Debian.
BOOT, STOP = 3600, 600
SSH = (
    "BatchMode=yes IdentitiesOnly=yes IdentityAgent=none HostKeyAlias=guest EscapeChar=none "
    "UserKnownHostsFile=known StrictHostKeyChecking=yes ExitOnForwardFailure=yes LogLevel=QUIET "
    "ConnectTimeout=120"
)
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
PR_SET_PDEATHSIG = 1


def free_port(*wishes: int) -> int:
    """The first of these ports that is free on loopback; 0 stands for any."""
    for port in wishes:
        with suppress(OSError, OverflowError), socket.create_server(("127.0.0.1", port)) as server:
            return int(server.getsockname()[1])
    raise Failure(f"cannot listen on port {wishes[0]}; choose another one, as in PORT=9000")


@contextmanager
def booted(*, kvm: bool) -> Iterator[int]:
    """Run the guest during this block, and give the port of its SSH."""
    port = free_port(0)
    say("booting")
    monitor, theirs = socket.socketpair()
    qmp = ["-chardev", f"socket,id=qmp,fd={theirs.fileno()}", "-mon", "chardev=qmp,mode=control"]
    with theirs, LOG.open("w") as log:
        process = subprocess.Popen(
            [*qemu.guest(port, kvm=kvm), *qmp],
            pass_fds=[theirs.fileno()],
            cwd=DATA,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,  # Ctrl-C is for halab
            preexec_fn=lambda: ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM),
        )
    threading.Thread(target=full_disk.watch, args=[monitor], daemon=True).start()
    try:
        _until_ready(process)
        try:
            yield port
        finally:
            READY.unlink(missing_ok=True)
            _stop(process, port)
    finally:
        process.terminate()
        process.wait()


def _until_ready(process: subprocess.Popen) -> None:
    deadline, told = time.monotonic() + BOOT, 0
    while process.poll() is None and time.monotonic() < deadline:
        lines = LOG.read_text(errors="replace").split("\n")[:-1]
        for line in lines[told:]:
            if line.endswith("guest: ready"):
                return
            if line.startswith("guest: "):
                say(line.removeprefix("guest: "))
        told = len(lines)
        time.sleep(0.5)
    last = "\n".join(LOG.read_text(errors="replace").splitlines()[-15:])
    raise Failure(f"it did not start. {LOG} ends with:\n{last}\nRemove this cause, and try again.")


def _stop(process: subprocess.Popen, port: int) -> None:
    if process.poll() is not None or full_disk.paused.is_set():
        return
    with suppress(OSError):  # the terminal may be closed
        say("stopping; the cluster is kept for the next start")
    with suppress(subprocess.TimeoutExpired):
        _quietly(port, "stop")
        process.wait(60)


def _ssh(port: int, options: list[str], *words: str) -> list[str]:
    argv = ["ssh", "-F", "/dev/null", "-i", "key", "-p", str(port), *options]
    argv += [f"-o{option}" for option in SSH.split()]
    user = "student" if os.getuid() else "root"
    return [*argv, f"{user}@127.0.0.1", f"exec sh /run/command.sh {shlex.join(words)}"]


def _quietly(port: int, *words: str) -> None:
    argv = _ssh(port, ["-n"], *words)
    subprocess.run(argv, cwd=DATA, capture_output=True, timeout=STOP, check=False)


def run(port: int, *words: str, forward: int = 0) -> int:
    """Run a step of `command.sh` as if it ran here, and return its exit status."""
    terminal = sys.stdin.isatty() and sys.stdout.isatty()
    options = ["-t"] if terminal else []
    if forward:
        options += ["-L", f"127.0.0.1:{forward}:127.0.0.1:{forward}"]
    caller, interrupted = str(os.getpid()), False
    argv = _ssh(port, options, "for", caller, *words)
    stdin = None if terminal or words[0] == "halab" else subprocess.DEVNULL
    process = subprocess.Popen(argv, cwd=DATA, stdin=stdin, start_new_session=not terminal)
    while process.returncode is None:
        try:
            process.wait()
        except KeyboardInterrupt:  # without a terminal, ssh passes no signal on
            signal.signal(signal.SIGHUP, signal.SIG_IGN)  # a closed terminal sends it twice
            if full_disk.paused.is_set():  # it would not answer
                process.terminate()
                raise
            interrupted = True
            _quietly(port, "interrupt", caller)
    if process.returncode != 255:
        return process.returncode
    if interrupted:
        return 130
    raise Failure(f"it ended unexpectedly; what you saved is in {ROOT / 'work'}, so start it again")
