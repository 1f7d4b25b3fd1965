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
from halabctl.editions.merging import add_stamp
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
_GAPS_NOTICE = """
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
    readme = README.replace("01-environment", names[0]) + (_GAPS_NOTICE if only else "")
    teacher_chapters = _list_teacher_chapters(names)
    examination.examine(teacher_chapters)
    if teacher_chapters:
        readme += _describe_installation(teacher_chapters, variant)
    elif variant:
        readme += OWN_SETTINGS
    files: _Files = {"README.md": readme, **_collect_teacher_files(teacher_chapters)}
    if variant:
        files["halab.toml"] = variant.toml
    node_name = variant.node_name if variant else None
    for name in names:
        chapter = make_student_chapter(read(name, node_name), name)
        if variant:
            chapter.metadata["halab"] |= variant.model_dump()
        files[f"{name}.ipynb"] = add_stamp(chapter)
        files |= picture_files.collect(chapter, name)
    for page in NOTEBOOKS.glob("*.md"):
        files[page.name] = rename_nodes(page.read_text(), node_name or "pacemaker")
    return _write_files(folder, files)


def write_course(folder: Path, only: list[str] | None = None) -> list[Path]:
    """Write a course for nbgrader into a new or empty folder, and return the files.

    `only` leaves out all other chapters. Raises UsageError as `write_student` does.
    """
    staging.require_empty(folder)
    names = only or chapters.names()
    examination.examine(_list_teacher_chapters(names))
    files: _Files = {"nbgrader_config.py": CONFIG}
    for name in names:
        chapter = add_check_cells(read(name), name)
        for_nbgrader.add_metadata(chapter, maximum_points.compute_for_chapter(name))
        assignment: _Files = {
            f"{name}.ipynb": chapter,
            **picture_files.collect(remove_solutions(chapter), name),
        }
        if teacher_chapters := _list_teacher_chapters([name]):
            assignment["README.md"] = _describe_installation(
                teacher_chapters, first_command=own_files.RENAME_COMMAND
            ).lstrip()
            assignment |= _collect_teacher_files(teacher_chapters, suffix=".ipynb.txt")
        files |= {f"source/{name}/{path}": content for path, content in assignment.items()}
    return _write_files(folder, files)


def _list_teacher_chapters(names: list[str]) -> list[str]:
    """Return the teacher's chapters among these, and among those that they build on."""
    chapter_manifests = [
        manifest for name in names for manifest in chapters.list_manifests_up_to(name)
    ]
    return sorted({manifest.name for manifest in chapter_manifests if manifest.folder != NOTEBOOKS})


def _describe_installation(
    names: list[str], variant: Variant | None = None, first_command: str = ""
) -> str:
    """Return the part of a README that says how to install a teacher's chapters."""
    settings_command = "cp FOLDER/halab.toml halab.toml" if variant else "echo >> halab.toml"
    return own_files.README.format(names=", ".join(names), steps=first_command + settings_command)


def _collect_teacher_files(names: list[str], suffix: str = ".ipynb") -> _Files:
    """Return the files that students get in place of the teacher's folder, by their paths."""
    files: _Files = {}
    for name in names:
        chapter = make_student_chapter(read(name), name)
        chapter.metadata["halab"] |= {
            "solutions": False,
            "points": maximum_points.compute_for_chapter(name),
        }
        files[name + suffix] = chapter
        files |= own_files.collect(chapters.all_manifests()[name], chapter) | picture_files.collect(
            chapter, name
        )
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
    return insert_solutions(read(name, settings.node_name), draw_solutions(name, settings))


def draw_solutions(name: str, settings: Settings) -> dict[str, str]:
    """Return exercise -> its solution, for a chapter whose tasks depend on the lab's settings.

    Such a chapter's module has a function `solutions`. For any other chapter, the result is empty.
    """
    manifest = chapters.all_manifests().get(name)
    code = (
        manifests.import_course_module(manifest.code)
        if manifest and manifest.code.exists()
        else None
    )
    return code.solutions(settings) if code and hasattr(code, "solutions") else {}


def find_solutions(complete: nbformat.NotebookNode) -> dict[str, str]:
    """Return id -> text of each cell with a solution."""
    return {cell.id: cell.source for cell in complete.cells if SOLUTION.search(cell.source)}


def insert_solutions(
    notebook: nbformat.NotebookNode, solutions: dict[str, str]
) -> nbformat.NotebookNode:
    """Put other solutions into the cells of these exercises, and return the notebook."""
    for cell in notebook.cells:
        if text := solutions.get(cell.metadata.get("halab", {}).get("exercise")):
            before, after = cell.source.partition(BEGIN)[0], cell.source.partition(END)[2]
            cell.source = f"{before}{BEGIN}\n{text}\n{END}{after}"
    return notebook


def make_student_chapter(notebook: nbformat.NotebookNode, chapter: str) -> nbformat.NotebookNode:
    """Return a chapter as students get it: with cells that check, without solutions."""
    return remove_solutions(add_check_cells(notebook, chapter))


def add_check_cells(notebook: nbformat.NotebookNode, chapter: str) -> nbformat.NotebookNode:
    """Return a complete chapter, not executed, with a cell that checks each exercise.

    It also removes the cells and the metadata that only a teacher may see, and lets the last cell
    return the points. The solutions in the exercises' own cells are still there.
    """
    chapter_copy = make_unexecuted_copy(notebook)
    if notebook_file.is_handed_out(notebook):
        return chapter_copy
    checked_exercises = []
    with suppress(UsageError):  # the exercise's own cell says what is wrong
        checked_exercises = [
            exercise
            for exercise in parse_exercises(chapter_copy, chapter)
            if exercises.NAME.fullmatch(exercise.name)
        ]
    ids = {cell.id for cell in chapter_copy.cells}
    checks: dict[str, list[nbformat.NotebookNode]] = {}
    for exercise in checked_exercises:
        if not exercise.gets_check_cell:
            continue
        fold = f"pcs-{exercise.after}"  # the pcs commands stay right below their cell
        cell_above = fold if fold in ids else exercise.after
        checks.setdefault(cell_above, []).append(_make_check_cell(chapter, exercise.name))
    cells = []
    for cell in chapter_copy.cells:
        cells += [cell, *checks.get(cell.id, [])]
    removed = {cell.id for cell in cells if solution_markers.is_removed(cell)}
    removed |= {f"pcs-{cell_id}" for cell_id in removed}
    chapter_copy.cells = [cell for cell in cells if cell.id not in removed]
    for cell in [chapter_copy, *chapter_copy.cells]:
        _drop_solution_notes(cell.metadata)
    for cell in chapter_copy.cells:
        _drop_unknown_metadata(cell)
    code = [cell for cell in chapter_copy.cells if cell.cell_type == "code" and cell.source.strip()]
    if code and "only=" not in code[-1].source:
        code[-1].source = code[-1].source.replace("halab.check(", "halab.points(")
    return chapter_copy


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


def make_unexecuted_copy(
    notebook: nbformat.NotebookNode, solved: bool = False
) -> nbformat.NotebookNode:
    """Return a chapter with no cell executed, with coloured boxes and with pcs commands.

    The pcs commands of an exercise are complete only if the reader sees its solution (`solved`).
    """
    copy = deepcopy(notebook)
    lessons.remove_tags(copy)
    if not notebook_file.is_handed_out(notebook):
        solution_markers.tidy(copy)
        add_boxes(copy)
        copy = pcs.add_folds(copy, solved)
    for key in ("widgets", "unreadable"):  # widgets keep their outputs here
        copy.metadata.pop(key, None)
    copy.metadata["halab"] = {"version": SERIES}
    for cell in copy.cells:
        description = cell.metadata.get("halab", {})
        if "exercise" in description:
            for note in description.keys() - exercises.Marker.model_fields.keys():
                del description[note]  # the author's own, and not for students
        if cell.cell_type == "code":
            cell.outputs = []
            cell.execution_count = None
        if {"parameters", "hide-input"}.intersection(cell.metadata.get("tags", ())):
            cell.metadata.setdefault("jupyter", {})["source_hidden"] = True
    return copy


def remove_solutions(notebook: nbformat.NotebookNode) -> nbformat.NotebookNode:
    """Return a notebook without solutions, as nbgrader's ClearSolutions leaves it.

    Locked cells cannot be changed or deleted by accident.
    """
    copy = deepcopy(notebook)
    solution_markers.tidy(copy, complete=False)
    for cell in copy.cells:
        picture_files.drop_attachments(cell)
        shown = solution_markers.match_parts("HIDDEN TESTS", "MARK SCHEME").sub("", cell.source)
        cell.source = SOLUTION.sub(_make_stub, shown)
        if cell.metadata.get("nbgrader", {}).get("locked"):
            cell.metadata.update(deletable=False, editable=False)
    return copy


def _make_stub(solution: re.Match[str]) -> str:
    """Return the stub, indented like the solution that it replaces."""
    return textwrap.indent(STUB, prefix=solution[1])


def _make_check_cell(chapter: str, name: str) -> nbformat.NotebookNode:
    """Return a locked cell that checks one exercise, with nbgrader's metadata."""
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


def _write_files(folder: Path, files: _Files) -> list[Path]:
    """Write all files into the folder, or none of them. Return their paths."""
    with staging.stage_in(folder) as stage:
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
