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


def could_not_check(graded: Chapter, exercise: Exercise | None) -> bool:
    """True if some checks of the chapter, or of its exercise, did not run, and none has failed."""
    checks = [check for check in graded.checks if not exercise or check.id in exercise.checks]
    verdicts = {check.verdict for check in checks}
    return "failed" not in verdicts and bool(verdicts & {"skipped", "error"})


def describe_nodes_off(lab: Lab) -> str:
    """Name the nodes that exist but do not run, as in "pacemaker01 is shut off"; else empty."""
    found = []
    with suppress(HalabError):
        for node in lab:
            if (state := node.state) in (NodeState.SHUT_OFF, NodeState.PAUSED):
                found.append(f"{node.name} is {state}")
    return " and ".join(found)


def earlier_grade(path: Path, chapter: str) -> Chapter | None:
    """The chapter's verdicts in the report at `path`; None if there is no report."""
    with suppress(LabError):
        return Report.load(path).chapter(chapter)
    return None


def passed_exercises(folder: Path, chapter: str) -> set[str]:
    """The exercises that have passed their own last check, or the chapter's, in these reports."""
    whole = earlier_grade(folder / f"{chapter}.json", chapter)
    found = set(hand_in_note.passed(whole)) if whole else set()
    for exercise in exercises.of_chapter(chapter):
        if own := earlier_grade(folder / f"{chapter}-{exercise.name}.json", chapter):
            found.update(hand_in_note.passed(own, exercise))
    return found


def is_lower(
    graded: Chapter, exercise: Exercise | None, earned: Chapter | None, passed: set[str]
) -> bool:
    """True if these verdicts take points or a passed exercise away.

    `earned` is the earlier result of the same check, and `passed` names the exercises that passed.
    """
    if earned and not exercise:
        if graded.points < earned.points:
            return True
        has_new_failure = graded.exit_code and not earned.exit_code
        if graded.points == earned.points and has_new_failure:
            return True
    for asked in [exercise] if exercise else exercises.of_chapter(graded.name):
        if asked.name in passed and not hand_in_note.passed(graded, asked):
            return True
    return False
