"""Grade a chapter or an exercise from a cell: `halab.check`, `halab.points`, `halab.solution`."""

import os
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory

from IPython import get_ipython
from IPython.display import display

from halab.core import progress_events
from halab.core.errors import LabError, StudentError, UsageError, make_unknown_name_error
from halab.core.paths import RUNS
from halab.course import (
    batch_runs,
    clusters,
    exercises,
    hand_in_note,
    outlines,
    progress,
    questions,
)
from halab.course.begin import wait_for_own_cluster
from halab.course.exercises import Exercise
from halab.course.outlines import Outline
from halab.course.variant import rename_nodes
from halab.course.whose_cluster import ClusterAssessment
from halab.drills.lab_lock import lock_lab
from halab.grading import checked_chapters, client
from halab.grading.report import SIGNS, Chapter, Report
from halab.lab.lab import get_current_lab

_POWER_ON_ADVICE = "run `halab up`, which powers on the nodes, and check again"
#: The chapters whose last check in this kernel found the student's own work complete.
finished_chapters: set[str] = set()


class FellShort(StudentError):
    """The checks of a chapter did not all pass."""


def check(chapter: str, only: str | None = None) -> None:
    """Run the checks of a chapter, or `only` those of an exercise, and show the table.

    Raises FellShort when not all pass, LabError when there is no verdict, UsageError for an unknown
    name. An optional exercise stops no batch run.
    """
    wait_for_own_cluster(get_current_lab())
    if only:
        exercise = exercises.find(only, chapter)
        if exercise.kind == "practice":
            exercises.record_attempt(exercise.name, get_current_lab().settings, exercise.chapter)
            print(f'The exercise "{only}" is a practice, so it has no checks and no points.')
            print(f'Its own cell says how it went, and halab.solution("{only}") shows one way.')
            return
        try:
            _check_exercise(chapter, exercise)
        except FellShort:  # a batch run goes on after an optional exercise
            if questions.is_interactive() or not exercise.optional:
                raise
        return
    graded = _grade(chapter)
    if graded.exit_code:
        raise _make_failure_error(f"chapter {chapter}", graded, _advise_reading_table())


def _check_exercise(chapter: str, exercise: Exercise) -> None:
    """Run an exercise's checks, and count an attempt unless something else made them fail.

    Raises as `check` does.
    """
    graded = _grade(chapter, exercise)
    name = exercise.name
    # The fault of a diagnosis may fail the check of any earlier exercise, whose cell is right.
    blocker = None if exercise.kind == "diagnose" else _find_blocking_exercise(exercise, graded)
    if blocker and not _is_later(blocker, exercise):
        raise FellShort(
            f'the exercise "{name}" cannot be checked before "{blocker.name}" is right'
            + _describe_for_log(graded),
            fix=(
                f'correct the cell of "{blocker.name}", then run it and the cells after it again; '
                f'but if that check was green before, look at your answer to "{name}", '
                "and at any repair that you have skipped after an experiment"
            ),
        )
    # A check that could not run because a node is off does not count as an attempt.
    if not (
        progress.is_inconclusive(graded, None) and progress.describe_nodes_off(get_current_lab())
    ):
        exercises.record_attempt(name, get_current_lab().settings, exercise.chapter)
    if blocker:
        raise FellShort(
            f'the exercise "{name}" cannot be checked before what failed above is right'
            + _describe_for_log(graded),
            fix=(
                f'the mistake is in the cell of "{name}" or in a later one: correct it, '
                "then run that cell and the cells after it again"
            ),
        )
    if graded.exit_code:
        fix = f'try again; halab.solution("{name}") shows one solution'
        if exercise.kind in ("incident", "exam"):
            fix = _advise_reading_table()
        if graded._is_lowered_from_outside:
            fix = "read the note above, because the cause may be the cluster and not your answer"
        raise _make_failure_error(f'the exercise "{name}"', graded, fix)


def show_cause_of_failure(cell: str, last_exercise: Exercise | None) -> None:
    """After a cell has failed, check the answers before it, and show the table if one is wrong.

    `cell` is the cell's id. If no chapter has that cell, only `last_exercise` is checked.
    """
    chapter, check_ids = "", []
    if last_exercise:
        chapter, check_ids = last_exercise.chapter, list(last_exercise.checks)
    kernel_chapter = exercises.this_kernel.chapter
    ids_by_chapter = questions.read_cell_ids()
    # A teacher's chapter may have the same ids as one of ours, so this kernel's chapter wins.
    is_in_kernel_chapter = cell in ids_by_chapter.get(kernel_chapter, ())
    for name, cell_ids in ids_by_chapter.items():
        if cell in cell_ids and (name == kernel_chapter or not is_in_kernel_chapter):
            ids_so_far = cell_ids[: cell_ids.index(cell) + 1]
            chapter, check_ids = name, exercises.list_answered_checks(name, ids_so_far)
    # Checks that inject faults must not run unless the student asks for them.
    if not check_ids or checked_chapters.breaks_cluster(chapter):
        return
    try:
        report = _run_checks(chapter, prepare_report_path(f"{chapter}-cause"), only=check_ids)
    finally:
        progress_events.publish(progress_events.Step("end"))  # the cell has ended before
    graded = report.chapter(chapter)
    graded._scored = False
    if graded.exit_code == StudentError.exit_code:
        print("The checks of your answers so far may show why:")
        display(graded)


class _Points(float):
    """A chapter's points, which nbgrader reads as a number and a person sees as a sentence."""

    sentence = ""

    def _repr_html_(self) -> str:
        return self.sentence


def points(chapter: str) -> float:
    """Run the checks of a chapter, show the table and return the points.

    In a batch run, it then raises FellShort as `check` does, except under nbgrader, which needs
    the number for partial credit.
    """
    graded = _grade(chapter)
    in_batch = get_ipython() and not questions.is_interactive()
    if graded.exit_code and in_batch and not os.environ.get(batch_runs.NBGRADER):
        raise _make_failure_error(f"chapter {chapter}", graded, _advise_reading_table())
    earned = _Points(graded.points)
    subject = "This cluster gets" if graded._note else "You have"
    earned.sentence = f"{subject} <b>{graded.points:g} of {graded.max_points:g} points</b>."
    return earned


def solution(name: str) -> None:
    """Print a solution of an exercise, once the exercise has been checked in this lab.

    Raises UsageError before that.
    """
    exercise = exercises.find(name)
    if exercise.kind == "exam":
        raise UsageError("an exam shows no solution", fix="chapters 02 to 07 have all you need")
    if exercise.kind == "incident":
        raise UsageError("an incident has a debriefing instead", fix="halab.incident.give_up()")
    if not exercises.has_attempt(exercise.name, get_current_lab().settings, exercise.chapter):
        if not exercise.checks and "--exercise" in exercise.text:
            raise UsageError(
                f'the solution of the exercise "{name}" is shown after a try',
                fix="write an answer into its cell, and run that cell",
            )
        raise UsageError(
            f'the exercise "{name}" has not been checked yet; its solution is shown after a try',
            fix=f'halab.check("{exercise.chapter}", only="{name}")',
        )
    print(rename_nodes(exercise.solution, get_current_lab().settings.node_name))


def _grade(chapter: str, exercise: Exercise | None = None) -> Chapter:
    """Run the checks of a chapter, or of one exercise, show the table and return the verdicts.

    A chapter's verdicts go to the run's report when `halab run` started this kernel (HALAB_REPORT);
    everything else goes to `runs/checks/LAB`. Raises LabError when the lab failed.
    """
    known_chapters = checked_chapters.list_chapters()
    if chapter not in known_chapters:
        raise make_unknown_name_error("chapter", chapter, known_chapters)
    clusters.refuse_tour(get_current_lab())
    # pytest takes long to start on a busy machine, so we say what the student is waiting for.
    progress_events.publish(progress_events.Step("now", "starting the checks"))
    if exercise:
        path = prepare_report_path(f"{chapter}-{exercise.name}")
    else:
        path = Path(os.environ.get("HALAB_REPORT") or prepare_report_path(chapter))
    finished_chapters.discard(chapter)
    report, note_on_unsaved_report = _grade_and_save(path, outlines.read(chapter), exercise)
    graded = report.chapter(chapter)
    # Exercises may share checks, so only the table of an incident or an exam shows points.
    if exercise:
        graded._scored = exercise.kind in ("incident", "exam") and graded.max_points > 0
    graded._note = note_on_unsaved_report or _describe_missing_answers(graded, exercise)
    if not (exercise or graded.exit_code or graded._note):
        finished_chapters.add(chapter)
    display(graded, metadata=None if exercise else _make_output_metadata(report, graded))
    if graded.crash_text:
        raise LabError(
            f"{graded.crash_text}; it is not your fault", fix="show this to your teacher"
        )
    if graded.exit_code == LabError.exit_code:
        if nodes_off := progress.describe_nodes_off(get_current_lab()):
            problem = f"halab could not check chapter {chapter}, because {nodes_off}"
            raise LabError(problem + _describe_for_log(graded), fix=_POWER_ON_ADVICE)
        raise LabError(
            f"the lab failed, so the checks of {chapter} have no verdict; it is not your fault"
            + _describe_for_log(graded),
            fix="run this cell again; if the lab fails again, halab status",
        )
    return graded


def _grade_and_save(path: Path, chapter: Outline, exercise: Exercise | None) -> tuple[Report, str]:
    """Run the checks, and save their report at `path` if it shows the student's progress.

    It does not if our solutions have done the chapter, or if something other than the student's
    work has lowered the result. Returns the report, and a note for the student if it was not saved.
    """
    only = exercise.checks if exercise else ()
    if not questions.is_interactive():
        return _run_checks(chapter.name, path, only=only), ""
    assessment = ClusterAssessment(get_current_lab(), chapter)
    with TemporaryDirectory() as folder:
        report = _run_checks(chapter.name, Path(folder, path.name), only=only)
    if assessment.is_solved_by_halab:
        note = "Our solutions have done this chapter on this cluster, so it earns you no points."
        return report, f"{note} To do it yourself, run `halab reset {chapter.name[:2]}`."
    graded, previous = report.chapter(chapter.name), progress.read_saved_grade(path, chapter.name)
    passed = progress.read_passed_exercises(path.parent, chapter.name)
    is_lower = progress.is_lower(graded, exercise, previous, passed)
    reason = _find_outside_cause(graded, exercise, assessment) if is_lower else ""
    if not reason:
        report.keep(path)
        return report, ""
    kept_result = f"your {previous.score}" if previous and not exercise else "your earlier result"
    graded._is_lowered_from_outside = True
    note = (
        f"This result is lower than your earlier one, because {reason}. "
        f"The first page keeps {kept_result}."
    )
    if assessment.blocks_cells:
        note += " To go on with this chapter, run its first cell, which offers the right cluster."
    return report, note


def _find_outside_cause(
    graded: Chapter, exercise: Exercise | None, assessment: ClusterAssessment
) -> str:
    """Say what besides the student's work may have lowered this result; empty if nothing has."""
    if assessment.is_foreign:
        return f"this lab now has {assessment.whose}"
    if nodes_off := progress.describe_nodes_off(assessment.lab):
        return nodes_off
    if graded.exit_code == LabError.exit_code or progress.is_inconclusive(graded, exercise):
        return "some checks could not run"
    return ""


def _run_checks(chapter: str, path: Path, *, only: Iterable[str]) -> Report:
    """Run a chapter's checks under the lab's lock, and write their report to `path`."""
    with lock_lab(
        get_current_lab(), "a notebook's check", shared=not checked_chapters.breaks_cluster(chapter)
    ):
        return client.grade([chapter], path, only=only)


def _make_output_metadata(report: Report, graded: Chapter) -> dict[str, object]:
    """Return a chapter's report as metadata of the cell's output, for programs to read.

    The report varies between runs, so it must stay out of the output itself, which nbval compares.
    """
    copy = report.model_copy(update={"chapters": [graded], "is_copy": True})
    return {"halab": {"report": copy.model_dump(mode="json", by_alias=True)}}


def _describe_missing_answers(graded: Chapter, exercise: Exercise | None) -> str:
    """Return a note if exercises pass on the cluster, but have no answer in the saved notebook.

    A batch run gets none, because it has no saved notebook to look at.
    """
    shell = get_ipython()
    if not shell or not questions.is_interactive() or "HALAB_REPORT" in os.environ:
        return ""
    passed_names = hand_in_note.list_passed_exercises(graded, exercise)
    return hand_in_note.describe_missing_answers(
        Path(shell.starting_dir), graded.name, passed_names
    )


def _make_failure_error(subject: str, graded: Chapter, fix: str) -> FellShort:
    """Return the error for checks that failed, or else for those that could not run."""
    failed = [check for check in graded.checks if check.verdict == "failed"]
    if failed:
        checks = "1 check" if len(failed) == 1 else f"{len(failed)} checks"
        problem = f"{subject} is not right yet: {checks} did not pass"
    elif nodes_off := progress.describe_nodes_off(get_current_lab()):
        problem, fix = f"halab could not check {subject}, because {nodes_off}", _POWER_ON_ADVICE
    else:
        # We name the first one, because the later ones may only be skipped for its sake.
        first_problem = next(check for check in graded.checks if not check.is_good)
        obstacle = first_problem.parts.obstacle if first_problem.parts else ""
        reason = _sanitize(obstacle or first_problem.message)
        problem = f"halab could not check {subject}: {reason}"
    return FellShort(problem + _describe_for_log(graded), fix=fix)


def _sanitize(text: str) -> str:
    """Return the text on one line, without control characters that a node may have sent."""
    return "".join(filter(str.isprintable, " ".join(text.split())))


def _describe_for_log(graded: Chapter) -> str:
    """Return the score and the failures as further lines of an error; empty for a person.

    A batch run needs them, because its log has no table.
    """
    if questions.is_interactive():
        return ""
    problems = [check for check in graded.checks if check.verdict in ("failed", "error")]
    if not problems:
        problems = [check for check in graded.checks if check.verdict == "skipped"]
    lines = ["", f"{graded.name}: {graded.score}"]
    for check in problems:
        lines.append(f"{SIGNS[check.verdict]} {check.title} ({check.id})")
        lines.append("  " + _sanitize(check.as_verdict.sentence))
    return "\n  ".join(lines)


def _advise_reading_table() -> str:
    """Return the advice for failed checks: a person has the table, and a batch run has not."""
    if questions.is_interactive():
        return "see the table above"
    return "correct what is named here; `halab check` shows the evidence and the next steps"


def _find_blocking_exercise(exercise: Exercise, graded: Chapter) -> Exercise | None:
    """Return another exercise whose failed checks keep this one from being checked, or None."""
    failed = {check.id for check in graded.checks if check.verdict == "failed"}
    if failed & set(exercise.checks):
        return None
    for other in exercises.read_all().values():
        if failed & set(other.checks) and not other.optional:
            return other
    return None


def _is_later(other: Exercise, exercise: Exercise) -> bool:
    """Tell whether the exercise `other` comes after `exercise` in the course."""
    # An exercise that a teacher has retired is in no chapter, so it counts as the last one.
    names = [*exercises.read_all(), exercise.name]
    return names.index(exercises.unique_key(other)) > names.index(exercises.unique_key(exercise))


def prepare_report_path(name: str) -> Path:
    """Return the path for a report of this lab, and mark it if a batch run writes it."""
    folder = RUNS / "checks" / get_current_lab().settings.name
    folder.mkdir(parents=True, exist_ok=True)
    # `halab down` removes the reports of batch runs. A person's reports stay, for the first page.
    batch_marker = folder / f"{name}.batch"
    batch_marker.unlink(missing_ok=True)
    if not questions.is_interactive():
        batch_marker.touch()
    return folder / f"{name}.json"
