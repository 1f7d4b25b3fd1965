"""The points that each chapter got in its last replay. The first page shows them."""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from halab.core.errors import LabError
from halab.core.records import read_record, write_record
from halab.grading.report import Chapter

#: In the student's folder, because a replay is about these notebooks and not about a lab.
FILE = ".last-replay.json"


def read(folder: Path) -> dict[str, float]:
    """Return chapter -> its points in the last replay; empty if the file is missing or damaged."""
    with suppress(LabError):
        return read_record(folder / FILE, dict[str, float], fix="") or {}
    return {}


def record(folder: Path, chapters: Iterable[Chapter], packed: list[str]) -> None:
    """Note the points of the `packed` chapters that got a verdict, and keep those of the others."""
    points = read(folder)
    for chapter in chapters:
        if chapter.name in packed and chapter.exit_code != LabError.exit_code:
            points[chapter.name] = round(chapter.points, 2)
    with suppress(LabError):  # the hand-in is written, and the command shows these points, too
        write_record(folder / FILE, points)
