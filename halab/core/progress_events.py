"""Report the steps of long work, such as a check or a reset, to whoever displays them.

A step travels as a line of JSON: from a child process through a pipe, and from the machine's side
through the broker's connection. `halab.desk.narration` shows it.
"""

import fcntl
import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Lock, Thread
from typing import IO, Any, Literal, NamedTuple

#: The environment variable that tells a child process the descriptor of its pipe.
PIPE_VARIABLE = "_HALAB_STEPS"
#: Every line of JSON that carries a step begins like this.
LINE_PREFIX = '{"step":'


class Step(NamedTuple):
    """One progress event.

    With the kind `now`, the text names the work in progress; with `result`, it says what a drill
    has measured; with `timeline`, it is a History as JSON. `of_check` is true if the event comes
    from a chapter's check, and so could give away the cause of an incident.
    """

    kind: Literal["step", "result", "verdict", "now", "timeline", "end"]
    text: str = ""
    of_check: bool = False


Listener = Callable[[Step], None]
listeners: list[Listener] = []


def report_step(text: str) -> None:
    """Report an ordinary step, from any thread. Does nothing if there is no listener."""
    publish(Step("step", text))


def publish(step: Step) -> None:
    """Pass an event of any kind to all listeners."""
    for listener in list(listeners):
        listener(step)


@contextmanager
def listening(listener: Listener) -> Iterator[None]:
    """Call `listener` for each event in this block, in the thread that reports the event."""
    listeners.append(listener)
    try:
        yield
    finally:
        listeners.remove(listener)


def make_line_writer(file: IO[str]) -> Listener:
    """Return a listener that writes each event as a line of JSON, and ignores write errors."""
    lock = Lock()

    def write(step: Step) -> None:
        with lock, suppress(OSError):
            print(json.dumps({"step": step}), file=file, flush=True)

    return write


def publish_line(line: str) -> None:
    """Publish the event in a line of JSON. Ignore half a line, as a killed process leaves it."""
    with suppress(json.JSONDecodeError):
        publish(Step(*json.loads(line)["step"]))


def connect_to_parent() -> Listener | None:
    """Return a listener that writes to the parent's pipe, or None if the parent gave us none."""
    descriptor = os.environ.pop(PIPE_VARIABLE, "")  # our own children do not have this descriptor
    return make_line_writer(open(int(descriptor), "w")) if descriptor else None


@contextmanager
def relay_from_child(env: dict[str, str], *other_fds: int) -> Iterator[dict[str, Any]]:
    """Yield Popen's `env` and `pass_fds` for a child, and publish its events in this process.

    The child must end within the block. It also inherits the descriptors `other_fds`.
    """
    if not listeners:
        yield {"env": env, "pass_fds": other_fds}
        return
    read_end, write_end = os.pipe()
    with suppress(OSError):  # room for all steps: a suspended reader must not hold up a drill
        fcntl.fcntl(write_end, fcntl.F_SETPIPE_SZ, 1 << 20)

    def read() -> None:
        with open(read_end) as lines:
            for line in lines:
                publish_line(line)

    reader = Thread(target=read, daemon=True)
    reader.start()
    try:
        yield {"env": env | {PIPE_VARIABLE: str(write_end)}, "pass_fds": (*other_fds, write_end)}
    finally:
        os.close(write_end)
        reader.join(5)
