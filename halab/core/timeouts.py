"""Waiting: a helper with a deadline, one that asks whether a state lasts, a table of named waits.

A cluster is eventually consistent: a single poll proves nothing in either direction. Everything
that waits in this project uses `eventually` or `stays`, on the monotonic clock.
"""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Event

from halab.core import answers
from halab.core.conditions import accepts
from halab.core.errors import DeadlinePassed, HalabError
from halab.core.fact_cache import FACT_CACHE
from halab.core.settings import load

SCALE = "HALAB_TIMEOUT_SCALE"

#: Seconds that a state may take to appear, by name; multiplied by HALAB_TIMEOUT_SCALE.
#: Membership and failover follow corosync.conf(5): token + consensus after a loss, with room for a
#: loaded machine. Election follows pacemaker's dc-deadtime (20 s by default).
WAITS = {
    "now": 0.0,
    "fact": 10.0,  # what is true already, from a daemon that may be busy or starting
    "daemon": 15.0,
    "boot": 60.0,
    "membership": 40.0,
    "election": 90.0,
    "resource": 60.0,
    "failover": 90.0,
    "fencing": 45.0,  # each step from a node's loss until it answers again
    "http": 20.0,
}

#: Polling steals CPU from the event that we wait for, so each poll is followed by a pause as long
#: as itself, up to these seconds times HALAB_TIMEOUT_SCALE: a poll that takes longer mostly waits
#: for a node that does not answer.
LONGEST_PAUSE = 0.3

#: The share of each wait that a check waits for: the state that it checks should be there already,
#: and a student who left something out waits for the verdict.
CHECK_WAITS = 0.4

#: Seconds that a named wait takes at most for a state that is unlikely to appear (`short_waits`).
SHORT_WAIT = 2.5


def seconds(within: str | float) -> float:
    """A wait in seconds: a name from `WAITS` or a number, times HALAB_TIMEOUT_SCALE."""
    length = WAITS[within] if isinstance(within, str) else within
    return length * load().timeout_scale


def eventually[T](
    poll: Callable[[], T],
    until: Callable[[T], object] = bool,
    *,
    within: str | float,
    every: float = 0.1,
    what: str = "the state asked for",
    retry: tuple[type[Exception], ...] = (),
    give_up: Callable[[object], bool] | None = None,
) -> T:
    """Call `poll` until `until(value)` is true for its value, and return that value.

    `within` is a number of seconds or a name from `WAITS`, times HALAB_TIMEOUT_SCALE. `poll` is
    called at least once, and again `every` seconds after it ended, or later when it takes long
    (`LONGEST_PAUSE`). Exceptions in `retry` count as "not yet". `what` names the state in the
    error: raises DeadlinePassed with the last value (or exception) seen. It does so before the
    deadline when `give_up` returns true for that value.
    """
    limit = seconds(within)
    deadline = time.monotonic() + limit
    while True:
        last: object
        begun = time.monotonic()
        try:
            value = poll()
            if accepts(until, value):
                return value
            last = value
        except retry as error:
            last = error
        FACT_CACHE.forget()
        if answers.recording.repeats:
            deadline = 0  # kept answers stand for the lab, and have nothing new
        now = time.monotonic()
        late = now + every > deadline
        # `give_up` may take longer than the deadline, so after it `poll` has another chance.
        if late or (give_up and not _recovering.is_set() and give_up(last)):
            seen = last.one_line if isinstance(last, HalabError) else last
            raise DeadlinePassed(f"{what} within {limit:g} s", seen)
        pause = min(now - begun, seconds(LONGEST_PAUSE), deadline - now)
        Event().wait(max(every, pause))
        FACT_CACHE.forget()  # `give_up` may have asked


def stays[T](
    poll: Callable[[], T],
    holds: Callable[[T], object] = bool,
    *,
    samples: int = 3,
    every: float = 0.3,
) -> T:
    """Call `poll` `samples` times, `every` seconds apart, while `holds` is true for its value.

    Returns the first value for which `holds` is false, else the last value. The caller compares it,
    so that a message can name the value.
    """
    if samples < 1:
        raise ValueError("samples must be at least 1")
    value = poll()
    for _ in range(samples - 1):
        if not accepts(holds, value):
            break
        Event().wait(every)
        FACT_CACHE.forget()
        value = poll()
    return value


#: Set while a cluster recovers from a fault that a check has injected.
_recovering = Event()


@contextmanager
def short_waits(longest: float = SHORT_WAIT) -> Iterator[None]:
    """Shorten the waits in `WAITS`, but not the time that a command may take."""
    before = dict(WAITS)
    WAITS.update({name: min(length, longest) for name, length in before.items()})
    try:
        yield
    finally:
        WAITS.update(before)


@contextmanager
def full_waits() -> Iterator[None]:
    """Give waits their full length in a check that injects a fault: recovery takes its time."""
    before = os.environ.get(SCALE)
    os.environ[SCALE] = str(seconds(1) / CHECK_WAITS)
    _recovering.set()
    try:
        yield
    finally:
        _recovering.clear()
        if before is None:
            del os.environ[SCALE]
        else:
            os.environ[SCALE] = before
