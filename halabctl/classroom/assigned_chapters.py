"""Decide which chapters count for a class, from the options of `halab grade` and its results."""

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from halab.core.paths import NOTEBOOKS
from halab.course import chapters
from halabctl import chapter_choice
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.request import Request

#: Our chapters with a higher number came with updates, perhaps in the middle of a teacher's term.
LAST_ORIGINAL_CHAPTER = "15"


@dataclass(frozen=True)
class ChapterSelection:
    """The chapters of one command.

    Attributes:
        requested: those that its options name.
        assigned: those that count for the class from now on.
        passed_over: those in its range that it leaves out, because an update has added them.
    """

    requested: list[str]
    assigned: list[str]
    passed_over: list[str]


def select_chapters(
    request: Request, record: ClassRecord, outcomes: dict[str, Outcome]
) -> ChapterSelection:
    """Combine the chapters that a command names with those that have counted so far.

    `request` is this command, and `record` has what earlier commands have stored. `request.listed`
    is the option `--chapters`, and `request.week` is `--only`.
    """
    graded = {chapter for outcome in outcomes.values() for chapter in outcome.parts}
    assigned_before = record.assigned or graded
    requested = request.week or chapter_choice.select_from_options(
        request.first, request.last, request.listed
    )
    # `record.listed` says that an earlier command has named chapters.
    if assigned_before and record.listed:
        # The end of the range that this command does not name stays where it was.
        if request.first and not request.last:
            requested = [name for name in requested if name <= max(assigned_before)] or requested
        elif request.last and not request.first:
            requested = [name for name in requested if name >= min(assigned_before)] or requested
    passed_over = _find_added_by_update(requested, assigned_before, request)
    requested = [name for name in requested if name not in passed_over]
    if request.week:  # `--only` adds a week's chapters
        assigned = {*assigned_before, *requested}
    elif not request.hand_ins:  # without a download, `--chapters` replaces what counts
        assigned = set(requested if request.listed else assigned_before)
    elif record.assigned and not request.has_chapter_option:  # a further download, as before
        assigned = set(assigned_before)
    elif record.listed:  # a further download that names chapters adds them
        assigned = {*assigned_before, *requested}
    else:  # no earlier command has named chapters, so only the graded ones must stay
        assigned = {*graded, *requested}
    return ChapterSelection(requested, sorted(assigned), passed_over)


def format_numbers(chapter_names: Iterable[str]) -> str:
    """Return the numbers of these chapters as `--chapters` takes them, such as `01,04`."""
    return ",".join(sorted(name[:2] for name in chapter_names))


def _find_added_by_update(
    requested: list[str], before: Collection[str], request: Request
) -> list[str]:
    """Return the chapters to leave out, because an update has put them into the usual range.

    The same `--from` and `--to` as last week must not raise the maximum points. So new chapters of
    ours are left out if the requested chapters just below and just above them have both counted
    `before`. If the command names a new chapter by its number, none is left out.
    """
    manifests = chapters.all_manifests()
    ours = [name for name in requested if manifests[name].folder == NOTEBOOKS]
    added = [name for name in ours if name[:2] > LAST_ORIGINAL_CHAPTER and name not in before]
    options = f"{request.first},{request.last},{request.listed},{request.only}"
    without_titles = re.sub(r"(?i)[a-z][^,]*", "", options)  # 50-postgresql-17 does not name 17
    typed_numbers = re.findall(r"\d+", without_titles)
    if not added or any(name[:2] in typed_numbers for name in added):
        return []
    below = [name for name in requested if name < added[0]]
    above = [name for name in requested if name > added[-1]]
    is_enclosed = below and above and below[-1] in before and above[0] in before
    return added if is_enclosed else []
