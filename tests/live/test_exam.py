"""The exam: solutions in both tools pass, and those for other tasks do not."""

import json
import os

import nbformat
import pytest

from halab.core import manifests
from halab.core.paths import CHECKS
from halab.core.settings import Settings
from halab.course.variant import Variant
from halabctl.editions import student_edition
from tests.incidents.__main__ import expect, halab

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("image")]
LAB, NAME = f"exam-{os.getpid()}", "09-exam"
exam = manifests.import_course_module(CHECKS / "ch09_exam/chapter_09.py")
STUDENTS = ("s5", "s2", "s1")


def specification(student):
    return exam.draw_specification(Settings(**Variant.for_student(student).model_dump()))


def graded(student, solution, tmp_path):
    """Check -> points, as `halab grade` gives them to a student's edition with this answer."""
    variant = Variant.for_student(student)
    first = f"{variant.node_name}01"
    notebook = student_edition.read(NAME, variant.node_name)
    # The time of a cell is short for both parts on a busy machine.
    install, wait, configure = solution.partition("until crm_mon")
    student_edition.insert_solutions(notebook, {"exam": wait + configure})
    place = [cell.id for cell in notebook.cells].index("09-07")
    notebook.cells.insert(place, nbformat.v4.new_code_cell(f"%%node {first}\n{install}"))
    notebook.metadata["halab"] = variant.model_dump()
    (tmp_path / "in" / student).mkdir(parents=True)
    nbformat.write(notebook, tmp_path / "in" / student / f"{NAME}.ipynb")
    options = ["--from", "09", "--to", "09", "--out", str(tmp_path / "out")]
    expect(0, halab(LAB, "grade", str(tmp_path / "in"), *options))
    (report,) = (tmp_path / "out").rglob("report.json")
    checks = json.loads(report.read_text())["chapters"][0]["checks"]
    return {one["id"].partition("/")[2]: one["points"] for one in checks}


def test_the_draws_have_both_sides_of_each_requirement():
    specs = [specification(student) for student in STUDENTS]
    assert {one.failback for one in specs} == {one.moves_after_crash for one in specs} == {0, 1}


@pytest.mark.parametrize(("student", "tool"), [("s5", "crm"), ("s2", "pcs"), ("s1", "crm")])
def test_a_reference_solution_gets_full_points(student, tool, tmp_path):
    points = graded(student, exam.build_solution(specification(student), tool), tmp_path)
    assert sum(points.values()) == 40, points


def test_a_solution_for_another_draw_does_not(tmp_path):
    mine, other = STUDENTS[:2]
    copied = exam.build_solution(specification(other), "crm")
    copied = copied.replace(
        Variant.for_student(other).node_name, Variant.for_student(mine).node_name
    )
    assert sum(graded(mine, copied, tmp_path).values()) == 0


def test_the_solutions_of_our_chapters_do_not():
    try:
        expect(0, halab(LAB, "reset", "08"))
        assert "0 of 40" in expect(1, halab(LAB, "check", "09"))
    finally:
        halab(LAB, "down", "--yes")
