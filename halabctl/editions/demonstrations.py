"""Leave the demonstrations and the optional diagnoses out of a hand-in.

If in doubt, a cell runs.
"""

import re

import nbformat
from nbformat import NotebookNode
from nbformat.v4 import new_markdown_cell

from halab.course import exercises
from halab.course.chapters import MISSING
from halab.course.variant import Variant
from halabctl.editions import lessons, student_edition
from halabctl.editions.cell_matching import ADDED, released_copy
from halabctl.editions.merging import _undefined

SHELL = re.compile(r"%%(host|nodes?|console)\b")
SECTION = re.compile(r"(?m)^## ")
SKIPPED = "*Grading skipped this cell, because it is only for show.*"
SKIPPED_DIAGNOSIS = "*Grading skipped this cell, because its diagnosis gives no points.*"
#: The whole text of the cell that causes the fault of a diagnosis, and of the cell that ends it.
TROUBLE_START = re.compile(r"(#.*\n)*[\w.]*trouble\.start\(lab\)")
TROUBLE_END = re.compile(r"(#.*\n)*[\w.]*trouble\.end\(lab\)")


def skipped(text: str, chapter: str) -> str:
    """Turn a notebook's cells that no grade depends on into prose. Its ids are the release's."""
    notebook = nbformat.reads(text, 4)
    release = released_copy(chapter, Variant.from_notebook(notebook).node_name)
    given = {cell.id: cell.source.strip() for cell in release.cells}
    complete = student_edition.read(chapter).cells
    for diagnosis in _find_optional_diagnoses(release.cells, chapter):
        for number, cell in enumerate(notebook.cells):
            if cell.cell_type == "code" and _is_part_of(cell.id, diagnosis):
                notebook.cells[number] = _as_prose(cell, SKIPPED_DIAGNOSIS)
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    if any(_may_need_any_cell(cell.source.strip(), given.get(cell.id, "")) for cell in code):
        return nbformat.writes(notebook)
    shown = {cell.id for cell in complete if lessons.FOR_SHOW in cell.metadata.get("tags", [])}
    for number, cell in enumerate(notebook.cells[: _first_own_section(notebook, given)]):
        if cell.cell_type == "code" and cell.id in shown and MISSING not in given[cell.id]:
            notebook.cells[number] = _as_prose(cell, SKIPPED)
    return nbformat.writes(notebook)


def _as_prose(cell: NotebookNode, reason: str) -> NotebookNode:
    return new_markdown_cell(f"{reason}\n\n````\n{cell.source}\n````", id=cell.id)


def _find_optional_diagnoses(release: list[NotebookNode], chapter: str) -> list[list[str]]:
    """Return the ids of the cells of each optional diagnosis, from its fault to its end.

    A diagnosis is left out of the list unless both cells are found, with no other exercise between.
    """
    kinds = {
        exercise.cell: exercise.kind if exercise.optional else "required"
        for exercise in exercises.list_in_chapter(chapter)
    }
    found, ids = [], list[str]()
    for cell in release:
        source = cell.source.strip() if cell.cell_type == "code" else ""
        if TROUBLE_START.fullmatch(source):
            ids = [cell.id]
        elif ids:
            ids.append(cell.id)
        if TROUBLE_END.fullmatch(source):
            if [kinds[cell_id] for cell_id in ids if cell_id in kinds] == ["diagnose"]:
                found.append(ids)
            ids = []
    return found


def _is_part_of(cell_id: str, diagnosis: list[str]) -> bool:
    """Tell whether a cell is one of a diagnosis, or one that the student added among them."""
    return cell_id in diagnosis or cell_id.rpartition(ADDED)[0] in diagnosis[:-1]


def _may_need_any_cell(source: str, given: str) -> bool:
    """True for an edited given cell, and for Python that the chapter has not asked for."""
    if source == given:
        return False
    if given and MISSING not in given:
        return True
    if not source:
        return False
    if not SHELL.match(source) and (not given or SHELL.match(given)):
        return True
    # A prediction, a calculation or a magic's options may use a result such as `outages`.
    return not _undefined([source]) <= set(re.findall(r"\w+", given))


def _first_own_section(notebook: NotebookNode, given: dict[str, str]) -> int:
    """Where the first section with a cell of the student's own begins, or else the notebook's end.

    That cell may go on from a demonstration, or break something that a later one repairs.
    """
    start = 0
    for number, cell in enumerate(notebook.cells):
        if cell.cell_type == "markdown" and SECTION.search(cell.source):
            start = number
        elif cell.cell_type == "code" and cell.id not in given and cell.source.strip():
            return start
    return len(notebook.cells)
