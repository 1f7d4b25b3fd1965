"""Keep a team's upload from replacing a chapter that a member has earned in another team."""

from collections import defaultdict
from collections.abc import Mapping

from halabctl.classroom.hand_ins.choosing import NotebookSummary
from halabctl.classroom.hand_ins.matching import StudentPlan
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.counting import Attempt, find_counting

#: Student -> chapter -> the attempts.
Attempts = Mapping[str, Mapping[str, list[Attempt]]]


def mark_attempts_of_other_teams(
    recorded: Attempts, planned: list[StudentPlan], outcomes: Mapping[str, Outcome]
) -> None:
    """Set `of_other_team` in the attempts of a download, before these are added to `recorded`."""
    owners: dict[str, set[str]] = defaultdict(set)  # a work -> the students whose own it is
    recorded_files = set()
    for student, chapters in recorded.items():
        for attempts in chapters.values():
            for attempt in attempts:
                recorded_files.add(_identify_file(attempt))
                if not attempt.of_other_team:
                    owners[attempt.work].add(student)
    senders: dict[str, set[str]] = defaultdict(set)  # a notebook -> who hands it in now
    downloaded_files = set()
    for plan in planned:
        for _, new in plan.candidates:
            senders[new.notebook].add(plan.entry.student)
            downloaded_files.add(_identify_file(new))
    for plan in planned:
        student, outcome = plan.entry.student, outcomes.get(plan.entry.student)
        with_points = {part.name for part in outcome.chapters if part.points} if outcome else set()
        for summary, new in plan.candidates:
            known = recorded.get(student, {}).get(summary.chapter, [])
            earned, team = find_counting(known), plan.team & senders[new.notebook]
            if repeated := [old for old in known if _identify_file(old) == _identify_file(new)]:
                new.of_other_team = all(old.of_other_team for old in repeated)
            elif earned and summary.chapter in with_points and len(team) > 1:
                # The teacher has corrected the roster's teams, and names the same download again.
                is_correction = (
                    _identify_file(new) in recorded_files
                    and _identify_file(earned) in downloaded_files
                )
                if earned.answered and not earned.guessed and not is_correction:
                    new.of_other_team = _is_of_other_team(
                        student, team, summary, new, earned, owners
                    )


def _is_of_other_team(
    student: str,
    team: set[str],
    summary: NotebookSummary,
    new: Attempt,
    earned: Attempt,
    owners: Mapping[str, set[str]],
) -> bool:
    """Tell whether a team's `new` attempt comes from another team than the member's `earned` one.

    `earned` is the attempt for which `student` has points already. It is the same team if all
    present members had that earlier work, or at least half of them and the team's name is the same.
    `owners` has the id of each work (`Attempt.work`) -> the students whose own it is.
    """
    if new.work == earned.work:
        return False
    if owners.get(new.work) and student not in owners[new.work]:
        return True  # a new teammate has brought this notebook along
    if len(new.unanswered) < len(earned.unanswered):
        return False  # the earlier attempt was only a draft
    old_members = team & owners[earned.work]
    team_name = summary.file.sender.name if summary.file.sender else ""
    has_same_name = bool(team_name) and any(
        f"/{team_name}_" in f"/{place}" for place in (earned.place, *earned.places)
    )
    return not (old_members == team or (has_same_name and 2 * len(old_members) >= len(team)))


def _identify_file(attempt: Attempt) -> tuple[str, str, float]:
    """Return what tells a file in a download from all other files."""
    return attempt.place, attempt.notebook, attempt.changed
