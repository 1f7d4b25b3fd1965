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
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, suppress
from itertools import cycle

import click
import pexpect
from pexpect.fdpexpect import fdspawn

from halab.access import terminal
from halab.core.command import Result, quote
from halab.core.errors import DeadlinePassed, Unreachable, UsageError
from halab.core.settings import CONSOLE_PASSWORD
from halab.core.timeouts import seconds

STATUS_COMMAND = "halab status"
#: After so many unanswered polls of 1 s each, we interrupt a program that somebody left running.
#: If we sent Ctrl-C sooner, it could still hit virsh itself.
SILENT_POLLS = 3
#: virsh discards what is typed before it has prepared its terminal (tcsetattr(3), TCSAFLUSH). It
#: prints nothing when it is ready, so we type after these seconds.
VIRSH_STARTUP_SECONDS = 0.05
#: Ctrl-C, as a terminal sends it (termios(3), VINTR).
INTERRUPT = "\x03"
#: Keys that lead back to the shell. Ctrl-Z suspends what ignores Ctrl-C: vi wants Escape before it,
#: and nano Ctrl-T.
_ESCAPE_KEYS = (INTERRUPT, "\x1b\x1a", "\x14\x1a")
#: Ctrl-D: the end of the input, for a program that asks on the terminal (termios(3), VEOF).
_END_OF_INPUT = "\x04"
#: What does not come from the node: the rest of virsh's greeting, and the echo of our own keys
#: (termios(3), ECHOCTL).
_LOCAL_NOISE = re.compile(r"\A is \^\].*|\^[CTZ\[]|[\x03\x14\x1a]|\x1b(?!\[)")


def build_command(uri: str, name: str) -> list[str]:
    """Return the command line that joins a domain's console to its stdin and stdout."""
    return [sys.executable, "-I", terminal.__file__, "virsh", "-c", uri, "console", name]


class Console:
    """A root shell on a node's console (`halab.core.shell.Shell`); a context manager.

    `connection` is a context manager for a socket that leads to the program from `build_command`.
    Entering the console raises Unreachable if the node does not answer, and that error ends with
    the text from `diagnose`.
    """

    def __init__(
        self,
        name: str,
        connection: AbstractContextManager[socket.socket],
        diagnose: Callable[[], str] = lambda: "",
    ) -> None:
        self.name, self.connection, self._diagnose = name, connection, diagnose
        self._spawned: fdspawn | None = None
        self._cleanup = ExitStack()
        self._has_plain_shell = False

    def __enter__(self) -> Console:
        link = self._cleanup.enter_context(self.connection)
        self._spawned = fdspawn(
            link, timeout=seconds("boot"), encoding="utf-8", codec_errors="replace"
        )
        try:
            self._login()
        except pexpect.TIMEOUT, pexpect.EOF:
            last_output = (
                _LOCAL_NOISE.sub("", self._spawned.before or "").strip()[-400:] or "silence"
            )
            self.__exit__()
            message = f"{self.name} does not answer on its console: {last_output}{self._diagnose()}"
            raise Unreachable(message, fix=STATUS_COMMAND) from None
        except BaseException:  # such as an interrupt: a console serves one user at a time
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        """Leave a normal login shell behind for the next person, and close the connection."""
        with self._cleanup, suppress(OSError, pexpect.TIMEOUT, pexpect.EOF):
            pty, self._spawned = self._spawned, None
            # Our plain shell has no echo and a dumb terminal, which a person could not work with.
            # The quotes in le''ft keep the echo of the command from matching its output.
            if pty and self._has_plain_shell:
                self._has_plain_shell = False
                pty.sendline("stty echo cols 80; echo le''ft; TERM=vt220 exec bash --login")
                pty.expect("left\r?\n", timeout=seconds(1))

    @property
    def _pty(self) -> fdspawn:
        if self._spawned is None:
            message = f"the console of {self.name} is not open"
            raise UsageError(message, fix="use `with node.console() as console:`")
        return self._spawned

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
        # A random mark frames the output. We type it in two halves, so its echo does not match.
        halves = f"{mark[:4]} {mark[4:]}"
        typed = _attach_input(line, input)
        pty.sendline(f"printf '%s%s\\n' {halves}; {typed}; printf '%s%s=%s\\n' {halves} $?")
        try:
            pty.expect(f"{mark}\r?\n", timeout=limit)
            self._await_end(f"{mark}=([0-9]+)\r?\n", limit)
        except KeyboardInterrupt:
            self._interrupt()  # the command would occupy the console for the next user
            raise
        except pexpect.TIMEOUT:
            self._interrupt()
            raise DeadlinePassed.for_command(f"{self.name} console", line, limit) from None
        except pexpect.EOF:
            self._has_plain_shell = False
            message = f"the console of {self.name} closed while `{line}` was running"
            raise Unreachable(message, fix=STATUS_COMMAND) from None
        text = click.unstyle(pty.before or "").replace("\r", "")
        assert isinstance(pty.match, re.Match)
        return Result(f"{self.name} console", line, int(pty.match[1]), text, "")

    def _await_end(self, end: str, limit: float) -> None:
        """Wait for the pattern `end`, and send Ctrl-D to any prompt. Raises as pexpect does."""
        deadline = time.monotonic() + limit
        # `expect` returns the index of what it has found, so 0 means the end.
        while self._pty.expect([end, pexpect.TIMEOUT], timeout=min(1, limit)) != 0:
            if time.monotonic() >= deadline:
                raise pexpect.TIMEOUT("no end")
            if (self._pty.before or "").endswith(" login: "):
                raise pexpect.EOF("the shell has ended")
            self._pty.send(_END_OF_INPUT)

    def _interrupt(self) -> None:
        """End the running command, or suspend it.

        Ctrl-C misses a command that the shell is just starting, so it is sent up to three times.
        """
        for keys in (INTERRUPT, INTERRUPT, *_ESCAPE_KEYS):
            self._pty.send(keys)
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
        self._has_plain_shell = False
        self._pty.sendline(command)
        try:
            self._pty.expect(pexpect.EOF if closes else "login: ", timeout=seconds("boot"))
        except pexpect.TIMEOUT:
            message = f"{self.name}: `{command}` did not end the console"
            raise DeadlinePassed(message, fix=STATUS_COMMAND) from None

    def _login(self) -> None:
        """Log in as root unless a shell is already there, and replace that shell by a plain one.

        Raises pexpect.TIMEOUT, pexpect.EOF.
        """
        pty, deadline = self._pty, time.monotonic() + seconds("boot")
        pty.expect("Escape character")
        pty.expect(pexpect.TIMEOUT, timeout=VIRSH_STARTUP_SECONDS)
        silent_polls, escape_keys = 0, cycle(_ESCAPE_KEYS)
        while not self._has_plain_shell:
            if time.monotonic() > deadline:
                raise pexpect.TIMEOUT("no prompt")
            pty.sendline("")
            match_index = pty.expect(
                [r"login: ", r"[Pp]assword: ", r"[#] $", pexpect.TIMEOUT], timeout=1
            )
            shown = ("login", "password", "prompt", "nothing")[match_index]
            if shown == "login":
                pty.sendline("root")
                pty.expect(r"[Pp]assword: ")
                pty.sendline(CONSOLE_PASSWORD)
                pty.expect(r"[#] $")
            silent_polls = silent_polls + 1 if shown == "nothing" else 0
            if shown in ("login", "prompt"):
                self._has_plain_shell = self._start_plain_shell()
            # A prompt may also be that of a program, such as crm.
            if not self._has_plain_shell and (silent_polls == SILENT_POLLS or shown == "prompt"):
                pty.send(next(escape_keys))
                silent_polls = 0

    def _start_plain_shell(self) -> bool:
        """Replace the shell by a plain one, and return False if no shell answers.

        Nothing that we type may reach root's history. The old shell saves its own at `exec`, so it
        forgets this line first, and the plain one saves none.
        """
        # Without line editing, a tab in a here-document is a tab.
        plain = "env TERM=dumb LC_ALL=C.UTF-8 bash --norc --noprofile --noediting"
        self._pty.sendline(f"history -d -1; exec {plain}")
        self._pty.sendline(
            "unset HISTFILE; stty -echo cols 200; PS1='# ' PS2='' IGNOREEOF=9999; echo re''ady"
        )
        # `expect` returns the index of what it has found, so 0 means that the shell is ready.
        return not self._pty.expect(["ready\r?\n", pexpect.TIMEOUT], timeout=seconds(5))


def _attach_input(line: str, input: bytes | None) -> str:
    """Return a compound shell command that runs `line` with that input.

    The input is a here-document in base64: a terminal takes no line of more than 4095 bytes, and
    acts on control characters (termios(3)).
    """
    if input is None:
        return f"{{ {line}\n}}"
    document = base64.encodebytes(input).decode()
    return f"base64 -d <<'EOF' | {{\n{document}EOF\n{line}\n}}"
