"""Functions that `halab.classes._term` had in halab 0.4, for programs of that time."""

from __future__ import annotations

from collections.abc import Collection

from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Job, Outcome, _Attempt
from halabctl.classroom.records import old_results, term_results


def upgraded(outcome: Outcome, entry: Entry | None, evidence: term_results.Files) -> Outcome:
    """An outcome of halab 0.3 or earlier, with the record of its chapters."""
    return old_results.outcome(outcome, entry, lambda: evidence)


def is_graded(job: Job, name: str, outcome: Outcome | None) -> bool:
    """Whether this chapter of a job has the code for which there is a grade."""
    old = outcome.parts.get(name) if outcome else None
    works = (job.attempts[name].work, old_results.work(job.notebooks[name].encode()))
    return bool(old and not old.error and old.work in works)


def repeated(stored: Job, outcome: Outcome, names: Collection[str], present: Job) -> list[Job]:
    """Jobs that grade stored notebooks again, as `present` says: one for each edition."""
    notes = [note for note in outcome.notes if note in stored.notes]
    update = {"student": outcome.student, "notes": notes, "upload": stored.upload}
    jobs: dict[str, Job] = {}
    for name in sorted(stored.notebooks.keys() & outcome.parts.keys() & set(names)):
        part = outcome.parts[name]
        job = jobs.setdefault(part.variant.toml, present.model_copy(update=update, deep=True))
        job.variant = part.variant
        job.notebooks[name], job.attempts[name] = stored.notebooks[name], _Attempt(work=part.work)
    return list(jobs.values())
