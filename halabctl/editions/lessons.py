"""The tags of the cells that a reset or a grading skips.

All other cells run, so a forgotten tag only costs time.
"""

from nbformat import NotebookNode

#: The cell leaves nothing behind that a later chapter needs, so a reset skips it.
SKIP_IN_RESET = "skip-in-reset"
#: No answer and no check depends on the cell either, so a grading skips it too.
FOR_SHOW = "only-for-show"


def is_lesson(cell: NotebookNode) -> bool:
    """Tell whether a reset skips this cell, because it only teaches and builds nothing."""
    return not {SKIP_IN_RESET, FOR_SHOW}.isdisjoint(cell.metadata.get("tags", []))


def list_building_cells(notebook: NotebookNode) -> list[NotebookNode]:
    """Return the code cells that a reset runs."""
    return [cell for cell in notebook.cells if cell.cell_type == "code" and not is_lesson(cell)]


def remove_tags(notebook: NotebookNode) -> None:
    """Take the tags off all cells. halab reads them only in the complete chapter."""
    for cell in filter(is_lesson, notebook.cells):
        cell.metadata.tags = [
            tag for tag in cell.metadata.tags if tag not in (SKIP_IN_RESET, FOR_SHOW)
        ]
        if not cell.metadata.tags:
            del cell.metadata["tags"]
