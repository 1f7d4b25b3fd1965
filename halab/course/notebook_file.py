"""Read the notebook of a chapter, whichever editor has written it."""

import hashlib
import json
import re
from difflib import get_close_matches
from functools import cache
from pathlib import Path

lazy import nbformat
lazy from nbformat import NotebookNode

from halab.core.errors import UsageError
from halab.core.paths import NOTEBOOKS
from halab.course import hidden_content, solution_markers
from halab.course.chapters import MISSING

STUB = f"# YOUR ANSWER HERE, in place of the next line\n{MISSING}"
#: What `halab.solution` shows in a chapter that came with an edition.
WITHHELD = f"# Only your teacher has the solution of this exercise.\n{MISSING}"
#: nbformat allows 64 characters, and a fold puts 4 before the id of its cell.
MAX_ID_LENGTH = 60
CELL_ID = re.compile(rf"[A-Za-z0-9_-]{{1,{MAX_ID_LENGTH}}}")
#: The exercise that a cell's magic names.
EXERCISE_OPTION = re.compile(r"""\s*%%.*--exercise[ =]+["']?([^\s"']+)""")


def load(path: Path) -> tuple[NotebookNode, dict[int, str]]:
    """Read a chapter, give its cells ids, and tidy its solution markers.

    Returns the notebook, and the index of each cell with an author's mistake -> a message about it.
    Such a cell is marked as a solution, so students never see it. Raises UsageError if the file is
    no notebook.
    """
    try:
        # Without validation, which would take longer than most cells.
        notebook = nbformat.v4.to_notebook(json.loads(path.read_bytes()))
        if not notebook.cells:
            raise ValueError("it has no cells")
        assign_ids(notebook, path.name[:2])
        if is_handed_out(notebook):
            _replace_stubs(notebook)
        mistakes = solution_markers.tidy(notebook, foreign=not is_handed_out(notebook))
        if path.parent != NOTEBOOKS and not is_handed_out(notebook):  # a teacher's own chapter
            mistakes = hidden_content.remove_from(notebook) | mistakes
        descriptions = [cell.metadata.get("halab") for cell in notebook.cells]
        exercise_names = [
            description.get("exercise")
            for description in descriptions
            if isinstance(description, dict)
        ]
        for index, cell in enumerate(notebook.cells):
            if mistake := describe_broken_exercise(cell, exercise_names):
                mistakes[index] = mistake
                cell.metadata.pop("halab", None)
                solution_markers.mark_as_solution(cell)
    except (OSError, ValueError, TypeError, AttributeError, LookupError) as error:
        message = f"{path} cannot be read as a notebook: {error}"
        raise UsageError(message, fix="open it in JupyterLab, and save it") from None
    return notebook, mistakes


def _replace_stubs(notebook: NotebookNode) -> None:
    """Replace each stub by `WITHHELD` between markers, so that the chapter counts as complete."""
    # The group \1 is the indentation of the stub, which each of the lines has.
    stub = "(?m)^([ \t]*)" + STUB.replace("\n", r"\n\1")
    solution = f"{solution_markers.BEGIN}\n{WITHHELD}\n{solution_markers.END}"
    indented_solution = r"\1" + solution.replace("\n", r"\n\1")
    for cell in notebook.cells:
        cell.source = re.sub(stub, indented_solution, cell.source)


@cache
def load_cached(path: Path) -> NotebookNode:
    """Return a chapter as `load` does, but read it only once. Callers must not change it."""
    return load(path)[0]


def is_handed_out(notebook: NotebookNode) -> bool:
    """Tell whether this is a teacher's chapter from a student's edition, which has no solutions."""
    description = notebook.metadata.get("halab")
    return isinstance(description, dict) and description.get("solutions") is False


def assign_ids(notebook: NotebookNode, chapter_number: str) -> None:
    """Give each cell a valid, unique id that is the same at each reading, unlike nbformat's."""
    taken = set()
    for cell in notebook.cells:
        if not CELL_ID.fullmatch(cell.get("id") or "") or cell.id in taken:
            description = cell.metadata.get("halab")
            # The id follows from the text. One from the position would change with each new cell,
            # and the ids in older hand-ins would then name other cells.
            digest = text_digest(cell.source)
            name = description.get("exercise", digest) if isinstance(description, dict) else digest
            cell.id = f"{chapter_number}-cell-{name}"
            # If that id is invalid or taken, hash it again until it is neither.
            while (
                len(cell.id) > MAX_ID_LENGTH or not CELL_ID.fullmatch(str(name)) or cell.id in taken
            ):
                name = text_digest(cell.id)
                cell.id = f"{chapter_number}-cell-{name}"
        taken.add(cell.id)
    notebook.nbformat_minor = max(notebook.nbformat_minor, 5)


def describe_broken_exercise(cell: NotebookNode, exercise_names: list[str | None]) -> str:
    """Say what is wrong if a cell is meant as an exercise, but its metadata make it none.

    `exercise_names` are the chapter's exercises. Returns an empty text if nothing is wrong.
    """
    description = cell.metadata.get("halab", {})
    if not isinstance(description, dict):
        return 'the part "halab" of its metadata needs the form {"exercise": …, "checks": […]}'
    if "exercise" in description:
        return ""
    if "checks" in description or get_close_matches(
        "exercise", [key.lower() for key in description]
    ):
        return f'the part "halab" of its metadata has {", ".join(description)}, but no "exercise"'
    for value in (cell.metadata, *cell.metadata.values()):
        if isinstance(value, dict) and {"exercise", "checks"} <= value.keys():
            return '"exercise" and "checks" belong in the part "halab" of its metadata'
    option = EXERCISE_OPTION.match(cell.source)
    if option and option[1] not in exercise_names:
        return f"it has --exercise {option[1]}, but its metadata describe no exercise"
    continues = "--keep" in cell.source.lstrip().partition("\n")[0]
    if option and not continues and solution_markers.BEGIN not in cell.source:
        return f"it answers the exercise {option[1]} again, but has no {solution_markers.BEGIN}"
    return ""


def text_digest(source: str) -> str:
    """Return a short digest of a cell's text, ignoring the white space that editors change."""
    text = "\n".join(line.rstrip() for line in source.strip().splitlines())
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:8]
