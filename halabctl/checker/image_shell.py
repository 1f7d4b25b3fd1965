"""Run pacemaker's tools from the golden image, where no student can have changed them.

The tools read a student's CIB, which may be hostile. So they run as a user who owns nothing, in a
read-only view of the image, without a network or other processes. Needs root.

Sources: unshare(1), nsenter(1), chroot(1).
"""

import subprocess
import threading
from dataclasses import replace
from pathlib import Path

from halab.core import answers
from halab.core.command import PATH, Result, quote, run_here
from halab.core.errors import LabError
from halab.core.fact_cache import FACT_CACHE
from halab.core.timeouts import seconds
from halab.host.user_ids import BASE

#: User and group of the tools: below the nodes' ids and the fence daemon's, and unused.
USER = BASE - 2
#: The address space of one tool, in KiB.
MEMORY = 1_000_000
NAMESPACES = ("--mount", "--net", "--ipc")
#: Prepares the image in the folder $1, then keeps its namespaces until stdin ends. The image has
#: pacemaker's libraries, but its tools are only in the package repository. So the packages that the
#: further arguments name are unpacked to /opt.
PREPARE = f"""set -e
umask 022
root=$1/rootfs repository=$1/repo
shift
mount --bind -o ro,nosuid "$root" "$root"
mount -t tmpfs -o size=100m halab "$root/tmp"
mount -t tmpfs -o mode=755 halab "$root/opt"
mount -t tmpfs -o mode=755 halab "$root/dev"
: > "$root/dev/null"
mount --bind /dev/null "$root/dev/null"
for package; do dpkg-deb --extract "$repository/$package"_*.deb "$root/opt"; done
echo halab:x:{USER}:{USER}::/tmp: | cat "$root/etc/passwd" - > "$root/opt/passwd"
mount --bind "$root/opt/passwd" "$root/etc/passwd"
echo ready
exec cat
"""
ENVIRONMENT = (
    f"PATH=/opt/usr/sbin:{PATH}",
    "HOME=/tmp",
    "CHARSET=UTF-8",  # or GLib refuses an argument beyond ASCII
    "OCF_ROOT=/opt/usr/lib/ocf",
    "PYTHONPATH=/opt/usr/lib/python3/dist-packages",
)


class ImageShell:
    """A shell (`halab.core.shell.Shell`) in the golden image. It starts with its first command."""

    name = "the golden image"

    def __init__(self, folder: Path, *packages: str) -> None:
        """`folder` has `rootfs` and `repo`. The shell has pacemaker's tools, and these packages."""
        self._folder = folder
        self._packages = ("pacemaker-cli-utils", *packages)
        self._process: subprocess.Popen[str] | None = None
        self._starting = threading.Lock()

    def run(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> Result:
        """Run a command; never raises for its exit status. Raises DeadlinePassed, LabError."""
        line = quote(command, *args)

        def run() -> Result:
            return self._run(line, seconds(timeout), input)

        return answers.ask(
            lambda: FACT_CACHE.ask(self.name, FACT_CACHE.declare(line), input, run),
            Result,
            *(self.name, line, answers.digest(input)),
        )

    def check_output(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> str:
        """Return the stdout of a command that must succeed. Also raises CommandFailed."""
        return self.run(command, *args, timeout=timeout, input=input).check()

    def close(self) -> None:
        """End the namespaces, with all processes and mounts in them."""
        if self._process:
            self._process.communicate()
            self._process = None

    def _run(self, line: str, timeout: float, input: bytes | None) -> Result:
        with self._starting:
            self._process = self._process or self._start()
        pid = self._process.pid
        result = run_here(
            *("nsenter", f"--target={pid}", *NAMESPACES, f"--pid=/proc/{pid}/ns/pid_for_children"),
            *("chroot", f"--userspec=+{USER}:+{USER}", "--groups=", str(self._folder / "rootfs")),
            *("env", "--ignore-environment", *ENVIRONMENT),
            *("sh", "-c", f"ulimit -v {MEMORY}; echo; {line}"),
            timeout=timeout,
            input=input,
            where=self.name,
        )
        # Our `echo` shows that the shell has started. Without it, the status is not the command's.
        if not result.stdout:
            raise _make_start_error(result.stderr)
        return replace(result, command=line, stdout=result.stdout[1:])

    def _start(self) -> subprocess.Popen[str]:
        """Start the process that holds the namespaces, and wait until the image is ready."""
        prepare = ["sh", "-c", PREPARE, "sh", str(self._folder), *self._packages]
        process = subprocess.Popen(
            ["unshare", *NAMESPACES, "--pid", "--fork", *prepare],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        assert process.stdout
        if not process.stdout.readline():
            raise _make_start_error(process.communicate()[1])
        return process


def _make_start_error(stderr: str) -> LabError:
    """Return the error for tools that do not start in the image."""
    why = stderr.strip()[-300:]
    return LabError(f"pacemaker's tools do not run in the image: {why}", fix="halab doctor")
