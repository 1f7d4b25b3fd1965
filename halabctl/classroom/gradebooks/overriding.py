"""A student's grade: the points of the checks, and the teacher's overrides from `overrides.csv`."""

import math
import re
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
from halabctl.classroom.notes import Note
from halabctl.classroom.records import term_results
from halabctl.classroom.records.counting import Attempt, find_counting

COLUMNS = ("id", "chapter", "points", "comment")
FIX = f"write the columns {', '.join(COLUMNS)}; without a chapter, the points are the total"
#: An override may give so many times the points that there are. More is a slip of the hand.
_BONUS = 2
_SET_TO, _TOTAL = "set to", "total"
#: Matches the text of an override with points, which is all that a platform's export keeps of it.
OVERRIDE_TEXT = re.compile(rf"(\d\d-[\w-]+|{_TOTAL}) {_SET_TO} \d")


@dataclass(frozen=True)
class Override:
    """A teacher's decision. Without `chapter` it is about the total; without `points`, a remark."""

    student: str
    chapter: str
    points: float | None
    comment: str

    def __str__(self) -> str:
        what = "" if self.points is None else f"{self.chapter or _TOTAL} {_SET_TO} {self.points:g}"
        return ": ".join(filter(None, [what, self.comment]))


@dataclass(frozen=True)
class Grade:
    """A row of the results.

    `override_errors` has a sentence for each of the student's overrides that halab cannot apply.
    `blocked_chapters` has chapter -> why its points cannot go into a total.
    """

    outcome: Outcome
    entry: Entry
    overrides: list[Override] = field(default_factory=list)
    override_errors: list[str] = field(default_factory=list)
    blocked_chapters: dict[str, str] = field(default_factory=dict)

    def restrict_to_week(self, week: list[str]) -> Grade:
        """Return the grade in these chapters alone, without an override of the term's total."""
        other_chapters = sorted({*self.entry.due, *self.outcome.parts} - set(week))
        update = {
            "due": week,
            "unanswered": {
                name: exercises for name, exercises in self.entry.unanswered.items() if name in week
            },
            "problems": [
                note for note in self.entry.problems if note.chapter not in other_chapters
            ],
        }
        return replace(
            self,
            outcome=term_results.drop_chapters(self.outcome, other_chapters),
            entry=self.entry.model_copy(update=update),
            overrides=[override for override in self.overrides if override.chapter in week],
        )

    def is_assigned(self, chapter: str) -> bool:
        """Tell whether a chapter is assigned. All are, if the entry lists none."""
        return not self.entry.due or chapter in self.entry.due

    @property
    def decided(self) -> dict[str, float]:
        """Chapter -> the points that the teacher has set. The key "" stands for the total."""
        return {
            override.chapter: override.points
            for override in self.overrides
            if override.points is not None
        }

    @property
    def chapters(self) -> dict[str, float]:
        """Chapter -> points, for the assigned ones that have some."""
        by_chapter = {
            chapter.name: chapter.points for chapter in self.outcome.chapters
        } | self.decided
        return {
            name: points for name, points in by_chapter.items() if name and self.is_assigned(name)
        }

    @property
    def total(self) -> float | None:
        """All points. None if there are none, if a lab failed, or if an override is wrong."""
        if self.override_errors:
            return None
        if "" in self.decided:
            return self.decided[""]
        return round(sum(self.chapters.values()), 2) if self.chapters and not self.error else None

    @property
    def error(self) -> str:
        """Why the student has no total; empty if nothing is wrong."""
        chapters_by_error = defaultdict(list)
        lab_errors = {name: part.error for name, part in self.outcome.parts.items() if part.error}
        for name, error in sorted((self.blocked_chapters | lab_errors).items()):
            if self.is_assigned(name) and name not in self.decided:
                chapters_by_error[error].append(name[:2])
        errors = [f"{', '.join(numbers)}: {error}" for error, numbers in chapters_by_error.items()]
        if not lab_errors:
            errors.append(self.outcome.error)  # an error that belongs to no single chapter
        return "; ".join(filter(None, [*errors, *self.override_errors]))

    @property
    def problems(self) -> list[Note]:
        """The notes that the student may read, about all downloads."""
        notes = self.outcome.notes
        if self.entry.sources:  # then the entry has the general notes, from the last download
            notes = [note for note in notes if note.chapter]
        notes = list(dict.fromkeys([*notes, *self.entry.problems]))
        if not (self.entry.due and self.entry.sources):
            return notes
        handed_in = {*self.entry.files, *self.outcome.parts}
        missing = [name for name in self.entry.due if name not in handed_in]
        notes = [note for note in notes if note.kind != "missing"]
        return [*notes, Note.for_missing_chapters(missing)] if missing else notes

    @property
    def notes(self) -> list[Note]:
        """All notes, each once."""
        return list(dict.fromkeys([*self.entry.notes, *self.problems]))

    @property
    def decisions(self) -> str:
        """The overrides as one line."""
        return "; ".join(map(str, self.overrides))


def find_blocked_chapters(
    outcome: Outcome, attempts: dict[str, list[Attempt]], max_points: dict[str, float]
) -> dict[str, str]:
    """Return chapter -> why its points would be wrong in a total, although no lab failed.

    `attempts` has the student's attempts, and `max_points` what is possible, both by chapter.
    """
    reasons = {}
    for chapter in outcome.chapters:
        if chapter.max_points < max_points.get(chapter.name, 0):
            reasons[chapter.name] = "graded with fewer checks than a classmate; use --regrade"
    for name, chapter_attempts in attempts.items():
        attempt, part = find_counting(chapter_attempts), outcome.parts.get(name)
        if attempt and not (part and part.work == attempt.work):
            reasons[name] = "handed in, but not graded yet"
    return reasons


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


def read_overrides(
    path: Path, students: Collection[str], max_points: dict[str, float]
) -> Overrides:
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
        ids = ids or [student for student in students if _is_same_id(student, line["id"])]
        try:
            if len(ids) != 1:
                raise ValueError(f'"{line["id"]}" is not the id of one student in class.csv')
            override = _parse_override(ids[0], line, max_points)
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


def _parse_override(student: str, line: dict[str, str], max_points: dict[str, float]) -> Override:
    """Parse a line, which has title -> cell. Raises ValueError or UsageError if it is wrong."""
    try:
        points = float(line["points"].replace(",", ".")) if line["points"] else None
    except ValueError:
        points = math.nan
    if points is not None and not 0 <= points < 1000:
        raise ValueError(f'"{line["points"]}" is not a number of points from 0 to 999')
    if line["points"].startswith("+"):
        raise ValueError("a line sets points, and adds none; write the sum")
    chapter = chapters.resolve_name(line["chapter"].lower()) if line.get("chapter") else ""
    if points is not None and line.get("comment", "").partition(",")[0].isdigit():
        raise ValueError("its comment begins with a number; write points like 12.5")
    if max_points and points is not None:
        if chapter and chapter not in max_points:
            raise ValueError(f"{chapter} is not assigned; give a bonus in a chapter that is")
        limit = max_points[chapter] if chapter else sum(max_points.values())
        if limit and points > _BONUS * limit:
            raise ValueError(f"{points:g} points are more than twice the {limit:g} that there are")
    return Override(student, chapter, points, line.get("comment", ""))


def _is_same_id(id: str, other: str) -> bool:
    """Tell whether two ids differ only in case or leading zeros, as a spreadsheet leaves them."""
    return id.casefold().lstrip("0") == other.casefold().lstrip("0")
