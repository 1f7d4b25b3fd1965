"""Grade students again with changed checks, from the evidence of their first grading.

A changed check gets the answers that the cluster gave then. A check that breaks the cluster, or
asks something new, needs a new lab, and so does a chapter that may earn credit in a second pass.
"""

import lzma
import tarfile
import tempfile
from pathlib import Path

import nbformat

from halab.core.errors import LabError
from halab.course import chapters
from halab.grading.report import Report
from halabctl import course_digest
from halabctl.checker import runner
from halabctl.classroom.graders import credit
from halabctl.classroom.graders.required_exercises import find_required
from halabctl.classroom.job import Job, Outcome
from halabctl.classroom.job import digest_course as present_course
from halabctl.migrations import recorded_answers


def regrade(
    outcome: Outcome, evidence: Path, checks: dict[str, str] | None
) -> tuple[Job, Outcome | None]:
    """Return the student's job with the present checks, and the outcome with their verdicts.

    `evidence` is the archive of the first grading. `checks` are the held-back checks: file -> text;
    by default those of the first grading.

    The outcome is None when a changed check needs a cluster. Raises LabError when the archive is
    damaged, or when the checks do not run.
    """
    try:
        with tarfile.open(evidence) as archive:
            job = Job.model_validate_json(_read(archive, "job.json"))
            before = Outcome.model_validate_json(_read(archive, "outcome.json"))
            graded = [chapter.name for chapter in before.chapters]
            answers = "".join(_read(archive, f"{chapter}.answers") for chapter in graded)
    except (OSError, EOFError, KeyError, ValueError, tarfile.TarError, lzma.LZMAError) as error:
        why = f"the evidence of {outcome.student} cannot be read: {error}"
        raise LabError(why, fix="grade the hand-ins again without --regrade") from None
    checks = job.checks if checks is None else checks
    own_course = course_digest.digest_teacher_files()
    update = {"checks": checks, "course": present_course(), "own_course": own_course}
    job = job.model_copy(update=update)
    report = before.report
    if report:
        with tempfile.TemporaryDirectory(prefix="halab-again-") as folder:
            report = _rerun_checks(report, answers, checks, Path(folder))
        checks_run = [check for chapter in report.chapters for check in chapter.checks]
        if any(check.verdict == "error" for check in checks_run):
            return job, None
        if not _carry_over_credit(outcome, report, job):
            return job, None
    names = outcome.parts.keys() & job.notebooks.keys()  # evidence may have been lost
    parts = {
        name: outcome.parts[name].model_copy(update={"checks": job.make_part(name).checks})
        for name in sorted(names)
    }
    return job, outcome.model_copy(update={"digest": job.digest, "report": report, "parts": parts})


def _carry_over_credit(stored: Outcome, report: Report, job: Job) -> bool:
    """Copy the exercises' verdicts and the credit of an earlier second pass into the new `report`.

    A second pass records no evidence, so its credit holds only while the checks stay the same.
    Returns False if a chapter with changed checks needs a new second pass.
    """
    old_chapters = {chapter.name: chapter for chapter in stored.chapters}
    for new in report.chapters:
        old, part = old_chapters.get(new.name), stored.parts.get(new.name)
        if not (old and old.exercises):  # it has none, or an earlier release has graded it
            continue
        new.checks = [check for check in new.checks if not check.is_credit]
        if part and part.checks == job.make_part(new.name).checks:
            new.exercises, new.mended_points = old.exercises, old.mended_points
            new.checks += [check for check in old.checks if check.is_credit]
            continue
        notebook = nbformat.reads(job.notebooks[new.name], 4)
        credit.judge_by_own_cluster(new, find_required(notebook, new.name, job.variant))
        new.mended_points = None
        if credit.can_raise_points(new):
            return False
    return True


def has_changed_start(before: Outcome, after: Outcome) -> bool:
    """Tell whether a chapter would now begin on another cluster: the student's own, or ours."""
    full_before = {chapter.name for chapter in before.chapters if chapter.is_full}
    full_after = {chapter.name for chapter in after.chapters if chapter.is_full}
    changed = full_before ^ full_after
    return any(
        chapters.list_predecessors(name, changed)
        for name in chapters.names()
        if name in after.parts
    )


def _rerun_checks(report: Report, answers: str, checks: dict[str, str], folder: Path) -> Report:
    """Grade a report's chapters again from the cluster's recorded answers, in an empty folder."""
    path, answers_path, held_back = (folder / name for name in ("report.json", "answers", "checks"))
    report.save(path)
    answers_path.write_text(recorded_answers.migrate(answers))
    held_back.mkdir()
    for file, text in checks.items():
        (held_back / file).write_text(text)
    names = [chapter.name for chapter in report.chapters]
    return runner.regrade(names, path, answers_path, more=held_back if checks else None)


def _read(archive: tarfile.TarFile, name: str) -> str:
    """Read a file of an archive. Raises KeyError when there is none."""
    file = archive.extractfile(f"./{name}")
    return file.read().decode() if file else ""


def describe_changed_verdicts(before: dict[str, Outcome], after: dict[str, Outcome]) -> list[str]:
    """Return a line for each verdict that has changed. Both are student -> outcome."""
    lines = []
    for name, outcome in before.items():
        old, new = _summarize_verdicts(outcome), _summarize_verdicts(after.get(name, outcome))
        for check in sorted({*old, *new}):
            if old.get(check) != new.get(check):
                change = f"{old.get(check, 'new')} -> {new.get(check, 'removed')}"
                lines.append(f"{name}: {check}: {change}")
    return lines


def describe_changed_points(before: dict[str, Outcome], after: dict[str, Outcome]) -> list[str]:
    """Return a line for each chapter whose points have changed. Both are student -> outcome."""
    lines = []
    for name, outcome in after.items():
        if name not in before:
            continue
        new_scores = {chapter.name: chapter.score for chapter in outcome.chapters}
        for chapter in before[name].chapters:
            new_score = new_scores.get(chapter.name, "no points")
            if new_score != chapter.score:
                lines.append(f"{name}: {chapter.name}: {chapter.score} -> {new_score}")
    return lines


def _summarize_verdicts(outcome: Outcome) -> dict[str, str]:
    """Return each check's id -> its verdict and points, as a text."""
    return {
        check.id: f"{check.verdict} {check.score}"
        for chapter in outcome.chapters
        for check in chapter.checks
    }
