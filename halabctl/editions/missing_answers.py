"""A note for a student whose cluster passes an exercise that the saved notebook does not answer.

That happens after work in a terminal. In doubt, there is none.
"""

import json
import sys
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

import nbformat

from halab.course import exercises
from halab.course.hand_in_note import CELL_RUN_TIMES, NOTEBOOK_ERRORS
from halab.course.variant import Variant
from halab.grading.report import Chapter
from halabctl.editions import answered_cells, cell_matching


class Saved(NamedTuple):
    """A copy of a chapter on disk: its answers, the texts of its cells, and when it was written."""

    answers: answered_cells.Answers
    texts: set[str]
    changed: float


def note(folder: Path, chapter: str, right: list[str]) -> str:
    """Say which of the `right` exercises a hand-in from this folder would lack; else empty."""
    saved = handed_in(folder, chapter) if right else None
    if not saved or is_behind(saved):
        return ""
    reloads = exercises.find_reloads(chapter, saved.texts)
    right = [*right, *(reloads[name].name for name in right if name in reloads)]
    names = [f'"{name}"' for name in saved.answers.blank if name in right]
    if not names:
        return ""
    what = f"answer to {names[0]} is"
    if len(names) > 1:
        what = f"answers to {', '.join(names[:-1])} and {names[-1]} are"
    doubt = ", unless another of your cells does that work" if saved.answers.elsewhere else ""
    which = "these exercises" if len(names) > 1 else "this exercise"
    return (
        f"The cluster passes the checks of {which}, but your {what} missing from the "
        f"hand-in{doubt}. Only cells are handed in, so write your commands into the exercise's "
        "cell, in place of the stub."
    )


def counted(graded: Chapter, folder: Path) -> Chapter:
    """The verdicts, without points if the notebook has no work. A teacher gets only that."""
    saved = handed_in(folder, graded.name)
    if not saved or not saved.answers.blank or saved.answers.answered or saved.answers.own:
        return graded
    checks = [check.model_copy(update={"points": 0}) for check in graded.checks]
    return graded.model_copy(update={"checks": checks})


def is_behind(saved: Saved) -> bool:
    """True if this kernel ran code that is not saved yet. It may be the answer."""
    return any(
        when > saved.changed and text not in saved.texts for text, when in CELL_RUN_TIMES.items()
    )


def handed_in(folder: Path, chapter: str) -> Saved | None:
    """The copy of a chapter that `halab submit` would take, whatever its name."""
    found = []
    for path in folder.glob("[!.]*.ipynb"):
        try:
            status = path.stat()
            if path.is_file() and (saved := read(path, chapter, status.st_mtime, status.st_size)):
                found.append(saved)
        except NOTEBOOK_ERRORS:
            is_being_saved = path.with_name(f".~{path.name}").exists()
            if chapter in path.name or is_being_saved:
                return None
    return max(found, key=rank, default=None)


def rank(saved: Saved) -> tuple[bool, int, bool, float]:
    """The order of `halabctl.classroom.hand_ins.choosing`, for the copies in one folder."""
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
    variant = Variant.from_notebook(notebook)
    shares = cell_matching.shares_of(notebook, variant.node_name, [chapter])
    if shares[chapter] < cell_matching.SHARE:
        return None
    texts = {cell.source.strip() for cell in notebook.cells}
    checked = {found[1] for found in map(cell_matching.CHECK.fullmatch, texts) if found}
    if checked and chapter not in checked:  # another chapter with similar cells
        return None
    return Saved(answered_cells.of(notebook, chapter, variant), texts, changed)


if __name__ == "__main__":  # for a kernel, which sends the cells that it ran
    CELL_RUN_TIMES.update(json.load(sys.stdin))
    print(note(Path(sys.argv[1]), sys.argv[2], sys.argv[3:]))
