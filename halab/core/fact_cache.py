"""Cache the results of read-only commands, so that checks need not repeat them.

A *fact* is a command that only reads, and that several checks run. Its result stays in the cache
until a wait polls again, and for `MAX_AGE` seconds at most. So a check that waits for a change, or
watches whether a state lasts, always gets new results.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from halab.core.command import Result

#: Seconds for which a cached result is valid.
MAX_AGE = 10.0


class FactCache:
    """The cached results of declared commands. The cache is only used inside `shared`."""

    def __init__(self) -> None:
        self._declared: set[str] = set()
        #: (where, command, input) -> when it was asked, and its answer.
        self._results: dict[tuple[str, str, bytes | None], tuple[float, Result]] = {}
        self._sharing = False

    def declare(self, command: str) -> str:
        """Mark a command line as read-only, so that its result may be cached. Return it."""
        self._declared.add(command)
        return command

    @contextmanager
    def shared(self, on: bool) -> Iterator[None]:
        """Turn the cache on or off for this block.

        Turning it off also empties it, because such a block may change the cluster.
        """
        was_sharing, self._sharing = self._sharing, on
        if not on:
            self.forget()
        try:
            yield
        finally:
            self._sharing = was_sharing

    def forget(self, *, but: str = "") -> None:
        """Empty the cache, except for the results from the shell whose name is `but`."""
        for where, command, input in list(self._results):
            if where != but:
                self._results.pop((where, command, input), None)

    def ask(
        self, where: str, command: str, input: bytes | None, run: Callable[[], Result]
    ) -> Result:
        """Return a fresh cached result, or else `run()`. A failure is never cached."""
        if not self._sharing or command not in self._declared:
            return run()
        now = time.monotonic()
        cached = self._results.get((where, command, input))
        if cached:
            asked_at, result = cached
            if now - asked_at < MAX_AGE:
                return result
        result = run()
        if result.ok:
            self._results[where, command, input] = now, result
        return result


#: The one cache of a process.
FACT_CACHE = FactCache()
