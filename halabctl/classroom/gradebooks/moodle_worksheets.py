"""Tell whether a Moodle worksheet is the right one: each assignment numbers its students anew."""

from collections import defaultdict
from collections.abc import Collection

from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.gradebooks.platforms import Gradebook, can_be_same_person, match_lines
from halabctl.classroom.hand_ins.layouts import MOODLE
from halabctl.classroom.hand_ins.matching import StudentPlan
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.class_record import ClassRecord


def is_for_download(book: Gradebook, planned: list[StudentPlan]) -> bool:
    """Tell whether the students have the same numbers in the worksheet as in their uploads."""
    chapters = {summary.chapter for plan in planned for summary, _ in plan.candidates}
    return _has_same_numbers(book, ClassRecord(), planned, chapters) is not False


def is_for_week(
    book: Gradebook, record: ClassRecord, planned: list[StudentPlan], week: list[str]
) -> bool:
    """Tell whether a week's chapters were handed in to this worksheet's assignment."""
    if _has_same_numbers(book, record, planned, week, only_first=True) is not False:
        return True
    # A correction comes with the numbers of a later week, whose worksheet must not get it.
    other_chapters = {name for names, _ in record.weeks.values() for name in names} - set(week)
    is_of_other_week = any(
        _has_same_numbers(book, record, [], [name], only_first=True) for name in other_chapters
    )
    return not is_of_other_week and bool(_has_same_numbers(book, record, planned, week))


def _has_same_numbers(
    book: Gradebook,
    record: ClassRecord,
    planned: list[StudentPlan],
    chapters: Collection[str],
    *,
    only_first: bool = False,
) -> bool | None:
    """Tell whether most students' uploads of these chapters have their numbers from the worksheet.

    Moodle puts a participant number into the path of each upload. Returns None if there is nothing
    to compare. With `only_first`, only each student's first upload counts.
    """
    if book.platform != "Moodle":
        return None
    places = _collect_places(record, planned, chapters)
    entries = {entry.student: entry for entry in record.entries}
    entries |= {plan.entry.student: plan.entry for plan in planned}
    grades = [Grade(Outcome(student=id, digest=""), entry) for id, entry in entries.items()]
    grades_by_line = match_lines(book, grades)
    votes = []
    for student in book.students:
        grade = grades_by_line.get(student.line)
        if not grade or grade.entry.team:  # a team's upload has the number of its group
            continue
        if numbers := _parse_numbers(places[grade.entry.student], student.name):
            votes.append(student.number == numbers[0] if only_first else student.number in numbers)
    return votes.count(True) > len(votes) / 2 if votes else None


def _collect_places(
    record: ClassRecord, planned: list[StudentPlan], chapters: Collection[str]
) -> dict[str, list[str]]:
    """Return student -> the paths under which these chapters came, the recorded ones first."""
    places: dict[str, list[str]] = defaultdict(list)
    for student, by_chapter in record.attempts.items():
        for chapter in chapters:
            for attempt in by_chapter.get(chapter, ()):
                if not attempt.aside:
                    places[student] += [place for place, _ in attempt.old_files]
                    places[student] += [*attempt.places, attempt.place]
    for plan in planned:
        for notebook, attempt in plan.candidates:
            if notebook.chapter in chapters:
                places[plan.entry.student].append(attempt.place)
    return places


def _parse_numbers(places: list[str], student_name: str) -> list[str]:
    """Return the participant numbers that stand beside a student's name in these paths."""
    numbers = []
    for place in places:
        for match in filter(None, map(MOODLE.match, place.split("/"))):
            name, number = match.groups()
            if number and can_be_same_person(name, student_name):
                numbers.append(number)
    return numbers
