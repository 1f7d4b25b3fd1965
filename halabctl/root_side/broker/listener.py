"""The broker's end of the connections that `halab.host.broker` describes."""

import os
import socket
import socketserver
import struct
import subprocess
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pydantic import ValidationError, validate_call

from halab.core.error_data import ErrorData
from halab.core.errors import HalabError, LabError, UsageError, make_unknown_name_error
from halab.core.validation import describe_first_problem
from halab.host.broker import Answer, Request
from halab.host.user_ids import STUDENTS

#: The longest request, in bytes. The longest argument is a fence key: 4096 bytes, in base64.
MAX_REQUEST_BYTES = 32 * 1024
#: Seconds in which a client must have sent its request, and then have taken its answer.
CLIENT_TIMEOUT = 10.0
#: Connections that are served at the same time. Others wait in the socket's queue.
CONNECTIONS = 64


@dataclass(frozen=True)
class Program:
    """A program that talks with the client: the connection is its stdin and stdout.

    It must end when its stdin does, so that it does not outlive the client.
    """

    argv: list[str]


class Broker(socketserver.ThreadingUnixStreamServer):
    """The machine's side: a socket that only root and the user `uid` can use.

    `verbs` are the functions that it offers, by name.
    """

    daemon_threads = True
    request_queue_size = most_connections = CONNECTIONS

    def __init__(self, path: Path, uid: int, verbs: Mapping[str, Callable[..., object]]) -> None:
        self.verbs = {name: validate_call(function) for name, function in verbs.items()}
        self.peers = {0, uid}
        self._free_slots = threading.Semaphore(self.most_connections)
        self._path, self._uid = path, uid
        path.unlink(missing_ok=True)
        super().__init__(str(path), _Connection)

    def server_activate(self) -> None:
        """Give the socket its mode and owner, and listen last: from then on it counts as ready."""
        self._path.chmod(0o600)
        os.chown(self._path, self._uid, -1)
        super().server_activate()

    def verify_request(self, request: Any, client_address: Any) -> bool:
        """Answer only the users in `peers`.

        The notebooks of all labs run as one user, but those of other labs have no pid here.
        """
        pid, uid = read_peer_credentials(request)
        return uid in self.peers and (pid != 0 or uid != STUDENTS.outside)

    def process_request(self, request: Any, client_address: Any) -> None:
        """Serve a connection in a thread of its own, once there is room for one more."""
        self._free_slots.acquire()
        try:
            super().process_request(request, client_address)
        except BaseException:  # no thread could start
            self._free_slots.release()
            raise

    def process_request_thread(self, request: Any, client_address: Any) -> None:
        """Serve a connection to its end."""
        try:
            super().process_request_thread(request, client_address)
        finally:
            self._free_slots.release()

    def call(self, line: bytes) -> object:
        """Do what a request asks for, and return the verb's result.

        Raises UsageError for a request that is malformed or refused, and what the verb raises.
        """
        try:
            request = Request.model_validate_json(line)
            if request.verb not in self.verbs:
                raise make_unknown_name_error("verb", request.verb, self.verbs)
            return self.verbs[request.verb](**request.arguments)
        except ValidationError as error:
            raise UsageError(
                f"the broker refused a request: {describe_first_problem(error)}"
            ) from None


class _Connection(socketserver.BaseRequestHandler):
    """One client: a request, its answer, and perhaps a program."""

    server: Broker
    request: socket.socket

    def handle(self) -> None:
        """Answer one request. A client that is gone, or takes nothing, is left alone."""
        result: object = None
        answer = Answer()
        try:
            result = self.server.call(read_line(self.request))
            if not isinstance(result, Program):
                answer = Answer(result=result)
        except HalabError as error:
            answer = Answer(problem=ErrorData.from_error(error))
        except Exception:
            traceback.print_exc()
            failed = LabError("the broker failed", fix="read logs/broker.log in the lab's folder")
            answer = Answer(problem=ErrorData.from_error(failed))
        with suppress(OSError):
            self.request.settimeout(CLIENT_TIMEOUT)
            self.request.sendall(answer.model_dump_json().encode() + b"\n")
            if isinstance(result, Program):
                self.request.settimeout(None)
                subprocess.run(
                    result.argv,
                    stdin=self.request.fileno(),
                    stdout=self.request.fileno(),
                    start_new_session=True,
                    check=False,
                )


def read_peer_credentials(link: socket.socket) -> tuple[int, int]:
    """Return the pid and the uid of whoever is at the other end (unix(7), SO_PEERCRED).

    The pid is 0 when that process is invisible here.
    """
    pid, uid, _ = struct.unpack("3i", link.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
    return pid, uid


def read_line(link: socket.socket) -> bytes:
    """Read a request. Raises UsageError when it is too long, too slow or incomplete."""
    deadline = time.monotonic() + CLIENT_TIMEOUT
    line = b""
    while b"\n" not in line:
        if len(line) > MAX_REQUEST_BYTES:
            raise UsageError(f"the broker refused a request of more than {MAX_REQUEST_BYTES} bytes")
        try:
            link.settimeout(max(deadline - time.monotonic(), 0.001))
            part = link.recv(MAX_REQUEST_BYTES + 1 - len(line))
        except TimeoutError:
            raise UsageError(f"no whole request came within {CLIENT_TIMEOUT:g} s") from None
        if not part:
            raise UsageError("the request ended before its line did")
        line += part
    return line
