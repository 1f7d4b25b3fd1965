"""Show the progress of `halab grade`: a live table, lines for a log, or JSON for programs."""

import json
import math
import time
from types import TracebackType

import click
from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn
from rich.table import Table

lazy from halabctl.classroom.job import Outcome

#: The table shows at most this many students.
MAX_ROWS = 16


class Display:
    """What the terminal shows while a class is graded.

    With `as_json`, each event is a line of JSON on stdout: a student's chapter begins, or a student
    is graded.
    """

    def __init__(self, console: Console, *, as_json: bool) -> None:
        self.as_json = as_json
        self.running: dict[str, tuple[str, float]] = {}  # student -> chapter, when it began
        columns = (
            BarColumn(),
            MofNCompleteColumn(),
            TextColumn("graded, {task.fields[rate]:.0f} an hour, time left"),
            TimeRemainingColumn(),
        )
        self.progress = Progress(*columns, console=console)
        self.task = self.progress.add_task("", total=None, rate=0)
        self.began_at = time.monotonic()
        self.chapters = 0
        self.begun: set[tuple[str, str]] = set()  # a failed lab begins its chapters again
        self.live = Live(console=console, get_renderable=self._make_table, transient=True)
        self.is_live = console.is_interactive and not as_json

    def __enter__(self) -> Display:
        if self.is_live:
            self.live.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self.is_live:
            self.live.stop()

    def expect(self, students: int, chapters: int) -> None:
        """Note how many students will be graded, and how many chapters must run for that."""
        self.progress.update(self.task, total=students)
        self.chapters = chapters

    def began(self, student: str, chapter: str) -> None:
        """Show that a student's chapter begins to run."""
        self.running[student] = (chapter, time.monotonic())
        self.begun.add((student, chapter))
        if self.as_json:
            click.echo(json.dumps({"student": student, "running": chapter}))
        elif not self.is_live:
            done = len(self.begun) - len(self.running)
            elapsed = time.monotonic() - self.began_at
            text = f"{student} begins {chapter}; {describe_progress(done, self.chapters, elapsed)}"
            self.live.console.print(text, markup=False, highlight=False)

    def graded(self, outcome: Outcome) -> None:
        """Show a student's result, or why there is none."""
        self.running.pop(outcome.student, None)
        self.progress.advance(self.task)
        done = self.progress.tasks[0].completed
        self.progress.update(self.task, rate=3600 * done / (time.monotonic() - self.began_at))
        if self.as_json:
            click.echo(_format_result_as_json(outcome))
        else:
            self.live.console.print(format_result(outcome), markup=False, highlight=False)

    def _make_table(self) -> RenderableType:
        """Return the table of the students whose labs run now, above the progress bar."""
        table = Table("student", "chapter", "minutes", box=None)
        for student, (chapter, since) in list(self.running.items())[:MAX_ROWS]:
            table.add_row(student, chapter, f"{(time.monotonic() - since) / 60:.1f}")
        return Group(table, self.progress) if self.running else self.progress


def describe_progress(done: int, chapters: int, elapsed: float) -> str:
    """Say how many chapters are done after `elapsed` seconds, and when the last one may end."""
    text = f"{done} of {chapters} chapters are done"
    if not done:
        return text
    seconds_left = elapsed / done * (chapters - done)
    end = time.strftime("%H:%M", time.localtime(time.time() + seconds_left))
    return f"{text}, and the rest takes about {math.ceil(seconds_left / 60)} min, until {end}"


def format_result(outcome: Outcome) -> str:
    """Return a student's result as one line of text."""
    if outcome.error:
        return f"{outcome.student}: no grade, {outcome.error}"
    scores = [f"{chapter.name[:2]}: {chapter.score}" for chapter in outcome.chapters]
    return f"{outcome.student}: {', '.join(scores) or 'nothing to grade'}"


def _format_result_as_json(outcome: Outcome) -> str:
    """Return a student's result as one line of JSON."""
    points = {chapter.name: chapter.points for chapter in outcome.chapters}
    facts = {"student": outcome.student, "points": points, "seconds": outcome.seconds}
    return json.dumps(facts | {"notes": outcome.notes, "error": outcome.error})
