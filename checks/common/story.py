"""What a drill of a check tells the student who waits: its steps, and its timeline.

No verdict rests on any of this, and none of it runs when nobody listens.
"""

import re
import time
from bisect import insort
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace

from pydantic import TypeAdapter

from halab.access import http
from halab.core import answers, progress_events
from halab.core.errors import HalabError
from halab.drills import probe
from halab.drills.history import History, Sample
from halab.lab.lab import Lab
from halab.lab.observations import Observer

#: Seconds between two requests, and between two observations, of a probe that only draws.
EVERY = 0.25
#: How a step ends that reports a result. The other steps are marks of the timeline.
RESULT = re.compile(r" after \d+ s$")


def after(since: float, text: str) -> None:
    """Say what has happened, and how long after a moment of the monotonic clock."""
    progress_events.say(f"{text} after {time.monotonic() - since:.0f} s")


def tell(history: History) -> None:
    """Offer a timeline. Of those of one run, the student sees the one with the longest outage."""
    if progress_events.listeners and history.samples:
        progress_events.tell(
            progress_events.Step("timeline", TypeAdapter(History).dump_json(history).decode())
        )


@contextmanager
def told() -> Iterator[None]:
    """Offer the timeline of each client that ends in this block, with the steps as its marks."""
    if not progress_events.listeners:
        yield
        return
    done: list[tuple[float, str]] = []
    recorded: list[tuple[float, History]] = []

    def note(step: progress_events.Step) -> None:
        if step.kind == "step" and not RESULT.search(step.text):
            done.append((time.monotonic(), step.text))

    probe.collectors.append(recorded)
    try:
        with progress_events.listening(note):
            yield
    finally:
        probe.collectors.pop()
    for zero, history in recorded:
        marks = [(at - zero, text) for at, text in done if 0 <= at - zero <= history.end]
        tell(replace(history, marks=history.marks or marks))


class _Onlooker(probe.Probe):
    """A slow probe whose answers are no evidence."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, every=EVERY, after=0, holders=True)
        self._observer = Observer(lab, every=EVERY)

    def _sample(self) -> None:
        sent = self.clock
        node, _ = http.fetch_once(self.url, self.timeout)
        with self._lock:
            insort(self.history.samples, Sample(sent, self.clock, node), key=lambda one: one.sent)


@contextmanager
def watched(lab: Lab) -> Iterator[None]:
    """Offer a timeline of a drill that has no probe of its own."""
    with told(), ExitStack() as stack:
        if progress_events.listeners:
            with suppress(HalabError, OSError), answers.recording.paused():
                stack.callback(_end, _Onlooker(lab).__enter__())
        yield


def _end(onlooker: probe.Probe) -> None:
    with suppress(HalabError, OSError):
        onlooker.__exit__(None)
