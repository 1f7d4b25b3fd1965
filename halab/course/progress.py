"""Decide whether a check's result may lower the progress that the first page shows.

It may only if it says something about the student's work. It does not if the checks could not run,
if a node is off, or if the lab has another chapter's cluster.
"""

from contextlib import suppress
from pathlib import Path

from halab.core.capabilities import NodeState
from halab.core.errors import HalabError, LabError
from halab.course import exercises, hand_in_note
from halab.course.exercises import Exercise
from halab.grading.report import Chapter, Report
from halab.lab.lab import Lab


def is_inconclusive(graded: Chapter, exercise: Exercise | None) -> bool:
    """Tell whether some checks of the chapter, or of one exercise, did not run, and none failed."""
    checks = [check for check in graded.checks if not exercise or check.id in exercise.checks]
    verdicts = {check.verdict for check in checks}
    return "failed" not in verdicts and bool(verdicts & {"skipped", "error"})


def describe_nodes_off(lab: Lab) -> str:
    """Name the nodes that exist but do not run, as in "pacemaker01 is shut off"; else empty."""
    phrases = []
    with suppress(HalabError):
        for node in lab:
            if (state := node.state) in (NodeState.SHUT_OFF, NodeState.PAUSED):
                phrases.append(f"{node.name} is {state}")
    return " and ".join(phrases)


def read_saved_grade(path: Path, chapter: str) -> Chapter | None:
    """Return the chapter's verdicts from the report at `path`; None if there is no report."""
    with suppress(LabError):
        return Report.load(path).chapter(chapter)
    return None


def read_passed_exercises(folder: Path, chapter: str) -> set[str]:
    """Return the exercises that passed in a report of this folder: their own, or the chapter's."""
    chapter_grade = read_saved_grade(folder / f"{chapter}.json", chapter)
    names = set(hand_in_note.list_passed_exercises(chapter_grade)) if chapter_grade else set()
    for exercise in exercises.list_in_chapter(chapter):
        if exercise_grade := read_saved_grade(folder / f"{chapter}-{exercise.name}.json", chapter):
            names.update(hand_in_note.list_passed_exercises(exercise_grade, exercise))
    return names


def is_lower(
    graded: Chapter, exercise: Exercise | None, previous: Chapter | None, passed: set[str]
) -> bool:
    """Tell whether these verdicts take points or a passed exercise away.

    `previous` is the earlier result of the same check, and `passed` names the exercises that have
    passed so far.
    """
    if previous and not exercise:
        if graded.points < previous.points:
            return True
        has_new_failure = graded.exit_code and not previous.exit_code
        if graded.points == previous.points and has_new_failure:
            return True
    for candidate in [exercise] if exercise else exercises.list_in_chapter(graded.name):
        if candidate.name in passed and not hand_in_note.list_passed_exercises(graded, candidate):
            return True
    return False
