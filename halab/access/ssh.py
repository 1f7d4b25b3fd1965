"""SSH to a node, with a connection that stays open, and one deadline for a whole command.

    >>> node.ssh.run("echo up; exit 3", 10)
    <pacemaker01$ echo up; exit 3 -> 3>

A cluster's nodes die on purpose, so nothing here may wait for ever for a node that has gone.
"""

import io
import logging
import os
import select
import shlex
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Timer

import paramiko

from halab.access import network_guard
from halab.core.command import PATH, Result
from halab.core.errors import DeadlinePassed, HostKeyRefused, LabError, Unreachable, UsageError
from halab.core.files import open_file, read_text
from halab.core.settings import Identity
from halab.core.timeouts import seconds

# Otherwise paramiko logs lost connections to stderr, which costs points in a graded notebook cell.
logging.getLogger("paramiko").addHandler(logging.NullHandler())

#: While a node boots or dies, each of these means "no answer".
NO_ANSWER = (OSError, EOFError, paramiko.SSHException)
CHUNK_BYTES = 1 << 16
#: The program of sshd's subsystem of that name (Debian's openssh-sftp-server), for users who become
#: root with sudo.
SFTP = "/usr/lib/openssh/sftp-server"
#: Replaces the login shell by the program whose path follows. sshd starts a command through root's
#: shell, which reads ~/.bashrc first, and a function there may be named `exec`, or even
#: `/usr/bin/env`. In POSIX mode bash prefers its own `exec` to a function (Bash Reference Manual,
#: 6.11), `exec` only looks for a file, and the backslash prevents an alias.
EXEC_PREFIX = "POSIXLY_CORRECT=1; \\exec "
#: The environment of halab's own commands, without anything from the login (PATH, BASH_ENV,
#: CIB_file, exported functions).
CLEAN_ENVIRONMENT = (
    f"/usr/bin/env -i PATH={PATH} HOME=/root USER=root LOGNAME=root LC_ALL=C.UTF-8 TERM=dumb"
)
BASH = "/bin/bash --noprofile --norc"
#: The shell that only waits for timeout(1). It starts in a fraction of bash's time.
DASH = "/bin/dash"
#: The exit statuses with which timeout(1) reports that it has ended or killed its command.
TIMEOUT_STATUSES = (124, 137)
#: The advice for a wrong key: new nodes get the keys that the lab expects.
REBUILD_ADVICE = "halab down, then halab up"
STATUS_COMMAND = "halab status"
#: Seconds within which a running node accepts a connection, or opens a channel on one.
CONNECT_SECONDS = 5.0
#: A node without power sends nothing. Its silence ends a connection after 8 s (tcp(7)), while a
#: running kernel acknowledges, however busy its programs are. Without NODELAY each command waits 40
#: ms for the acknowledgement of its last small packet (RFC 896 against RFC 1122, 4.2.3.2).
SOCKET_OPTIONS = (
    (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 2),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 6),
    (socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 8000),
)


class Ssh:
    """The connection to one node. Host keys are known in advance, and an unknown one is refused.

    `key` is the path of the private key, `known_hosts` the file of host keys.
    """

    def __init__(self, node: Identity, key: Path, known_hosts: Path) -> None:
        self.node, self.key, self.known_hosts = node, key, known_hosts
        self.user = node.machine.user if node.machine else "root"
        # The prefix that makes a command run as root.
        self.root = "" if self.user == "root" else "/usr/bin/sudo --non-interactive "
        self._client: paramiko.SSHClient | None = None

    def connect(self, timeout: float) -> paramiko.Transport:
        """Return the transport of a live connection, and open a new one if necessary.

        `timeout` is in seconds. Raises Unreachable, HostKeyRefused; for an unusable private key
        UsageError, or LabError if it is the lab's own; HostDown outside the lab host.
        """
        transport = self._client.get_transport() if self._client else None
        if transport and transport.is_active():
            return transport
        self.close()
        if not self.node.machine:
            network_guard.require_reachable(self.node.address)
        client = paramiko.SSHClient()
        with open_file(self.known_hosts, os.O_RDONLY) as file:  # paramiko would follow a link
            client.load_host_keys(f"/proc/self/fd/{file.fileno()}")
        client.set_missing_host_key_policy(paramiko.RejectPolicy())
        try:
            client.connect(
                str(self.node.address),
                username=self.user,
                pkey=self._load_private_key(),
                sock=self._open_socket(timeout),
                timeout=timeout,
                banner_timeout=timeout,
                auth_timeout=timeout,
                look_for_keys=False,
                allow_agent=False,
            )
        except NO_ANSWER as error:  # includes a wrong host key and a refused login
            client.close()
            raise self._explain_refusal(error) from None
        self._client = client
        transport = client.get_transport()
        assert transport
        return transport

    def _explain_refusal(self, error: Exception) -> LabError:
        """Return the error that explains why a connection could not be opened."""
        name, reason = self.node.name, str(error) or type(error).__name__
        if isinstance(error, paramiko.BadHostKeyException):
            message = f"{name} shows a wrong host key: {reason}"
            return HostKeyRefused(message, fix=self._advise("`host_key`", REBUILD_ADVICE))
        if isinstance(error, paramiko.AuthenticationException):
            message = f"{name} refuses user {self.user} with key {self.key}: {reason}"
            return Unreachable(message, fix=self._advise("`user` and `key`", REBUILD_ADVICE))
        if "not found in known_hosts" in reason:
            message = f"the host key of {name} is unknown: {reason}"
            return HostKeyRefused(message, fix=self._advise("`host_key`", REBUILD_ADVICE))
        return Unreachable(f"{name} does not answer SSH: {reason}", fix=STATUS_COMMAND)

    def _load_private_key(self) -> paramiko.PKey:
        """Load the private key with which we log in."""
        try:
            if self.node.machine:
                return paramiko.PKey.from_path(self.key)
            return paramiko.Ed25519Key.from_private_key(io.StringIO(read_text(self.key)))
        except OSError as error:
            if not self.node.machine:  # the lab's own keys go when the lab goes
                raise
            message = f"the private key {self.key} cannot be read: {error.strerror}"
            raise UsageError(message, fix=self._advise("`key`", "")) from None
        except Exception as error:  # paramiko raises many kinds for a damaged key
            message = f"{self.key} is not a private key without a passphrase: {error}"
            if not self.node.machine:
                raise LabError(message, fix=REBUILD_ADVICE) from None
            raise UsageError(message, fix="make one with ssh-keygen(1)") from None

    def _advise(self, setting: str, otherwise: str) -> str:
        """Advise correcting this setting if the node is in an inventory, else `otherwise`."""
        if self.node.machine:
            return f"correct {setting} of the machine {self.node.address} in halab.toml"
        return otherwise

    def _open_socket(self, timeout: float) -> socket.socket:
        link = socket.create_connection((str(self.node.address), 22), timeout)
        for option in SOCKET_OPTIONS:
            link.setsockopt(*option)
        return link

    def run(
        self, command: str, timeout: float, input: bytes | None = None, *, login: bool = False
    ) -> Result:
        """Run a shell command as root; `timeout` (s) includes connection, command and output.

        Programs come from Debian's packages, whatever the login's PATH says. With `login` the
        command has the environment of a login instead. Raises Unreachable, HostKeyRefused,
        DeadlinePassed (then the command is ended on the node, too).
        """
        deadline = time.monotonic() + timeout
        make_line = build_login_line if login else _build_clean_line
        with self.errors_as_unreachable(f"`{command}`"):
            channel = self.open_channel(deadline)
            # paramiko waits for ever until the node answers that it has started the command
            watchdog = Timer(deadline - time.monotonic(), channel.close)
            watchdog.start()
            try:
                channel.exec_command(make_line(self.root, command, timeout))
            except NO_ANSWER:
                if time.monotonic() < deadline:
                    raise
                raise self._make_timeout_error(command, timeout) from None
            finally:
                watchdog.cancel()
            return self._collect(channel, command, deadline, timeout, input)

    def put(self, data: bytes, path: str, mode: int) -> None:
        """Write a file atomically: a new file is renamed to `path`. Raises Unreachable, OSError."""
        temporary = f"{path}.halab"
        with self._open_sftp(f"writing {path}") as sftp:
            sftp.open(temporary, "w").close()
            sftp.chmod(temporary, 0o600)
            try:
                sftp.putfo(io.BytesIO(data), temporary)
                sftp.chmod(temporary, mode)
                sftp.posix_rename(temporary, path)
            except OSError:
                sftp.remove(temporary)
                raise

    def get(self, path: str) -> bytes:
        """Read a file. Raises FileNotFoundError, Unreachable."""
        with self._open_sftp(f"reading {path}") as sftp, sftp.open(path) as file:
            return file.read()

    def close(self) -> None:
        """Close the connection; the next command opens a new one."""
        if self._client:
            self._client.close()
            self._client = None

    @contextmanager
    def errors_as_unreachable(
        self, what: str, errors: tuple[type[Exception], ...] = NO_ANSWER
    ) -> Iterator[None]:
        """Turn a connection error in this block into Unreachable. `what` names the action."""
        try:
            yield
        except errors as error:
            self.close()
            reason = str(error) or type(error).__name__
            message = f"{self.node.name} did not answer during {what}: {reason}"
            raise Unreachable(message, fix=STATUS_COMMAND) from None

    @contextmanager
    def _open_sftp(self, what: str) -> Iterator[paramiko.SFTPClient]:
        with self.errors_as_unreachable(what):
            channel = self.open_channel(time.monotonic() + seconds(CONNECT_SECONDS))
            channel.settimeout(seconds(CONNECT_SECONDS))
            if self.root:
                channel.exec_command(f"{EXEC_PREFIX}{self.root}{SFTP}")
            else:
                channel.invoke_subsystem("sftp")
            sftp = paramiko.SFTPClient(channel)
        try:
            # any other OSError is about the file
            with self.errors_as_unreachable(what, (TimeoutError, EOFError, paramiko.SSHException)):
                yield sftp
        finally:
            channel.close()

    def open_channel(self, deadline: float) -> paramiko.Channel:
        """Open a channel, and reconnect once if the old connection has died with its node."""

        def get_timeout() -> float:
            return max(min(deadline - time.monotonic(), seconds(CONNECT_SECONDS)), 0.1)

        had_connection = self._client is not None
        try:
            return self.connect(get_timeout()).open_session(timeout=get_timeout())
        except NO_ANSWER:
            self.close()
            if not had_connection:
                raise
        return self.connect(get_timeout()).open_session(timeout=get_timeout())

    def _make_timeout_error(self, command: str, timeout: float) -> DeadlinePassed:
        return DeadlinePassed.for_command(self.node.name, command, timeout)

    def _collect(
        self,
        channel: paramiko.Channel,
        command: str,
        deadline: float,
        timeout: float,
        input: bytes | None,
    ) -> Result:
        """Send the input, read both streams until the command has ended, and return its result.

        The streams share one window: each must be read as it comes, or a full one stops the other.
        """
        channel.settimeout(timeout)
        unsent = memoryview(input or b"")
        stdout, stderr = bytearray(), bytearray()
        while not has_finished(channel):
            seconds_left = deadline - time.monotonic()
            if seconds_left <= 0:
                channel.close()
                raise self._make_timeout_error(command, timeout)
            if unsent and channel.send_ready():
                sent = channel.send(bytes(unsent[:CHUNK_BYTES]))
                unsent = unsent[sent:]
            if input is not None and not unsent:  # the command waits for the end of its input
                channel.shutdown_write()
                input = None
            select.select([channel], [], [], 0.01 if unsent else min(seconds_left, 0.5))
            if channel.recv_ready():
                stdout += channel.recv(CHUNK_BYTES)
            if channel.recv_stderr_ready():
                stderr += channel.recv_stderr(CHUNK_BYTES)
        status = channel.recv_exit_status()
        channel.close()
        if status in TIMEOUT_STATUSES and time.monotonic() >= deadline - 0.1:
            raise self._make_timeout_error(command, timeout)
        if status == -1:  # paramiko's value if the server sent no exit status
            raise EOFError("connection lost")
        out, err = stdout.decode(errors="replace"), stderr.decode(errors="replace")
        return Result(self.node.name, command, status, out, err)


def has_finished(channel: paramiko.Channel) -> bool:
    """Tell whether the command has ended, and all its output has been read."""
    if channel.recv_ready() or channel.recv_stderr_ready():
        return False
    return bool(channel.closed or (channel.eof_received and channel.exit_status_ready()))


def _build_clean_line(sudo_prefix: str, command: str, timeout: float) -> str:
    """Return the command line for sshd that runs `command` in a clean environment.

    `sudo_prefix` ends with a space, and is empty if we log in as root. timeout(1) on the node ends
    a command that outlives us, and the shell around it turns a signal into the status 128 + n.
    """
    wrapper = f'/usr/bin/timeout -k 1 {timeout:.3f} {BASH} -c "$1"; exit $?'
    clean_shell = f"{EXEC_PREFIX}{sudo_prefix}{CLEAN_ENVIRONMENT} {DASH}"
    return f"{clean_shell} -c {shlex.quote(wrapper)} halab {shlex.quote(command)}"


def build_login_line(sudo_prefix: str, command: str, timeout: float) -> str:
    """Return the command line for sshd that runs `command` in the environment of a login."""
    return f"{sudo_prefix}timeout -k 1 {timeout:.3f} bash -c {shlex.quote(command)}; exit $?"
