"""Keep the outputs of a run in the notebooks: `make record`.

The committed outputs are what a reader sees and what nbval compares. They hold no times, no machine
names and nothing that papermill adds.
"""

import re
from pathlib import Path

import nbformat
from nbval.plugin import coalesce_streams

from halab.core.errors import UsageError
from halab.core.paths import ROOT, RUNS
from halab.core.settings import Settings
from halab.course import chapters
from halab.grading.report import Report
from halabctl.editions.submission import UNGRADED

#: The description of the kernel; everything else in a notebook's metadata comes from an editor.
METADATA = {
    "kernelspec": {"display_name": "Python 3 (HA lab)", "language": "python", "name": "halab"},
    "language_info": {"name": "python", "pygments_lexer": "ipython3"},
}
#: The metadata of a cell that stays.
KEPT = ("tags", "deletable", "editable", "halab", "nbgrader", "jupyter")
#: The first line of a cell whose other lines are commands of a shell.
SHELL_MAGIC = re.compile(r"%%(host|nodes?|console)\b.*\n?")


def clean(notebook: nbformat.NotebookNode) -> nbformat.NotebookNode:
    """Remove from an executed notebook everything of the run but the outputs, and return it."""
    notebook.metadata = nbformat.from_dict(METADATA)
    notebook.cells = [cell for cell in notebook.cells if "injected-parameters" not in _tags(cell)]
    count = 0
    for cell in notebook.cells:
        kept = {}
        for key in KEPT:
            value = cell.metadata.get(key)
            if value not in (None, [], {}):
                kept[key] = value
        if cell.cell_type == "code":
            count += 1
            _clean_outputs(cell, count)
            if SHELL_MAGIC.match(cell.source):
                # nbconvert, and with it GitHub and nbgrader, would mark each `$` as wrong Python.
                kept["magics_language"] = "bash"
        cell.metadata = nbformat.from_dict(kept)
    return notebook


def _tags(cell: nbformat.NotebookNode) -> list[str]:
    return cell.metadata.get("tags", [])


def _clean_outputs(cell: nbformat.NotebookNode, count: int) -> None:
    """Number a code cell, and join what the kernel sent of a stream in several messages."""
    cell.execution_count = count
    cell.outputs = coalesce_streams(cell.outputs)
    for output in cell.outputs:
        output.get("metadata", {}).pop("halab", None)  # the report and the times of this one run
        if output.output_type == "execute_result":
            output.execution_count = count


def record(run: Path) -> list[str]:
    """Copy the outputs of a run's chapters into `notebooks/`, and return the names of the chapters.

    Raises UsageError unless all chapters passed, on a lab with the default name, engine and
    release.
    """
    report = Report.load(run / "report.json")
    if report.exit_code:
        raise UsageError(f"the run in {run} did not pass: {report}", fix="halab run")
    usual = Settings.model_construct()
    for name in ("name", "engine", "release"):
        seen, default = getattr(report.lab, name), getattr(usual, name)
        if seen != default:
            raise UsageError(
                f"the run was on a lab with {name}={seen}; readers have {name}={default}",
                fix=f"run `make record` without the setting {name}",
            )
    names = [chapter.name for chapter in report.chapters]
    for name in names:
        executed = nbformat.read(run / f"{name}.ipynb", as_version=4)
        nbformat.write(clean(executed), chapters.path(name))
    return names


def _record_ungraded() -> None:
    """Store the tour and the rehearsal. No run has them, so `make record` executes them apart."""
    for name in UNGRADED:
        if (executed := ROOT / "build" / name).exists():
            nbformat.write(
                clean(nbformat.read(executed, as_version=4)), chapters.path(executed.stem)
            )


if __name__ == "__main__":
    _record_ungraded()
    print("recorded", ", ".join(record(RUNS / "latest")))
