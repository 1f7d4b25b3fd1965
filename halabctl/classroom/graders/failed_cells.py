"""Find the first cells of an executed notebook that failed, for the student's page."""

from collections.abc import Mapping
from contextlib import suppress

import click
from nbformat import NotebookNode
from pydantic import BaseModel

from halab.core.errors import StudentError
from halab.course import chapters, own_answers
from halab.desk import cell_ends
from halabctl.classroom.hand_ins import choosing, copies
from halabctl.editions import cell_matching
from halabctl.run.outcomes import OUT_OF_TIME

#: Later errors mostly follow from the first ones.
MAX_CELLS = 3
MAX_CHARACTERS = 600
#: The note for a chapter whose cells together took too long.
NOTEBOOK_OUT_OF_TIME = (
    "the notebook ran out of time, so halab interrupted a cell and left out the rest"
)


class FailedCell(BaseModel):
    """`name` says which cell it is. `source` is its beginning, and `error` what it ended with."""

    name: str
    source: str
    error: str
    #: It did not end by itself, so halab stopped it.
    timed_out: bool = False
    #: The earlier exercise whose wrong or missing answer explains the error, if there is one.
    follows_from: str = ""


def find_failed_cells(
    executed: bytes, mistakes: Mapping[str, str] | None = None
) -> list[FailedCell]:
    """Return the first cells that failed, and all that did not end; none for a damaged notebook.

    `mistakes` has the id of each cell of a wrong or missing answer -> the name of its exercise.
    """
    failures: list[FailedCell] = []
    mistakes = mistakes or {}
    exercise = last_mistake = ""  # the last exercise so far, and the last one with a mistake
    with suppress(StudentError, TypeError, AttributeError):
        for cell in copies.read_copy(executed).cells:
            name = f'a cell after the exercise "{exercise}"' if exercise else "a cell"
            if cell_matching.is_exercise(cell):
                exercise = shorten(cell_matching.get_grade_id(cell))
                name = f'the cell of the exercise "{exercise}"'
            error, timed_out = _describe_error(cell), _has_timed_out(cell)
            if timed_out or (error and len(failures) < MAX_CELLS and not _is_expected(cell)):
                source, error = shorten(cell.source), error or OUT_OF_TIME
                failures.append(
                    FailedCell(name=name, source=source, error=error, timed_out=timed_out)
                )
                # Nobody has judged a cell that the student added, so its error may be its own.
                if cell.id not in mistakes and cell_matching.ADDED_INFIX not in cell.id:
                    failures[-1].follows_from = last_mistake
            last_mistake = mistakes.get(cell.id, last_mistake)
    return failures


def _has_timed_out(cell: NotebookNode) -> bool:
    """Tell whether the time limit of a cell, or that of its shell, has ended it."""
    for output in cell.get("outputs", []):
        if OUT_OF_TIME in output.get("text", "") or cell_ends.TOO_LATE in output.get("evalue", ""):
            return True
    return False


def _describe_error(cell: NotebookNode) -> str:
    """Return the last lines that a failed cell printed, and its error; empty if it did not fail."""
    outputs = cell.get("outputs", [])
    printed = "".join(output.get("text", "") for output in outputs)
    last_lines = "\n".join(printed.splitlines()[-5:])[-MAX_CHARACTERS:]
    if OUT_OF_TIME in last_lines:
        return shorten(last_lines)
    for output in outputs:
        if output.get("output_type") == "error":
            error = cell_ends.remove_quotes(f"{output.get('ename')}: {output.get('evalue')}")
            return f"{shorten(last_lines)}\n{shorten(error)}".strip()
    # IPython reports a wrong `%%` line only on stderr.
    if "%%" in cell.source and [output.get("name") for output in outputs] == ["stderr"]:
        return shorten(last_lines)
    return ""


def _is_expected(cell: NotebookNode) -> bool:
    """Tell whether a cell's error is no news: it has no answer, is meant to fail, or calls halab.

    Those calls, such as `halab.reset`, fail only in a grading lab.
    """
    # The grader adds this tag to every cell, so a cell that the course marks has it twice.
    is_meant_to_fail = cell.metadata.get("tags", []).count("raises-exception") > 1
    lines = [line for line in cell.source.splitlines() if line.strip() not in ("", "import halab")]
    calls = (*choosing.ALLOWED, "halab.points(")
    has_only_such_calls = all(line.removeprefix("!").startswith(calls) for line in lines)
    # The kernel refuses to run an exercise that it finds unanswered.
    is_unanswered = own_answers.NO_ANSWER in _describe_error(cell)
    return (
        is_meant_to_fail
        or has_only_such_calls
        or is_unanswered
        or chapters.MISSING in map(str.strip, lines)
    )


def shorten(text: str, limit: int = MAX_CHARACTERS) -> str:
    """Return the beginning of a student's text, without colours and other control characters."""
    shown = click.unstyle(text).strip().expandtabs()
    shown = shown if len(shown) <= limit else f"{shown[:limit]}…"
    return "".join(char if char.isprintable() or char == "\n" else "?" for char in shown)
