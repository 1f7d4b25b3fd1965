"""Write the tables and pages of a class into the folder of its results."""

from collections.abc import Iterable
from pathlib import Path

from halab.core.files import write_text
from halabctl.classroom.gradebooks import class_answers, overriding, pages, platforms, tables
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.job import short_digest
from halabctl.classroom.records.results import Results, folder_name


def write_all(results: Results, grades: list[Grade]) -> None:
    """Write all tables and pages anew, and an empty `overrides.csv` if there is none."""
    _write_exercise_pages(results, grades)  # first, because the page of the class links to them
    write_class_tables(results, grades, graded_students=results.outcomes)
    _write_student_pages(results, grades)
    if not results.overrides_path.exists():
        write_text(results.overrides_path, ",".join(overriding.COLUMNS) + "\n")
    results.give_to_caller(*results.folder.iterdir())


def write_class_tables(
    results: Results, grades: list[Grade], graded_students: Iterable[str]
) -> None:
    """Write class.csv, canvas.csv and class.html, which links to the graded students' folders."""
    class_csv = tables.format_class_csv(grades)
    _remove_outdated_uploads(results, grades, class_csv)
    write_text(results.folder / "class.csv", class_csv)

    canvas = results.folder / "canvas.csv"
    # Canvas keeps an adjustment until it gets another one, so that column must stay.
    was_adjusted = canvas.is_file() and tables.ADJUSTMENT.encode() in canvas.read_bytes()
    write_text(canvas, tables.format_canvas_csv(grades, adjusted=was_adjusted))

    folders = {student: f"students/{folder_name(student)}" for student in graded_students}
    page_paths = [
        *results.folder.glob("students/*/*.html"),
        *results.folder.glob(f"{class_answers.FOLDER}/*.html"),
    ]
    links = {str(path.relative_to(results.folder)) for path in page_paths}
    write_text(results.folder / "class.html", pages.render_class(grades, folders, links))


def render_student_pages(results: Results, grades: list[Grade]) -> list[tuple[Grade, str]]:
    """Return each grade with its page, for the students who have a folder or an override."""
    max_points = tables.find_max_points(grades)
    return [
        (grade, pages.render_feedback(grade, max_points))
        for grade in grades
        if grade.overrides or results.student_folder(grade.entry.student).exists()
    ]


def digest_points(grades: list[Grade], week: list[str]) -> str:
    """Return a digest of the class's points in a week's chapters, to notice when they change."""
    totals = []
    for term_grade in grades:
        grade = term_grade.restrict_to_week(week)
        if grade.total is not None:
            totals.append((grade.entry.student, grade.total, grade.decisions))
    return short_digest(repr(totals))


def _remove_outdated_uploads(results: Results, grades: list[Grade], new_class_csv: str) -> None:
    """Remove the files for Moodle and Canvas that have old grades, so that nobody uploads them."""
    table = results.folder / "class.csv"
    if not table.is_file() or table.read_bytes() != new_class_csv.encode():
        for name in platforms.FILES.values():
            (results.folder / name).unlink(missing_ok=True)
    for name, (week, digest) in results.record.weeks.items():
        if digest != digest_points(grades, week):
            (results.folder / Path(name).name).unlink(missing_ok=True)


def _write_exercise_pages(results: Results, grades: list[Grade]) -> None:
    """Write a page with the class's answers for each exercise that counts."""
    for exercise in class_answers.collect_answers(grades):
        path = results.folder / exercise.page
        path.parent.mkdir(exist_ok=True)
        write_text(path, pages.render_exercise(exercise))
        results.give_to_caller(path)


def _write_student_pages(results: Results, grades: list[Grade]) -> None:
    """Write each student's page and Gradescope's file, now with the overrides and the total."""
    max_total = sum(tables.find_max_points(grades).values())
    for grade, page in render_student_pages(results, grades):
        folder = results.student_folder(grade.entry.student)
        folder.mkdir(parents=True, exist_ok=True)
        _write_if_changed(folder / "feedback.html", page)
        if grade.outcome.report and grade.total is not None:
            _write_if_changed(
                folder / "gradescope.json", tables.format_gradescope_with_total(grade, max_total)
            )
        else:
            (folder / "gradescope.json").unlink(missing_ok=True)
        results.give_to_caller(folder, *folder.iterdir())


def _write_if_changed(path: Path, text: str) -> None:
    """Write a file unless it has this text. Each write waits for the disk, and most pages stay."""
    if path.is_symlink() or not path.is_file() or path.read_bytes() != text.encode():
        write_text(path, text)
