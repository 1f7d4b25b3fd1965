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
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

lazy import nbgrader.api

from halab.core.errors import UsageError, make_unknown_name_error
from halab.grading.export import into_gradebook
from halab.grading.report import CREDIT
from halabctl.checker.export import as_sheet, escape_formulas, format_csv_line
from halabctl.classroom.gradebooks.overriding import OVERRIDE_TEXT, Grade
from halabctl.classroom.hand_ins.names import normalize, split_words
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.hand_ins.spreadsheet import Sheet

FILES = {"Moodle": "moodle-worksheet.csv", "Canvas": "canvas-gradebook.csv"}
#: Moodle's columns, in some languages. The largest grade follows the grade.
GRADE_TITLES = ("grade", "bewertung", "note", "calificacion", "成绩")
MAX_GRADE_TITLES = ("maximumgrade", "bestwertung", "notemaximale", "calificacionmaxima", "最高成绩")
COMMENT_TITLES = ("feedbackcomments", "feedbackalskommentar", "feedbackparcommentaires")
#: Canvas writes an assignment as `Title (id)`, and makes a new one for any other title.
ASSIGNMENT, NEW_ASSIGNMENT = re.compile(r"(.+) \(\d+\)"), "HA workbook"
#: What Canvas exports besides grades: nothing, "excused", and "not assigned to this student".
_MARKS = ("", "EX", "N/A")


class FilledExport(NamedTuple):
    """The text of an export with our grades, how many it got, and notes for the teacher."""

    text: str
    grade_count: int
    notes: list[str]


@dataclass(frozen=True)
class Gradebook:
    """A teacher's own export from Moodle or Canvas.

    `column` is the index of the column that takes the grades. If it is None, halab adds a column
    with this `title`.
    """

    platform: str
    table: Sheet
    students: list[Student]
    column: int | None
    title: str = NEW_ASSIGNMENT

    @property
    def file(self) -> str:
        """The name of the filled file."""
        return FILES[self.platform]

    def fill_in(self, grades: list[Grade], max_total: float) -> FilledExport:
        """Enter the grades, each as the same share of the assignment's largest grade."""
        grades_by_line, notes = match_lines(self, grades), []
        matched = {grade.entry.student for grade in grades_by_line.values()}
        graded = [grade.entry.student for grade in grades if grade.total is not None]
        if unlisted := [name for name in graded if name not in matched]:
            notes.append(f"{self.table.path.name} has no line for {', '.join(unlisted)}")
        new_grades, ungraded = {}, []
        for student in self.students:
            name, grade = student.name or student.id, grades_by_line.get(student.line)
            row = self.table.rows[student.line]
            old = "" if self.column is None else row[self.column]
            if not grade or grade.total is None:
                ungraded.append(name)
            elif self._is_locked(row) or (old and not _is_number(old)):
                notes.append(f"{name} keeps {old or 'an empty grade'}: halab does not replace it")
            else:
                new = new_grades[student.line] = _scale_grade(
                    grade, max_total, self._find_max_grade(row)
                )
                if old and _parse_number(old) != _parse_number(new):
                    notes.append(f"{name}: {new} replaces {old}")
        if ungraded:
            notes.append(f"no grade for {', '.join(ungraded)}")
        if self.platform == "Moodle":
            text = _format_worksheet(self, new_grades, grades_by_line)
        else:
            text = _format_canvas_export(self, new_grades, max_total)
        return FilledExport(text, len(new_grades), notes)

    def _find_max_grade(self, row: list[str]) -> str:
        """Return the assignment's largest grade for a line; empty if the export has none."""
        if self.platform == "Moodle":
            column = _find_column(self.table, MAX_GRADE_TITLES)
            return "" if column is None else row[column]
        rows = self.table.rows.values()
        points_line = next((line for line in rows if line[0] == "Points Possible"), None)
        return points_line[self.column] if points_line and self.column is not None else ""

    def _is_locked(self, row: list[str]) -> bool:
        """Tell whether Moodle says No in "Grade can be changed", right of the largest grade."""
        column = _find_column(self.table, MAX_GRADE_TITLES)
        return column is not None and row[column + 1 : column + 2] in (
            ["No"],
            ["Nein"],
            ["Non"],
            ["否"],
        )

    @property
    def _why_unfit(self) -> str:
        """Why points do not fit into the column; empty if they do."""
        if self.column is None:
            return ""
        for student in self.students:
            row = self.table.rows[student.line]
            if _parse_number(self._find_max_grade(row)) <= 0:
                return "it has a scale, or no largest grade"
            mark = row[self.column]
            if self.platform == "Canvas" and mark.upper() not in _MARKS and not _is_number(mark):
                return f'it has grades such as "{mark}"'
        return ""


def parse_export(
    table: Sheet,
    students: list[Student],
    assignment: str | None = None,
    week: Sequence[str] = (),
    earlier_assignment: str = "",
) -> Gradebook | None:
    """Take a roster as a Moodle worksheet or a Canvas export. Returns None if it is neither.

    `week` are the chapters whose points it gets, unless it gets the total. In Canvas, the total
    goes by default to the `earlier_assignment`, if the export has it. Raises UsageError.
    """
    platform = students[0].platform
    title = f"{NEW_ASSIGNMENT} {','.join(name[:2] for name in week)}".strip()
    if platform == "Moodle":
        column = _find_column(table, GRADE_TITLES)
        if column is None:
            message = f"{table.path} has no column for the grade that halab knows"
            raise UsageError(message, fix="download the worksheet in English")
    elif platform == "Canvas":
        default = "" if week else earlier_assignment
        column = _choose_canvas_column(table, students, assignment, default, title)
    else:
        return None
    book = Gradebook(platform, table, students, column, title)
    if why := book._why_unfit:
        fix = f"let {platform} grade this assignment in points, and export it again"
        raise UsageError(f"halab cannot fill the assignment in {table.path}: {why}", fix=fix)
    return book


def _choose_canvas_column(
    table: Sheet, students: list[Student], assignment: str | None, default: str, our_title: str
) -> int | None:
    """Return the column of the assignment that gets the grades; None for a new one.

    Raises UsageError if the export lacks the `assignment` that the teacher has named.
    """
    columns = {}
    for column, title in enumerate(table.header):
        if match := ASSIGNMENT.fullmatch(title):
            columns[match[1]] = column
    if assignment is not None:
        if assignment not in columns:
            raise make_unknown_name_error("assignment", assignment, columns)
        return columns[assignment]
    if default in columns:
        return columns[default]
    if len(columns) == 1:  # one assignment of many must not get our grades by chance
        (column,) = columns.values()
        is_empty = not any(table.rows[student.line][column] for student in students)
        if is_empty and not Gradebook("Canvas", table, students, column)._why_unfit:
            return column
    return columns.get(our_title)


def _find_column(table: Sheet, names: tuple[str, ...]) -> int | None:
    """Return the index of the first column with one of these normalized titles, or None."""
    return next(
        (index for index, title in enumerate(table.header) if normalize(title) in names), None
    )


def match_lines(book: Gradebook, grades: list[Grade]) -> dict[int, Grade]:
    """Return each line of the export -> its student's grade, found by login or by number.

    A line that fits two grades gets none, and so do two lines that fit the same grade.
    """
    grades_by_key: dict[str, list[Grade]] = {}
    for grade in grades:
        entry = grade.entry
        keys = {login.casefold() for login in (entry.student, *entry.logins)}
        for key in keys | {f"{entry.platform} {entry.number}"}:
            grades_by_key.setdefault(key, []).append(grade)
    matches = {}
    for student in book.students:
        by_number = grades_by_key.get(f"{book.platform} {student.number}", [])
        if book.platform == "Moodle":  # its numbers hold for one assignment only
            by_number = [
                grade for grade in by_number if can_be_same_person(grade.entry.name, student.name)
            ]
        logins = [login.casefold() for login in student.logins if login.casefold() in grades_by_key]
        by_login = grades_by_key[logins[0]] if logins else []
        if book.platform == "Moodle" and len(by_login) == 1:
            by_number = []  # in another week, a namesake may have had this number
        fitting = by_number if len(by_number) == 1 else by_login
        if len(fitting) == 1:
            matches[student.line] = fitting[0]
    line_counts = Counter(grade.entry.student for grade in matches.values())
    return {line: grade for line, grade in matches.items() if line_counts[grade.entry.student] == 1}


def can_be_same_person(name: str, other: str) -> bool:
    """Tell whether two names may be one person's: one is unknown, or has all words of the other."""
    name_words = set(split_words(name)) - {"participant"}  # the name in anonymous marking
    other_words = set(split_words(other))
    return name_words <= other_words or other_words <= name_words


def _format_worksheet(book: Gradebook, new_grades: dict[int, str], grades: dict[int, Grade]) -> str:
    """Return Moodle's worksheet with the new grades. Both dictionaries are by line number.

    Moodle imports every comment that differs, so the teacher's must stay letter for letter.
    """
    table, comment = book.table, _find_column(book.table, COMMENT_TITLES)
    assert book.column is not None
    # The comments come last, also in languages that halab does not know.
    unescaped_columns = {book.column, comment, len(table.header) - 1}
    text = format_csv_line(table.raw_header)
    for line, raw_row in table.raw.items():
        row = []
        for index, cell in enumerate(raw_row):
            row.append(cell if index in unescaped_columns else escape_formulas(cell))
        if line in new_grades:
            row[book.column] = new_grades[line]
            if comment is not None:  # Moodle takes this column as HTML
                overrides = escape_formulas(html.escape(grades[line].decisions))
                row[comment] = _update_comment(row[comment], overrides)
        text += format_csv_line(row)
    return text


def _update_comment(comment: str, overrides: str) -> str:
    """Replace halab's lines about overrides in a feedback comment, and keep the teacher's."""
    if overrides and overrides in comment:
        return comment
    lines = [line for line in comment.split("<br>") if not OVERRIDE_TEXT.match(line)]
    if not any(lines):
        return overrides
    return "<br>".join([*lines, overrides] if overrides else lines)


def _format_canvas_export(book: Gradebook, new_grades: dict[int, str], max_total: float) -> str:
    """Return Canvas's export with the new grades, which are by line number.

    It has only the columns that name the students, and ours. The others could undo newer grades.
    """
    table, column = book.table, book.column
    end = [normalize(title) for title in table.header].index("section") + 1
    max_grade = book._find_max_grade([]) or f"{max_total:g}"
    rows = [[*table.header[:end], book.title if column is None else table.header[column]]]
    rows.append(["Points Possible", *[""] * (end - 1), max_grade.replace(",", ".")])
    for line, grade in new_grades.items():
        rows.append([*table.rows[line][:end], grade.replace(",", ".")])
    return as_sheet(rows)


def _is_number(text: str) -> bool:
    return re.fullmatch(r"-?\d+([.,]\d+)?", text) is not None


def _parse_number(text: str) -> float:
    """Parse a number with either decimal mark; 0 if the text is none."""
    try:
        return float(text.replace(",", "."))
    except ValueError:
        return 0


def _scale_grade(grade: Grade, max_total: float, max_grade: str) -> str:
    """Return a grade on the platform's scale, with the decimal mark that the platform wrote."""
    points = min(grade.total or 0, max_total)
    if _parse_number(max_grade) and max_total:
        points = points / max_total * _parse_number(max_grade)
    return f"{points:.2f}".replace(".", "," if "," in max_grade else ".")


def enter_into_nbgrader(grades: list[Grade], path: Path) -> list[str]:
    """Enter the points of a class into nbgrader's gradebook. Returns what to tell the teacher."""
    # A new gradebook is made with `alembic`, which is beside our Python.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    notes = []
    with nbgrader.api.Gradebook(f"sqlite:///{path}") as gradebook:
        for grade in grades:
            if not _enter_grade(grade, gradebook) and (grade.outcome.digest or grade.decided):
                note = (
                    f"{grade.entry.student} has no grade there; any older points stay in nbgrader"
                )
                notes.append(f"note: {note}")
    return notes


def _enter_grade(grade: Grade, gradebook: Any) -> bool:
    """Enter the checks' points, and overrides as extra credit. Returns False without a total."""
    report, student = grade.outcome.report, grade.entry.student
    graded = [chapter for chapter in grade.outcome.chapters if grade.is_assigned(chapter.name)]
    if grade.total is None or not (report and graded):
        return False
    into_gradebook(report.model_copy(update={"chapters": graded}), gradebook, student)
    extra = {chapter.name: grade.chapters[chapter.name] - chapter.points for chapter in graded}
    # The last chapter also takes the rest of the total, such as an override of the total itself.
    extra[graded[-1].name] += grade.total - sum(grade.chapters[chapter.name] for chapter in graded)
    for name, points in extra.items():
        cells = gradebook.find_submission_notebook(name, name, student).grades
        # A credit's cell may come later, and an override that moved to it would count twice.
        cells = [cell for cell in cells if not cell.cell.name.endswith(CREDIT)]
        min(cells, key=lambda cell: cell.cell.name).extra_credit = points
    gradebook.db.commit()
    return True


def pack_feedback(
    platform: str, pages: list[tuple[Grade, str]], book: Gradebook | None = None
) -> bytes | None:
    """Return a zip file that gives each student's page back; None if nobody used this platform.

    With Moodle's worksheet, it has the numbers of that assignment.
    """
    uploads = {
        grade.entry.student: grade.entry.upload
        for grade, _ in pages
        if grade.entry.platform == platform
    }
    if book and book.platform == platform == "Moodle":
        by_line, uploads = match_lines(book, [grade for grade, _ in pages]), {}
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
