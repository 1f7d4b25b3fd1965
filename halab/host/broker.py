"""The broker: it lets the student's side of a lab host request actions on the machine's side.

A client connects, sends one request and reads one answer. Both are a line of JSON:

    {"verb": "start", "arguments": {"node": "pacemaker01"}}
    {"result": null, "problem": null}

A verb is a function on the machine's side. Its annotated parameters say what a client may ask for,
and pydantic checks the arguments before the function runs. No verb may take a command, a path or
XML. A verb that returns a `Program` gives the rest of the connection to it.
"""

import json
import os
import socket
import socketserver
import struct
import subprocess
import threading
import time
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import IO, Any

from pydantic import BaseModel, ConfigDict, JsonValue, TypeAdapter, ValidationError, validate_call

from halab.core import _steps, answers
from halab.core.errors import DeadlinePassed, HalabError, HostDown, LabError, UsageError, unknown
from halab.core.problem import Problem
from halab.core.timeouts import seconds
from halab.core.validation import first_problem
from halab.host.idmap import STUDENTS

#: The longest request, in bytes. The longest argument is a fence key: 4096 bytes, in base64.
LONGEST = 32 * 1024
#: Seconds in which a client must have sent its request, and then have taken its answer.
PATIENCE = 10.0
#: Connections that are served at the same time. Others wait in the socket's queue.
CONNECTIONS = 64
#: Seconds that a client waits for an answer, times HALAB_TIMEOUT_SCALE: longer than any verb takes.
#: Each verb has limits of its own; copying the disks of virtual machines takes longest.
ANSWER = 700


class Message(BaseModel):
    """A line on the connection; unknown fields are refused."""

    model_config = ConfigDict(extra="forbid", frozen=True)


class Request(Message):
    """What a client asks for."""

    verb: str
    arguments: dict[str, JsonValue] = {}


class Answer(Message):
    """What a verb returned, or why it did not."""

    result: Any = None
    problem: Problem | None = None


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
    request_queue_size = CONNECTIONS

    def __init__(self, path: Path, uid: int, verbs: Mapping[str, Callable[..., object]]) -> None:
        self.verbs = {name: validate_call(function) for name, function in verbs.items()}
        self.peers = {0, uid}
        self._free = threading.Semaphore(CONNECTIONS)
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
        pid, uid = peer(request)
        return uid in self.peers and (pid != 0 or uid != STUDENTS.outside)

    def process_request(self, request: Any, client_address: Any) -> None:
        """Serve a connection in a thread of its own, once fewer than CONNECTIONS are served."""
        self._free.acquire()
        try:
            super().process_request(request, client_address)
        except BaseException:  # no thread could start
            self._free.release()
            raise

    def process_request_thread(self, request: Any, client_address: Any) -> None:
        """Serve a connection to its end."""
        try:
            super().process_request_thread(request, client_address)
        finally:
            self._free.release()

    def call(self, line: bytes) -> object:
        """Do what a request asks for, and return the verb's result.

        Raises UsageError for a request that is malformed or refused, and what the verb raises.
        """
        try:
            request = Request.model_validate_json(line)
            if request.verb not in self.verbs:
                raise unknown("verb", request.verb, self.verbs)
            return self.verbs[request.verb](**request.arguments)
        except ValidationError as error:
            raise UsageError(f"the broker refused a request: {first_problem(error)}") from None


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
            answer = Answer(problem=Problem.of(error))
        except Exception:
            traceback.print_exc()
            failed = LabError("the broker failed", fix="read logs/broker.log in the lab's folder")
            answer = Answer(problem=Problem.of(failed))
        with suppress(OSError):
            self.request.settimeout(PATIENCE)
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


def peer(link: socket.socket) -> tuple[int, int]:
    """Return the pid and the uid of whoever is at the other end (unix(7), SO_PEERCRED).

    The pid is 0 when that process is invisible here.
    """
    pid, uid, _ = struct.unpack("3i", link.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
    return pid, uid


def read_line(link: socket.socket) -> bytes:
    """Read a request. Raises UsageError when it is too long, too slow or incomplete."""
    deadline = time.monotonic() + PATIENCE
    line = b""
    while b"\n" not in line:
        if len(line) > LONGEST:
            raise UsageError(f"the broker refused a request of more than {LONGEST} bytes")
        try:
            link.settimeout(max(deadline - time.monotonic(), 0.001))
            part = link.recv(LONGEST + 1 - len(line))
        except TimeoutError:
            raise UsageError(f"no whole request came within {PATIENCE:g} s") from None
        if not part:
            raise UsageError("the request ended before its line did")
        line += part
    return line


class Client:
    """The student's side: asks the broker behind the socket `path`."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def ask(self, verb: str, kind: Any = None, **arguments: object) -> Any:
        """Ask for a verb, and return its result as the type `kind`.

        Raises HostDown when nobody answers, DeadlinePassed, and what the verb raised.
        """

        def get() -> Any:
            with self._connected() as link, link.makefile("rb") as answer:
                result = _exchange(link, answer, verb, arguments)
            return _adapter(kind).validate_python(result)

        return answers.ask(get, kind, "broker", verb, json.dumps(arguments, default=str))

    @contextmanager
    def talk(self, verb: str, **arguments: object) -> Iterator[socket.socket]:
        """Ask for a verb that starts a program, and give a socket: its stdin and stdout.

        Raises as `ask` does.
        """
        with self._connected() as link:
            # Unbuffered: what follows the answer belongs to the program.
            with link.makefile("rb", buffering=0) as answer:
                _exchange(link, answer, verb, arguments)
            link.settimeout(None)
            yield link

    @property
    def answers(self) -> bool:
        """True when a broker listens."""
        with suppress(HostDown), self._connected():
            return True
        return False

    @contextmanager
    def _connected(self) -> Iterator[socket.socket]:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(seconds(ANSWER))
            try:
                link.connect(str(self.path))
            except OSError as error:
                message = f"the lab's broker does not answer: {error.strerror or error}"
                raise HostDown(message, fix="halab up") from None
            yield link


@cache
def _adapter(kind: Any) -> TypeAdapter:
    """Kept, because making one takes as long as half a request."""
    return TypeAdapter(kind)


def _exchange(
    link: socket.socket, answers: IO[bytes] | socket.SocketIO, verb: str, arguments: dict
) -> Any:
    """Send a request, and return the result in its answer. Raises as `Client.ask` does."""
    request = Request.model_construct(verb=verb, arguments=arguments)
    with suppress(BrokenPipeError):  # refused while we still send: the answer says why
        link.sendall(request.model_dump_json().encode() + b"\n")
    return read_answer(answers, verb)


def read_answer(answers: IO[bytes] | socket.SocketIO, verb: str) -> Any:
    """Read the answer to a request, and return its result. Raises as `Client.ask` does.

    A program may send steps before its answer (`halab.core._steps`); they are told here.
    """
    try:
        while (line := answers.readline()).startswith(_steps.BEGINNING.encode()):
            _steps.hear(line.decode())
    except TimeoutError:
        raise DeadlinePassed(f"the lab's broker did not answer `{verb}` in time") from None
    except ConnectionError:
        line = b""
    try:
        answer = Answer.model_validate_json(line)
    except ValidationError:  # there is no answer, or only a part of one
        message = "the lab's broker refused the connection: the lab has ended, or is not yours"
        raise HostDown(message, fix="halab status") from None
    if answer.problem:
        raise answer.problem.error
    return answer.result
