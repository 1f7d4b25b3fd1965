"""How far `halab run` is: a bar of the chapter's cells on a terminal, and lines in a log."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

from halab.cli.lab_host_entry import printer, screen

if TYPE_CHECKING:
    from halab.course.chain import Run

#: Least seconds between two lines about the cells of a chapter.
EVERY = 30


def execute(run: Run) -> int:
    """Execute a run and show its progress. Returns its exit code."""
    if not screen.is_interactive:
        run.on_cell = cell_lines(printer())
        return run.execute(printer())
    columns = (TextColumn("{task.description}"), BarColumn(), TimeElapsedColumn())
    with Progress(*columns, console=screen, transient=True, refresh_per_second=2) as progress:
        task = progress.add_task("starting", total=None)

        def on_cell(chapter: str, done: int, cells: int) -> None:
            place = f"{run.names.index(chapter) + 1} of {len(run.names)}"
            text = f"{chapter} ({place}), cell {done + 1} of {cells}"
            progress.update(task, description=text, completed=done, total=cells)

        def show(text: str) -> None:
            if not text.endswith("…"):  # the bar names the chapter that begins
                progress.console.print(text, markup=False)

        run.on_cell = on_cell
        return run.execute(show)


def cell_lines(line: Callable[[str], None]) -> Callable[[str, int, int], None]:
    """Return a function for `Run.on_cell` that calls `line` only now and then."""
    last = time.monotonic()

    def on_cell(chapter: str, done: int, cells: int) -> None:
        nonlocal last
        if not done:
            last = time.monotonic()
        elif time.monotonic() - last >= EVERY:
            last = time.monotonic()
            line(f"  {chapter}: cell {done + 1} of {cells}")

    return on_cell
