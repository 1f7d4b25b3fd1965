"""Decide which chapters of a student need a lab, and make the jobs for `halab grade`."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

import nbformat

from halab.core.errors import LabError
from halab.course import chapters
from halabctl.classroom.graders.failed_cells import find_failed_cells, shorten
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.graders.required_exercises import find_required
from halabctl.classroom.hand_ins import copies, intake
from halabctl.classroom.job import Job, Outcome, Part, WorkId
from halabctl.classroom.notes import Note
from halabctl.classroom.records import term_results
from halabctl.classroom.records.counting import Attempt
from halabctl.classroom.records.results import Results

#: The pages show so many characters of an answer.
LONGEST_ANSWER = 4000


def find_ungraded(
    attempts: dict[str, Attempt],
    outcome: Outcome | None,
    due: list[str],
    downloaded: Collection[str],
) -> list[str]:
    """Return the `due` chapters whose attempt has no grade. `attempts` has chapter -> attempt.

    A chapter whose lab failed gets another one only if it is among the `downloaded` chapters.
    """
    parts, names = outcome.parts if outcome else {}, []
    for name in due:
        if name not in attempts:
            continue
        if name not in parts or parts[name].work != attempts[name].work:
            if attempts[name].notebook:  # a migrated attempt has none
                names.append(name)
        elif parts[name].error and name in downloaded:
            names.append(name)
    return names


def add_dependent_chapters(names: list[str], graded: Collection[str]) -> list[str]:
    """Return these chapters, and the `graded` ones that begin on a cluster that they build."""
    affected = set(names)
    for name in chapters.names():
        if name in graded and chapters.list_predecessors(name, affected):
            affected.add(name)
    return sorted(affected)


def find_graded_attempts(
    known: dict[str, list[Attempt]], outcome: Outcome | None
) -> dict[str, Attempt]:
    """Return chapter -> the attempt that has its grade, which may not be the one that counts."""
    if not outcome:
        return {}
    attempts = {}
    for name, part in outcome.parts.items():
        for attempt in known.get(name, ()):
            if attempt.work == part.work and attempt.notebook and not part.error:
                attempts[name] = attempt
    return attempts


def add_passed_notebooks(
    job: Job, graded: dict[str, Attempt], outcome: Outcome, results: Results
) -> None:
    """Give a job the notebooks with full points that its chapters begin on."""
    with_full_points = {chapter.name for chapter in outcome.chapters if chapter.is_full}
    usable = {
        name for name in with_full_points & graded.keys() if graded[name].variant == job.variant
    }
    for chapter in job.notebooks:
        for name in chapters.list_predecessors(chapter, usable - job.notebooks.keys()):
            data = intake.read_notebook(results, graded[name])
            if data and not (copy := copies.make_copy(data)).withheld:
                job.passed[name] = nbformat.v4.writes(copy.notebook)


def make_jobs(
    empty_job: Job, attempts: dict[str, Attempt], outcome: Outcome | None, results: Results
) -> list[Job]:
    """Return one student's jobs for these attempts (chapter -> attempt): one for each edition.

    Raises LabError if the results have lost a notebook.
    """
    jobs: dict[str, Job] = {}
    for chapter, attempt in sorted(attempts.items()):
        if data := intake.read_notebook(results, attempt):
            copy, variant = copies.make_copy(data), attempt.variant
            notes = [Note.about(chapter, words) for words in copy.notes] + attempt.problems
        else:  # then only the evidence of its last grading has the notebook
            part = outcome.parts.get(chapter) if outcome else None
            evidence = term_results.unpack_evidence(results.evidence(empty_job.student))
            old_job = term_results.read_stored_job(evidence)
            text = old_job.notebooks.get(chapter, "")
            if not (part and text and part.work == attempt.work):
                message = f"the results lack the notebook of {chapter}"
                raise LabError(message, fix="name its download")
            copy, variant = copies.make_copy_from_results(text, chapter, part.variant), part.variant
            notes = [note for note in old_job.notes if note.chapter == chapter]
        job = jobs.setdefault(variant.toml + copy.withheld, empty_job.model_copy(deep=True))
        job.variant, job.withheld = variant, copy.withheld
        job.notes = notes + job.notes
        job.notebooks[chapter] = nbformat.v4.writes(copy.notebook)
        job.attempts[chapter] = WorkId(work=attempt.work)
        job.upload += f"{attempt.place or empty_job.student}\n"
    return list(jobs.values())


def group_by_team(jobs: list[Job]) -> dict[str, list[Job]]:
    """Group the jobs that can share one lab, because a team has handed in the same files.

    Returns the digest of each group's first job -> all jobs of that group.
    """
    teams = defaultdict(list)
    for job in jobs:
        teams[job.upload or job.student, repr((job.make_parts(), job.passed))].append(job)
    return {team[0].digest: team for team in teams.values()}


def spread_to_members(results: Iterable[Graded], teams: dict[str, list[Job]]) -> Iterator[Graded]:
    """Yield each lab's result once for each member of its team, with a record of each chapter."""
    for outcome, evidence in results:
        team = teams[outcome.digest]
        lab_job, files = team[0], term_results.unpack_evidence(evidence)
        lab_notes = [note for note in outcome.notes if note not in lab_job.notes]
        parts = lab_job.make_parts()
        for name, part in parts.items():
            part.error = outcome.error
            mistakes = _record_answers(part, lab_job, name, outcome)
            part.failed_cells = find_failed_cells(
                files.get(f"./executed/{name}.ipynb", b""), mistakes
            )
            for cell in part.failed_cells:
                if cell.timed_out:
                    words = f"{cell.name} did not end, so halab had to stop it"
                    lab_notes.append(Note.about(name, words))
        for job in team:
            update = {"student": job.student, "notes": [*job.notes, *lab_notes], "parts": parts}
            yield Graded(outcome.model_copy(update=update), evidence)


def _record_answers(part: Part, job: Job, chapter_name: str, outcome: Outcome) -> dict[str, str]:
    """Copy a chapter's answers into its record, if its exercises have verdicts.

    Returns the id of each cell of a wrong or missing answer -> the name of its exercise.
    """
    graded = next((chapter for chapter in outcome.chapters if chapter.name == chapter_name), None)
    if not (graded and graded.exercises):
        return {}
    right = {exercise.name for exercise in graded.exercises if exercise.verdict == "right"}
    mistakes: dict[str, str] = {}
    for exercise in find_required(
        nbformat.v4.reads(job.notebooks[chapter_name]), chapter_name, job.variant
    ):
        part.answers[exercise.name] = shorten(exercise.answer, LONGEST_ANSWER)
        if exercise.name not in right:
            mistakes |= dict.fromkeys(exercise.cells, exercise.name)
    return mistakes
