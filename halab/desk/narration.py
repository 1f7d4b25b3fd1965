"""Show the steps of long work (`halab.core.progress_events`), in a terminal or under a cell."""

import os
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Event, RLock, Thread
from typing import Any

lazy from IPython.display import HTML, display
lazy from pydantic import TypeAdapter

from halab.core import progress_events
from halab.core.template import render
from halab.course.batch_runs import RELAYED
from halab.desk.cell_timer import is_watched_by_person
lazy from halab.desk import drill_timeline
lazy from halab.drills.history import History

#: Seconds without a step after which we say that the work goes on.
SILENCE = 8.0


class Narrator:
    """A listener that prints each step with its time, and at the end the worst outage."""

    def __init__(self, *, has_heartbeat: bool = True) -> None:
        self._has_heartbeat = has_heartbeat
        self._lock = RLock()
        self.begin()

    def begin(self, *_: object) -> None:
        """Start the clock, and forget the steps of earlier work."""
        self._started_at = self._last_line_at = time.monotonic()
        #: What the work is doing now, as in "… still resetting".
        self._activity = ""
        self._ended = Event()
        #: The histories of drills, as JSON.
        self._timelines: list[str] = []

    def __call__(self, step: progress_events.Step) -> None:
        """Take one event: show a step, note the present activity, or keep a timeline."""
        with self._lock:
            if step.kind == "end":
                self.end()
            elif step.kind == "timeline":
                self._timelines.append(step.text)
            else:
                if not self._activity and self._has_heartbeat:
                    Thread(target=self._fill_silence, args=(self._ended,), daemon=True).start()
                if step.kind == "now":  # it names the present activity, and gets no line
                    self._activity = step.text
                else:
                    self._activity = self._activity or "working"
                    self._last_line_at = time.monotonic()
                self._show(f"{time.monotonic() - self._started_at:.0f} s", step)

    def _fill_silence(self, ended: Event) -> None:
        """Say that the work goes on whenever there has been no step for `SILENCE` seconds."""
        while not ended.wait(self._last_line_at + SILENCE - time.monotonic()):
            with self._lock:
                if not ended.is_set() and time.monotonic() >= self._last_line_at + SILENCE:
                    self._last_line_at = time.monotonic()
                    self._write_line(
                        f"{self._last_line_at - self._started_at:.0f} s",
                        f"… still {self._activity}",
                    )

    def end(self, *_: object) -> None:
        """Show the timeline with the longest outage, if there is one."""
        with self._lock:
            self._ended.set()
            timelines = self._timelines
            self.begin()
        if timelines:
            histories = map(TypeAdapter(History).validate_json, timelines)
            self._draw(max(histories, key=lambda history: (history.longest, history.end)))

    def _show(self, at: str, step: progress_events.Step) -> None:
        if step.kind != "now":
            self._write_line(at, step.text)

    def _write_line(self, at: str, text: str) -> None:
        with suppress(OSError):  # a closed terminal changes no verdict
            print(f"{at:>6}  {text}", file=sys.stderr, flush=True)

    def _draw(self, history: History) -> None:
        print(f"\n{format_timeline(history, shutil.get_terminal_size().columns)}", file=sys.stderr)


class CellNarrator(Narrator):
    """Shows the latest steps in one output of the cell, and folds them when the cell ends."""

    def begin(self, *_: object) -> None:
        super().begin()
        self._rows: list[tuple[str, progress_events.Step]] = []
        self._output: Any = None

    def _show(self, at: str, step: progress_events.Step) -> None:
        if step.kind != "now":
            self._rows.append((at, step))
        self._write_line(at, f"{step.text} …" if step.kind == "now" else "")

    def _write_line(self, at: str, text: str) -> None:
        page = HTML(render("steps.html.j2", rows=self._rows, now=text, ended=not at))
        if self._output:
            self._output.update(page)
        else:
            self._output = display(page, display_id=True)

    def end(self, *_: object) -> None:
        with self._lock:
            if self._output:
                self._write_line("", "")
            super().end()

    def _draw(self, history: History) -> None:
        display(drill_timeline.draw_timeline(history))


def install(shell: Any) -> None:
    """Show steps under the cells of an IPython shell when a person looks at it."""
    if not is_watched_by_person():
        return
    narrator = CellNarrator()
    progress_events.listeners[:] = [narrator]  # the extension may be loaded again
    shell.events.register("pre_run_cell", narrator.begin)
    shell.events.register("post_run_cell", narrator.end)


@contextmanager
def narrate(now: str = "working", *, has_heartbeat: bool = True) -> Iterator[None]:
    """Show the steps of a command: in the cell that started it, or else on stderr.

    With `has_heartbeat`, a line says after each silence that the work `now` goes on.
    """
    listener = progress_events.connect_to_parent()
    # Show no steps in a kernel that no person watches, because the outputs of a batch run must be
    # the same each time. A kernel has one of these two variables.
    if (
        not listener
        and {"JPY_PARENT_PID", RELAYED} & os.environ.keys()
        and not is_watched_by_person()
    ):
        yield
        return
    narrator = Narrator(has_heartbeat=has_heartbeat)
    with progress_events.listening(listener or narrator):
        progress_events.publish(progress_events.Step("now", now))
        try:
            yield
        finally:
            narrator.end()


def format_timeline(history: History, width: int) -> str:
    """Return a timeline for a terminal: a lane for each node, and one for the outages."""
    outage_label = f"no {history.answer}"
    nodes = sorted({sample.node for sample in history.samples if sample.node})
    label_width = max(map(len, [*nodes, outage_label])) + 2
    columns = max(width - label_width - 1, 10)
    lanes = {name: ["·"] * columns for name in [*nodes, outage_label]}

    def find_column(at: float) -> int:
        return min(int(at / (history.end or 1) * columns), columns - 1)

    for sample in history.samples:
        if sample.node:
            lanes[sample.node][find_column(sample.done)] = "█"
    for outage in history.outages:
        for column in range(find_column(outage.start), find_column(outage.end) + 1):
            lanes[outage_label][column] = "x"
    lines = [f"{name:{label_width}}{''.join(lane)}" for name, lane in lanes.items()]
    end_label = f"{history.end:.0f} s"
    lines.append(" " * label_width + "0 s" + end_label.rjust(columns - len("0 s")))
    for at, text in history.marks:
        indent = label_width + find_column(at)
        fits = indent + len(text) + 2 < width
        lines.append(f"{'':{indent}}^ {text}" if fits else f"{text:>{indent - 1}} ^")
    lines.append(f"The longest time without a {history.answer} was {history.longest:.1f} s.")
    return "\n".join(lines)
