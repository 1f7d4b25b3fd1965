"""Wait for a state to appear, or test that it lasts. Also has the table of named waits.

A cluster is eventually consistent: a single poll proves nothing in either direction. Everything
that waits in this project uses `eventually` or `stays`, on the monotonic clock.
"""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from threading import Event

from halab.core import answers
from halab.core.conditions import is_accepted
from halab.core.errors import DeadlinePassed, HalabError
from halab.core.fact_cache import FACT_CACHE
from halab.core.settings import load

SCALE_VARIABLE = "HALAB_TIMEOUT_SCALE"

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

#: Checks multiply each wait by this factor. The state that they test should exist already, and a
#: student who has left something out should get the verdict soon.
CHECK_WAITS = 0.4

#: Seconds that a named wait takes at most for a state that is unlikely to appear (`short_waits`).
SHORT_WAIT = 2.5


def seconds(within: str | float) -> float:
    """Return a wait's length: a name from `WAITS` or a number, times HALAB_TIMEOUT_SCALE."""
    length = WAITS[within] if isinstance(within, str) else within
    variable = os.environ.get(SCALE_VARIABLE)
    return length * (_parse_scale(variable) if variable else load().timeout_scale)


@cache
def _parse_scale(variable: str) -> float:
    """Return the scale while its variable has this value. It overrides the file of settings."""
    return load().timeout_scale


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
        last_outcome: object
        poll_started = time.monotonic()
        try:
            value = poll()
            if is_accepted(until, value):
                return value
            last_outcome = value
        except retry as error:
            last_outcome = error
        FACT_CACHE.forget()
        if answers.recording.repeats:
            deadline = 0  # we play back a recording, and it has no newer answer
        now = time.monotonic()
        is_late = now + every > deadline
        # `give_up` may take longer than the deadline, so after it `poll` has another chance.
        if is_late or (give_up and not _recovering.is_set() and give_up(last_outcome)):
            seen = last_outcome.one_line if isinstance(last_outcome, HalabError) else last_outcome
            raise DeadlinePassed.for_wait(what, limit, seen)
        pause = min(now - poll_started, seconds(LONGEST_PAUSE), deadline - now)
        Event().wait(max(every, pause))
        FACT_CACHE.forget()  # `give_up` may have filled the cache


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
        if not is_accepted(holds, value):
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
    saved_waits = dict(WAITS)
    WAITS.update({name: min(length, longest) for name, length in saved_waits.items()})
    try:
        yield
    finally:
        WAITS.update(saved_waits)


@contextmanager
def full_waits() -> Iterator[None]:
    """Give waits their full length in a check that injects a fault: recovery takes its time.

    Checks run with a timeout scale that is multiplied by `CHECK_WAITS`. This block divides that
    factor out again, and `eventually` ignores its `give_up` meanwhile.
    """
    saved_scale = os.environ.get(SCALE_VARIABLE)
    os.environ[SCALE_VARIABLE] = str(seconds(1) / CHECK_WAITS)
    _recovering.set()
    try:
        yield
    finally:
        _recovering.clear()
        if saved_scale is None:
            del os.environ[SCALE_VARIABLE]
        else:
            os.environ[SCALE_VARIABLE] = saved_scale
