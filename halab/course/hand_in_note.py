"""Warn a student when an exercise passes on the cluster, but the saved notebook has no answer.

`halab.check` adds this note to its table. The kernel only looks for unanswered cells. If it finds
one, it runs the program `halabctl.editions.missing_answers`, which has the student edition and the
rules of a hand-in, and decides.
"""

import json
import re
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from halab.core.command import build_python_command, run_here
from halab.core.errors import HalabError
from halab.core.settings import load
from halab.core.timeouts import seconds
from halab.course import exercises
from halab.course.exercises import Exercise
from halab.course.own_answers import is_answer
from halab.grading.report import Chapter

#: The text of each cell that this kernel ran -> when it last did.
CELL_RUN_TIMES: dict[str, float] = {}
#: What a file raises that is no notebook, or that Jupyter is writing.
NOTEBOOK_ERRORS = (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError)


def record_cell_run(info: Any) -> None:
    """Record the text and the time of the cell that starts (IPython's event `pre_run_cell`)."""
    CELL_RUN_TIMES[info.raw_cell.strip()] = time.time()


def list_passed_exercises(graded: Chapter, only: Exercise | None = None) -> list[str]:
    """Return the names of the exercises whose checks all passed. `only` limits it to one."""
    passed_ids = {check.id for check in graded.checks if check.is_good}
    names = []
    for exercise in [only] if only else exercises.list_in_chapter(graded.name):
        # A chapter's checks also pass for a student who skips an optional exercise. So such an
        # exercise counts only if it was checked by itself, or is an incident.
        counts = only or not exercise.optional or exercise.kind == "incident"
        if counts and exercise.checks and passed_ids.issuperset(exercise.checks):
            names.append(exercise.name)
    return names


def describe_missing_answers(folder: Path, chapter: str, passed_names: list[str]) -> str:
    """Say which of the passed exercises a hand-in from this folder would lack; else empty."""
    candidates = [
        exercise for exercise in exercises.list_in_chapter(chapter) if exercise.name in passed_names
    ]
    candidates += [
        reload for name, reload in exercises.find_reloads(chapter).items() if name in passed_names
    ]
    if not candidates or not any(
        _has_stub(path, candidates) for path in folder.glob("[!.]*.ipynb")
    ):
        return ""
    program = build_python_command(
        "halabctl.editions.missing_answers", str(folder), chapter, *passed_names
    )
    with suppress(HalabError):  # the note is only a courtesy, and must not fail the check
        return run_here(
            *program, input=json.dumps(CELL_RUN_TIMES).encode(), timeout=seconds(30)
        ).stdout.strip()
    return ""


def read_last_save[T](path: Path, read: Callable[[Path], T]) -> T:
    """Return `read(path)`, or read Jupyter's backup while Jupyter is writing that notebook.

    A save copies the notebook to `.~NAME`, empties it, writes it, and removes the copy. JupyterLab
    saves every few seconds while a check runs. Raises one of NOTEBOOK_ERRORS.
    """
    for candidate in (path, path.with_name(f".~{path.name}")):
        with suppress(*NOTEBOOK_ERRORS):
            return read(candidate)
    return read(path)  # either the save has just ended, or the notebook is damaged


def _has_stub(path: Path, candidates: list[Exercise]) -> bool:
    """Tell whether a notebook has an unanswered cell that may be one of these exercises."""
    # Editors drop ids or metadata, so a cell's id and the exercise's name both identify it.
    by_key = {key: exercise for exercise in candidates for key in (exercise.cell, exercise.name)}
    with suppress(*NOTEBOOK_ERRORS):
        if not path.is_file():
            return False
        for cell in read_last_save(path, lambda file: json.loads(file.read_bytes()))["cells"]:
            source = "".join(cell["source"])
            grade_id = cell["metadata"].get("nbgrader", {}).get("grade_id")
            cell_keys = {cell.get("id"), grade_id, *re.findall(r"--exercise (\S+)", source)}
            for key in by_key.keys() & cell_keys:
                if not is_answer(source, by_key[key], load().node_name):
                    return True
    return False
