"""The broker: it lets the student's side of a lab host request actions on the machine's side.

A client connects, sends one request and reads one answer. Both are a line of JSON:

    {"verb": "start", "arguments": {"node": "pacemaker01"}}
    {"result": null, "problem": null}

A verb is a function on the machine's side. Its annotated parameters say what a client may ask for,
and pydantic checks the arguments before the function runs. No verb may take a command, a path or
XML. A verb that returns a `Program` gives the rest of the connection to it.
"""

import json
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

from pydantic import BaseModel, ConfigDict, JsonValue, ValidationError

from halab.core import answers, progress_events
from halab.core.error_data import ErrorData
from halab.core.errors import DeadlinePassed, HostDown
from halab.core.timeouts import seconds
from halab.core.validation import get_adapter

#: Seconds that a client waits for an answer, times HALAB_TIMEOUT_SCALE: longer than any verb takes.
#: Each verb has limits of its own; copying the disks of virtual machines takes longest.
ANSWER_TIMEOUT = 700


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
    problem: ErrorData | None = None


class Client:
    """The student's side: asks the broker behind the socket `path`."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def ask(self, verb: str, kind: Any = None, **arguments: object) -> Any:
        """Ask for a verb, and return its result as the type `kind`.

        Raises HostDown when nobody answers, DeadlinePassed, and what the verb raised.
        """

        def get() -> Any:
            with self._connect() as link, link.makefile("rb") as answer:
                result = _exchange(link, answer, verb, arguments)
            return get_adapter(kind).validate_python(result)

        return answers.ask(get, kind, "broker", verb, json.dumps(arguments, default=str))

    @contextmanager
    def talk(self, verb: str, **arguments: object) -> Iterator[socket.socket]:
        """Request a verb that starts a program, and yield a socket to its stdin and stdout.

        Raises as `ask` does.
        """
        with self._connect() as link:
            # Unbuffered: what follows the answer belongs to the program.
            with link.makefile("rb", buffering=0) as answer:
                _exchange(link, answer, verb, arguments)
            link.settimeout(None)
            yield link

    @property
    def answers(self) -> bool:
        """True when a broker listens."""
        with suppress(HostDown), self._connect():
            return True
        return False

    @contextmanager
    def _connect(self) -> Iterator[socket.socket]:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(seconds(ANSWER_TIMEOUT))
            try:
                link.connect(str(self.path))
            except OSError as error:
                message = f"the lab's broker does not answer: {error.strerror or error}"
                raise HostDown(message, fix="halab up") from None
            yield link


def _exchange(
    link: socket.socket, stream: IO[bytes] | socket.SocketIO, verb: str, arguments: dict
) -> Any:
    """Send a request, and return the result in its answer. Raises as `Client.ask` does."""
    request = Request.model_construct(verb=verb, arguments=arguments)
    with suppress(BrokenPipeError):  # refused while we still send: the answer says why
        link.sendall(request.model_dump_json().encode() + b"\n")
    return read_answer(stream, verb)


def read_answer(stream: IO[bytes] | socket.SocketIO, verb: str) -> Any:
    """Read the answer to a request, and return its result. Raises as `Client.ask` does.

    A program may send steps before its answer (`halab.core.progress_events`); we publish them.
    """
    try:
        while (line := stream.readline()).startswith(progress_events.LINE_PREFIX.encode()):
            progress_events.publish_line(line.decode())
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
