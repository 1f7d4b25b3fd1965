"""A student's grade: the points of the checks, and the teacher's overrides from `overrides.csv`."""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from halab.classes import _sheet
from halab.classes._entries import Entry
from halab.classes._text import plain
from halab.classes.job import Outcome
from halab.core.errors import UsageError
from halab.course import chapters

COLUMNS = ("id", "chapter", "points", "comment")
FIX = f"write the columns {', '.join(COLUMNS)}; without a chapter, the points are the total"


@dataclass(frozen=True)
class Override:
    """A teacher's decision. Without `chapter` it is about the total; without `points`, a remark."""

    student: str
    chapter: str
    points: float | None
    comment: str

    def __str__(self) -> str:
        what = "" if self.points is None else f"{self.chapter or 'total'} set to {self.points:g}"
        return ": ".join(filter(None, [what, self.comment]))


@dataclass(frozen=True)
class Grade:
    """A row of the results."""

    outcome: Outcome
    entry: Entry
    overrides: list[Override] = field(default_factory=list)

    @property
    def chapters(self) -> dict[str, float]:
        """Chapter -> points, for those that have some."""
        found = {chapter.name: chapter.points for chapter in self.outcome.chapters}
        for one in self.overrides:
            if one.chapter and one.points is not None:
                found[one.chapter] = one.points
        return found

    @property
    def total(self) -> float | None:
        """All points; None if no notebook was graded, and nobody has set them."""
        for one in self.overrides:
            if not one.chapter and one.points is not None:
                return one.points
        graded = self.outcome.report and not self.outcome.error
        decided = any(one.points is not None for one in self.overrides)
        return round(sum(self.chapters.values()), 2) if graded or decided else None

    @property
    def notes(self) -> list[str]:
        """All notes, each once. Before a lab has run, the entry has those of the outcome."""
        problems = self.outcome.notes or ([] if self.outcome.digest else self.entry.problems)
        return list(dict.fromkeys([*self.entry.notes, *problems]))

    @property
    def decisions(self) -> str:
        """The overrides as one line."""
        return "; ".join(map(str, self.overrides))


def overrides(path: Path, students: Collection[str]) -> list[Override]:
    """Read a teacher's overrides, if the file exists. Raises UsageError for a wrong line."""
    if not path.exists():
        return []
    table = _sheet.read(path, "the overrides", lambda title: plain(title) in COLUMNS)
    titles = [plain(title) for title in table.header]
    # A misspelt `chapter` would turn the points of a chapter into the total.
    others = set(titles) - {*COLUMNS, "name", ""}
    if not {"id", "points"} <= set(titles) or (others and "chapter" not in titles):
        raise UsageError(f"{path} has the columns {', '.join(table.header)}", fix=FIX)
    found: dict[tuple[str, str], Override] = {}
    for number, row in table.rows.items():
        try:
            one = _override(dict(zip(titles, row, strict=True)), students)
            if (one.student, one.chapter) in found:
                raise ValueError("an earlier line is about the same points")
        except (ValueError, UsageError) as error:
            why = error.expected if isinstance(error, UsageError) else error
            raise UsageError(f"{path}, line {number}: {why}", fix="correct that line") from None
        found[one.student, one.chapter] = one
    return list(found.values())


def _override(line: dict[str, str], students: Collection[str]) -> Override:
    """Raises ValueError, UsageError."""
    typed = line["id"]
    ids = [typed] if typed in students else [one for one in students if _alike(one, typed)]
    if len(ids) != 1:
        raise ValueError(f'the class has no student "{typed}"')
    try:
        points = float(line["points"].replace(",", ".")) if line["points"] else None
    except ValueError:
        points = math.nan
    if points is not None and not 0 <= points < 1000:
        raise ValueError(f'"{line["points"]}" is not a number of points from 0 to 999')
    chapter = chapters.named(line["chapter"].lower()) if line.get("chapter") else ""
    return Override(ids[0], chapter, points, line.get("comment", ""))


def _alike(one: str, other: str) -> bool:
    """True for ids that differ only in what a spreadsheet or a person may change."""
    return one.casefold().lstrip("0") == other.casefold().lstrip("0")
