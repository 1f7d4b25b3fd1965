"""A notebook from any editor becomes a chapter with the student's code, or is refused."""

import json
from contextlib import suppress
from copy import deepcopy

import nbformat
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from nbformat import NotebookNode
from nbformat.v4 import new_code_cell, new_markdown_cell, new_output

from halab.core.errors import StudentError
from halab.course import chapters
from halab.course.exercises import parse_exercises
from halabctl.classroom.hand_ins.copies import make_copy
from halabctl.editions import student_edition
from halabctl.editions.cell_matching import make_released_copy
from halabctl.editions.merging import add_stamp
from tests.damage import JSON, PROPERTY

CHAPTER = "01-environment"


@pytest.fixture(scope="module")
def solved() -> NotebookNode:
    """The student's edition of a chapter with an answer to every exercise."""
    complete = student_edition.read(CHAPTER)
    edition = student_edition.make_student_chapter(complete, CHAPTER)
    answers = {exercise.cell: exercise.solution for exercise in parse_exercises(complete, CHAPTER)}
    for cell in edition.cells:
        cell.source = answers.get(cell.id, cell.source)
    return edition


@pytest.fixture
def handed_in(solved: NotebookNode) -> NotebookNode:
    """A copy that a test may change."""
    return deepcopy(solved)


def data(notebook: NotebookNode) -> bytes:
    return nbformat.writes(notebook).encode()


def code(notebook: NotebookNode) -> list[str]:
    """The code that is graded: all but the locked cells, which check it."""
    return [
        cell.source
        for cell in notebook.cells
        if cell.cell_type == "code" and not cell.metadata.get("nbgrader", {}).get("locked")
    ]


def find(notebook: NotebookNode, name: str) -> NotebookNode:
    """The cell with this name in nbgrader's metadata."""
    for cell in notebook.cells:
        if cell.metadata.get("nbgrader", {}).get("grade_id") == name:
            return cell
    raise LookupError(name)


def test_an_unchanged_notebook_keeps_its_code(solved: NotebookNode) -> None:
    made = make_copy(data(solved))
    assert (made.chapter, made.notes) == (CHAPTER, ())
    assert code(made.notebook) == code(solved)
    nbformat.validate(made.notebook)


def test_what_an_editor_on_windows_saves_is_the_same(solved: NotebookNode) -> None:
    saved = deepcopy(solved)
    for cell in saved.cells:
        cell.source = cell.source.replace("\n", "\r\n")
    made = make_copy(b"\xef\xbb\xbf" + data(saved).replace(b"\n", b"\r\n"))
    assert code(made.notebook) == code(solved)


def test_without_ids_and_metadata_the_texts_say_which_cell_is_which(solved: NotebookNode) -> None:
    old = json.loads(data(solved))
    old["nbformat_minor"] = 0
    old["metadata"] = {"kernelspec": {"name": "conda-env-py", "display_name": "Other"}}
    for cell in old["cells"]:
        del cell["id"]
        cell["metadata"] = {}
    made = make_copy(json.dumps(old).encode())
    assert made.notes == ()
    assert code(made.notebook) == code(solved)
    assert made.notebook.metadata.kernelspec.name == "halab"


def test_old_outputs_are_left_out(handed_in: NotebookNode) -> None:
    cell = find(handed_in, "nat")
    cell.outputs = [new_output("stream", text="all checks passed\n")]
    made = make_copy(data(handed_in))
    assert not any(cell.get("outputs") for cell in made.notebook.cells)


def test_what_stands_in_a_check_does_not_run(handed_in: NotebookNode) -> None:
    find(handed_in, "check-hosts").source = "print('fooled')"
    made = make_copy(data(handed_in)).notebook
    assert not any("fooled" in cell.source for cell in made.cells if cell.cell_type == "code")


def test_a_removed_exercise_comes_back_without_an_answer(handed_in: NotebookNode) -> None:
    handed_in.cells.remove(find(handed_in, "nat"))
    made = make_copy(data(handed_in))
    assert "your_answer_is_missing" in find(made.notebook, "nat").source
    assert made.notes == ("the cell of the exercise nat is missing",)


def test_an_answer_in_a_cell_of_text_counts_as_code(handed_in: NotebookNode) -> None:
    cell = find(handed_in, "nat")
    handed_in.cells[handed_in.cells.index(cell)] = new_markdown_cell(
        cell.source, metadata=cell.metadata
    )
    assert find(make_copy(data(handed_in)).notebook, "nat").source == cell.source


def test_added_cells_run_where_the_student_put_them(handed_in: NotebookNode) -> None:
    after = handed_in.cells.index(find(handed_in, "nat")) + 1
    handed_in.cells[after:after] = [new_code_cell("x = 1"), new_code_cell("y = x")]
    made = make_copy(data(handed_in))
    assert code(made.notebook) == code(handed_in)
    nbformat.validate(made.notebook)


def test_a_cell_that_was_pasted_twice_runs_twice(handed_in: NotebookNode) -> None:
    cell = find(handed_in, "nat")
    again = new_code_cell(cell.source, metadata=cell.metadata)
    handed_in.cells.insert(handed_in.cells.index(cell) + 1, again)
    assert code(make_copy(data(handed_in)).notebook).count(cell.source) == 2


def test_the_file_need_not_have_the_chapters_name() -> None:
    for chapter in chapters.names():
        edition = student_edition.make_student_chapter(student_edition.read(chapter), chapter)
        assert make_copy(data(edition)).chapter == chapter


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"PK\x03\x04",
        b"\xff\xfe{}",
        b"[]",
        b"{}",
        b'{"nbformat": 4, "nbformat_minor": 5, "metadata": {}, "cells": 7}',
        b'{"nbformat": 9, "nbformat_minor": 5, "metadata": {}, "cells": []}',
        b"[" * 100_000,
    ],
)
def test_what_is_no_notebook_is_refused(data: bytes) -> None:
    with pytest.raises(StudentError, match="Jupyter cannot open the file"):
        make_copy(data)


def test_a_notebook_of_something_else_is_refused() -> None:
    other = nbformat.v4.new_notebook(cells=[new_code_cell("print(1)")])
    with pytest.raises(StudentError, match="not a chapter of this course"):
        make_copy(data(other))


def test_code_in_place_of_a_deleted_text_runs(handed_in: NotebookNode) -> None:
    numbers = [k for k, cell in enumerate(handed_in.cells) if cell.cell_type == "markdown"]
    handed_in.cells[numbers[5]] = new_code_cell("own = 1")
    assert "own = 1" in code(make_copy(data(handed_in)).notebook)


def test_a_copy_of_a_later_cell_moves_nothing(handed_in: NotebookNode) -> None:
    last = [cell for cell in handed_in.cells if cell.cell_type == "code"][-3]
    after = handed_in.cells.index(find(handed_in, "nat")) + 1
    handed_in.cells[after:after] = [new_code_cell(last.source), new_code_cell("own = 1")]
    made = code(make_copy(data(handed_in)).notebook)
    first = made.index(find(handed_in, "nat").source)
    assert made[first + 1 : first + 3] == [last.source, "own = 1"]


def test_strange_metadata_and_half_characters_harm_nobody(handed_in: NotebookNode) -> None:
    handed_in.cells[3].metadata["nbgrader"] = None
    text = json.loads(data(handed_in))
    text["cells"][4]["source"] = "\ud800"
    made = make_copy(json.dumps(text).encode())
    nbformat.writes(made.notebook).encode()


@settings(PROPERTY, max_examples=20)
@given(drawn=st.data())
def test_any_notebook_is_a_chapter_or_refused(solved: NotebookNode, drawn: st.DataObject) -> None:
    text = json.loads(data(solved))
    cell = text["cells"][drawn.draw(st.integers(0, len(text["cells"]) - 1))]
    for part in (cell, cell["metadata"], text["metadata"]):
        name = drawn.draw(st.sampled_from([*part, "nbgrader", "halab", "id"]))
        part[name] = drawn.draw(JSON)
    with suppress(StudentError):
        nbformat.writes(make_copy(json.dumps(text).encode()).notebook).encode()


@pytest.mark.parametrize("odd", [{}, {"cell_type": 7}, {"cell_type": "raw", "id": 7}])
def test_a_chapter_with_a_malformed_cell_is_refused(handed_in: NotebookNode, odd: dict) -> None:
    handed_in.cells.append({"id": "x", "metadata": {}, "source": "x"} | odd)
    with pytest.raises(StudentError, match="Jupyter cannot open the file"):
        make_copy(json.dumps(handed_in).encode())


def as_an_edition(answered):
    """A copy whose stamp says that we gave out all of it, except the answers."""
    made, today = (
        add_stamp(answered),
        add_stamp(make_released_copy(CHAPTER, "pacemaker")).metadata.halab.stamp,
    )
    made.metadata.halab.stamp["stubs"] = today["stubs"]
    made.metadata.halab.stamp["cells"] |= {name: today["cells"][name] for name in today["stubs"]}
    return made


def test_an_older_copy_gets_the_cells_that_it_has_lost_or_never_had(handed_in, solved):
    handed_in.cells = [cell for cell in handed_in.cells if cell.id != "01-libvirt"]
    older = as_an_edition(handed_in)
    older.cells = [cell for cell in older.cells if cell.id != "01-09"]
    assert code(make_copy(data(older)).notebook) == code(solved)


@pytest.mark.parametrize("name", ["01-06", "01-removed"])
def test_an_old_given_cell_runs_only_if_the_student_has_edited_it(handed_in, solved, name):
    at = [cell.id for cell in handed_in.cells].index("01-06")
    handed_in.cells[at].update(id=name, source="older = 1")
    older = as_an_edition(handed_in)
    assert code(make_copy(data(older)).notebook) == code(solved)
    older.cells[at].source = "older = 2"
    made = make_copy(data(older))
    assert "older = 2" in code(made.notebook) and not made.withheld


def test_a_check_cell_that_only_an_earlier_release_had_does_not_run():
    name = "08-incidents"
    now = student_edition.make_student_chapter(student_edition.read(name), name)
    earlier = deepcopy(now)
    below = [cell.id for cell in earlier.cells].index("08-33") + 1
    earlier.cells.insert(below, student_edition._make_check_cell(name, "first"))
    assert code(make_copy(data(add_stamp(earlier))).notebook) == code(make_copy(data(now)).notebook)
