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
from halab.course.exercises import Exercise
from halab.course.outlines import Outline
from halab.course.variant import renamed
from halab.course.whose_cluster import Standing
from halab.drills.lab_lock import lock_lab
from halab.grading import checked_chapters, client
from halab.grading.report import SIGNS, Chapter, Report
from halab.lab.lab import current

_LOWER = "This result is lower than your earlier one"
_POWER_ON = "run `halab up`, which powers on the nodes, and check again"
#: The chapters whose last check in this kernel found the student's own work complete.
finished: set[str] = set()


class FellShort(StudentError):
    """The checks of a chapter did not all pass."""


def check(chapter: str, only: str | None = None) -> None:
    """Run the checks of a chapter, or `only` those of an exercise, and show the table.

    Raises FellShort when not all pass, LabError when there is no verdict, UsageError for an unknown
    name. An optional exercise stops no batch run.
    """
    if only:
        exercise = exercises.find(only, chapter)
        if exercise.kind == "practice":
            exercises.keep_attempt(exercise.name, current().settings, exercise.chapter)
            print(f'The exercise "{only}" is a practice, so it has no checks and no points.')
            print(f'Its own cell says how it went, and halab.solution("{only}") shows one way.')
            return
        try:
            _check_exercise(chapter, exercise)
        except FellShort:
            if questions.is_interactive() or not exercise.optional:
                raise
        return
    graded = _grade(chapter)
    if graded.exit_code:
        raise _fell_short(f"chapter {chapter}", graded, _see_table())


def _check_exercise(chapter: str, exercise: Exercise) -> None:
    """Run the checks of an exercise, and count this as an attempt if they say something about it.

    Raises as `check` does.
    """
    graded = _grade(chapter, exercise)
    name = exercise.name
    # The fault of a diagnosis may fail the check of any earlier exercise, whose cell is right.
    other = None if exercise.kind == "diagnose" else _cause(exercise, graded)
    if other and not _is_later(other, exercise):
        raise FellShort(
            f'the exercise "{name}" cannot be checked before "{other.name}" is right'
            + _for_a_log(graded),
            fix=(
                f'correct the cell of "{other.name}", then run it and the cells after it again; '
                f'but if that check was green before, look at your answer to "{name}", '
                "and at any repair that you have skipped after an experiment"
            ),
        )
    # A check that could not run because a node is off does not count as an attempt.
    if not (progress.could_not_check(graded, None) and progress.describe_nodes_off(current())):
        exercises.keep_attempt(name, current().settings, exercise.chapter)
    if other:
        raise FellShort(
            f'the exercise "{name}" cannot be checked before what failed above is right'
            + _for_a_log(graded),
            fix=(
                f'the mistake is in the cell of "{name}" or in a later one: correct it, '
                "then run that cell and the cells after it again"
            ),
        )
    if graded.exit_code:
        fix = f'try again; halab.solution("{name}") shows one solution'
        if exercise.kind in ("incident", "exam"):
            fix = _see_table()
        if graded._note.startswith(_LOWER):
            fix = "read the note above, because the cause may be the cluster and not your answer"
        raise _fell_short(f'the exercise "{name}"', graded, fix)


def name_cause(cell: str, last: Exercise | None) -> None:
    """A cell has failed. Show the checks of the answers before it, if one of them fails.

    If the cell is none of a chapter, the checks of the `last` exercise stand in for them.
    """
    chapter, only = "", []
    if last:
        chapter, only = last.chapter, list(last.checks)
    kernel_chapter = exercises.this_kernel.chapter
    ids_by_chapter = questions._cells()
    # A teacher's chapter may have the same ids as one of ours, so this kernel's chapter wins.
    is_in_kernel_chapter = cell in ids_by_chapter.get(kernel_chapter, ())
    for name, cell_ids in ids_by_chapter.items():
        if cell in cell_ids and (name == kernel_chapter or not is_in_kernel_chapter):
            ids_so_far = cell_ids[: cell_ids.index(cell) + 1]
            chapter, only = name, exercises.answered_checks(name, ids_so_far)
    # Checks that inject faults must not run unless the student asks for them.
    if not only or checked_chapters.breaks_cluster(chapter):
        return
    try:
        report = _verdicts(chapter, own_report(f"{chapter}-cause"), only=only)
    finally:
        progress_events.publish(progress_events.Step("end"))  # the cell has ended before
    graded = report.chapter(chapter)
    graded._scored = False
    if graded.exit_code == StudentError.exit_code:
        print("The checks of your answers so far may show why:")
        display(graded)


class _Points(float):
    """nbgrader reads a cell's plain text as a number. A person sees the sentence."""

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
        raise _fell_short(f"chapter {chapter}", graded, _see_table())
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
    if not exercises.tried(exercise.name, current().settings, exercise.chapter):
        if not exercise.checks and "--exercise" in exercise.text:
            raise UsageError(
                f'the solution of the exercise "{name}" is shown after a try',
                fix="write an answer into its cell, and run that cell",
            )
        raise UsageError(
            f'the exercise "{name}" has not been checked yet; its solution is shown after a try',
            fix=f'halab.check("{exercise.chapter}", only="{name}")',
        )
    print(renamed(exercise.solution, current().settings.node_name))


def _grade(chapter: str, exercise: Exercise | None = None) -> Chapter:
    """Run the checks of a chapter, or of one exercise, show the table and return the verdicts.

    A chapter's verdicts go to the run's report when `halab run` started this kernel (HALAB_REPORT);
    everything else goes to `runs/checks/LAB`. Raises LabError when the lab failed.
    """
    known = checked_chapters.list_chapters()
    if chapter not in known:
        raise make_unknown_name_error("chapter", chapter, known)
    clusters.refuse_tour(current())
    # pytest takes long to start on a busy machine, so we say what the student is waiting for.
    progress_events.publish(progress_events.Step("now", "starting the checks"))
    if exercise:
        path = own_report(f"{chapter}-{exercise.name}")
    else:
        path = Path(os.environ.get("HALAB_REPORT") or own_report(chapter))
    finished.discard(chapter)
    report, better = _grade_into(path, outlines.read(chapter), exercise)
    graded = report.chapter(chapter)
    if exercise:  # exercises share their checks; only these have points of their own
        graded._scored = exercise.kind in ("incident", "exam") and graded.max_points > 0
    graded._note = better or _missing_answer(graded, exercise)
    if not (exercise or graded.exit_code or graded._note):
        finished.add(chapter)
    display(graded, metadata=None if exercise else _as_metadata(report, graded))
    if graded.crash_text:
        raise LabError(
            f"{graded.crash_text}; it is not your fault", fix="show this to your teacher"
        )
    if graded.exit_code == LabError.exit_code:
        if nodes_off := progress.describe_nodes_off(current()):
            problem = f"halab could not check chapter {chapter}, because {nodes_off}"
            raise LabError(problem + _for_a_log(graded), fix=_POWER_ON)
        raise LabError(
            f"the lab failed, so the checks of {chapter} have no verdict; it is not your fault"
            + _for_a_log(graded),
            fix="run this cell again; if the lab fails again, halab status",
        )
    return graded


def _grade_into(path: Path, chapter: Outline, exercise: Exercise | None) -> tuple[Report, str]:
    """Run the checks, and keep their report, unless it is about our solutions or is unfairly low.

    Returns the new report, and a note if it is not kept.
    """
    only = exercise.checks if exercise else ()
    if not questions.is_interactive():
        return _verdicts(chapter.name, path, only=only), ""
    standing = Standing(current(), chapter)
    with TemporaryDirectory() as folder:
        report = _verdicts(chapter.name, Path(folder, path.name), only=only)
    if standing.is_ours:
        note = "Our solutions have done this chapter on this cluster, so it earns you no points."
        return report, f"{note} To do it yourself, run `halab reset {chapter.name[:2]}`."
    graded, earned = report.chapter(chapter.name), progress.earlier_grade(path, chapter.name)
    passed = progress.passed_exercises(path.parent, chapter.name)
    is_lower = progress.is_lower(graded, exercise, earned, passed)
    reason = _other_cause(graded, exercise, standing) if is_lower else ""
    if not reason:
        report.keep(path)
        return report, ""
    stays = f"your {earned.score}" if earned and not exercise else "your earlier result"
    note = f"{_LOWER}, because {reason}. The first page keeps {stays}."
    if standing.blocks_cells:
        note += " To go on with this chapter, run its first cell, which offers the right cluster."
    return report, note


def _other_cause(graded: Chapter, exercise: Exercise | None, standing: Standing) -> str:
    """What may have lowered this result besides the student's work; empty if nothing has."""
    if standing.is_foreign:
        return f"this lab now has {standing.whose}"
    if nodes_off := progress.describe_nodes_off(standing.lab):
        return nodes_off
    if graded.exit_code == LabError.exit_code or progress.could_not_check(graded, exercise):
        return "some checks could not run"
    return ""


def _verdicts(chapter: str, path: Path, *, only: Iterable[str]) -> Report:
    with lock_lab(
        current(), "a notebook's check", shared=not checked_chapters.breaks_cluster(chapter)
    ):
        return client.grade([chapter], path, only=only)


def _as_metadata(report: Report, graded: Chapter) -> dict[str, object]:
    """A chapter's report for programs. It varies between runs, and nbval compares no metadata."""
    copy = report.model_copy(update={"chapters": [graded], "is_copy": True})
    return {"halab": {"report": copy.model_dump(mode="json", by_alias=True)}}


def _missing_answer(graded: Chapter, exercise: Exercise | None) -> str:
    """The note on answers that only the cluster has. A batch run has no notebook to look at."""
    shell = get_ipython()
    if not shell or not questions.is_interactive() or "HALAB_REPORT" in os.environ:
        return ""
    right = hand_in_note.passed(graded, exercise)
    return hand_in_note.note(Path(shell.starting_dir), graded.name, right)


def _fell_short(what: str, graded: Chapter, fix: str) -> FellShort:
    """The error for checks that failed, or else for those that could not run."""
    failed = [check for check in graded.checks if check.verdict == "failed"]
    if failed:
        checks = "1 check" if len(failed) == 1 else f"{len(failed)} checks"
        problem = f"{what} is not right yet: {checks} did not pass"
    elif nodes_off := progress.describe_nodes_off(current()):
        problem, fix = f"halab could not check {what}, because {nodes_off}", _POWER_ON
    else:
        first = next(check for check in graded.checks if not check.is_good)  # others may need it
        reason = _printable(first.message).removeprefix("could not be checked: ")
        problem = f"halab could not check {what}: {reason}"
    return FellShort(problem + _for_a_log(graded), fix=fix)


def _printable(text: str) -> str:
    """The text in one line. A node's text must not steer the terminal."""
    return "".join(filter(str.isprintable, " ".join(text.split())))


def _for_a_log(graded: Chapter) -> str:
    """The score and the failures, as more lines of an error: a batch run's log has no table."""
    if questions.is_interactive():
        return ""
    problems = [check for check in graded.checks if check.verdict in ("failed", "error")]
    if not problems:
        problems = [check for check in graded.checks if check.verdict == "skipped"]
    lines = ["", f"{graded.name}: {graded.score}"]
    for check in problems:
        lines.append(f"{SIGNS[check.verdict]} {check.title} ({check.id})")
        lines.append("  " + _printable(check.as_verdict.sentence))
    return "\n  ".join(lines)


def _see_table() -> str:
    if questions.is_interactive():
        return "see the table above"
    return "correct what is named here; `halab check` shows the evidence and the next steps"


def _cause(exercise: Exercise, graded: Chapter) -> Exercise | None:
    """The other exercise that has to be right before this one can be checked, or None."""
    failed = {check.id for check in graded.checks if check.verdict == "failed"}
    if failed & set(exercise.checks):
        return None
    for other in exercises.known().values():
        if failed & set(other.checks) and not other.optional:
            return other
    return None


def _is_later(other: Exercise, exercise: Exercise) -> bool:
    """Whether an exercise comes after this one. Then it may fail because this one is wrong."""
    names = [*exercises.known(), exercise.name]  # a teacher may have retired it
    return names.index(exercises.unique_key(other)) > names.index(exercises.unique_key(exercise))


def own_report(name: str) -> Path:
    folder = RUNS / "checks" / current().settings.name
    folder.mkdir(parents=True, exist_ok=True)
    # `halab down` removes the reports that have this mark. A person's stay, for their overview.
    mark = folder / f"{name}.batch"
    mark.unlink(missing_ok=True)
    if not questions.is_interactive():
        mark.touch()
    return folder / f"{name}.json"
