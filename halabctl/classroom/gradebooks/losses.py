"""Why a student has lost points. The losses of a chapter add up to the points that it lacks."""

from dataclasses import dataclass

from halab.grading.report import Chapter, Check, ExerciseVerdict
from halabctl.migrations import verdict_messages

NO_ANSWER = "You gave no answer."
NOT_REACHED = "Its checks did not pass after your answer, even with the earlier mistakes mended."
BEYOND_EXERCISES = (
    "Even with our solutions for your mistakes, the cluster did not pass every check at the end."
)


@dataclass
class Loss:
    """A cause, as the student may read it. `exercise` names the answer to blame, if one is."""

    chapter: str
    sentence: str
    points: float = 0
    exercise: str = ""


def find_losses(chapter: Chapter) -> list[Loss]:
    """Return the causes of a chapter's lost points, the costliest first."""
    lost = round(chapter.max_points - chapter.points, 2)
    losses = _split_by_weight(chapter) if chapter.credit else _split_by_checks(chapter)
    total = sum(loss.points for loss in losses)
    if lost <= 0:
        return []
    if not total:
        return [Loss(chapter.name, chapter.guard_note, lost)]
    # A guard loses points only together with other checks, so we scale their losses up to the sum.
    losses = sorted((loss for loss in losses if loss.points), key=lambda loss: -loss.points)
    for loss in losses:
        loss.points = round(loss.points * lost / total, 2)
    # The largest loss takes the rounding error, so that the sum is exact.
    losses[0].points = round(lost - sum(loss.points for loss in losses[1:]), 2)
    return losses


def find_consequences(chapter: Chapter) -> set[str]:
    """Return the ids of the checks that did not pass only because of another exercise's answer."""
    if chapter.mended_points != chapter.max_points:
        return set()
    directly_blamed = {check for exercise in _list_mistakes(chapter) for check in exercise.checks}
    return {check.id for check in chapter.checks if not check.is_good} - directly_blamed


def _list_mistakes(chapter: Chapter) -> list[ExerciseVerdict]:
    return [exercise for exercise in chapter.exercises if exercise.verdict != "right"]


def _split_by_weight(chapter: Chapter) -> list[Loss]:
    """Return the losses of a chapter whose points are those of its second pass.

    That pass mends the cluster with our solutions. The points that even the mended cluster lacks
    are one loss. Each exercise that is not right costs its weight's share of the mended cluster's
    points.
    """
    mended_points, total_weight = (
        chapter.mended_points or 0,
        sum(exercise.weight for exercise in chapter.exercises),
    )
    losses = [Loss(chapter.name, BEYOND_EXERCISES, chapter.max_points - mended_points)]
    for exercise in _list_mistakes(chapter):
        cost = mended_points * exercise.weight / total_weight
        losses.append(Loss(chapter.name, _explain(exercise, chapter), cost, exercise.name))
    return losses


def _split_by_checks(chapter: Chapter) -> list[Loss]:
    """Return what the checks that did not pass have cost, by exercise, or else by first cause."""
    mistakes, consequences = _list_mistakes(chapter), find_consequences(chapter)
    losses: dict[str, Loss] = {}
    for check in chapter.checks:
        if check.is_good:
            continue
        cause = _find_cause(check, chapter)
        blamed = [exercise for exercise in mistakes if cause.id in exercise.checks]
        if not blamed and cause.id in consequences:
            blamed = mistakes
        if blamed:
            loss = Loss(chapter.name, _explain(blamed[0], chapter), exercise=blamed[0].name)
        else:
            loss = Loss(chapter.name, _quote(cause))
        losses.setdefault(loss.exercise or cause.id, loss).points += check.max_points - check.points
    return list(losses.values())


def _explain(exercise: ExerciseVerdict, chapter: Chapter) -> str:
    """Say why an answer is not right, in the words of the first pass where it can tell."""
    if exercise.verdict == "missing":
        return NO_ANSWER
    mistakes = _list_mistakes(chapter)
    earlier = {check for other in mistakes[: mistakes.index(exercise)] for check in other.checks}
    for check in chapter.failures_first:
        if check.id in exercise.checks and not check.is_good:
            cause = _find_cause(check, chapter)
            if cause.id in exercise.checks or cause.id not in earlier:
                return _quote(cause)
    return NOT_REACHED


def _find_cause(check: Check, chapter: Chapter) -> Check:
    """Follow a skipped check to the check of its chapter that explains it. Any other is its own."""
    by_id = {other.id: other for other in chapter.checks}
    for _ in by_id:  # at most once through all checks, in case two need each other
        needed = check.needs or verdict_messages.find_needed_id(check, chapter.checks)
        if needed not in by_id:
            break
        check = by_id[needed]
    return check


def _quote(check: Check) -> str:
    """Return a verdict's first sentence. The message of a held-back check is not for students."""
    sentence = "" if check.held_back else verdict_messages.add_parts(check).as_verdict.sentence
    return sentence or f"The check “{check.title}” did not pass."
