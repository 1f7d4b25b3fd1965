"""The cells that a reset skips, because they teach and leave nothing behind.

They have the tag `TAG`. All other cells run, so a forgotten tag only costs time.
"""

from nbformat import NotebookNode

TAG = "skip-in-reset"


def is_lesson(cell: NotebookNode) -> bool:
    """True if a reset skips this cell."""
    return TAG in cell.metadata.get("tags", [])


def building_cells(notebook: NotebookNode) -> list[NotebookNode]:
    """The code cells that a reset runs."""
    return [cell for cell in notebook.cells if cell.cell_type == "code" and not is_lesson(cell)]


def remove_tags(notebook: NotebookNode) -> None:
    """Take the tag off all cells. No reset reads a student's copy, so it would only confuse."""
    for cell in filter(is_lesson, notebook.cells):
        cell.metadata.tags.remove(TAG)
        if not cell.metadata.tags:
            del cell.metadata["tags"]
