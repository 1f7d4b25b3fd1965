"""The steps of long work, such as a check or a reset, for whoever shows them while it runs.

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

#: Gives a child process the descriptor of its pipe.
PIPE = "_HALAB_STEPS"
#: How the line of a step begins.
BEGINNING = '{"step":'


class Step(NamedTuple):
    """`now` names the work in progress, and the text of a `timeline` is a History as JSON.

    `of_check`: it comes from a chapter's check, and so could give an incident's cause away.
    """

    kind: Literal["step", "verdict", "now", "timeline", "end"]
    text: str = ""
    of_check: bool = False


Listener = Callable[[Step], None]
listeners: list[Listener] = []


def say(text: str) -> None:
    """Tell a step, from any thread. Does nothing when nobody listens."""
    tell(Step("step", text))


def tell(step: Step) -> None:
    """Give a step of any kind to all who listen."""
    for listener in list(listeners):
        listener(step)


@contextmanager
def listening(listener: Listener) -> Iterator[None]:
    """Call `listener` with each step of this block, in the thread that tells it."""
    listeners.append(listener)
    try:
        yield
    finally:
        listeners.remove(listener)


def writer(file: IO[str]) -> Listener:
    """A listener that writes lines for `hear`. The work goes on when their reader is gone."""
    lock = Lock()

    def write(step: Step) -> None:
        with lock, suppress(OSError):
            print(json.dumps({"step": step}), file=file, flush=True)

    return write


def hear(line: str) -> None:
    """Tell the step in a line of `writer`. A process that was killed may leave half a line."""
    with suppress(json.JSONDecodeError):
        tell(Step(*json.loads(line)["step"]))


def to_parent() -> Listener | None:
    """The listener of a process that `from_child` gave a pipe; None in other processes."""
    number = os.environ.pop(PIPE, "")  # our own children do not have this descriptor
    return writer(open(int(number), "w")) if number else None


@contextmanager
def from_child(env: dict[str, str], *others: int) -> Iterator[dict[str, Any]]:
    """Give Popen's `env` and `pass_fds` for a child whose steps are told here.

    The child must end within the block. `others` are more descriptors for it.
    """
    if not listeners:
        yield {"env": env, "pass_fds": others}
        return
    ours, theirs = os.pipe()
    with suppress(OSError):  # room for all steps: a suspended reader must not hold up a drill
        fcntl.fcntl(theirs, fcntl.F_SETPIPE_SZ, 1 << 20)

    def read() -> None:
        with open(ours) as lines:
            for line in lines:
                hear(line)

    reader = Thread(target=read, daemon=True)
    reader.start()
    try:
        yield {"env": env | {PIPE: str(theirs)}, "pass_fds": (*others, theirs)}
    finally:
        os.close(theirs)
        reader.join(5)
