"""The points of a class as tables and reports for other programs."""

import json
from collections.abc import Iterable

from halab.grading.report import Report
from halabctl.checker.export import as_sheet
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.job import Outcome
from halabctl.editions.maximum_points import compute_for_chapter as _points_of_checks

#: Canvas adds its assignments up. This one has what overrides add to the chapters, or take away.
ADJUSTMENT = "HA workbook adjustment"


def find_graded_max_points(outcomes: Iterable[Outcome]) -> dict[str, float]:
    """Return chapter -> the points that it is worth, for all chapters that somebody handed in."""
    max_points: dict[str, float] = {}
    for outcome in outcomes:
        for chapter in outcome.chapters:
            max_points[chapter.name] = max(max_points.get(chapter.name, 0), chapter.max_points)
    return dict(sorted(max_points.items()))


def find_max_points(grades: list[Grade]) -> dict[str, float]:
    """Return each assigned chapter -> the points that it is worth, even if nobody handed it in."""
    graded = find_graded_max_points(grade.outcome for grade in grades)
    due = {chapter for grade in grades for chapter in grade.entry.due} or set(graded)
    return {name: graded.get(name) or _points_of_checks(name) for name in sorted(due)}


def format_class_csv(grades: list[Grade]) -> str:
    """Return the points of a class as CSV. Without a total, the column `error` says why."""
    max_points = find_max_points(grades)
    more_titles = ["name", "submitted", "unanswered", "override"]
    rows = [["id", *max_points, "points", "of", "notes", "error", *more_titles]]
    for grade in grades:
        entry = grade.entry
        sums = (
            ["", ""]
            if grade.total is None
            else [f"{grade.total:g}", f"{sum(max_points.values()):g}"]
        )
        row = [
            entry.student,
            *_format_points(grade.chapters, max_points),
            *sums,
            "; ".join(grade.notes),
            grade.error,
        ]
        rows.append([*row, entry.name, entry.when, entry.open_exercises, grade.decisions])
    return as_sheet(rows)


def format_canvas_csv(grades: list[Grade], *, adjusted: bool = False) -> str:
    """Return the points of a class as Canvas imports them, with an assignment for each chapter.

    Canvas finds a student by its own number, or else by the id as a login. The first lines name the
    assignments, and the points that they are worth (Canvas, "Import grades in the Gradebook").
    """
    max_points = find_max_points(grades)
    if adjusted or any(grade.decided for grade in grades):
        max_points[ADJUSTMENT] = 0
    rows = [["Student", "ID", "SIS User ID", "SIS Login ID", "Section", *max_points]]
    rows.append(
        ["Points Possible", "", "", "", "", *(f"{points:g}" for points in max_points.values())]
    )
    for grade in grades:
        entry = grade.entry
        if grade.total is not None:
            number = entry.number if entry.platform == "Canvas" else ""
            name = entry.name or entry.student
            points = {key: min(value, max_points[key]) for key, value in grade.chapters.items()}
            points[ADJUSTMENT] = round(
                min(grade.total, sum(max_points.values())) - sum(points.values()), 2
            )
            rows.append([name, number, "", entry.student, "", *_format_points(points, max_points)])
    return as_sheet(rows)


def _format_points(points: dict[str, float], names: Iterable[str]) -> list[str]:
    """Return a cell for each of these chapters: its points, or nothing."""
    return [f"{points[name]:g}" if name in points else "" for name in names]


def format_gradescope(report: Report) -> str:
    """Return the verdicts as Gradescope's autograders write them to `results.json`."""
    return json.dumps({"tests": _list_tests(report)}, indent=1)


def format_gradescope_with_total(grade: Grade, max_total: float) -> str:
    """Return Gradescope's `results.json` with the total, which wins over the sum of the tests.

    The grade must have a report and a total.
    """
    assert grade.outcome.report and grade.total is not None
    result = {"score": min(grade.total, max_total), "tests": _list_tests(grade.outcome.report)}
    return json.dumps(result, indent=1)


def _list_tests(report: Report) -> list[dict[str, object]]:
    """Return each check as one of Gradescope's tests."""
    tests: list[dict[str, object]] = []
    for chapter in report.chapters:
        for check in chapter.checks:
            why = chapter.guard_note if check.points < check.max_points else ""
            tests.append(
                {
                    "name": f"{chapter.name}: {check.title}",
                    "score": check.points,
                    "max_score": check.max_points,
                    "output": why if check.verdict == "passed" else check.shown_message,
                    "visibility": "hidden" if check.held_back else "visible",
                }
            )
    return tests
