"""The names that this module had in halab 0.4, for programs of that time."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import cast

import click

from halab.classes._entries import Planned
from halab.classes._grading import Grading, what_counts, what_is_outdated
from halab.classes._jobs import by_upload, for_each_member
from halab.classes._request import Request, Terminal
from halab.classes.job import Job
from halab.classes.results import Results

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
