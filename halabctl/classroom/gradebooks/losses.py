"""Why a student has lost points: each cause, with the checks that were skipped for its sake."""

import re
from dataclasses import dataclass

from halab.grading.report import Chapter, Check

#: The message of a check that was skipped because of another one, which may be of another chapter.
NEEDS = re.compile(r"needs “(.*)”(?: of (\S+))?, which ")


@dataclass
class Loss:
    """A cause, as the student may read it. `points` includes those of the `skipped` checks."""

    chapter: str
    sentence: str
    points: float = 0
    skipped: int = 0


def losses(chapters: list[Chapter], absent: dict[str, float]) -> list[Loss]:
    """The causes, the costliest first. `absent`: chapter without verdicts -> its worth."""
    by_title = {(one.name, check.title): check for one in chapters for check in one.checks}
    found: dict[str, Loss] = {}
    if absent:
        names = ", ".join(absent)
        sentence = f"halab found no work to grade for {names}."
        found[""] = Loss(names, sentence, sum(absent.values()))
    for chapter in chapters:
        for check in chapter.checks:
            if check.points >= check.max_points:
                continue
            name, cause = chapter.name, check
            for _ in by_title:  # two checks with one title must not make a circle
                needs = NEEDS.match(cause.message) if cause.verdict == "skipped" else None
                if not needs or (key := (needs[2] or name, needs[1])) not in by_title:
                    break
                name, cause = key[0], by_title[key]
            if check.is_good:
                loss = found.setdefault(name, Loss(name, chapter.guard_note))
            else:
                loss = found.setdefault(cause.id, Loss(name, _sentence(cause)))
            loss.points += check.max_points - check.points
            loss.skipped += cause is not check
    return sorted(found.values(), key=lambda loss: -loss.points)


def _sentence(check: Check) -> str:
    """The message of a held-back check is not for students."""
    sentence = "" if check.held_back else check.as_verdict.sentence
    return sentence or f"The check “{check.title}” did not pass."
