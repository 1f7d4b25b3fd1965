"""Put the student's own copy of a chapter into a folder, or bring the one there up to date."""

from pathlib import Path

from nbformat import NotebookNode

from halab.core.student_files import keep_copy
from halab.course.variant import Variant
from halabctl.editions import student_edition
from halabctl.editions.merging import add_stamp
from halabctl.editions.upgrade import read_copy, upgrade, write_copy


def provide(folder: Path, name: str, node_name: str, edition: str) -> str:
    """Write or update a chapter. Returns what the student should know, in Markdown, if anything.

    An existing copy keeps its edition and the names of its nodes.
    """
    copy = folder / f"{name}.ipynb"
    _undo_broken_save(copy)
    solved = edition == "solved"
    if old := read_copy(copy):
        solved = _is_solved(old)
        if Variant.from_notebook(old) != Variant():
            node_name = Variant.from_notebook(old).node_name
    complete = student_edition.read(name, node_name)
    if solved:
        fresh = student_edition.make_unexecuted_copy(complete, solved=True)
    else:
        fresh = student_edition.make_student_chapter(complete, name)
    if copy.exists():
        return upgrade(copy, fresh, complete)
    write_copy(add_stamp(fresh), copy)
    return ""


def _undo_broken_save(copy: Path) -> None:
    """Restore the hidden backup that Jupyter keeps while it saves, if that save broke the copy."""
    backup = copy.with_name(f".~{copy.name}")
    if read_copy(backup) and copy.exists() and not read_copy(copy):
        invalid = Path(f"{copy}.invalid")
        if invalid.exists():
            keep_copy(invalid)
        copy.replace(invalid)
        backup.replace(copy)


def _is_solved(copy: NotebookNode) -> bool:
    """Tell whether a copy is from the edition with solutions.

    A student may paste a solution with its markers, but only a student's edition has cells that
    check.
    """
    for cell in copy.cells:
        is_last_cell = cell.metadata.get("nbgrader") and cell.source.startswith("halab.points(")
        if cell.get("id", "").startswith("check-") or is_last_cell:
            return False
    return any(student_edition.SOLUTION.search(cell.source) for cell in copy.cells)
