"""Commands: how to quote their arguments, what comes back, and how to run one on this machine.

>>> result = run_here("echo", "hello", timeout=5)
>>> result.ok, result.stdout
(True, 'hello\\n')
"""

import os
import shlex
import signal
import subprocess
import sys
from dataclasses import dataclass

from halab.core.errors import CommandFailed, DeadlinePassed, HalabError

#: Where Debian's packages put their programs, on a node and on this machine. `/usr/local` is left
#: out.
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class Result:
    """The outcome of a command: where it ran, its exit status (0 to 255) and its output.

    It is true if the command succeeded.
    """

    where: str
    command: str
    status: int
    stdout: str
    stderr: str

    @property
    def ok(self) -> bool:
        """True if the exit status is 0."""
        return self.status == 0

    def __bool__(self) -> bool:
        return self.ok

    def check(self, error: type[HalabError] = CommandFailed) -> str:
        """Return stdout. Raises `error` when the exit status is not 0."""
        if self.ok:
            return self.stdout
        output = self.stderr.strip() or self.stdout.strip()
        reason = f": {output[-2000:]}" if output else ""
        raise error(f"{self.where}: `{self.command}` failed with exit status {self.status}{reason}")

    def __repr__(self) -> str:
        return f"<{self.where}$ {self.command} -> {self.status}>"


def quote(command: str, *args: object) -> str:
    """Replace each %s of a command by an argument, quoted for the shell.

    Without arguments the command stays as it is.

    >>> quote("cat %s", "a file")
    "cat 'a file'"
    """
    if not args:
        return command
    return command % tuple(shlex.quote(str(arg)) for arg in args)


def build_python_command(module: str, *args: str) -> list[str]:
    """Return the command line that runs a module of halab or halabctl as a program.

    `-P` imports nothing from the working directory: another user may own that folder (python(1)).
    """
    launcher = ["halab._program"] if module.startswith(("halab.", "halabctl.")) else []
    return [sys.executable, "-P", "-m", *launcher, module, *args]


def run_here(
    *argv: str, timeout: float, input: bytes | None = None, where: str = "machine"
) -> Result:
    """Run a program on this machine. Without `input` its stdin is empty.

    Raises DeadlinePassed after `timeout` seconds, when the program and its process group have been
    killed; FileNotFoundError when there is no such program.
    """
    process = subprocess.Popen(
        argv,
        stdin=subprocess.DEVNULL if input is None else subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    command = shlex.join(argv)
    try:
        stdout, stderr = process.communicate(input, timeout)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.communicate()
        raise DeadlinePassed.for_command(where, command, timeout) from None
    except BaseException:  # the caller was interrupted
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        raise
    status = process.returncode
    if status < 0:  # killed by a signal: report 128 plus its number, as the shell does
        status = 128 - status
    return Result(
        where, command, status, stdout.decode(errors="replace"), stderr.decode(errors="replace")
    )
