"""Detect a step of the wall clock, because it would spoil a measurement.

Samples carry monotonic times, journals carry the wall clock's. NTP, a laptop that wakes up or a
person may set the wall clock in between; then events and samples no longer fit on one axis.
"""

import time

from halab.core.errors import LabError

#: Seconds that the clocks may drift apart: NTP slews by up to 0.5 ms in a second (adjtimex(2)).
TOLERANCE = 0.1


class ClockStepped(LabError):
    """The wall clock was set during a measurement that used it."""


class ClockWatch:
    """Remembers the offset between the two clocks, so that `check` can detect a step."""

    def __init__(self) -> None:
        self._initial_offset = _measure_offset()

    def check(self) -> None:
        """Raise ClockStepped if the wall clock was set since the watch began."""
        refuse_step("this machine", _measure_offset() - self._initial_offset)


def refuse_step(where: str, step: float) -> None:
    """Raise ClockStepped if the clock of `where` has moved by more seconds than drift can."""
    if abs(step) > TOLERANCE:
        raise ClockStepped(
            f"the wall clock of {where} was set by {step:+.1f} s in the middle of a measurement, "
            "so its times cannot be compared",
            fix="run it again",
        )


def _measure_offset() -> float:
    """Return how many seconds the wall clock is ahead of the monotonic clock.

    The least interrupted of three readings counts: on a busy machine this process may lose the
    processor in the middle of one.
    """
    readings = []
    for _ in range(3):
        before, wall, after = time.monotonic(), time.time(), time.monotonic()
        # (how long the reading took, the offset): `min` then picks the quickest reading.
        readings.append((after - before, wall - before))
    return min(readings)[1]
