"""A note for a student whose cluster passes an exercise that the saved notebook does not answer.

That happens after work in a terminal. The note changes no points. In doubt, there is none.
"""

import json
import re
import time
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

import nbformat

from halab.course import _answers, _matching, exercises
from halab.course.exercises import Exercise
from halab.course.variant import Variant
from halab.grading.report import Chapter

ONLY_CELLS = "Only cells are handed in, so the answer to an exercise must be in its cell."
#: The text of each cell that this kernel ran -> when it last did.
RAN: dict[str, float] = {}
#: What a file raises that is no notebook, or that Jupyter is writing.
UNREADABLE = (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError)


class Saved(NamedTuple):
    """A copy of a chapter on disk: its answers, the texts of its cells, and when it was written."""

    answers: _answers.Answers
    texts: set[str]
    changed: float


def remember(info: Any) -> None:
    """Note that a cell runs (IPython's event `pre_run_cell`)."""
    RAN[info.raw_cell.strip()] = time.time()


def passed(graded: Chapter, only: Exercise | None = None) -> list[str]:
    """The exercises whose checks all passed, in the table of a chapter or of `only` one of them."""
    good = {check.id for check in graded.checks if check.verdict in ("passed", "warning")}
    found = []
    for one in [only] if only else exercises._of_chapter(graded.name):
        # A chapter's checks also pass for a student who skips an optional exercise.
        counts = only or not one.optional or one.kind == "incident"
        if counts and one.checks and good.issuperset(one.checks):
            found.append(one.name)
    return found


def note(folder: Path, chapter: str, right: list[str]) -> str:
    """Say which of the `right` exercises a hand-in from this folder would lack; else empty."""
    saved = handed_in(folder, chapter) if right else None
    if not saved or is_behind(saved):
        return ""
    names = [f'"{name}"' for name in saved.answers.blank if name in right]
    if not names:
        return ""
    what = f"answer to {names[0]} is"
    if len(names) > 1:
        what = f"answers to {', '.join(names[:-1])} and {names[-1]} are"
    doubt = ", unless another of your cells does that work" if saved.answers.elsewhere else ""
    return (
        f"The cluster is right, but your {what} missing from the hand-in{doubt}. "
        "Only cells are handed in, so write your commands into the exercise's cell, "
        "in place of the stub."
    )


def reminder(graded: Chapter) -> str:
    """What to add if a verdict's hint sends the student to a terminal; else empty."""
    hints = "\n".join(check.shown_message for check in graded.checks)
    return ONLY_CELLS if re.search(r"\bterminal\b|halab (console|ssh)", hints) else ""


def is_behind(saved: Saved) -> bool:
    """True if this kernel ran code that is not saved yet. It may be the answer."""
    return any(when > saved.changed and text not in saved.texts for text, when in RAN.items())


def handed_in(folder: Path, chapter: str) -> Saved | None:
    """The copy of a chapter that `halab submit` would take, whatever its name."""
    found = []
    for path in folder.glob("[!.]*.ipynb"):
        try:
            status = path.stat()
            if path.is_file() and (saved := read(path, chapter, status.st_mtime, status.st_size)):
                found.append(saved)
        except UNREADABLE:
            is_being_saved = path.with_name(f".~{path.name}").exists()
            if chapter in path.name or is_being_saved:
                return None
    return max(found, key=rank, default=None)


def rank(saved: Saved) -> tuple[bool, int, bool, float]:
    """The order of `halab.classes._choice`, for the copies in one folder."""
    answers = saved.answers
    return not answers.ours, len(answers.answered), bool(answers.own), saved.changed


@lru_cache(maxsize=1024)  # the first page asks every two seconds
def read(path: Path, chapter: str, changed: float, size: int) -> Saved | None:
    """Read the file of this time and size; None if it is not this chapter. Raises UNREADABLE."""
    data = path.read_bytes()
    if data and chapter not in path.name and chapter.encode() not in data:
        return None
    notebook = nbformat.v4.to_notebook(json.loads(data))
    for number, cell in enumerate(notebook.cells):
        cell.setdefault("id", f"without-id-{number}")
    variant = Variant.in_notebook(notebook)
    if _matching.shares_of(notebook, variant.node_name, [chapter])[chapter] < _matching.SHARE:
        return None
    texts = {cell.source.strip() for cell in notebook.cells}
    checked = {found[1] for found in map(_matching.CHECK.fullmatch, texts) if found}
    if checked and chapter not in checked:  # another chapter with similar cells
        return None
    return Saved(_answers.of(notebook, chapter, variant), texts, changed)
