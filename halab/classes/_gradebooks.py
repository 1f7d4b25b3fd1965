"""Grades and feedback in the forms that Moodle and Canvas import.

Sources, in Moodle: mod/assign/feedback/offline/importgradeslib.php and file/importziplib.php.
In Canvas: lib/gradebook_importer.rb, and `infer_comment_context_from_filename` of an assignment.
"""

from __future__ import annotations

import html
import io
import re
import zipfile
from dataclasses import dataclass
from pathlib import Path

from halab.classes import _roster_file, tables
from halab.classes._grades import Grade
from halab.classes._roster_file import Student
from halab.classes._sheet import Sheet
from halab.classes._text import plain
from halab.core.errors import UsageError, unknown

#: Moodle's columns, in some languages. The largest grade follows the grade.
GRADE = ("grade", "bewertung", "note", "calificacion", "成绩")
MOST = ("maximumgrade", "bestwertung", "notemaximale", "calificacionmaxima", "最高成绩")
COMMENT = ("feedbackcomments", "feedbackalskommentar", "feedbackparcommentaires")
#: Canvas writes an assignment as `Title (id)`, and makes a new one for any other title.
ASSIGNMENT, NEW = re.compile(r"(.+) \(\d+\)"), "HA workbook"


@dataclass(frozen=True)
class Gradebook:
    """A teacher's own export. `column` takes the grades; None means a new column."""

    platform: str
    table: Sheet
    students: list[Student]
    column: int | None

    @property
    def file(self) -> str:
        """The name of the filled file."""
        return "moodle-worksheet.csv" if self.platform == "Moodle" else "canvas-gradebook.csv"

    def filled(self, grades: list[Grade], worth: float) -> str:
        """The export with our grades, as a share of its own largest grade."""
        by_line = _by_line(self, grades)
        rows = _worksheet(self, by_line, worth) if self.platform == "Moodle" else None
        return tables._written(rows or _canvas(self, by_line, worth), kept=("-",))


def read(path: Path, assignment: str | None = None) -> Gradebook | None:
    """Read a Moodle worksheet or a Canvas export; None for another roster. Raises UsageError."""
    table = _roster_file.sheet(path)
    students = _roster_file.students(table)
    platform = students[0].platform
    if platform == "Moodle":
        column = _column(table, GRADE)
        if column is None:
            fix = "download the worksheet in English"
            raise UsageError(f"{path} has no column for the grade that halab knows", fix=fix)
        return Gradebook(platform, table, students, column)
    if platform != "Canvas":
        return None
    titles = {
        m[1]: at for at, title in enumerate(table.header) if (m := ASSIGNMENT.fullmatch(title))
    }
    if assignment is None:  # one assignment of many must not get our grades by chance
        only = len(titles) == 1 and not any(
            _number(table.rows[s.line][min(titles.values())]) for s in students
        )
        return Gradebook(
            platform, table, students, min(titles.values()) if only else titles.get(NEW)
        )
    if assignment not in titles:
        raise unknown("assignment", assignment, titles)
    return Gradebook(platform, table, students, titles[assignment])


def _column(table: Sheet, names: tuple[str, ...]) -> int | None:
    return next((at for at, title in enumerate(table.header) if plain(title) in names), None)


def _by_line(book: Gradebook, grades: list[Grade]) -> dict[int, Grade]:
    """Line of the export -> the grade of its student, by the platform's number or by a login."""
    known: dict[str, list[Grade]] = {}
    for grade in grades:
        entry = grade.entry
        keys = {login.casefold() for login in (entry.student, *entry.logins)}
        for key in keys | {f"{entry.platform} {entry.number}"}:
            known.setdefault(key, []).append(grade)
    found = {}
    for student in book.students:
        keys_of_line = [f"{book.platform} {student.number}", *map(str.casefold, student.logins)]
        fitting = next((known[key] for key in keys_of_line if key in known), [])
        if len(fitting) == 1 and fitting[0].total is not None:
            found[student.line] = fitting[0]
    return found


def _worksheet(book: Gradebook, grades: dict[int, Grade], worth: float) -> list[list[str]]:
    table = book.table
    most, comment = _column(table, MOST), _column(table, COMMENT)
    assert book.column is not None
    rows = [table.header]
    for line, row in table.rows.items():
        row = list(row)
        if grade := grades.get(line):
            row[book.column] = _scaled(grade, worth, "" if most is None else row[most])
            if comment is not None and grade.overrides:  # Moodle takes this column as HTML
                row[comment] = html.escape(grade.decisions)
        rows.append(row)
    return rows


def _canvas(book: Gradebook, grades: dict[int, Grade], worth: float) -> list[list[str]]:
    """Only the students' columns and ours: the others could undo newer grades."""
    table, column = book.table, book.column
    end = [plain(title) for title in table.header].index("section") + 1
    possible = next((row for row in table.rows.values() if row[0] == "Points Possible"), None)
    most = possible[column] if possible and column is not None else f"{worth:g}"
    rows = [[*table.header[:end], NEW if column is None else table.header[column]]]
    rows.append(["Points Possible", *[""] * (end - 1), most.replace(",", ".")])
    for line, grade in grades.items():
        rows.append([*table.rows[line][:end], _scaled(grade, worth, most).replace(",", ".")])
    return rows


def _number(text: str) -> float:
    try:
        return float(text.replace(",", "."))
    except ValueError:
        return 0


def _scaled(grade: Grade, worth: float, most: str) -> str:
    """A grade on the platform's scale, with the decimal mark that the platform wrote."""
    points = grade.total or 0
    if _number(most) and worth:
        points = min(points / worth, 1) * _number(most)
    return f"{points:.2f}".replace(".", "," if "," in most else ".")


def feedback(platform: str, pages: list[tuple[Grade, str]]) -> bytes | None:
    """The zip file that gives each student's page back; None if nobody came from this platform."""
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for grade, page in pages:
            entry = grade.entry
            if entry.platform == platform and entry.upload:
                folder = "/" if platform == "Moodle" else ""
                archive.writestr(f"{entry.upload}{folder}feedback.html", page)
        if not archive.namelist():
            return None
    return data.getvalue()
