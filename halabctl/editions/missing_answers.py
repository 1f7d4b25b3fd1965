"""Find exercises that pass on a student's cluster, but have no answer in the saved notebook.

That happens after work in a terminal. The first page and `halab.check` then show a note. If in
doubt, they show none.
"""

import json
import sys
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

import nbformat

from halab.course import exercises
from halab.course.hand_in_note import CELL_RUN_TIMES, NOTEBOOK_ERRORS, read_last_save
from halab.course.variant import Variant
from halab.grading.report import Chapter
from halabctl.editions import answered_cells, cell_matching


class SavedCopy(NamedTuple):
    """A copy of a chapter on disk: its answers, the texts of its cells, and when it was written."""

    answers: answered_cells.Answers
    texts: set[str]
    changed: float


def make_note(folder: Path, chapter: str, passed_names: list[str]) -> str:
    """Say which of the passed exercises a hand-in from this folder would lack; else return ""."""
    saved = find_handed_in_copy(folder, chapter) if passed_names else None
    if not saved or is_behind(saved):
        return ""
    # An exercise that edits a file may be followed by one that reloads it, and that has no checks
    # of its own. If the edit has passed, that one must have an answer, too.
    reloads = exercises.find_reloads(chapter, saved.texts)
    passed_names = [
        *passed_names,
        *(reloads[name].name for name in passed_names if name in reloads),
    ]
    names = [f'"{name}"' for name in saved.answers.blank if name in passed_names]
    if not names:
        return ""
    subject = f"answer to {names[0]} is"
    if len(names) > 1:
        subject = f"answers to {', '.join(names[:-1])} and {names[-1]} are"
    doubt = ", unless another of your cells does that work" if saved.answers.elsewhere else ""
    exercises_phrase = "these exercises" if len(names) > 1 else "this exercise"
    return (
        f"The cluster passes the checks of {exercises_phrase}, but your {subject} missing from the "
        f"hand-in{doubt}. Only cells are handed in, so write your commands into the exercise's "
        "cell, in place of the stub."
    )


def drop_points_without_answers(graded: Chapter, folder: Path) -> Chapter:
    """Return the verdicts, with 0 points if the notebook has no work, as a teacher would see it."""
    saved = find_handed_in_copy(folder, graded.name)
    if not saved or not saved.answers.blank or saved.answers.answered or saved.answers.own:
        return graded
    checks = [check.model_copy(update={"points": 0}) for check in graded.checks]
    return graded.model_copy(update={"checks": checks})


def is_behind(saved: SavedCopy) -> bool:
    """Tell whether this kernel has run code that is not saved yet, and may be the answer."""
    return any(
        run_time > saved.changed and text not in saved.texts
        for text, run_time in CELL_RUN_TIMES.items()
    )


def find_handed_in_copy(folder: Path, chapter: str) -> SavedCopy | None:
    """Return the copy of a chapter that `halab submit` would take, whatever its file's name."""

    def read_copy(path: Path) -> SavedCopy | None:
        status = path.stat()
        return read(path, chapter, status.st_mtime, status.st_size)

    copies = []
    for path in folder.glob("[!.]*.ipynb"):
        try:
            if path.is_file() and (saved := read_last_save(path, read_copy)):
                copies.append(saved)
        except NOTEBOOK_ERRORS:
            is_being_saved = path.with_name(f".~{path.name}").exists()
            if chapter in path.name or is_being_saved:
                return None
    return max(copies, key=rank, default=None)


def rank(saved: SavedCopy) -> tuple[bool, int, bool, float]:
    """Return a sort key that prefers the same copy as `halabctl.classroom.hand_ins.choosing`."""
    answers = saved.answers
    return not answers.ours, len(answers.answered), bool(answers.own), saved.changed


@lru_cache(maxsize=1024)  # the first page asks every two seconds
def read(path: Path, chapter: str, changed: float, size: int) -> SavedCopy | None:
    """Read a notebook; None if it is another chapter. Raises one of NOTEBOOK_ERRORS.

    The time `changed` and the `size` of the file keep the cache from returning an outdated copy.
    """
    data = path.read_bytes()
    if data and chapter not in path.name and chapter.encode() not in data:
        return None
    notebook = nbformat.v4.to_notebook(json.loads(data))
    for number, cell in enumerate(notebook.cells):
        cell.setdefault("id", f"without-id-{number}")
    variant = Variant.from_notebook(notebook)
    shares = cell_matching.measure_shares(notebook, variant.node_name, [chapter])
    if shares[chapter] < cell_matching.MIN_SHARE:
        return None
    texts = {cell.source.strip() for cell in notebook.cells}
    checked_chapters = {
        match[1] for match in map(cell_matching.CHECK_CELL.fullmatch, texts) if match
    }
    if checked_chapters and chapter not in checked_chapters:  # another chapter with similar cells
        return None
    return SavedCopy(answered_cells.find_answers(notebook, chapter, variant), texts, changed)


if __name__ == "__main__":  # for a kernel, which sends the cells that it ran
    CELL_RUN_TIMES.update(json.load(sys.stdin))
    print(make_note(Path(sys.argv[1]), sys.argv[2], sys.argv[3:]))
