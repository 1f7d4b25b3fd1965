"""The points of a class as tables and reports for other programs."""

from __future__ import annotations

import csv
import io
import json
from collections.abc import Iterable

from halab.classes._entries import Entry
from halab.classes._grades import Grade
from halab.classes.job import Outcome
from halab.course import chapters
from halab.grading.report import Report


def worth(outcomes: Iterable[Outcome]) -> dict[str, float]:
    """Chapter -> the points that it is worth, for all chapters that somebody handed in."""
    found: dict[str, float] = {}
    for outcome in outcomes:
        for chapter in outcome.chapters:
            found[chapter.name] = max(found.get(chapter.name, 0), chapter.max_points)
    return dict(sorted(found.items()))


def class_csv(outcomes: list[Outcome]) -> str:
    """The points of a class as CSV, for spreadsheets and Moodle.

    The points are empty for a chapter that the student did not hand in. If a student's lab failed,
    all points are empty, and the column `error` says why.
    """
    return _class_csv(_bare(outcomes))


def _bare(outcomes: list[Outcome]) -> list[Grade]:
    """The grades of outcomes about whose students nothing else is known."""
    return [Grade(one, Entry(student=one.student)) for one in outcomes]


def _worth(grades: list[Grade]) -> dict[str, float]:
    """As `worth`, and with the chapters that were due but that nobody handed in."""
    found = worth(grade.outcome for grade in grades)
    due = {chapter for grade in grades for chapter in (*grade.chapters, *grade.entry.due)}
    found |= {chapter: chapters._points(chapter) for chapter in due - found.keys()}
    return dict(sorted(found.items()))


def _class_csv(grades: list[Grade]) -> str:
    most = _worth(grades)
    more = ["name", "submitted", "unanswered", "override"]
    rows = [["id", *most, "points", "of", "notes", "error", *more]]
    for one in grades:
        entry = one.entry
        sums = ["", ""] if one.total is None else [f"{one.total:g}", f"{sum(most.values()):g}"]
        row = [entry.student, *_points(one, most), *sums, "; ".join(one.notes), one.outcome.error]
        rows.append([*row, entry.name, entry.when, entry.open_exercises, one.decisions])
    return _written(rows)


def canvas_csv(outcomes: list[Outcome]) -> str:
    """The points of a class as Canvas imports them, with an assignment for each chapter.

    Canvas finds a student by its own number, or else by the id as a login. The first lines name the
    assignments, and the points that they are worth (Canvas, "Import grades in the Gradebook").
    """
    return _canvas_csv(_bare(outcomes))


def _canvas_csv(grades: list[Grade]) -> str:
    most = _worth(grades)
    rows = [["Student", "ID", "SIS User ID", "SIS Login ID", "Section", *most]]
    rows.append(["Points Possible", "", "", "", "", *(f"{points:g}" for points in most.values())])
    for one in grades:
        entry = one.entry
        if one.total is not None:
            number = entry.number if entry.platform == "Canvas" else ""
            name = entry.name or entry.student
            rows.append([name, number, "", entry.student, "", *_points(one, most)])
    return _written(rows)


def _points(grade: Grade, names: Iterable[str]) -> list[str]:
    """The student's points in these chapters."""
    points = grade.chapters
    return [f"{points[name]:g}" if name in points else "" for name in names]


def _written(rows: list[list[str]], kept: tuple[str, ...] = ()) -> str:
    """CSV in which text stays text. `kept` are cells that an importer needs as they are."""
    text = io.StringIO()
    for row in rows:
        csv.writer(text).writerow(cell if cell in kept else _harmless(cell) for cell in row)
    return text.getvalue()


def _harmless(cell: str) -> str:
    """Keep a spreadsheet from running a cell as a formula (OWASP, CSV injection)."""
    return f"'{cell}" if cell.startswith(("=", "+", "-", "@", "\t", "\r")) else cell


def gradescope(report: Report) -> str:
    """The verdicts as Gradescope's autograders write them to `results.json`."""
    tests = []
    for chapter in report.chapters:
        for check in chapter.checks:
            tests.append(
                {
                    "name": f"{chapter.name}: {check.title}",
                    "score": check.points,
                    "max_score": check.max_points,
                    "output": check.shown_message,
                    "visibility": "hidden" if check.held_back else "visible",
                }
            )
    return json.dumps({"tests": tests}, indent=1)
