"""Save one student's result in the folder of a class, as soon as a lab has graded it."""

from collections.abc import Callable
from pathlib import Path

from halab.core.errors import LabError, UsageError
from halab.core.files import write_bytes, write_text
from halab.grading.report import Report
from halabctl.checker import export
from halabctl.classroom.gradebooks import class_files, pages, tables
from halabctl.classroom.gradebooks.class_grades import compute_grades
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Outcome
from halabctl.classroom.records import term_results
from halabctl.classroom.records.results import Results

#: The files with a student's verdicts, and the functions that return their texts.
REPORTS: dict[str, Callable[[Report], str]] = {
    "report.json": export.as_json,
    "report.xml": export.as_junit,
    "report.md": export.as_markdown,
    "gradescope.json": tables.format_gradescope,
}


def save_result(results: Results, graded: Graded) -> None:
    """Save the result of one student. Raises LabError, for example on a full disk.

    The student's other chapters stay. The line in `results.jsonl` comes last. After a crash before
    it, the next command grades the student again, and so completes the other files.
    """
    outcomes = results.outcomes
    old = outcomes.get(graded.outcome.student)
    outcome = term_results.merge_outcomes(old, graded.outcome)
    try:
        if old and old.parts and (graded.evidence or old.report != outcome.report):
            _back_up_student_files(results, outcome.student)
        _write_student_files(results, outcome, graded)
        _update_class_tables(results, outcomes | {outcome.student: outcome})
        results.append(outcome)
    except OSError as error:
        raise LabError(
            f"halab cannot save results in {results.folder}: {error.strerror or error}",
            fix="free some space or correct the permissions, and run the same command again",
        ) from None


def transfer_result(results: Results, old: Outcome, new_id: str) -> None:
    """Give a corrected id the chapters that were graded under the wrong one. Raises LabError."""
    outcome = term_results.transfer_chapters(new_id, results.outcomes.get(new_id), old)
    if outcome.parts:
        path = results.evidence(old.student)
        save_result(results, Graded(outcome, path.read_bytes() if path.exists() else b""))


def write_notebook_pages(results: Results, student: str, evidence: term_results.Files) -> None:
    """Write a page for each executed notebook in a student's evidence."""
    for name, data in evidence.items():
        if name.startswith("./executed/"):
            path = results.student_folder(student) / f"{Path(name).stem}.html"
            write_text(path, pages.render_notebook(f"{student}: {path.stem}", data))
            results.give_to_caller(path)


def _back_up_student_files(results: Results, student: str) -> None:
    """Copy a student's files into the next folder `earlier/N`."""
    folder = results.student_folder(student)
    numbers = [int(path.name) for path in folder.glob("earlier/*") if path.name.isdigit()]
    backup = folder / "earlier" / str(max(numbers, default=0) + 1)
    backup.mkdir(parents=True)
    for path in folder.iterdir():
        if path.is_file():
            write_bytes(backup / path.name, path.read_bytes())
    results.give_to_caller(backup.parent, backup, *backup.iterdir())


def _write_student_files(results: Results, outcome: Outcome, new: Graded) -> None:
    """Write a student's evidence, verdicts and page. `outcome` has the new and the old chapters."""
    folder = results.student_folder(outcome.student)
    folder.mkdir(parents=True, exist_ok=True)
    if new.evidence:
        path = results.evidence(outcome.student)
        evidence = term_results.merge_evidence(path, new.evidence, new.outcome.parts)
        write_bytes(path, evidence)
        write_notebook_pages(results, outcome.student, term_results.unpack_evidence(evidence))
    for name, format_report in REPORTS.items():
        if outcome.report:
            write_text(folder / name, format_report(outcome.report))
        else:
            (folder / name).unlink(missing_ok=True)  # it would show a former grade
    grade = Grade(outcome, Entry(student=outcome.student))
    write_text(folder / "feedback.html", pages.render_feedback(grade))
    results.give_to_caller(folder, *folder.iterdir())


def _update_class_tables(results: Results, outcomes: dict[str, Outcome]) -> None:
    """Let the teacher see the class's points while further labs still run."""
    try:
        grades = compute_grades(results, outcomes).grades
    except UsageError:  # the teacher edits the overrides right now; `Grading.finish` says so
        return
    class_files.write_class_tables(results, grades, graded_students=outcomes)
