"""Report the progress of a check's drill to the student who waits: its steps and timeline.

No verdict rests on any of this, and none of it runs when nobody listens.
"""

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
POLL = 0.25


def report_result(text: str, seconds: float) -> None:
    """Say what has happened after how many seconds. Unlike a step, it is no mark on a timeline."""
    progress_events.publish(progress_events.Step("result", f"{text} after {seconds:.0f} s"))


def report_elapsed(since: float, text: str) -> None:
    """Say what has happened, and how long after a moment of the monotonic clock."""
    report_result(text, time.monotonic() - since)


def offer_timeline(history: History) -> None:
    """Offer a timeline to the student, who sees the one with the run's longest outage."""
    if progress_events.listeners and history.samples:
        progress_events.publish(
            progress_events.Step("timeline", TypeAdapter(History).dump_json(history).decode())
        )


@contextmanager
def offer_timelines() -> Iterator[None]:
    """Offer the student a timeline for each probe that ends in this block.

    A probe is a client that keeps asking for the page. If it has set no marks of its own, the
    progress steps that were reported while it ran become its marks.
    """
    if not progress_events.listeners:
        yield
        return
    steps: list[tuple[float, str]] = []
    recorded: list[tuple[float, History]] = []

    def note(step: progress_events.Step) -> None:
        if step.kind == "step":
            steps.append((time.monotonic(), step.text))

    probe.collectors.append(recorded)
    try:
        with progress_events.listening(note):
            yield
    finally:
        probe.collectors.pop()
    for started_at, history in recorded:
        marks = [
            (at - started_at, text) for at, text in steps if 0 <= at - started_at <= history.end
        ]
        offer_timeline(replace(history, marks=history.marks or marks))


class _TimelineProbe(probe.Probe):
    """A slow probe that only feeds the timeline. A grading does not record what it sees."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, every=POLL, after=0, holders=True)
        self._observer = Observer(lab, every=POLL)

    def _sample(self) -> None:
        sent = self.clock
        node, _ = http.fetch_once(self.url, self.timeout)
        with self._lock:
            insort(
                self.history.samples, Sample(sent, self.clock, node), key=lambda sample: sample.sent
            )


@contextmanager
def record_timeline(lab: Lab) -> Iterator[None]:
    """Offer a timeline of a drill that has no probe of its own."""
    with offer_timelines(), ExitStack() as stack:
        if progress_events.listeners:
            with suppress(HalabError, OSError), answers.recording.paused():
                stack.callback(_stop_probe, _TimelineProbe(lab).__enter__())
        yield


def _stop_probe(running_probe: probe.Probe) -> None:
    with suppress(HalabError, OSError):
        running_probe.__exit__(None)
