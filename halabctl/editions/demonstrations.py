"""Leave the demonstrations and the optional diagnoses out of a hand-in, so grading is faster.

A *demonstration* is a given cell with the tag `only-for-show`. A *diagnosis* is an exercise in
which a cell causes a hidden fault for the student to find.

A cell is left out only if no answer can depend on it. If in doubt, it runs.
"""

import re

import nbformat
from nbformat import NotebookNode
from nbformat.v4 import new_markdown_cell

from halab.course import exercises
from halab.course.chapters import MISSING
from halab.course.variant import Variant
from halabctl.editions import lessons, student_edition
from halabctl.editions.cell_matching import ADDED_INFIX, make_released_copy
from halabctl.editions.merging import find_undefined_names

SHELL_MAGIC = re.compile(r"%%(host|nodes?|console)\b")
SECTION = re.compile(r"(?m)^## ")
SKIPPED = "*Grading skipped this cell, because it is only for show.*"
SKIPPED_DIAGNOSIS = "*Grading skipped this cell, because its diagnosis gives no points.*"
#: The whole text of the cell that causes the fault of a diagnosis, and of the cell that ends it.
TROUBLE_START = re.compile(r"(#.*\n)*[\w.]*trouble\.start\(lab\)")
TROUBLE_END = re.compile(r"(#.*\n)*[\w.]*trouble\.end\(lab\)")


def skip_ungraded_cells(text: str, chapter: str) -> str:
    """Turn the cells that no grade depends on into prose, in the JSON text of a notebook.

    The cells must have the ids of the release.
    """
    notebook = nbformat.reads(text, 4)
    release = make_released_copy(chapter, Variant.from_notebook(notebook).node_name)
    given_texts = {cell.id: cell.source.strip() for cell in release.cells}
    complete_cells = student_edition.read(chapter).cells
    for diagnosis in _find_optional_diagnoses(release.cells, chapter):
        for index, cell in enumerate(notebook.cells):
            if cell.cell_type == "code" and _is_part_of(cell.id, diagnosis):
                notebook.cells[index] = _turn_into_prose(cell, SKIPPED_DIAGNOSIS)
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    if any(_may_need_any_cell(cell.source.strip(), given_texts.get(cell.id, "")) for cell in code):
        return nbformat.writes(notebook)
    demonstration_ids = {
        cell.id for cell in complete_cells if lessons.FOR_SHOW in cell.metadata.get("tags", [])
    }
    for index, cell in enumerate(notebook.cells[: _find_first_own_section(notebook, given_texts)]):
        if (
            cell.cell_type == "code"
            and cell.id in demonstration_ids
            and MISSING not in given_texts[cell.id]
        ):
            notebook.cells[index] = _turn_into_prose(cell, SKIPPED)
    return nbformat.writes(notebook)


def _turn_into_prose(cell: NotebookNode, reason: str) -> NotebookNode:
    return new_markdown_cell(f"{reason}\n\n````\n{cell.source}\n````", id=cell.id)


def _find_optional_diagnoses(release: list[NotebookNode], chapter: str) -> list[list[str]]:
    """Return the ids of the cells of each optional diagnosis, from its fault to its end.

    A diagnosis is left out of the list unless both cells are found, with no other exercise between.
    """
    kinds = {
        exercise.cell: exercise.kind if exercise.optional else "required"
        for exercise in exercises.list_in_chapter(chapter)
    }
    diagnoses, ids = [], list[str]()
    for cell in release:
        source = cell.source.strip() if cell.cell_type == "code" else ""
        if TROUBLE_START.fullmatch(source):
            ids = [cell.id]
        elif ids:
            ids.append(cell.id)
        if TROUBLE_END.fullmatch(source):
            if [kinds[cell_id] for cell_id in ids if cell_id in kinds] == ["diagnose"]:
                diagnoses.append(ids)
            ids = []
    return diagnoses


def _is_part_of(cell_id: str, diagnosis: list[str]) -> bool:
    """Tell whether a cell is one of a diagnosis, or one that the student added among them."""
    return cell_id in diagnosis or cell_id.rpartition(ADDED_INFIX)[0] in diagnosis[:-1]


def _may_need_any_cell(source: str, given_text: str) -> bool:
    """Tell whether a student's cell may use the result of a demonstration.

    That is so for an edited given cell, and for Python that the chapter has not asked for.
    `given_text` is the cell's text in the release, and is empty for an added cell. It has the stub
    `MISSING` if the cell is an exercise.
    """
    if source == given_text:
        return False
    if given_text and MISSING not in given_text:
        return True
    if not source:
        return False
    if not SHELL_MAGIC.match(source) and (not given_text or SHELL_MAGIC.match(given_text)):
        return True
    # A prediction, a calculation or a magic's options may use a result such as `outages`.
    return not find_undefined_names([source]) <= set(re.findall(r"\w+", given_text))


def _find_first_own_section(notebook: NotebookNode, given_texts: dict[str, str]) -> int:
    """Return the index at which the first section with an added cell begins, or the end.

    That cell may go on from a demonstration, or break something that a later one repairs.
    """
    start = 0
    for index, cell in enumerate(notebook.cells):
        if cell.cell_type == "markdown" and SECTION.search(cell.source):
            start = index
        elif cell.cell_type == "code" and cell.id not in given_texts and cell.source.strip():
            return start
    return len(notebook.cells)
