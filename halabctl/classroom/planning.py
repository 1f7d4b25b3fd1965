"""Which chapters of which students need a lab, and the jobs for them."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

import nbformat

from halab.core.errors import LabError
from halab.course import chapters
from halabctl.classroom.graders.failed_cells import failed_cells, shorten
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.graders.required_exercises import find_required
from halabctl.classroom.hand_ins import copies, intake
from halabctl.classroom.job import Job, Outcome, Part, _Attempt
from halabctl.classroom.records import term_results
from halabctl.classroom.records.counting import Attempt
from halabctl.classroom.records.results import Results

#: The pages show so many characters of an answer.
LONGEST_ANSWER = 4000


def to_grade(
    counts: dict[str, Attempt], outcome: Outcome | None, due: list[str], named: Collection[str]
) -> list[str]:
    """The chapters of `due` whose attempt has no grade.

    A chapter whose lab failed gets another one only if it is `named`: in the present download.
    """
    parts, names = outcome.parts if outcome else {}, []
    for name in filter(counts.__contains__, due):
        if name not in parts or parts[name].work != counts[name].work:
            if counts[name].notebook:  # a migrated attempt has none
                names.append(name)
        elif parts[name].error and name in named:
            names.append(name)
    return names


def with_followers(names: list[str], graded: Collection[str]) -> list[str]:
    """These chapters, and the graded ones whose cluster they decide."""
    found = set(names)
    for name in chapters.names():
        if name in graded and chapters.leading_to(name, found):
            found.add(name)
    return sorted(found)


def graded_attempts(known: dict[str, list[Attempt]], outcome: Outcome | None) -> dict[str, Attempt]:
    """Chapter -> the attempt that has its grade, which may no longer be the one that counts."""
    found = {}
    for name, part in outcome.parts.items() if outcome else ():
        for attempt in known.get(name, ()):
            if attempt.work == part.work and attempt.notebook and not part.error:
                found[name] = attempt
    return found


def add_passed(job: Job, graded: dict[str, Attempt], outcome: Outcome, kept: Results) -> None:
    """Give a job the notebooks with full points that its chapters begin on."""
    full = {one.name for one in outcome.chapters if one.is_full}
    usable = {name for name in full & graded.keys() if graded[name].variant == job.variant}
    for chapter in job.notebooks:
        for name in chapters.leading_to(chapter, usable - job.notebooks.keys()):
            data = intake.notebook(kept, graded[name])
            if data and not (copy := copies.copy_of(data)).withheld:
                job.passed[name] = nbformat.v4.writes(copy.notebook)


def prepare(
    empty: Job, attempts: dict[str, Attempt], outcome: Outcome | None, kept: Results
) -> list[Job]:
    """Fill a job with these attempts, which are by chapter: one job for each edition.

    Raises LabError if the results have lost a notebook.
    """
    jobs: dict[str, Job] = {}
    for name, attempt in sorted(attempts.items()):
        if data := intake.notebook(kept, attempt):
            copy, variant = copies.copy_of(data), attempt.variant
            text, withheld = nbformat.v4.writes(copy.notebook), copy.withheld
            notes = [f"{name}: {note}" for note in copy.notes] + attempt.problems
        else:
            part = outcome.parts.get(name) if outcome else None
            stored = term_results.stored_job(term_results.unpacked(kept.evidence(empty.student)))
            text = stored.notebooks.get(name, "")
            if not (part and text and part.work == attempt.work):
                raise LabError(f"the results lack the notebook of {name}", fix="name its download")
            variant, notes = part.variant, [n for n in stored.notes if n.startswith(name)]
            copy = copies.copy_of_graded(text, name, variant)  # with the given cells of that time
            text, withheld = nbformat.v4.writes(copy.notebook), copy.withheld
        job = jobs.setdefault(variant.toml + withheld, empty.model_copy(deep=True))
        job.variant, job.notes, job.withheld = variant, notes + job.notes, withheld
        job.notebooks[name], job.attempts[name] = text, _Attempt(work=attempt.work)
        job.upload += f"{attempt.place or empty.student}\n"
    return list(jobs.values())


def by_upload(jobs: list[Job]) -> dict[str, list[Job]]:
    """The members of a team share one lab: the digest of the first one's job -> all their jobs."""
    teams = defaultdict(list)
    for job in jobs:
        teams[job.upload or job.student, repr((job._parts(), job.passed))].append(job)
    return {team[0].digest: team for team in teams.values()}


def for_each_member(graded: Iterable[Graded], teams: dict[str, list[Job]]) -> Iterator[Graded]:
    """Each result once for each member, with the record of its chapters."""
    for one in graded:
        first, *_ = team = teams[one.outcome.digest]
        found = [note for note in one.outcome.notes if note not in first.notes]
        parts, evidence = first._parts(), term_results.unpacked(one.evidence)
        for name, part in parts.items():
            part.error = one.outcome.error
            mistakes = _keep_answers(part, first, name, one.outcome)
            part.failed_cells = failed_cells(
                evidence.get(f"./executed/{name}.ipynb", b""), mistakes
            )
            found += [
                f"{name}: {cell.name} did not end, so halab had to stop it"
                for cell in part.failed_cells
                if cell.timed_out
            ]
        for job in team:
            update = {"student": job.student, "notes": [*job.notes, *found], "parts": parts}
            yield one._replace(outcome=one.outcome.model_copy(update=update))


def _keep_answers(part: Part, job: Job, name: str, outcome: Outcome) -> dict[str, str]:
    """Copy the answers in the chapter `name` into its record, if its exercises have verdicts.

    Returns the id of each cell of a wrong or missing answer -> the name of its exercise.
    """
    graded = next((chapter for chapter in outcome.chapters if chapter.name == name), None)
    if not (graded and graded.exercises):
        return {}
    right = {exercise.name for exercise in graded.exercises if exercise.verdict == "right"}
    mistakes: dict[str, str] = {}
    for exercise in find_required(nbformat.v4.reads(job.notebooks[name]), name, job.variant):
        part.answers[exercise.name] = shorten(exercise.answer, LONGEST_ANSWER)
        if exercise.name not in right:
            mistakes |= dict.fromkeys(exercise.cells, exercise.name)
    return mistakes
