"""A verdict's note on answers that the cluster has, but the saved notebook lacks.

A kernel only looks for stubs. If it finds one, the program `halabctl.editions.missing_answers`
decides, because that needs the student edition and the rules of a hand-in.
"""

import json
import re
import time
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
RAN: dict[str, float] = {}
#: What a file raises that is no notebook, or that Jupyter is writing.
UNREADABLE = (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError)


def remember(info: Any) -> None:
    """Note that a cell runs (IPython's event `pre_run_cell`)."""
    RAN[info.raw_cell.strip()] = time.time()


def passed(graded: Chapter, only: Exercise | None = None) -> list[str]:
    """The exercises whose checks all passed, in the table of a chapter or of `only` one of them."""
    good = {check.id for check in graded.checks if check.is_good}
    found = []
    for one in [only] if only else exercises.of_chapter(graded.name):
        # A chapter's checks also pass for a student who skips an optional exercise.
        counts = only or not one.optional or one.kind == "incident"
        if counts and one.checks and good.issuperset(one.checks):
            found.append(one.name)
    return found


def note(folder: Path, chapter: str, right: list[str]) -> str:
    """Say which of the `right` exercises a hand-in from this folder would lack; else empty."""
    asked = [one for one in exercises.of_chapter(chapter) if one.name in right]
    asked += [one for name, one in exercises.reloads(chapter).items() if name in right]
    if not asked or not any(_has_stub(path, asked) for path in folder.glob("[!.]*.ipynb")):
        return ""
    program = build_python_command(
        "halabctl.editions.missing_answers", str(folder), chapter, *right
    )
    with suppress(HalabError):
        return run_here(
            *program, input=json.dumps(RAN).encode(), timeout=seconds(30)
        ).stdout.strip()
    return ""


def _has_stub(path: Path, candidates: list[Exercise]) -> bool:
    """Tell whether a notebook has an unanswered cell that may be one of these exercises."""
    # Editors drop ids or metadata, so a cell's id and the exercise's name both identify it.
    by_key = {key: exercise for exercise in candidates for key in (exercise.cell, exercise.name)}
    with suppress(*UNREADABLE):
        if not path.is_file():
            return False
        for cell in json.loads(path.read_bytes())["cells"]:
            source = "".join(cell["source"])
            grade_id = cell["metadata"].get("nbgrader", {}).get("grade_id")
            cell_keys = {cell.get("id"), grade_id, *re.findall(r"--exercise (\S+)", source)}
            for key in by_key.keys() & cell_keys:
                if not is_answer(source, by_key[key], load().node_name):
                    return True
    return False
