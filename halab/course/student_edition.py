"""Two editions of the chapters: the student's, and a course for nbgrader.

Both are made from the complete chapters. A locked cell after each exercise runs only the checks of
that exercise. The last cell runs all checks and returns the points as a number, which nbgrader
takes as partial credit. A stub stands in place of each solution.
"""

import re
import textwrap
from copy import deepcopy
from importlib.metadata import version
from pathlib import Path

import nbformat
from nbformat.v4 import new_code_cell

from halab.core.errors import UsageError
from halab.core.files import make_folder, write_text
from halab.core.paths import NOTEBOOKS
from halab.course import _lessons, chapters, pcs
from halab.course._merge import stamped
from halab.course.callouts import add_boxes
from halab.course.exercises import BEGIN, END, in_notebook
from halab.course.variant import Variant, adapted, renamed

#: Stands where the solution was. `halab.desk.magics` gives it a clear message.
STUB = f"# YOUR ANSWER HERE, in place of the next line\n{chapters.MISSING}"
#: Which halab made a copy: copies of the same 0.x work with each other.
SERIES = ".".join(version("halab").split(".")[:2])
SOLUTION = re.compile(rf"(?ms)^([ \t]*){BEGIN}\n.*?^[ \t]*{END}$")
#: nbgrader's configuration of a course: our stub, and enough time for a cell that waits for a
#: cluster.
CONFIG = f"""c = get_config()
c.CourseDirectory.course_id = "halab"
c.ClearSolutions.code_stub = {{"python": {STUB!r}}}
c.Execute.timeout = 600
"""
README = """# Your workbook

Begin with [01-environment](01-environment.ipynb), and do the chapters in order.

- Run the cells of a chapter from the top. A cell with `your_answer_is_missing` is an exercise, and
  the cell above it describes the task. Replace those two lines with your answer, and run the cell.
- Below each task are hints that open with a click. Try without them first.
- A locked cell checks each exercise. A red line says what we expected and what we saw, and it gives
  a hint. Your next attempt gets a stronger hint.
- After an attempt, `halab.solution("NAME")` in a new cell shows one solution.
- If nothing helps, run `halab reset NN-chapter` in a terminal. It brings the lab to the start of
  that chapter, with everything before it done. `halab restore` brings your own cluster back.
- Where a cell asks you to predict, write down your guess before you run the next cells. You learn
  the most when your guess is wrong.
- To hand in, run `halab submit --student YOUR-ID` in this folder. It writes one zip file. Only what
  the cells of your notebooks do counts, not what you typed in a terminal.

The [glossary](glossary.md) explains the terms, and the [map](map.md) shows the way through the
chapters.

The notebooks need the course's software. If you do not have it yet, clone the course's repository,
run `make setup-student` there, and then open this folder with `.venv/bin/halab lab FOLDER`.
"""
_GAPS = """
Your teacher has chosen these chapters. If one builds on a chapter that you have not done, run
`halab reset NN-chapter` before you begin it.
"""
#: For an edition with settings of its own.
OWN_SETTINGS = """
Your cluster has its own names and addresses. Before you start a lab, copy `halab.toml` into the
folder of the course.
"""


def write_student(
    folder: Path, variant: Variant | None = None, only: list[str] | None = None
) -> list[Path]:
    """Write the student's edition into a new or empty folder, and return the files.

    With a `variant`, the edition is for a cluster with these names and addresses, and `halab.toml`
    has its settings. `only` leaves out all other chapters. Raises UsageError when the folder is not
    empty.
    """
    _require_empty(folder)
    names = only or chapters.names()
    readme = README.replace("01-environment", names[0]) + (_GAPS if only else "")
    files: dict[str, nbformat.NotebookNode | str] = {"README.md": readme}
    if variant:
        files = {"README.md": readme + OWN_SETTINGS, "halab.toml": variant.toml}
    node_name = variant.node_name if variant else None
    for name in names:
        made = student_chapter(read(name, node_name), name)
        if variant:
            made.metadata["halab"] |= variant.model_dump()
        files[f"{name}.ipynb"] = stamped(made)
    for page in NOTEBOOKS.glob("*.md"):
        files[page.name] = renamed(page.read_text(), node_name or "pacemaker")
    return _write(folder, files)


def write_course(folder: Path, only: list[str] | None = None) -> list[Path]:
    """Write a course for nbgrader into a new or empty folder, and return the files.

    `only` leaves out all other chapters. Raises UsageError when the folder is not empty.
    """
    _require_empty(folder)
    files: dict[str, nbformat.NotebookNode | str] = {"nbgrader_config.py": CONFIG}
    for name in only or chapters.names():
        files[f"source/{name}/{name}.ipynb"] = with_check_cells(read(name), name)
    return _write(folder, files)


def read(name: str, node_name: str | None = None) -> nbformat.NotebookNode:
    """Return a complete chapter, with nodes of this name instead of `pacemaker01` and so on."""
    notebook = nbformat.read(chapters.path(name), as_version=4)
    return adapted(notebook, node_name) if node_name else notebook


def _with_solutions(
    notebook: nbformat.NotebookNode, solutions: dict[str, str]
) -> nbformat.NotebookNode:
    """Put other solutions into the cells of these exercises, and return the notebook."""
    for cell in notebook.cells:
        if text := solutions.get(cell.metadata.get("halab", {}).get("exercise")):
            before, after = cell.source.partition(BEGIN)[0], cell.source.partition(END)[2]
            cell.source = f"{before}{BEGIN}\n{text}\n{END}{after}"
    return notebook


def student_chapter(notebook: nbformat.NotebookNode, chapter: str) -> nbformat.NotebookNode:
    """Return a chapter as students get it: with cells that check, without solutions."""
    return without_solutions(with_check_cells(notebook, chapter))


def with_check_cells(notebook: nbformat.NotebookNode, chapter: str) -> nbformat.NotebookNode:
    """Return a complete chapter, not executed, with a cell that checks each exercise."""
    made = unexecuted(notebook)
    ids = {cell.id for cell in made.cells}
    checks: dict[str, list[nbformat.NotebookNode]] = {}
    for exercise in in_notebook(made, chapter):
        fold = f"pcs-{exercise.after}"  # the pcs commands stay right below their cell
        place = fold if fold in ids else exercise.after
        checks.setdefault(place, []).append(_check_cell(chapter, exercise.name))
    cells = []
    for cell in made.cells:
        cells += [cell, *checks.get(cell.id, [])]
    made.cells = cells
    last = [cell for cell in cells if cell.cell_type == "code"][-1]
    last.source = last.source.replace("halab.check(", "halab.points(")
    return made


def unexecuted(notebook: nbformat.NotebookNode, solved: bool = False) -> nbformat.NotebookNode:
    """Return a chapter with no cell executed, with coloured boxes and with pcs commands.

    The pcs commands of an exercise are complete only if the reader sees its solution (`solved`).
    """
    made = deepcopy(notebook)
    _lessons.remove_tags(made)
    add_boxes(made)
    made = pcs.add_folds(made, solved)
    made.metadata["halab"] = {"version": SERIES}
    for cell in made.cells:
        if cell.cell_type == "code":
            cell.outputs = []
            cell.execution_count = None
        if "parameters" in cell.metadata.get("tags", ()):
            cell.metadata["jupyter"] = {"source_hidden": True}
    return made


def without_solutions(notebook: nbformat.NotebookNode) -> nbformat.NotebookNode:
    """Return a notebook without solutions, as nbgrader's ClearSolutions leaves it.

    Locked cells cannot be changed or deleted by accident.
    """
    made = deepcopy(notebook)
    for cell in made.cells:
        cell.source = SOLUTION.sub(_stub, cell.source)
        if cell.metadata.get("nbgrader", {}).get("locked"):
            cell.metadata.update(deletable=False, editable=False)
    return made


def _stub(found: re.Match[str]) -> str:
    """The stub, indented like the solution that it replaces."""
    return textwrap.indent(STUB, prefix=found[1])


def _check_cell(chapter: str, name: str) -> nbformat.NotebookNode:
    """A locked cell that checks one exercise, with nbgrader's metadata."""
    nbgrader = {
        "schema_version": 3,
        "grade": False,
        "solution": False,
        "locked": True,
        "task": False,
        "grade_id": f"check-{name}",
    }
    return new_code_cell(
        f'halab.check("{chapter}", only="{name}")',
        id=f"check-{name}",
        metadata={"nbgrader": nbgrader},
    )


def _require_empty(folder: Path) -> None:
    if folder.is_file():
        raise UsageError(f"{folder} is a file", fix="name a folder that does not exist yet")
    if folder.exists() and any(folder.iterdir()):
        raise UsageError(
            f"{folder} is not empty, and halab overwrites nothing that you wrote",
            fix="name a folder that is empty or does not exist yet",
        )


def _write(folder: Path, files: dict[str, nbformat.NotebookNode | str]) -> list[Path]:
    written = []
    for name, content in files.items():
        path = folder / name
        make_folder(path.parent)
        if isinstance(content, str):
            write_text(path, content)  # halab refuses a halab.toml that others may change
        else:
            nbformat.write(content, path)
        written.append(path)
    return written
