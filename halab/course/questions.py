"""`halab.predict` in a chapter, and what a kernel knows about the cell that is running.

A prediction must answer the questions of its cell. JupyterLab and Notebook tell the kernel which
cell runs. If the kernel does not know it, as in a batch run, only the comparison after the drill
finds a wrong name.
"""

import ast
from contextlib import suppress
from functools import cache

lazy from IPython import get_ipython
lazy from nbformat import NotebookNode

from halab.core.errors import UsageError, make_unknown_name_error
from halab.course import chapters, exercises, notebook_file
from halab.drills import prediction
from halab.drills.prediction import Prediction


def predict(*unnamed: object, **said: object) -> Prediction:
    """Say what will happen, and let the lab register it: `predict(seconds=10)`.

    Raises UsageError if the cell does not ask one of these questions, if a question of the cell has
    no answer, and whenever `halab.drills.prediction.predict` does.
    """
    question_names = _read_questions().get(get_running_cell_id(), ())
    if question_names and (unnamed or not said):
        example = ", ".join(f"{name}=…" for name in question_names)
        raise UsageError("each answer needs its question's name", fix=f"halab.predict({example})")
    if question_names:
        for name in said:
            if name not in question_names:
                raise make_unknown_name_error("question", name, question_names)
        if missing := [name for name in question_names if name not in said]:
            raise UsageError(
                f"your prediction has no answer to {' and '.join(missing)}",
                fix=f"add it to the cell: {missing[0]}=…",
            )
    return prediction.predict(*unnamed, **said)


def is_interactive() -> bool:
    """Tell whether a person runs this cell. A batch run's requests allow no input."""
    return bool(get_execute_request().get("content", {}).get("allow_stdin"))


def get_execute_request() -> dict:
    """Return Jupyter's request to execute the running cell; empty outside a kernel."""
    kernel = getattr(get_ipython(), "kernel", None)
    return kernel.get_parent() if kernel else {}


def get_running_cell_id() -> str:
    """Return the id of the cell that runs, or an empty text if the front end does not send it.

    JupyterLab puts `cellId` into the metadata of each request to execute a cell. VS Code puts a URI
    there, and adds the cell's own metadata.
    """
    metadata = get_execute_request().get("metadata", {})
    if ":" not in metadata.get("cellId", ""):
        return metadata.get("cellId", "")
    grade_id = metadata.get("nbgrader", {}).get("grade_id")
    return _recognize_cell(
        exercises.this_kernel.chapter, grade_id, get_execute_request()["content"].get("code", "")
    )


@cache
def _recognize_cell(chapter: str, grade_id: str | None, code: str) -> str:
    """Return the id of the chapter's only cell with this `grade_id`, or else with this code.

    Returns an empty text if there is no such cell, or more than one.
    """
    if not chapter:
        return ""
    try:
        cells = notebook_file.load_cached(chapters.path(chapter)).cells
    except UsageError:
        return ""
    if grade_id:
        matches = [
            cell for cell in cells if cell.metadata.get("nbgrader", {}).get("grade_id") == grade_id
        ]
    else:
        matches = [cell for cell in cells if cell.source.strip() == code.strip()]
    return matches[0].id if len(matches) == 1 else ""


@cache
def read_cell_ids() -> dict[str, list[str]]:
    """Return each chapter -> the ids of its cells, in order."""
    return {
        name: [cell.id for cell in notebook.cells] for name, notebook in _read_notebooks().items()
    }


def _read_notebooks() -> dict[str, NotebookNode]:
    """Return name -> notebook of the chapters that can be read.

    This kernel's chapter comes last, so that it wins if another chapter has a cell with the same
    id.
    """
    notebooks = {}
    for chapter in sorted(chapters.names(), key=lambda name: name == exercises.this_kernel.chapter):
        with suppress(UsageError):
            notebooks[chapter] = notebook_file.load_cached(chapters.path(chapter))
    return notebooks


@cache
def _read_questions() -> dict[str, tuple[str, ...]]:
    """Return the id of each cell that predicts -> the names of its questions."""
    names_by_cell = {}
    for notebook in _read_notebooks().values():
        for cell in notebook.cells:
            text = "".join(cell["source"])
            if cell["cell_type"] == "code" and "halab.predict(" in text:
                names_by_cell[cell["id"]] = _parse_question_names(text)
    return names_by_cell


def _parse_question_names(text: str) -> tuple[str, ...]:
    """Return the names in the call of `halab.predict` in this cell."""
    try:
        code = ast.parse(text)
    except SyntaxError:  # the cell has a magic
        return ()
    for node in ast.walk(code):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "halab.predict":
            return tuple(keyword.arg for keyword in node.keywords if keyword.arg)
    return ()
