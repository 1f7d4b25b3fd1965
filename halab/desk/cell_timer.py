"""A line under a cell that takes long: for how many seconds it has run.

The line goes when the cell ends. It is shown only in the JupyterLab of `halab lab`, because the
outputs of a run must not hold times.
"""

import os
import time
from collections.abc import Callable
from threading import Event, Thread
from typing import Any

lazy from IPython.display import HTML, display

from halab.course import asking

#: `halab lab` sets this variable for its kernels.
JUPYTERLAB_VARIABLE = "HALAB_DESK"
#: Seconds after which the line appears.
DELAY = 3.0
#: Seconds between two changes of the line.
INTERVAL = 1.0


class CellTimer:
    """Counts the seconds of the running cell.

    `show` opens a line and returns a function that changes it.
    """

    def __init__(self, show: Callable[[str], Callable[[str], object]]) -> None:
        self._show = show
        self._ended = Event()
        self._thread: Thread | None = None

    def begin(self, *_: object) -> None:
        """Start to count (IPython's event `pre_run_cell`)."""
        self.end()
        self._ended = Event()
        self._thread = Thread(target=self._count, args=(self._ended,), daemon=True)
        self._thread.start()

    def end(self, *_: object) -> None:
        """Stop counting and remove the line (IPython's event `post_run_cell`)."""
        if self._thread:
            self._ended.set()
            self._thread.join()
            self._thread = None

    def _count(self, ended: Event) -> None:
        """Update the line until `ended` is set. A question to the student restarts the clock."""
        start = time.monotonic()
        if ended.wait(DELAY):
            return
        update_line = self._show(
            "" if asking.question_is_open.is_set() else f"running for {DELAY:.0f} s …"
        )
        while not ended.wait(INTERVAL):
            if asking.question_is_open.is_set():
                start = time.monotonic()
                update_line("")
            else:
                update_line(f"running for {time.monotonic() - start:.0f} s …")
        update_line("")


def is_watched_by_person() -> bool:
    """Tell whether this kernel belongs to the JupyterLab of `halab lab`, and to no batch run."""
    return JUPYTERLAB_VARIABLE in os.environ and "HALAB_REPORT" not in os.environ


def install(shell: Any) -> None:
    """Time the cells of an IPython shell when a person looks at it."""
    if is_watched_by_person():
        timer = CellTimer(_open_line)
        shell.events.register("pre_run_cell", timer.begin)
        shell.events.register("post_run_cell", timer.end)


def _open_line(text: str) -> Callable[[str], object]:
    """Display a line under the cell, and return a function that changes its text."""
    handle = display(HTML(text), display_id=True)
    return lambda text: handle.update(HTML(text)) if handle else None
