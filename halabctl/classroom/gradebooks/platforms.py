"""Grades and feedback in the forms that Moodle and Canvas import.

Sources, in Moodle: mod/assign/feedback/offline/importgradeslib.php and file/importziplib.php.
In Canvas: lib/gradebook_importer.rb, and `infer_comment_context_from_filename` of an assignment.
"""

import html
import io
import os
import re
import sys
import zipfile
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

lazy import nbgrader.api

from halab.core.errors import UsageError, unknown
from halab.grading.export import into_gradebook
from halab.grading.report import CREDIT
from halabctl.checker.export import as_sheet, as_text, csv_line
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.hand_ins import roster_file
from halabctl.classroom.hand_ins.decoding import plain, words
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.hand_ins.spreadsheet import Sheet

FILES = {"Moodle": "moodle-worksheet.csv", "Canvas": "canvas-gradebook.csv"}
#: Moodle's columns, in some languages. The largest grade follows the grade.
GRADE = ("grade", "bewertung", "note", "calificacion", "成绩")
MOST = ("maximumgrade", "bestwertung", "notemaximale", "calificacionmaxima", "最高成绩")
COMMENT = ("feedbackcomments", "feedbackalskommentar", "feedbackparcommentaires")
#: Canvas writes an assignment as `Title (id)`, and makes a new one for any other title.
ASSIGNMENT, NEW = re.compile(r"(.+) \(\d+\)"), "HA workbook"
#: How a comment begins that halab has written for an override.
_OURS = re.compile(r"(\d\d-[\w-]+|total) set to \d")
#: What Canvas exports besides grades: nothing, "excused", and "not assigned to this student".
_MARKS = ("", "EX", "N/A")


@dataclass(frozen=True)
class Gradebook:
    """A teacher's own export. `column` takes the grades; None means a new column, `title`."""

    platform: str
    table: Sheet
    students: list[Student]
    column: int | None
    title: str = NEW

    @property
    def file(self) -> str:
        """The name of the filled file."""
        return FILES[self.platform]

    def filled(self, grades: list[Grade], worth: float) -> str:
        """The export with our grades, as a share of its own largest grade."""
        return self.fill_in(grades, worth)[0]

    def fill_in(self, grades: list[Grade], worth: float) -> tuple[str, int, list[str]]:
        """The filled export, how many grades it got, and what the teacher must know."""
        by_line, notes = _by_line(self, grades), []
        matched = {grade.entry.student for grade in by_line.values()}
        graded = [one.entry.student for one in grades if one.total is not None]
        if strangers := [name for name in graded if name not in matched]:
            notes.append(f"{self.table.path.name} has no line for {', '.join(strangers)}")
        written, without = {}, []
        for student in self.students:
            who, grade = student.name or student.id, by_line.get(student.line)
            row = self.table.rows[student.line]
            old = "" if self.column is None else row[self.column]
            if not grade or grade.total is None:
                without.append(who)
            elif self._is_locked(row) or (old and not _is_number(old)):
                notes.append(f"{who} keeps {old or 'an empty grade'}: halab does not replace it")
            else:
                new = written[student.line] = _scaled(grade, worth, self._most(row))
                if old and _number(old) != _number(new):
                    notes.append(f"{who}: {new} replaces {old}")
        if without:
            notes.append(f"no grade for {', '.join(without)}")
        if self.platform == "Moodle":
            return _worksheet(self, written, by_line), len(written), notes
        return _canvas(self, written, worth), len(written), notes

    def _most(self, row: list[str]) -> str:
        """The largest grade of the assignment in this line; empty if the export tells none."""
        if self.platform == "Moodle":
            column = _column(self.table, MOST)
            return "" if column is None else row[column]
        rows = self.table.rows.values()
        possible = next((one for one in rows if one[0] == "Points Possible"), None)
        return possible[self.column] if possible and self.column is not None else ""

    def _is_locked(self, row: list[str]) -> bool:
        """Moodle's column "Grade can be changed" follows the largest grade."""
        most = _column(self.table, MOST)
        return most is not None and row[most + 1 : most + 2] in (["No"], ["Nein"], ["Non"], ["否"])

    @property
    def _unfit(self) -> str:
        """Why points do not fit into the column; empty if they do."""
        if self.column is None:
            return ""
        for student in self.students:
            row = self.table.rows[student.line]
            if _number(self._most(row)) <= 0:
                return "it has a scale, or no largest grade"
            mark = row[self.column]
            if self.platform == "Canvas" and mark.upper() not in _MARKS and not _is_number(mark):
                return f'it has grades such as "{mark}"'
        return ""


def read(
    path: Path, assignment: str | None = None, week: Sequence[str] = (), usual: str = ""
) -> Gradebook | None:
    """Read a Moodle worksheet or a Canvas export; None for another roster. Raises UsageError.

    `week` are the chapters whose points it gets, unless it gets the total. That goes by default
    to the assignment `usual`, if the export has it.
    """
    title = f"{NEW} {','.join(name[:2] for name in week)}".strip()
    book = _read(path, assignment, title, "" if week else usual)
    if book and (why := book._unfit):
        fix = f"let {book.platform} grade this assignment in points, and export it again"
        raise UsageError(f"halab cannot fill the assignment in {path}: {why}", fix=fix)
    return book and replace(book, title=title)


def _read(path: Path, assignment: str | None, own_title: str, usual: str) -> Gradebook | None:
    table = roster_file.sheet(path)
    students = roster_file.students(table)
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
    if assignment is None and usual in titles:
        assignment = usual
    if assignment is None:  # one assignment of many must not get our grades by chance
        if len(titles) == 1:
            only = Gradebook(platform, table, students, min(titles.values()))
            if not only._unfit and not any(
                table.rows[s.line][min(titles.values())] for s in students
            ):
                return only
        return Gradebook(platform, table, students, titles.get(own_title))
    if assignment not in titles:
        raise unknown("assignment", assignment, titles)
    return Gradebook(platform, table, students, titles[assignment])


def _column(table: Sheet, names: tuple[str, ...]) -> int | None:
    return next((at for at, title in enumerate(table.header) if plain(title) in names), None)


def _by_line(book: Gradebook, grades: list[Grade]) -> dict[int, Grade]:
    """Line of the export -> the grade of its student, by a login or by the platform's number."""
    known: dict[str, list[Grade]] = {}
    for grade in grades:
        entry = grade.entry
        keys = {login.casefold() for login in (entry.student, *entry.logins)}
        for key in keys | {f"{entry.platform} {entry.number}"}:
            known.setdefault(key, []).append(grade)
    found = {}
    for student in book.students:
        numbered = known.get(f"{book.platform} {student.number}", [])
        if book.platform == "Moodle":  # its numbers hold for one assignment only
            numbered = [one for one in numbered if _may_be(one.entry.name, student.name)]
        by_login = next(filter(None, (known.get(one.casefold()) for one in student.logins)), [])
        if book.platform == "Moodle" and len(by_login) == 1:
            numbered = []  # in another week, a namesake may have had this number
        fitting = numbered if len(numbered) == 1 else by_login
        if len(fitting) == 1:
            found[student.line] = fitting[0]
    lines = Counter(grade.entry.student for grade in found.values())
    return {line: grade for line, grade in found.items() if lines[grade.entry.student] == 1}


def _may_be(name: str, other: str) -> bool:
    """Whether two names may be one person's: one is unknown, or has all words of the other."""
    one, two = set(words(name)) - {"participant"}, set(words(other))  # anonymous marking
    return one <= two or two <= one


def _worksheet(book: Gradebook, written: dict[int, str], grades: dict[int, Grade]) -> str:
    """Moodle imports every comment that differs, so the teacher's stay letter for letter."""
    table, comment = book.table, _column(book.table, COMMENT)
    assert book.column is not None
    # The comments come last, also in languages that halab does not know.
    own = {book.column, comment, len(table.header) - 1}
    text = csv_line(table.raw_header)
    for line, row in table.raw.items():
        row = [c if at in own else as_text(c) for at, c in enumerate(row)]
        if line in written:
            row[book.column] = written[line]
            ours = as_text(html.escape(grades[line].decisions))  # Moodle takes this column as HTML
            if comment is not None and (ours not in row[comment] or not ours):
                parts = [part for part in row[comment].split("<br>") if not _OURS.match(part)]
                parts = parts if any(parts) else []
                row[comment] = "<br>".join([*parts, ours] if ours else parts)
        text += csv_line(row)
    return text


def _canvas(book: Gradebook, written: dict[int, str], worth: float) -> str:
    """Only the students' columns and ours: the others could undo newer grades."""
    table, column = book.table, book.column
    end = [plain(title) for title in table.header].index("section") + 1
    most = book._most([]) or f"{worth:g}"
    rows = [[*table.header[:end], book.title if column is None else table.header[column]]]
    rows.append(["Points Possible", *[""] * (end - 1), most.replace(",", ".")])
    for line, grade in written.items():
        rows.append([*table.rows[line][:end], grade.replace(",", ".")])
    return as_sheet(rows)


def _is_number(text: str) -> bool:
    return re.fullmatch(r"-?\d+([.,]\d+)?", text) is not None


def _number(text: str) -> float:
    try:
        return float(text.replace(",", "."))
    except ValueError:
        return 0


def _scaled(grade: Grade, worth: float, most: str) -> str:
    """A grade on the platform's scale, with the decimal mark that the platform wrote."""
    points = min(grade.total or 0, worth)
    if _number(most) and worth:
        points = points / worth * _number(most)
    return f"{points:.2f}".replace(".", "," if "," in most else ".")


def enter_into_nbgrader(grades: list[Grade], path: Path) -> list[str]:
    """Enter the points of a class into nbgrader's gradebook. Returns what to tell the teacher."""
    # A new gradebook is made with `alembic`, which is beside our Python.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    notes = []
    with nbgrader.api.Gradebook(f"sqlite:///{path}") as gradebook:
        for one in grades:
            if not _into_nbgrader(one, gradebook) and (one.outcome.digest or one.decided):
                note = f"{one.entry.student} has no grade there; any older points stay in nbgrader"
                notes.append(f"note: {note}")
    return notes


def _into_nbgrader(grade: Grade, gradebook: Any) -> bool:
    """Enter the points of the checks, and overrides as extra credit. False: nothing to enter."""
    report, student = grade.outcome.report, grade.entry.student
    graded = [one for one in grade.outcome.chapters if grade.counts(one.name)]
    if grade.total is None or not (report and graded):
        return False
    into_gradebook(report.model_copy(update={"chapters": graded}), gradebook, student)
    extra = {one.name: grade.chapters[one.name] - one.points for one in graded}
    extra[graded[-1].name] += grade.total - sum(grade.chapters[one.name] for one in graded)
    for name, points in extra.items():
        cells = gradebook.find_submission_notebook(name, name, student).grades
        # A credit's cell may come later, and an override that moved to it would count twice.
        cells = [cell for cell in cells if not cell.cell.name.endswith(CREDIT)]
        min(cells, key=lambda one: one.cell.name).extra_credit = points
    gradebook.db.commit()
    return True


def feedback(
    platform: str, pages: list[tuple[Grade, str]], book: Gradebook | None = None
) -> bytes | None:
    """The zip file that gives each student's page back; None if nobody came from this platform.

    With Moodle's worksheet, it has the numbers of that assignment.
    """
    uploads = {
        one.entry.student: one.entry.upload for one, _ in pages if one.entry.platform == platform
    }
    if book and book.platform == platform == "Moodle":
        by_line, uploads = _by_line(book, [one for one, _ in pages]), {}
        for student in book.students:
            if grade := by_line.get(student.line):
                name = re.sub(r"[_/\\]", " ", student.name or "Participant")
                uploads[grade.entry.student] = f"{name}_{student.number}_assignsubmission_file"
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for grade, page in pages:
            if upload := uploads.get(grade.entry.student):
                folder = "/" if platform == "Moodle" else ""
                archive.writestr(f"{upload}{folder}feedback.html", page)
        if not archive.namelist():
            return None
    return data.getvalue()
