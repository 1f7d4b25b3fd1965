"""Who held the virtual IP over time, observed from outside the nodes.

The observer also sees a node that hangs, or whose cable is out.
"""

import json
import socket
import threading
import time
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import dataclass
from ipaddress import IPv4Address
from itertools import pairwise

from halab.access.addresses import Sight
from halab.core.errors import LabError
from halab.core.timeouts import seconds
lazy from halab.lab.lab import Lab

#: What an observer prints about a node, and what it means.
SIGHTS = {True: Sight.HELD, False: Sight.NOT_HELD, None: Sight.UNKNOWN}


@dataclass(frozen=True)
class Observation:
    """One poll of all nodes: its time in seconds, and node name -> Sight."""

    at: float
    seen: dict[str, Sight]

    @property
    def holders(self) -> tuple[str, ...]:
        """The names of the nodes that held the address, sorted."""
        return self._names(Sight.HELD)

    @property
    def unknown(self) -> tuple[str, ...]:
        """The names of the nodes that could not be observed, sorted."""
        return self._names(Sight.UNKNOWN)

    def _names(self, wanted: Sight) -> tuple[str, ...]:
        return tuple(sorted(name for name, sight in self.seen.items() if sight is wanted))


@dataclass(frozen=True)
class Double:
    """A period in which several nodes held the address: its times in seconds, and the nodes.

    It begins at the first observation of two holders. It ends at the next one with fewer, or at the
    last."""

    start: float
    end: float
    nodes: tuple[str, ...]

    @property
    def seconds(self) -> float:
        """How long it lasted."""
        return self.end - self.start


def parse_observation(line: str, zero: float) -> Observation:
    """Parse a line of an observer (`halabctl.root_side.engines.lxc_observer`).

    The time is on the clock that begins at `zero`, monotonic s. Raises LabError for another line.
    """
    try:
        printed = json.loads(line)
        sights = {name: SIGHTS[held] for name, held in printed["seen"].items()}
        return Observation(printed["at"] - zero, sights)
    except LookupError, TypeError, AttributeError, ValueError, OverflowError, RecursionError:
        problem = f"an observer printed an unexpected line: {line[:80]!r}"
        raise LabError(problem, fix="halab status") from None


def find_doubles(observations: Iterable[Observation]) -> list[Double]:
    """Return every period in which two or more nodes held the address."""
    periods: list[Double] = []
    observations = list(observations)
    # The last observation is paired with itself, so that a period can end there.
    for observation, following in pairwise([*observations, *observations[-1:]]):
        if len(observation.holders) < 2:
            continue
        start = observation.at
        nodes = set(observation.holders)
        if periods and periods[-1].end == observation.at:  # the last double goes on
            last = periods.pop()
            start = last.start
            nodes |= set(last.nodes)
        periods.append(Double(start, following.at, tuple(sorted(nodes))))
    return periods


def find_longest_pause(observations: Iterable[Observation]) -> float:
    """Return the longest gap between two observations, in which a double could go unseen.

    It is 0 with fewer than two observations."""
    return max((later.at - earlier.at for earlier, later in pairwise(observations)), default=0.0)


class Observer:
    """Observes every `every` seconds who holds an address, by default the virtual IP.

    The times of its `observations` are on the clock that begins at `zero`."""

    def __init__(self, lab: Lab, *, every: float = 0.1, address: IPv4Address | None = None) -> None:
        self.lab, self.every, self.address = lab, every, address or lab.virtual_ip
        self.observations: list[Observation] = []
        self._stack = ExitStack()

    def __repr__(self) -> str:
        return f"<observer of {self.address}: {len(self.observations)} observations>"

    def start(self, zero: float | None = None) -> Observer:
        """Begin, and return after the first observation. `zero` is monotonic s; None: now.

        Raises HostDown; LabError when the first observation does not come; UsageError where the
        engine cannot observe the nodes from outside."""
        self._zero = time.monotonic() if zero is None else zero
        observing = self.lab.engine.observe(self.address, self.every)
        self._link = self._stack.enter_context(observing)
        self._has_observed = threading.Event()
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()
        if not self._has_observed.wait(seconds("fact")):
            self.stop()  # it raises LabError, because there was no observation
        return self

    def stop(self) -> None:
        """Stop observing.

        Raises LabError if the observer had ended before, because its observations are then
        incomplete.
        """
        with self._stack:
            is_complete = self._thread.is_alive() and self._has_observed.is_set()
            self._link.shutdown(socket.SHUT_WR)  # the observer's stdin ends
            self._thread.join(seconds("fact"))
        if not is_complete:
            raise LabError(
                f"the observer of {self.address} ended early, "
                f"after {len(self.observations)} observations",
                fix="run `halab status`, and read logs/supervisor.log in the lab's folder",
            )

    def _read(self) -> None:
        with self._link.makefile("r") as lines:
            for line in lines:
                self.observations.append(parse_observation(line, self._zero))
                self._has_observed.set()
