"""What a run of the chapters took, from the times that papermill writes into its notebooks."""

from collections.abc import Iterable
from pathlib import Path

import nbformat
from nbformat import NotebookNode

from halab.course import chapters

#: The chapters of the handbook.
FIVE = chapters.pick(None, "05")


def figures(run: Path, names: Iterable[str]) -> dict[str, float]:
    """Return the seconds of these chapters in a run's folder, with those of their checks apart."""
    found = {"notebook all": 0.0, "final check all": 0.0}
    for name in names:
        notebook = nbformat.read(run / f"{name}.ipynb", as_version=4)
        checks = sum(cell.metadata.papermill.duration for cell in notebook.cells if is_check(cell))
        rest = notebook.metadata.papermill.duration - checks
        for what, seconds in (("notebook", rest), ("final check", checks)):
            found[f"{what} {name[:2]}"] = seconds
            found[f"{what} all"] += seconds
    return found


def is_check(cell: NotebookNode) -> bool:
    """Return whether this cell runs checks."""
    return cell.cell_type == "code" and cell.source.startswith("halab.check(")
