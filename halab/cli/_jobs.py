"""Which chapters of which students `halab grade` gives to a lab."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

import click

from halab.cli._preview import _printable
from halab.core.errors import LabError, UsageError

if TYPE_CHECKING:
    from halab.classes._entries import Planned
    from halab.classes._grades import Grade
    from halab.classes.job import Job, Outcome
    from halab.classes.pool import Graded
    from halab.classes.results import Results


def plan(
    planned: list[Planned], kept: Results, say: Callable[[str], None], *, regrade: bool, again: bool
) -> tuple[list[Job], int]:
    """Return the jobs, and how many students could not be graded again. Raises UsageError."""
    from halab.classes import _term
    from halab.classes.job import _empty

    before = kept.known()
    if (regrade or again) and not (before or planned):
        raise UsageError(f"{kept.folder} has no results", fix="name the folder of a graded class")
    if regrade:
        jobs, failed = _regrade(before, kept)
        say(f"students: {len(before)}; new labs needed: {len(jobs)}")
        return jobs, failed
    jobs, failed = _new_work(planned, before, kept), 0
    if planned:
        count = sum(one.hand_in is not None for one in planned)
        say(f"students: {count}; graded before: {count - len(jobs)}")
    if again:
        busy = {(job.student, name) for job in jobs for name in job.notebooks}
        present, assigned = _empty(kept.checks() or {})._part(), kept._assigned()
        for outcome in before.values():
            names = _term.outdated(outcome, present, assigned)
            names = [name for name in names if (outcome.student, name) not in busy]
            try:
                jobs += _repeated(outcome, names, kept)
            except LabError as error:
                click.echo(f"{outcome.student} keeps the old grade: {error}", err=True)
                failed += 1
        say(f"new labs needed: {len(jobs)}")
    return jobs, failed


def _new_work(planned: list[Planned], before: dict[str, Outcome], kept: Results) -> list[Job]:
    """A job for each student with chapters that were not graded before, or not so."""
    from halab.classes import _term
    from halab.classes.job import prepare

    jobs, record, checks = [], kept._class(), kept.checks() or {}
    for one in planned:
        student, old = one.entry.student, before.get(one.entry.student)
        for note in one.entry.notes:
            click.echo(f"note: {student}: {note}", err=True)
        if one.hand_in is None:
            if not old:
                click.echo(f"note: {student} handed in nothing", err=True)
            continue
        for problem in one.entry.problems if old else ():  # older points would hide them
            if not problem.startswith("not handed in"):
                click.echo(_printable(f"note: {student}: {problem}"), err=True)
        job = prepare(one.hand_in, one.entry.due, checks, one.edition)
        job.upload = " ".join(one.entry.sources)
        for name, attempt in job.attempts.items():
            attempt.guessed = one.guessed
            part = old.parts.get(name) if old else None
            if done := _term.is_graded(job, name, old):
                attempt.work = part.work if part else ""
            why = record.refusal(student, name, attempt, graded=bool(part and not part.error))
            if why and not done:
                click.echo(_printable(f"note: {student}: {attempt.place} {why}"), err=True)
            if why or done:
                del job.notebooks[name]
        if job.notebooks or not old or (old.error and not old.parts):
            jobs.append(job)
    if planned:
        record.write(kept.folder)
    return jobs


def _regrade(before: dict[str, Outcome], kept: Results) -> tuple[list[Job], int]:
    """Grade students again from their evidence. Returns as `plan` does."""
    from halab.classes.pool import Graded
    from halab.classes.regrade import regrade

    jobs, failed = [], 0
    for name, whole in before.items():
        parts = {chapter: part for chapter, part in whole.parts.items() if not part.error}
        if whole.error and not parts:
            continue
        outcome = whole.model_copy(update={"parts": parts, "error": ""})
        try:
            _, again = regrade(outcome, kept.evidence(name), kept.checks() or {})
            if again is None:
                jobs += _repeated(outcome, list(parts), kept)
            elif again.digest != outcome.digest:
                kept.add(Graded(again, b""))
        except LabError as error:
            click.echo(f"{name} keeps the old grade: {error}", err=True)
            failed += 1
    return jobs, failed


def _repeated(outcome: Outcome, names: list[str], kept: Results) -> list[Job]:
    """Jobs for these chapters, with the notebooks in the evidence. Raises LabError."""
    from halab.classes import _term
    from halab.classes.job import Job, _empty

    if not names:
        return []
    evidence = _term.unpacked(kept.evidence(outcome.student))
    stored = Job.model_validate_json(evidence[_term.JOB]) if evidence else None
    if not (stored and stored.notebooks.keys() >= set(names)):
        raise LabError("the evidence lacks a notebook", fix="grade the hand-ins into a new folder")
    return _term.repeated(stored, outcome, names, _empty(kept.checks() or {}))


def by_upload(jobs: list[Job]) -> dict[str, list[Job]]:
    """The members of a team share one lab: the digest of the first one's job -> all their jobs."""
    teams = defaultdict(list)
    for job in jobs:
        teams[job.upload or job.student, repr(job._parts())].append(job)
    return {team[0].digest: team for team in teams.values()}


def for_each_member(graded: Iterable[Graded], teams: dict[str, list[Job]]) -> Iterator[Graded]:
    """Each result once for each member, with the record of its chapters."""
    for one in graded:
        first, *_ = team = teams[one.outcome.digest]
        found = [note for note in one.outcome.notes if note not in first.notes]
        for job in team:
            parts = job._parts()
            for part in parts.values():
                part.error = one.outcome.error
            update = {"student": job.student, "notes": [*job.notes, *found], "parts": parts}
            yield one._replace(outcome=one.outcome.model_copy(update=update))


def what_is_outdated(kept: Results) -> list[str]:
    """A sentence about the grades that today's halab might give differently, if there are any."""
    from halab.classes import _term
    from halab.classes.job import _empty

    present, assigned = _empty(kept.checks() or {})._part(), kept._assigned()
    old = []
    for outcome in kept.known().values():
        old += [outcome.parts[name] for name in _term.outdated(outcome, present, assigned)]
    if not old:
        return []
    if all(part.conditions == present.conditions for part in old):
        what, option = "the checks have", "--regrade"
    else:
        what, option = "halab, the checks or the incidents have", "--again"
    return [
        f"note: {what} changed since {len(old)} of the grades; they stay until you add {option}"
    ]


def what_counts(grades: list[Grade]) -> list[str]:
    """A sentence about the maximum, the overrides, and each student whose lab gave no grade."""
    from halab.classes import tables

    worth = tables._worth(grades)
    numbers = ",".join(name[:2] for name in worth)
    said = [f"chapters that count: {numbers or 'none'}; maximum: {sum(worth.values()):g} points"]
    for one in grades:
        if one.decided:
            said.append(f"override: {one.entry.student}: {one.decisions}")
        if one.total is None and one.error and not one.refused:
            advice = "name that download again, or write an override"
            said.append(f"note: {one.entry.student} has no total ({one.error}); {advice}")
    return said
