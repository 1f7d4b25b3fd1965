"""Keep a team's upload from replacing a chapter that a member has earned in another team."""

from collections import defaultdict
from collections.abc import Mapping

from halabctl.classroom.hand_ins.choosing import Seen
from halabctl.classroom.hand_ins.matching import Planned
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.counting import Attempt, counting

#: Student -> chapter -> the attempts.
Attempts = Mapping[str, Mapping[str, list[Attempt]]]


def mark_attempts_of_other_teams(
    recorded: Attempts, planned: list[Planned], outcomes: Mapping[str, Outcome]
) -> None:
    """Set `of_other_team` in the attempts of a download, before these are added to `recorded`."""
    owners: dict[str, set[str]] = defaultdict(set)  # a work -> the students whose own it is
    recorded_files = set()
    for student, chapters in recorded.items():
        for attempts in chapters.values():
            for attempt in attempts:
                recorded_files.add(_file_of(attempt))
                if not attempt.of_other_team:
                    owners[attempt.work].add(student)
    senders: dict[str, set[str]] = defaultdict(set)  # a notebook -> who hands it in now
    downloaded_files = set()
    for plan in planned:
        for _, new in plan.found:
            senders[new.notebook].add(plan.entry.student)
            downloaded_files.add(_file_of(new))
    for plan in planned:
        student, outcome = plan.entry.student, outcomes.get(plan.entry.student)
        with_points = {part.name for part in outcome.chapters if part.points} if outcome else set()
        for seen, new in plan.found:
            known = recorded.get(student, {}).get(seen.chapter, [])
            earned, team = counting(known), plan.team & senders[new.notebook]
            if repeated := [old for old in known if _file_of(old) == _file_of(new)]:
                new.of_other_team = all(old.of_other_team for old in repeated)
            elif earned and seen.chapter in with_points and len(team) > 1:
                # The teacher has corrected the roster's teams, and names the same download again.
                is_correction = (
                    _file_of(new) in recorded_files and _file_of(earned) in downloaded_files
                )
                if earned.answered and not earned.guessed and not is_correction:
                    new.of_other_team = _is_of_other_team(student, team, seen, new, earned, owners)


def _is_of_other_team(
    student: str,
    team: set[str],
    seen: Seen,
    new: Attempt,
    earned: Attempt,
    owners: Mapping[str, set[str]],
) -> bool:
    """Whether `new`, which `team` hands in, does not go on from a member's `earned` attempt."""
    if new.work == earned.work:
        return False
    if owners.get(new.work) and student not in owners[new.work]:
        return True  # a new teammate has brought this notebook along
    if len(new.unanswered) < len(earned.unanswered):
        return False  # the earlier attempt was only a draft
    stayed = team & owners[earned.work]
    name = seen.file.sender.name if seen.file.sender else ""
    has_same_name = bool(name) and any(
        f"/{name}_" in f"/{place}" for place in (earned.place, *earned.places)
    )
    return not (stayed == team or (has_same_name and 2 * len(stayed) >= len(team)))


def _file_of(attempt: Attempt) -> tuple[str, str, float]:
    """What tells a file in a download from all other files."""
    return attempt.place, attempt.notebook, attempt.changed
