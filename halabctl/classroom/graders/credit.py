"""The points that a chapter earns for the right answers after a mistake.

A chapter earns the better of two results: what the student's own cluster earned, and what the
mended cluster earned, times the share of the required exercises that needed no help.
"""

from collections.abc import Collection, Iterable

from halab.grading.report import CREDIT, Chapter, Check, ExerciseVerdict
from halabctl.classroom.graders.required_exercises import RequiredExercise

TITLE = "Credit for the right answers after a mistake"


def select_checks(chapter: Chapter, ids: Collection[str]) -> list[Check]:
    """Return the verdicts of these checks. `unit` also stands for `unit[a]` and `unit[b]`."""
    return [
        check for check in chapter.checks if check.id in ids or check.id.partition("[")[0] in ids
    ]


def judge_by_own_cluster(chapter: Chapter, required: Iterable[RequiredExercise]) -> None:
    """Give a chapter the verdicts on its exercises that follow from its own checks."""
    chapter.exercises = []
    for exercise in required:
        checks = select_checks(chapter, exercise.checks)
        is_right = all(check.is_good for check in checks)
        follows_mistake = any(earlier.verdict != "right" for earlier in chapter.exercises)
        judgement = ExerciseVerdict(
            name=exercise.name,
            checks=[check.id for check in checks],
            weight=max(sum(check.max_points for check in checks if not check.guard), 1),
            verdict="right",
        )
        if not exercise.answer:
            judgement.verdict = "missing"
        elif not is_right:
            # After an earlier mistake, only a second pass can tell whose failure it is.
            judgement.verdict = "not judged" if follows_mistake else "wrong"
        chapter.exercises.append(judgement)


def can_raise_points(chapter: Chapter) -> bool:
    """Tell whether a second pass could give a chapter more points than it has.

    At best, the mended cluster earns all points, and only the missing answers need our solutions.
    If no answer is missing, we assume that the exercise with the least weight needs one: a pass
    that replaces no answer gives no credit.
    """
    if not chapter.exercises:
        return False
    weights = [exercise.weight for exercise in chapter.exercises]
    missing = [exercise.weight for exercise in chapter.exercises if exercise.verdict == "missing"]
    best_share = 1 - (sum(missing) or min(weights)) / sum(weights)
    return round(chapter.max_points * best_share, 2) > chapter.points


def enter_blame(chapter: Chapter, wrong: Collection[str]) -> None:
    """Replace the verdicts on the answered exercises by those of a second pass."""
    for exercise in chapter.exercises:
        if exercise.verdict != "missing":
            exercise.verdict = "wrong" if exercise.name in wrong else "right"


def add_credit(chapter: Chapter, mended_points: float) -> None:
    """Record the mended cluster's points, and add a row with the credit if they give any."""
    chapter.mended_points = mended_points
    credit = round(round(mended_points * chapter.right_share, 2) - chapter.points, 2)
    if credit > 0:
        row = Check(id=chapter.name + CREDIT, title=TITLE, verdict="passed", points=credit)
        chapter.checks.append(row)
