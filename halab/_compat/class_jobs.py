"""The names that `halab.cli._jobs` had in halab 0.4, for programs of that time."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import cast

import click

from halabctl.classroom.grading import Grading, what_counts, what_is_outdated
from halabctl.classroom.hand_ins.matching import Planned
from halabctl.classroom.job import Job
from halabctl.classroom.planning import by_upload, for_each_member
from halabctl.classroom.records.results import Results
from halabctl.classroom.request import Request, Terminal

__all__ = ["by_upload", "for_each_member", "plan", "what_counts", "what_is_outdated"]


def plan(
    planned: list[Planned], kept: Results, say: Callable[[str], None], *, regrade: bool, again: bool
) -> tuple[list[Job], int]:
    """Return the jobs, and how many students could not be graded again. Raises UsageError."""
    due = {*kept._class().assigned, *(name for one in planned for name in one.entry.due)}
    listed = ",".join(sorted(due)) if planned else None
    terminal = cast(Terminal, SimpleNamespace(say=say, warn=partial(click.echo, err=True)))
    grading = Grading(
        Request(out=kept.folder, listed=listed, again=again, regrade=regrade), terminal
    )
    grading.planned = planned
    grading.enter(kept)
    jobs = grading.regraded(kept) if regrade else grading.jobs(kept)
    return jobs, grading.failed
