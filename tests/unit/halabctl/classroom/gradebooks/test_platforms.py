"""Which grade goes into which line of a platform's export, and on which scale."""

import csv

import pytest

from halabctl.classroom.gradebooks import platforms
from halabctl.classroom.gradebooks.overriding import Grade, Override
from halabctl.classroom.hand_ins import roster_file
from halabctl.classroom.hand_ins.matching import Entry
from tests.unit.halabctl.classroom.records.test_results import outcome

EXPORTS = {
    "Grade": (
        "Identifier,Full name,Email address,Status,Grade,Maximum grade\n"
        "Participant 501,A,a@example.org,Submitted,,50.00\n"
        "Participant 502,B,b@example.org,Submitted,,50.00\n"
    ),
    "Lab (8)": (
        "Student,ID,SIS User ID,SIS Login ID,Section,Lab (8)\n"
        "Points Possible,,,,,50.00\nA,501,41,a@example.org,S,\nB,502,42,b@example.org,S,\n"
    ),
}


@pytest.fixture(params=EXPORTS, ids=["Moodle", "Canvas"])
def filled(request, tmp_path):
    """Fill an export for a course of 2 points, and return name -> grade of the filled lines."""
    column = request.param
    (tmp_path / "export.csv").write_text(EXPORTS[column])

    def fill(*grades):
        table = roster_file.read_table(tmp_path / "export.csv")
        text = (
            platforms.parse_export(table, roster_file.parse_students(table))
            .fill_in(list(grades), 2)
            .text
        )
        rows = csv.DictReader(text.splitlines())
        found = {row.get("Full name") or row["Student"]: row[column] for row in rows}
        return {name: found[name] for name in "AB" if found.get(name)}

    return fill


def grade(student, points, *overrides, logins=()):
    return Grade(outcome(student, points), Entry(student=student, logins=logins), list(overrides))


def test_bonus_points_end_at_the_largest_grade(filled):
    bonus = Override("a@example.org", "", 2.5, "bonus")
    grades = grade("a@example.org", 2, bonus), grade("b@example.org", 1)
    assert filled(*grades) == {"A": "50.00", "B": "25.00"}


def test_a_line_that_fits_two_students_gets_no_grade(filled):
    one, other = grade("one", 2, logins=["a@example.org"]), grade("A@example.org", 1)
    third = grade("b@example.org", 1)
    assert filled(one, third) == {"A": "50.00", "B": "25.00"}
    assert filled(one, other, third) == {"B": "25.00"}
