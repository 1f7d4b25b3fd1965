"""The protocol `Shell`, which is all that a query needs of a machine, and this machine's shell."""

from typing import Protocol

from halab.core.command import Result, quote, run_here
from halab.core.timeouts import seconds


class Shell(Protocol):
    """Runs shell commands on a node, on its console, in the lab host or on this machine.

    Each `%s` of a command is replaced by an argument, quoted for the shell. `timeout` is total, in
    seconds times HALAB_TIMEOUT_SCALE.
    """

    @property
    def name(self) -> str:
        """Where the commands run, for messages."""

    def run(
        self, command: str, *args: object, timeout: float = ..., input: bytes | None = None
    ) -> Result:
        """Run a command; never raises for its exit status. Raises DeadlinePassed."""

    def check_output(
        self, command: str, *args: object, timeout: float = ..., input: bytes | None = None
    ) -> str:
        """Return stdout of a command that must succeed. Raises CommandFailed, DeadlinePassed."""


class ThisMachine:
    """The shell of the machine and the user that halab itself runs as."""

    name = "machine"

    def run(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> Result:
        """Run a command; never raises for its exit status. Raises DeadlinePassed."""
        line = quote(command, *args)
        return run_here("sh", "-c", line, timeout=seconds(timeout), input=input, where=self.name)

    def check_output(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> str:
        """Return stdout of a command that must succeed. Raises CommandFailed, DeadlinePassed."""
        return self.run(command, *args, timeout=timeout, input=input).check()
