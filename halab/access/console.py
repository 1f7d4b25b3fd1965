"""A node's console: what a person does with `virsh console`, before there is a network.

A login and a shell on the domain's pty, driven by pexpect. It is slower than SSH and serves one
user at a time, and it works when nothing else does. `virsh console` runs on the machine's side of
the lab host; a socket leads to its terminal.
"""

import base64
import re
import secrets
import socket
import sys
import time
from contextlib import AbstractContextManager, ExitStack, suppress

import pexpect
from pexpect.fdpexpect import fdspawn

from halab.access import terminal
from halab.core.command import Result, quote
from halab.core.errors import DeadlinePassed, Unreachable, UsageError
from halab.core.settings import CONSOLE_PASSWORD
from halab.core.timeouts import seconds

STATUS = "halab status"
#: Polls without an answer, of 1 s each, before we interrupt a program that somebody left running.
#: (Earlier, virsh may still take Ctrl-C for its own.)
SILENT_POLLS = 3
#: virsh discards what is typed before it has prepared its terminal (tcsetattr(3), TCSAFLUSH). It
#: prints nothing when it is ready, so we type after these seconds.
PREPARING = 0.05
#: Ctrl-C, as a terminal sends it (termios(3), VINTR).
INTERRUPT = "\x03"


def program(uri: str, name: str) -> list[str]:
    """The program that opens a domain's console; its stdin and stdout are the console's."""
    return [sys.executable, "-I", terminal.__file__, "virsh", "-c", uri, "console", name]


class Console:
    """A root shell on a node's console (`halab.core.shell.Shell`); a context manager.

    Entering `connection` gives a socket that leads to `program`. Entering the console raises
    Unreachable when it does not answer.
    """

    def __init__(self, name: str, connection: AbstractContextManager[socket.socket]) -> None:
        self.name, self.connection = name, connection
        self._open: fdspawn | None = None
        self._link = ExitStack()

    def __enter__(self) -> "Console":
        link = self._link.enter_context(self.connection)
        self._open = fdspawn(
            link, timeout=seconds("boot"), encoding="utf-8", codec_errors="replace"
        )
        try:
            self._login()
        except (pexpect.TIMEOUT, pexpect.EOF):
            shown = (self._open.before or "").strip()[-400:] or "silence"
            self.__exit__()
            message = f"{self.name} does not answer on its console: {shown}"
            raise Unreachable(message, fix=STATUS) from None
        except BaseException:  # such as an interrupt: a console serves one user at a time
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._open = None
        self._link.close()

    @property
    def _pty(self) -> fdspawn:
        if self._open is None:
            message = f"the console of {self.name} is not open"
            raise UsageError(message, fix="use `with node.console() as console:`")
        return self._open

    def run(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> Result:
        """Type a command and wait for its end.

        stdout and stderr arrive as one stream, as on a screen. `timeout` is in seconds, times
        HALAB_TIMEOUT_SCALE. Raises DeadlinePassed, after which the command has been interrupted;
        Unreachable when the console closes.
        """
        pty, line, limit = self._pty, quote(command, *args), seconds(timeout)
        mark = secrets.token_hex(4)
        # The mark is typed in two halves, so that its echo is not mistaken for the answer.
        halves = f"{mark[:4]} {mark[4:]}"
        typed = _with_input(line, input)
        pty.sendline(f"printf '%s%s\\n' {halves}; {typed}; printf '%s%s=%s\\n' {halves} $?")
        try:
            pty.expect(f"{mark}\r?\n", timeout=limit)
            pty.expect(f"{mark}=([0-9]+)\r?\n", timeout=limit)
        except KeyboardInterrupt:
            self._interrupt()  # the command would occupy the console for the next user
            raise
        except pexpect.TIMEOUT:
            self._interrupt()
            message = f"{self.name} console: `{line}` did not end within {limit:g} s"
            raise DeadlinePassed(message) from None
        except pexpect.EOF:
            message = f"the console of {self.name} closed while `{line}` was running"
            raise Unreachable(message, fix=STATUS) from None
        text = re.sub(r"\x1b\[[?0-9;]*[a-zA-Z]", "", pty.before or "").replace("\r", "")
        assert isinstance(pty.match, re.Match)
        return Result(f"{self.name} console", line, int(pty.match[1]), text, "")

    def _interrupt(self) -> None:
        """End the running command with Ctrl-C.

        The signal misses a command that the shell is just starting. So it is sent again, three
        times at most, until the shell answers.
        """
        for _ in range(3):
            self._pty.send(INTERRUPT)
            mark = secrets.token_hex(4)
            self._pty.sendline(f"printf '%s%s\\n' {mark[:4]} {mark[4:]}")
            with suppress(pexpect.TIMEOUT):
                self._pty.expect([f"{mark}\r?\n", pexpect.EOF], timeout=seconds(1))
                return

    def check_output(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> str:
        """Like `run`, but return the output. Raises CommandFailed when the exit status is not 0."""
        return self.run(command, *args, timeout=timeout, input=input).check()

    def leave(self, command: str, *, closes: bool = True) -> None:
        """Type a command that ends this shell, as `systemctl reboot` does.

        Then read until the console closes or, without `closes`, until it asks for a login again. A
        machine that shuts down waits until its console has taken its messages, so we must read
        them. Raises DeadlinePassed.
        """
        self._pty.sendline(command)
        try:
            self._pty.expect(pexpect.EOF if closes else "login: ", timeout=seconds("boot"))
        except pexpect.TIMEOUT:
            message = f"{self.name}: `{command}` did not end the console"
            raise DeadlinePassed(message, fix=STATUS) from None

    def _login(self) -> None:
        """Log in as root unless a shell is already there, and replace that shell by a plain one.

        Raises pexpect.TIMEOUT, pexpect.EOF.
        """
        pty, deadline = self._pty, time.monotonic() + seconds("boot")
        pty.expect("Escape character")
        pty.expect(pexpect.TIMEOUT, timeout=PREPARING)
        silent = 0
        while True:
            if time.monotonic() > deadline:
                raise pexpect.TIMEOUT("no prompt")
            pty.sendline("")
            number = pty.expect(
                [r"login: ", r"[Pp]assword: ", r"[#] $", pexpect.TIMEOUT], timeout=1
            )
            shown = ("login", "password", "prompt", "nothing")[number]
            if shown == "login":
                pty.sendline("root")
                pty.expect(r"[Pp]assword: ")
                pty.sendline(CONSOLE_PASSWORD)
                pty.expect(r"[#] $")
            if shown in ("login", "prompt"):
                break
            silent = silent + 1 if shown == "nothing" else 0
            if silent == SILENT_POLLS:
                pty.send(INTERRUPT)
                silent = 0
        # Without line editing, a tab in a here-document is a tab.
        pty.sendline("exec env TERM=dumb LC_ALL=C.UTF-8 bash --norc --noprofile --noediting")
        pty.sendline("stty -echo cols 200; PS1='# '; PS2=''; printf 're%s\\n' ady")
        pty.expect("ready\r?\n")


def _with_input(line: str, input: bytes | None) -> str:
    """A compound command that runs `line` with that input.

    The input is a here-document in base64: a terminal takes no line of more than 4095 bytes, and
    acts on control characters (termios(3)).
    """
    if input is None:
        return f"{{ {line}\n}}"
    document = base64.encodebytes(input).decode()
    return f"base64 -d <<'EOF' | {{\n{document}EOF\n{line}\n}}"
