"""Let checks that change nothing share the answers to their questions.

A *fact* is a command that only reads, and that several checks run. Its answer counts until a wait
polls again, and for `FRESH` seconds at most. So a check that waits for a change, or watches whether
a state lasts, always gets new answers.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from halab.core.command import Result

#: Seconds for which an answer counts.
FRESH = 10.0

_declared: set[str] = set()
#: (where, command, input) -> when it was asked, and its answer.
_known: dict[tuple[str, str, bytes | None], tuple[float, Result]] = {}
_sharing = False


def declare(command: str) -> str:
    """Declare a command line as a fact, and return it."""
    _declared.add(command)
    return command


@contextmanager
def shared(on: bool) -> Iterator[None]:
    """Share answers in this block, or not. A block that does not may change the cluster."""
    global _sharing
    before, _sharing = _sharing, on
    if not on:
        forget()
    try:
        yield
    finally:
        _sharing = before


def forget(*, but: str = "") -> None:
    """Ask each question anew, except those for the shell with the name `but`."""
    for question in list(_known):
        if question[0] != but:
            _known.pop(question, None)


def ask(where: str, command: str, input: bytes | None, run: Callable[[], Result]) -> Result:
    """Return `run()`, or the fresh answer to the same question. A failure is never shared."""
    if not _sharing or command not in _declared:
        return run()
    now = time.monotonic()
    known = _known.get((where, command, input))
    if known and now - known[0] < FRESH:
        return known[1]
    result = run()
    if result.ok:
        _known[where, command, input] = now, result
    return result
