"""The notebook that a second pass runs."""

import nbformat
import pytest

from halab.course.variant import Variant
from halabctl.classroom.graders.second_pass import SecondPass
from halabctl.classroom.hand_ins import copies
from halabctl.classroom.job import Job
from halabctl.editions.cell_matching import make_released_copy

CHAPTER = "04-virtual-ip"


def find_opening_code(edit):
    """Return the code before `halab.begin`, for a student who added `edit` to the parameters."""
    notebook = nbformat.reads(nbformat.writes(make_released_copy(CHAPTER, Variant().node_name)), 4)
    next(cell for cell in notebook.cells if cell.cell_type == "code").source += edit
    copy = copies.make_copy(nbformat.writes(notebook).encode())
    job = Job(student="ann", notebooks={CHAPTER: nbformat.writes(copy.notebook)})
    cells = SecondPass(None, job, CHAPTER, None).notebook.cells
    code = [cell.source for cell in cells if cell.cell_type == "code"]
    return code[: next(number for number, text in enumerate(code) if "halab.begin(" in text)]


@pytest.mark.parametrize("edit", ['\nlab_name = "mine"', '\nengine, nodes = "vm", 4'])
def test_parameters_that_name_the_students_own_lab_are_overridden(edit):
    variables = {}
    exec("\n".join(find_opening_code(edit)), variables)
    assert [variables[name] for name in ("lab_name", "engine", "nodes")] == [None] * 3


def test_untouched_parameters_run_alone():
    assert len(find_opening_code("")) == 1
