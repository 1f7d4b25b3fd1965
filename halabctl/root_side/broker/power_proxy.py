"""A proxy for libvirt that lets the fence daemon only read states, and power nodes off and on.

    python -m halabctl.root_side.broker.power_proxy SOCKET UID URI UUID…

It runs as root in the lab host.

Without polkit, libvirt has no such permission: whoever may write to its socket may do everything.
So the fence daemon has no access to that socket. It has access to the proxy's, which belongs to its
user. The proxy reads every call and forwards the harmless ones to libvirtd; libvirtd's answers pass
unchanged.

A call is a length, a header and XDR arguments (libvirt's documentation, "RPC infrastructure"). The
numbers are those of libvirt's src/remote/remote_protocol.x, which never change.
"""

import os
import signal
import socket
import socketserver
import struct
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import NamedTuple
from uuid import UUID

import libvirt
import psutil

LIBVIRTD = "/run/libvirt/libvirt-sock"
#: Values in a header: libvirt's main program, its version, and the keepalive program.
PROGRAM, VERSION, KEEPALIVE = 0x20008086, 1, 0x6B656570
#: The kinds of messages.
CALL, REPLY, NOTICE = 0, 1, 2
#: The status of a reply to a call that failed.
ERROR = 1
#: The procedure that opens a connection to a URI.
OPEN = 1
#: Procedures about the connection; they name no domain.
CONNECTION = {
    2: "close",
    3: "get type",
    60: "supports feature",
    66: "auth list",
    110: "get URI",
    360: "register close callback",
    361: "unregister close callback",
}
#: Procedures that read names and states, of all domains: fence_virtd stops its list at the first
#: domain that it may not read. It shows its callers only the domains of their group.
LISTS = {
    51: "number of domains",
    273: "list all domains",
    16: "info",
    212: "state",
    23: "look up by name",
    24: "look up by UUID",
}
#: Procedures on one domain, which comes first among the arguments: name, UUID, id.
POWER = {9: "create", 12: "destroy", 14: "XML", 196: "create with flags", 234: "destroy with flags"}
DESTROY = (12, 234)  # the two procedures that cut the power
#: Seconds from libvirt's SIGTERM to its SIGKILL, when it destroys a container.
_GRACE = 1.6
#: libvirt's "operation denied", from its access control, of level error (libvirt/virterror.h).
REFUSED = (libvirt.VIR_ERR_OPERATION_DENIED, libvirt.VIR_FROM_ACCESS, libvirt.VIR_ERR_ERROR)
#: The longest message of the protocol, in bytes.
MAX_MESSAGE_BYTES = 32 * 1024 * 1024


class Message(NamedTuple):
    """A message of libvirt's protocol: the header's fields, and the arguments or results in XDR."""

    program: int
    version: int
    procedure: int
    kind: int
    serial: int
    status: int
    body: bytes

    @classmethod
    def parse(cls, data: bytes) -> Message:
        """Parse the bytes that follow a message's length. Raises struct.error."""
        return cls._make([*struct.unpack(">IIiiIi", data[:24]), data[24:]])

    @property
    def is_call(self) -> bool:
        """True for a plain call of libvirt's main program: no stream, and no descriptors."""
        return (self.program, self.version, self.kind) == (PROGRAM, VERSION, CALL)


def is_allowed(message: Message, uri: str, uuids: set[UUID]) -> bool:
    """Tell whether a message may pass to libvirtd. `uri` and `uuids` are the lab's."""
    if (message.program, message.version, message.kind) == (KEEPALIVE, VERSION, NOTICE):
        return True
    if not message.is_call:
        return False
    try:
        return _is_call_allowed(message.procedure, message.body, uri, uuids)
    except struct.error, ValueError, IndexError:
        return False


def _is_call_allowed(procedure: int, body: bytes, uri: str, uuids: set[UUID]) -> bool:
    if procedure in CONNECTION or procedure in LISTS:
        return True
    if procedure == OPEN:
        has_uri, rest = struct.unpack(">I", body[:4])[0], body[4:]
        return bool(has_uri) and _parse_string(rest)[0] == uri.encode()
    return procedure in POWER and parse_domain_uuid(body) in uuids


def parse_domain_uuid(body: bytes) -> UUID:
    """Return the UUID of the domain in the first argument. Raises struct.error, ValueError."""
    _, rest = _parse_string(body)
    return UUID(bytes=rest[:16])


def _parse_string(data: bytes) -> tuple[bytes, bytes]:
    """Return the XDR string (RFC 4506, 4.11) at the start, and the bytes that follow it."""
    (length,) = struct.unpack(">I", data[:4])
    return data[4 : 4 + length], data[4 + (length + 3) // 4 * 4 :]


def freeze(uri: str, uuid: UUID) -> psutil.Process | None:
    """Stop every process of a container, before libvirt destroys it. Return its controller.

    libvirt's LXC driver sends SIGTERM to all processes, and SIGKILL 1.6 s later
    (src/util/vircgroup.c, "painfully"). A power cut sends no signal: pacemaker would announce that
    its node shuts down, and after the fencing the DC would shut the node down again. A stopped
    process takes SIGKILL only (signal(7)).
    """
    with (
        closing(libvirt.open(uri)) as connection,
        suppress(libvirt.libvirtError, psutil.NoSuchProcess),
    ):
        pid = connection.lookupByUUID(uuid.bytes).ID()
        if pid < 0:  # it is off
            return None
        controller = psutil.Process(pid)
        for _ in range(2):  # the second time for processes that started meanwhile
            for process in controller.children(recursive=True):
                with suppress(psutil.NoSuchProcess):
                    process.send_signal(signal.SIGSTOP)
        return controller
    return None


@contextmanager
def _power_cut(uri: str, uuid: UUID) -> Iterator[None]:
    """Freeze a container for a block that asks libvirt to destroy it. Then kill it at once.

    The kill must wait until libvirt has begun, because libvirt refuses to destroy a container that
    has ended. Its SIGTERM ends the controller, which is not frozen. If we miss that, libvirt kills.
    """
    controller = freeze(uri, uuid)
    first_processes = []
    with suppress(psutil.NoSuchProcess):
        first_processes = controller.children() if controller else []
    yield
    with suppress(psutil.NoSuchProcess, psutil.TimeoutExpired):
        if controller:
            controller.wait(_GRACE)
        for process in first_processes:  # all others end with the first process (pid_namespaces(7))
            process.kill()


def build_refusal(message: Message) -> bytes:
    """Return a reply that the client reads as libvirt's own "operation denied"."""
    text = (
        "halabctl.root_side.broker.power_proxy: refused; a fence device may read states,"
        " and power this lab's nodes off and on"
    )
    return build_failure(message, REFUSED, text)


def build_failure(message: Message, error: tuple[int, int, int], why: str) -> bytes:
    """Return the reply to a failed call (struct remote_error). `error` is (code, domain, level)."""
    text = why.encode()
    explanation = struct.pack(">I", len(text)) + text + b"\0" * (-len(text) % 4)
    code, domain, level = error
    body = struct.pack(">iiI", code, domain, 1) + explanation
    body += struct.pack(">iIIIIiiI", level, 0, 0, 0, 0, 0, 0, 0)
    return build_reply(message, ERROR, body)


def build_reply(message: Message, status: int = 0, body: bytes = b"") -> bytes:
    """Return the reply to a call; by default a success without results."""
    header = struct.pack(
        ">IIiiIi",
        message.program,
        message.version,
        message.procedure,
        REPLY,
        message.serial,
        status,
    )
    return add_length(header + body)


def add_length(data: bytes) -> bytes:
    """Return a message with its length in front."""
    return struct.pack(">I", len(data) + 4) + data


def read_messages(
    read: Callable[[int], bytes], longest: int = MAX_MESSAGE_BYTES
) -> Iterator[bytes]:
    """Yield each message without its length, until the stream ends or is malformed."""
    while True:
        head = read(4)
        if len(head) < 4:
            return
        length = struct.unpack(">I", head)[0] - 4
        if not 24 <= length <= longest:
            return
        data = read(length)
        if len(data) < length:
            return
        yield data


class Handler(socketserver.StreamRequestHandler):
    """One client and its connection to libvirtd."""

    server: PowerProxy

    def handle(self) -> None:
        """Forward the allowed calls and refuse the others, until the client hangs up."""
        with socket.socket(socket.AF_UNIX) as libvirtd:
            libvirtd.connect(LIBVIRTD)
            write_lock = threading.Lock()
            threading.Thread(
                target=self._forward_replies, args=(libvirtd, write_lock), daemon=True
            ).start()
            for data in read_messages(self.rfile.read):
                message = Message.parse(data)
                if is_allowed(message, self.server.uri, self.server.uuids):
                    uri = self.server.uri
                    destroys_container = message.procedure in DESTROY and uri.startswith("lxc")
                    with (
                        _power_cut(uri, parse_domain_uuid(message.body))
                        if destroys_container
                        else nullcontext()
                    ):
                        libvirtd.sendall(add_length(data))
                else:
                    procedure, program = message.procedure, message.program
                    print(f"refused: procedure {procedure} of program {program:#x}", flush=True)
                    with write_lock:
                        self.wfile.write(build_refusal(message))
            libvirtd.shutdown(socket.SHUT_RDWR)

    def _forward_replies(self, libvirtd: socket.socket, write_lock: threading.Lock) -> None:
        """Forward libvirtd's answers to the client."""
        try:
            for data in read_messages(libvirtd.makefile("rb").read):
                with write_lock:
                    self.wfile.write(add_length(data))
        finally:
            self.connection.shutdown(socket.SHUT_RDWR)


class PowerProxy(socketserver.ThreadingUnixStreamServer):
    """The proxy's socket; `uri` is the lab's libvirt, `uuids` are its domains."""

    daemon_threads = True
    uri: str
    uuids: set[UUID]


def main() -> None:
    """Serve until killed."""
    path, uid, uri, *uuids = sys.argv[1:]
    os.umask(0o177)
    # The fence daemon starts as soon as the socket has its name, so the name comes last.
    starting = Path(f"{path}.new")
    starting.unlink(missing_ok=True)
    with PowerProxy(str(starting), Handler) as proxy:
        proxy.uri, proxy.uuids = uri, {UUID(text) for text in uuids}
        os.chown(starting, int(uid), int(uid))
        starting.rename(path)
        proxy.serve_forever()


if __name__ == "__main__":
    main()
