"""Which cells of a hand-in belong to which required exercise."""

import nbformat
import pytest
from nbformat.v4 import new_code_cell

from halab.course.variant import Variant
from halabctl.classroom.graders.required_exercises import find_required
from halabctl.classroom.hand_ins import copies
from tests.live.hand_ins import blank, solved

FOUR = "04-virtual-ip"


def required_in(notebook):
    copy = copies.make_copy(nbformat.writes(notebook).encode())
    found = find_required(copy.notebook, copy.chapter, copy.variant)
    return {exercise.name: exercise for exercise in found}


def test_optional_exercises_are_left_out_and_a_blank_has_no_answer():
    required = required_in(blank(FOUR))
    assert list(required) == ["address", "rejoin", "stickiness", "favourite"]
    assert not any(exercise.answer for exercise in required.values())


def test_an_answer_keeps_the_names_of_the_students_nodes():
    variant = Variant.for_student("alice")
    assert f"%%node {variant.node_name}01" in required_in(solved(FOUR, variant))["address"].answer


def test_a_cell_below_the_check_belongs_to_the_answer():
    notebook = blank(FOUR)
    ids = [cell.id for cell in notebook.cells]
    added = new_code_cell("%%node pacemaker01\ncrm configure rsc_defaults resource-stickiness=100")
    notebook.cells.insert(ids.index("check-stickiness") + 1, added)
    required = required_in(notebook)
    assert required["stickiness"].cells == ("04-32", "check-stickiness-added-1")
    assert [name for name in required if required[name].answer] == ["stickiness"]


def test_a_files_edit_and_its_reload_are_one_exercise():
    required = required_in(solved("13-membership"))
    assert required["link"].cells == ("13-07", "13-link-reload")
    assert "link-reload" not in required


@pytest.mark.parametrize("chapter", ["08-incidents", "09-exam"])
def test_the_incidents_and_the_exam_have_none(chapter):
    assert not required_in(solved(chapter))
