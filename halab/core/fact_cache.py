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


class FactCache:
    """The answers to the declared commands. Outside `shared`, it passes each question on."""

    def __init__(self) -> None:
        self._declared: set[str] = set()
        #: (where, command, input) -> when it was asked, and its answer.
        self._known: dict[tuple[str, str, bytes | None], tuple[float, Result]] = {}
        self._sharing = False

    def declare(self, command: str) -> str:
        """Declare a command line as a fact, and return it."""
        self._declared.add(command)
        return command

    @contextmanager
    def shared(self, on: bool) -> Iterator[None]:
        """Share answers in this block, or not. A block that does not may change the cluster."""
        before, self._sharing = self._sharing, on
        if not on:
            self.forget()
        try:
            yield
        finally:
            self._sharing = before

    def forget(self, *, but: str = "") -> None:
        """Empty the cache, except for the results from the shell whose name is `but`."""
        for where, command, input in list(self._known):
            if where != but:
                self._known.pop((where, command, input), None)

    def ask(
        self, where: str, command: str, input: bytes | None, run: Callable[[], Result]
    ) -> Result:
        """Return a fresh cached result of this command, or else `run()`. Failures are not cached."""
        if not self._sharing or command not in self._declared:
            return run()
        now = time.monotonic()
        cached = self._known.get((where, command, input))
        if cached:
            asked_at, result = cached
            if now - asked_at < FRESH:
                return result
        result = run()
        if result.ok:
            self._known[where, command, input] = now, result
        return result


#: The one cache of a process.
FACT_CACHE = FactCache()
