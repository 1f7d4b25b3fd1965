"""Combine a class's outcomes with the teacher's overrides into one grade for each student."""

from dataclasses import dataclass

from halabctl.classroom.gradebooks import overriding, tables
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.results import Results


@dataclass(frozen=True)
class ClassGrades:
    """The grades of a class, sorted by student, and what to tell the teacher about the overrides.

    Attributes:
        override_errors: a sentence for each line of `overrides.csv` that halab cannot apply.
        encoding_note: a sentence if the encoding of that file is in doubt.
    """

    grades: list[Grade]
    override_errors: list[str]
    encoding_note: str


def compute_grades(results: Results, outcomes: dict[str, Outcome]) -> ClassGrades:
    """Return a grade for everyone who has an outcome, or who is in the record of the class.

    Each call reads `overrides.csv`, because the teacher may edit it while the labs run. Raises
    UsageError if that file cannot be read.
    """
    entries = {student: Entry(student=student) for student in outcomes}
    entries |= {entry.student: entry for entry in results.record.entries}
    grades = {}
    for student in sorted(entries):
        outcome = outcomes.get(student) or Outcome(student=student, digest="")
        grades[student] = Grade(outcome, entries[student])
    max_points = tables.find_max_points(list(grades.values()))
    for student, grade in grades.items():
        attempts = results.record.attempts.get(student, {})
        grade.blocked_chapters.update(
            overriding.find_blocked_chapters(grade.outcome, attempts, max_points)
        )

    overrides = overriding.read_overrides(results.overrides_path, entries, max_points)
    for override in overrides.valid:
        grades[override.student].overrides.append(override)
    errors = []
    for line in overrides.wrong:
        if line.student:
            grades[line.student].override_errors.append(line.reason)
            errors.append(f"{line.reason}; {line.student} gets no grade")
        else:
            errors.append(line.reason)
    return ClassGrades(list(grades.values()), errors, overrides.encoding_note)
