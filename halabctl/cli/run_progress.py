"""Show the progress of `halab run`: a bar for each chapter on a terminal, and lines in a log."""

import textwrap
import time
from collections.abc import Callable

from rich.progress import BarColumn, Progress, TaskID, TextColumn, TimeElapsedColumn

from halabctl.cli.lab_host_entry import make_printer, screen
lazy from halabctl.cli.side_by_side import SideBySide
lazy from halabctl.run.chain import Run

#: Least seconds between two lines about the cells of a chapter.
MIN_LOG_INTERVAL = 30


def execute(run: Run | SideBySide) -> int:
    """Execute a run and show its progress. Returns its exit code."""
    if not screen.is_interactive:
        run.on_cell = make_progress_logger(make_printer(), run.sections)
        return run.execute(make_printer())
    columns = (TimeElapsedColumn(), BarColumn(12), TextColumn("{task.description}", markup=False))
    with Progress(*columns, console=screen, transient=True, refresh_per_second=2) as progress:
        bars: dict[str, TaskID] = {}
        progress.add_task("the whole run", total=None)  # its clock also ticks between chapters

        def on_cell(chapter: str, done: int, cells: int) -> None:
            place = f"{run.names.index(chapter) + 1} of {len(run.names)}"
            text = f"{chapter} ({place}): {_get_section_title(run.sections, chapter)}"
            text = textwrap.shorten(text, max(screen.width - 22, 20), placeholder=" …")
            if chapter not in bars:
                bars[chapter] = progress.add_task(text)
            progress.update(bars[chapter], description=text, completed=done, total=cells)

        def show(text: str) -> None:
            if text.removesuffix(" …") not in run.names:  # a bar names the chapter that begins
                progress.console.print(text, markup=False)
            chapter = text.partition(":")[0]
            if chapter in bars:  # its verdict
                progress.remove_task(bars.pop(chapter))

        run.on_cell = on_cell
        return run.execute(show)


def _get_section_title(sections: dict[str, str], chapter: str) -> str:
    """Return the title of the running section, without characters that control a terminal."""
    return "".join(filter(str.isprintable, sections.get(chapter, "")))[:100] or "starting"


def make_progress_logger(
    print_line: Callable[[str], None], sections: dict[str, str]
) -> Callable[[str, int, int], None]:
    """Return a function for `Run.on_cell` that prints a line only now and then."""
    last_printed: dict[str, float] = {}

    def on_cell(chapter: str, done: int, cells: int) -> None:
        now = time.monotonic()
        if now - last_printed.setdefault(chapter, now) >= MIN_LOG_INTERVAL:
            last_printed[chapter] = now
            print_line(
                f"  {chapter}: {_get_section_title(sections, chapter)} ({done / max(cells, 1):.0%})"
            )

    return on_cell
