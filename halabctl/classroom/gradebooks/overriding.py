"""A student's grade: the points of the checks, and the teacher's overrides from `overrides.csv`."""

import math
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from pathlib import Path

from halab.core.errors import UsageError
from halab.course import chapters
from halabctl.classroom.hand_ins import spreadsheet
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.hand_ins.names import normalize
from halabctl.classroom.job import Outcome
from halabctl.classroom.records import term_results
from halabctl.classroom.records.counting import Attempt, counting

COLUMNS = ("id", "chapter", "points", "comment")
FIX = f"write the columns {', '.join(COLUMNS)}; without a chapter, the points are the total"
#: An override may give so many times the points that there are. More is a slip of the hand.
_BONUS = 2
_MISSING = "not handed in: "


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
    """A row of the results.

    `refused` names the student's overrides that halab cannot apply. `held`: chapter -> why its
    points cannot go into a total.
    """

    outcome: Outcome
    entry: Entry
    overrides: list[Override] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
    held: dict[str, str] = field(default_factory=dict)

    def of_week(self, week: list[str]) -> Grade:
        """The grade in these chapters alone. An override of the total is for the whole term."""
        others = sorted({*self.entry.due, *self.outcome.parts} - set(week))
        update = {
            "due": week,
            "unanswered": {k: left for k, left in self.entry.unanswered.items() if k in week},
            "problems": [one for one in self.entry.problems if not one.startswith(tuple(others))],
        }
        return replace(
            self,
            outcome=term_results.without(self.outcome, others),
            entry=self.entry.model_copy(update=update),
            overrides=[one for one in self.overrides if one.chapter in week],
        )

    def counts(self, chapter: str) -> bool:
        """Whether a chapter is assigned. All are, if the entry lists none."""
        return not self.entry.due or chapter in self.entry.due

    @property
    def decided(self) -> dict[str, float]:
        """Chapter -> the points that the teacher has set. The total has no name."""
        return {one.chapter: one.points for one in self.overrides if one.points is not None}

    @property
    def chapters(self) -> dict[str, float]:
        """Chapter -> points, for the assigned ones that have some."""
        found = {chapter.name: chapter.points for chapter in self.outcome.chapters} | self.decided
        return {name: points for name, points in found.items() if name and self.counts(name)}

    @property
    def total(self) -> float | None:
        """All points. None if there are none, if a lab failed, or if an override is wrong."""
        if self.refused:
            return None
        if "" in self.decided:
            return self.decided[""]
        return round(sum(self.chapters.values()), 2) if self.chapters and not self.error else None

    @property
    def error(self) -> str:
        """What stands in the way of a total."""
        failed = defaultdict(list)
        of_labs = {name: part.error for name, part in self.outcome.parts.items() if part.error}
        for name, error in sorted((self.held | of_labs).items()):
            if self.counts(name) and name not in self.decided:
                failed[error].append(name[:2])
        errors = [f"{', '.join(numbers)}: {error}" for error, numbers in failed.items()]
        if not of_labs:
            errors.append(self.outcome.error)  # nobody knows of which chapters
        return "; ".join(filter(None, [*errors, *self.refused]))

    @property
    def problems(self) -> list[str]:
        """The notes that the student may read, about all downloads."""
        notes = self.outcome.notes
        if self.entry.sources:  # then the entry tells of the last download
            notes = [note for note in notes if term_results.is_about_a_chapter(note)]
        notes = list(dict.fromkeys([*notes, *self.entry.problems]))
        if not (self.entry.due and self.entry.sources):
            return notes
        known = {*self.entry.files, *self.outcome.parts}
        missing = [name[:2] for name in self.entry.due if name not in known]
        notes = [note for note in notes if not note.startswith(_MISSING)]
        return [*notes, _MISSING + ", ".join(missing)] if missing else notes

    @property
    def notes(self) -> list[str]:
        """All notes, each once."""
        return list(dict.fromkeys([*self.entry.notes, *self.problems]))

    @property
    def decisions(self) -> str:
        """The overrides as one line."""
        return "; ".join(map(str, self.overrides))


def held(
    outcome: Outcome, attempts: dict[str, list[Attempt]], worth: dict[str, float]
) -> dict[str, str]:
    """The chapters whose points would be wrong in a total, although no lab failed."""
    found = {}
    for one in outcome.chapters:
        if one.max_points < worth.get(one.name, 0):
            found[one.name] = "graded with fewer checks than a classmate; use --regrade"
    for name, known in attempts.items():
        attempt, part = counting(known), outcome.parts.get(name)
        if attempt and not (part and part.work == attempt.work):
            found[name] = "handed in, but not graded yet"
    return found


@dataclass(frozen=True)
class WrongLine:
    """A line of `overrides.csv` that halab cannot apply. `student` is empty if it names nobody."""

    student: str
    reason: str


@dataclass
class Overrides:
    """The lines of `overrides.csv`, and a sentence if the file's encoding is in doubt."""

    valid: list[Override] = field(default_factory=list)
    wrong: list[WrongLine] = field(default_factory=list)
    encoding_note: str = ""


def sorted_out(path: Path, students: Collection[str], max_points: dict[str, float]) -> Overrides:
    """Read a teacher's overrides, if the file exists. Raises UsageError if it cannot be read.

    `max_points` has each assigned chapter -> the points that it is worth.
    """
    if not path.exists():
        return Overrides()
    table = spreadsheet.read(
        path, "the overrides", lambda title: normalize(title) in COLUMNS, prose_column="comment"
    )
    titles = [normalize(title) for title in table.header]
    # A misspelt `chapter` would turn the points of a chapter into the total.
    unknown_titles = set(titles) - {*COLUMNS, "name", ""}
    if not {"id", "points"} <= set(titles) or (unknown_titles and "chapter" not in titles):
        raise UsageError(f"{path} has the columns {', '.join(table.header)}", fix=FIX)
    overrides = Overrides(encoding_note=table.encoding_note)
    already_set = set()  # pairs of student and chapter
    for number, row in table.rows.items():
        line = dict(zip(titles, row, strict=True))
        ids = [student for student in students if student == line["id"]]
        ids = ids or [student for student in students if _alike(student, line["id"])]
        try:
            if len(ids) != 1:
                raise ValueError(f'"{line["id"]}" is not the id of one student in class.csv')
            override = _override(ids[0], line, max_points)
            if override.points is not None:
                if (override.student, override.chapter) in already_set:
                    raise ValueError("an earlier line is about the same points")
                already_set.add((override.student, override.chapter))
            overrides.valid.append(override)
        except (ValueError, UsageError) as error:
            why = error.expected if isinstance(error, UsageError) else error
            for student in ids or [""]:
                overrides.wrong.append(WrongLine(student, f"{path.name}, line {number}: {why}"))
    return overrides


def _override(student: str, line: dict[str, str], worth: dict[str, float]) -> Override:
    """Raises ValueError, UsageError."""
    try:
        points = float(line["points"].replace(",", ".")) if line["points"] else None
    except ValueError:
        points = math.nan
    if points is not None and not 0 <= points < 1000:
        raise ValueError(f'"{line["points"]}" is not a number of points from 0 to 999')
    if line["points"].startswith("+"):
        raise ValueError("a line sets points, and adds none; write the sum")
    chapter = chapters.named(line["chapter"].lower()) if line.get("chapter") else ""
    if points is not None and line.get("comment", "").partition(",")[0].isdigit():
        raise ValueError("its comment begins with a number; write points like 12.5")
    if worth and points is not None:
        if chapter and chapter not in worth:
            raise ValueError(f"{chapter} is not assigned; give a bonus in a chapter that is")
        most = worth[chapter] if chapter else sum(worth.values())
        if most and points > _BONUS * most:
            raise ValueError(f"{points:g} points are more than twice the {most:g} that there are")
    return Override(student, chapter, points, line.get("comment", ""))


def _alike(one: str, other: str) -> bool:
    """True for ids that differ only in what a spreadsheet or a person may change."""
    return one.casefold().lstrip("0") == other.casefold().lstrip("0")
