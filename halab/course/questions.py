"""`halab.predict` in a chapter: its answers must be those that the cell asks for.

JupyterLab and Notebook tell the kernel which cell runs. If the kernel does not know it, as in a
batch run, only the comparison after the drill finds a wrong name.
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
    asked = _asked().get(running_cell(), ())
    if asked and (unnamed or not said):
        example = ", ".join(f"{name}=…" for name in asked)
        raise UsageError("each answer needs its question's name", fix=f"halab.predict({example})")
    if asked:
        for name in said:
            if name not in asked:
                raise make_unknown_name_error("question", name, asked)
        if missing := [name for name in asked if name not in said]:
            raise UsageError(
                f"your prediction has no answer to {' and '.join(missing)}",
                fix=f"add it to the cell: {missing[0]}=…",
            )
    return prediction.predict(*unnamed, **said)


def is_interactive() -> bool:
    """True if a person runs this cell. A batch run's `execute_request` allows no input."""
    return bool(execute_request().get("content", {}).get("allow_stdin"))


def execute_request() -> dict:
    """The request to execute the cell that runs; empty outside a kernel."""
    kernel = getattr(get_ipython(), "kernel", None)
    return kernel.get_parent() if kernel else {}


def running_cell() -> str:
    """Return the id of the cell that runs, or an empty text if the front end does not send it.

    JupyterLab puts `cellId` into the metadata of each request to execute a cell. VS Code puts a URI
    there, and adds the cell's own metadata.
    """
    metadata = execute_request().get("metadata", {})
    if ":" not in metadata.get("cellId", ""):
        return metadata.get("cellId", "")
    name = metadata.get("nbgrader", {}).get("grade_id")
    return _recognized(
        exercises.this_kernel.chapter, name, execute_request()["content"].get("code", "")
    )


@cache
def _recognized(chapter: str, name: str | None, code: str) -> str:
    """The id of the chapter's only cell with this name for nbgrader, or else with this code."""
    if not chapter:
        return ""
    try:
        cells = notebook_file.shared(chapters.path(chapter)).cells
    except UsageError:
        return ""
    if name:
        found = [one for one in cells if one.metadata.get("nbgrader", {}).get("grade_id") == name]
    else:
        found = [one for one in cells if one.source.strip() == code.strip()]
    return found[0].id if len(found) == 1 else ""


@cache
def _cells() -> dict[str, list[str]]:
    """Return each chapter -> the ids of its cells, in order."""
    return {name: [cell.id for cell in one.cells] for name, one in _notebooks().items()}


def _notebooks() -> dict[str, NotebookNode]:
    """The chapters that can be read. This kernel's comes last: a copied cell keeps its id."""
    found = {}
    for chapter in sorted(chapters.names(), key=lambda name: name == exercises.this_kernel.chapter):
        with suppress(UsageError):
            found[chapter] = notebook_file.shared(chapters.path(chapter))
    return found


@cache
def _asked() -> dict[str, tuple[str, ...]]:
    """Return the id of each cell that predicts -> the names of its questions."""
    found = {}
    for notebook in _notebooks().values():
        for cell in notebook.cells:
            text = "".join(cell["source"])
            if cell["cell_type"] == "code" and "halab.predict(" in text:
                found[cell["id"]] = _names(text)
    return found


def _names(text: str) -> tuple[str, ...]:
    """Return the names in the call of `halab.predict` in this cell."""
    try:
        code = ast.parse(text)
    except SyntaxError:  # the cell has a magic
        return ()
    for node in ast.walk(code):
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "halab.predict":
            return tuple(word.arg for word in node.keywords if word.arg)
    return ()
