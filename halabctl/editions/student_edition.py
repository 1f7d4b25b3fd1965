"""Two editions of the chapters: the student's, and a course for nbgrader.

Both are made from the complete chapters. A locked cell after each exercise runs only the checks of
that exercise. The last cell runs all checks and returns the points as a number, which nbgrader
takes as partial credit. A stub stands in place of each solution.
"""

import re
import textwrap
from contextlib import suppress
from copy import deepcopy
from importlib.metadata import version
from pathlib import Path

import nbformat
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook

from halab.core import manifests
from halab.core.errors import UsageError
from halab.core.files import write_bytes, write_text
from halab.core.paths import NOTEBOOKS
from halab.core.settings import Settings
from halab.course import chapters, exercises, notebook_file, solution_markers
from halab.course.exercises import BEGIN, END, parse_exercises
from halab.course.variant import Variant, rename_nodes, rename_nodes_in_notebook
from halabctl.editions import (
    examination,
    for_nbgrader,
    lessons,
    maximum_points,
    own_files,
    pcs,
    picture_files,
    staging,
)
from halabctl.editions.callouts import add_boxes
from halabctl.editions.merging import stamped
from halabctl.file_trees import make_folder

#: Stands where the solution was. `halab.desk.magics` gives it a clear message.
STUB = notebook_file.STUB
#: Which halab made a copy: copies of the same 0.x work with each other.
SERIES = ".".join(version("halab").split(".")[:2])
SOLUTION = re.compile(rf"(?ms)^([ \t]*){BEGIN}\n.*?^[ \t]*{END}$")
#: The keys of a cell's metadata that nbformat defines, or that a tool of the course reads.
KNOWN_METADATA = {
    *("tags", "name", "jupyter", "collapsed", "scrolled", "editable", "deletable", "format"),
    *("raw_mimetype", "slideshow", "magics_language", "nbgrader", "halab"),
}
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
  a hint. Your next attempt gets a stronger hint. A practice has no such cell: it gives no points,
  and its own output tells you how it went.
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
_Files = dict[str, nbformat.NotebookNode | str | bytes]


def write_student(
    folder: Path, variant: Variant | None = None, only: list[str] | None = None
) -> list[Path]:
    """Write the student's edition into a new or empty folder, and return the files.

    With a `variant`, the edition is for a cluster with these names and addresses, and `halab.toml`
    has its settings. `only` leaves out all other chapters. Raises UsageError when the folder is not
    empty, or when a teacher's chapter has a slip.
    """
    staging.require_empty(folder)
    names = only or chapters.names()
    readme = README.replace("01-environment", names[0]) + (_GAPS if only else "")
    own = _teachers(names)
    examination.examine(own)
    if own:
        readme += _own_steps(own, variant)
    elif variant:
        readme += OWN_SETTINGS
    files: _Files = {"README.md": readme, **_own_folder(own)}
    if variant:
        files["halab.toml"] = variant.toml
    node_name = variant.node_name if variant else None
    for name in names:
        made = student_chapter(read(name, node_name), name)
        if variant:
            made.metadata["halab"] |= variant.model_dump()
        files[f"{name}.ipynb"] = stamped(made)
        files |= picture_files.of(made, name)
    for page in NOTEBOOKS.glob("*.md"):
        files[page.name] = rename_nodes(page.read_text(), node_name or "pacemaker")
    return _write(folder, files)


def write_course(folder: Path, only: list[str] | None = None) -> list[Path]:
    """Write a course for nbgrader into a new or empty folder, and return the files.

    `only` leaves out all other chapters. Raises UsageError as `write_student` does.
    """
    staging.require_empty(folder)
    names = only or chapters.names()
    examination.examine(_teachers(names))
    files: _Files = {"nbgrader_config.py": CONFIG}
    for name in names:
        made = with_check_cells(read(name), name)
        for_nbgrader.complete(made, maximum_points.points(name))
        assignment: _Files = {
            f"{name}.ipynb": made,
            **picture_files.of(without_solutions(made), name),
        }
        if own := _teachers([name]):
            assignment["README.md"] = _own_steps(own, first=own_files.RENAME).lstrip()
            assignment |= _own_folder(own, suffix=".ipynb.txt")
        files |= {f"source/{name}/{path}": content for path, content in assignment.items()}
    return _write(folder, files)


def _teachers(names: list[str]) -> list[str]:
    """A teacher's chapters among these, and among those that they build on."""
    chapter_manifests = [
        manifest for name in names for manifest in chapters.list_manifests_up_to(name)
    ]
    return sorted({manifest.name for manifest in chapter_manifests if manifest.folder != NOTEBOOKS})


def _own_steps(names: list[str], variant: Variant | None = None, first: str = "") -> str:
    """The part of a README that installs a teacher's chapters."""
    settings = "cp FOLDER/halab.toml halab.toml" if variant else "echo >> halab.toml"
    return own_files.README.format(names=", ".join(names), steps=first + settings)


def _own_folder(names: list[str], suffix: str = ".ipynb") -> _Files:
    """What students get in place of the teacher's folder."""
    files: _Files = {}
    for name in names:
        made = student_chapter(read(name), name)
        made.metadata["halab"] |= {"solutions": False, "points": maximum_points.points(name)}
        files[name + suffix] = made
        files |= own_files.of(chapters.all_manifests()[name], made) | picture_files.of(made, name)
    return {f"{own_files.FOLDER}/{path}": content for path, content in files.items()}


def read(name: str, node_name: str | None = None) -> nbformat.NotebookNode:
    """Return a complete chapter, with nodes of this name instead of `pacemaker01` and so on.

    For a damaged file, return a notebook that says so, because the other chapters must still open.
    """
    path = chapters.path(name)
    path.stat()  # an unknown chapter is the caller's mistake
    try:
        notebook, _ = notebook_file.load(path)
    except UsageError as error:
        title = new_markdown_cell(f"# {name}\n\nTell your teacher that this chapter is damaged.")
        stop = new_code_cell(f"raise RuntimeError({error.expected!r})")
        notebook = new_notebook(cells=[title, stop], metadata={"unreadable": error.expected})
    return rename_nodes_in_notebook(notebook, node_name) if node_name else notebook


def read_solved(name: str, settings: Settings) -> nbformat.NotebookNode:
    """Return a complete chapter, with the nodes' names and the solutions for these settings."""
    return with_solutions(read(name, settings.node_name), draw_solutions(name, settings))


def draw_solutions(name: str, settings: Settings) -> dict[str, str]:
    """Return exercise -> its solution, where a chapter draws its tasks from the lab's settings."""
    manifest = chapters.all_manifests().get(name)
    code = (
        manifests.import_course_module(manifest.code)
        if manifest and manifest.code.exists()
        else None
    )
    return code.solutions(settings) if code and hasattr(code, "solutions") else {}


def solutions_in(complete: nbformat.NotebookNode) -> dict[str, str]:
    """Id -> text of each cell with a solution."""
    return {cell.id: cell.source for cell in complete.cells if SOLUTION.search(cell.source)}


def with_solutions(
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
    if notebook_file.is_handed_out(notebook):
        return made
    found = []
    with suppress(UsageError):  # the exercise's own cell says what is wrong
        found = [
            one for one in parse_exercises(made, chapter) if exercises.NAME.fullmatch(one.name)
        ]
    ids = {cell.id for cell in made.cells}
    checks: dict[str, list[nbformat.NotebookNode]] = {}
    for exercise in found:
        if not exercise.gets_check_cell:
            continue
        fold = f"pcs-{exercise.after}"  # the pcs commands stay right below their cell
        place = fold if fold in ids else exercise.after
        checks.setdefault(place, []).append(_check_cell(chapter, exercise.name))
    cells = []
    for cell in made.cells:
        cells += [cell, *checks.get(cell.id, [])]
    removed = {cell.id for cell in cells if solution_markers.is_removed(cell)}
    removed |= {f"pcs-{id}" for id in removed}
    made.cells = [cell for cell in cells if cell.id not in removed]
    for cell in [made, *made.cells]:
        _drop_solution_notes(cell.metadata)
    for cell in made.cells:
        _drop_unknown_metadata(cell)
    code = [cell for cell in made.cells if cell.cell_type == "code" and cell.source.strip()]
    if code and "only=" not in code[-1].source:
        code[-1].source = code[-1].source.replace("halab.check(", "halab.points(")
    return made


def _drop_solution_notes(metadata: dict) -> None:
    """Remove an author's notes with a solution, and otter's tests, from metadata."""
    for notes in (metadata, metadata.get("halab", {})):
        for key in list(notes):
            if key == "otter" or solution_markers.names_solution(key):
                del notes[key]


def _drop_unknown_metadata(cell: nbformat.NotebookNode) -> None:
    """Remove the metadata that no editor shows, since it may hold an author's notes."""
    if solution_markers.FOR_STUDENTS not in cell.metadata.get("tags", ()):
        for key in cell.metadata.keys() - KNOWN_METADATA:
            del cell.metadata[key]


def unexecuted(notebook: nbformat.NotebookNode, solved: bool = False) -> nbformat.NotebookNode:
    """Return a chapter with no cell executed, with coloured boxes and with pcs commands.

    The pcs commands of an exercise are complete only if the reader sees its solution (`solved`).
    """
    made = deepcopy(notebook)
    lessons.remove_tags(made)
    if not notebook_file.is_handed_out(notebook):
        solution_markers.tidy(made)
        add_boxes(made)
        made = pcs.add_folds(made, solved)
    for key in ("widgets", "unreadable"):  # widgets keep their outputs here
        made.metadata.pop(key, None)
    made.metadata["halab"] = {"version": SERIES}
    for cell in made.cells:
        about = cell.metadata.get("halab", {})
        if "exercise" in about:
            for note in about.keys() - exercises.Marker.model_fields.keys():
                del about[note]  # the author's own, and not for students
        if cell.cell_type == "code":
            cell.outputs = []
            cell.execution_count = None
        if {"parameters", "hide-input"}.intersection(cell.metadata.get("tags", ())):
            cell.metadata.setdefault("jupyter", {})["source_hidden"] = True
    return made


def without_solutions(notebook: nbformat.NotebookNode) -> nbformat.NotebookNode:
    """Return a notebook without solutions, as nbgrader's ClearSolutions leaves it.

    Locked cells cannot be changed or deleted by accident.
    """
    made = deepcopy(notebook)
    solution_markers.tidy(made, complete=False)
    for cell in made.cells:
        picture_files.drop_attachments(cell)
        shown = solution_markers.match_parts("HIDDEN TESTS", "MARK SCHEME").sub("", cell.source)
        cell.source = SOLUTION.sub(_stub, shown)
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


def _write(folder: Path, files: _Files) -> list[Path]:
    with staging.staged(folder) as stage:
        for name, content in files.items():
            path = stage / name
            make_folder(path.parent)
            if isinstance(content, bytes):
                write_bytes(path, content)
            elif isinstance(content, str):
                write_text(path, content)  # halab refuses a halab.toml that others may change
            else:
                write_text(path, nbformat.writes(content) + "\n")
    return [folder / name for name in files]
