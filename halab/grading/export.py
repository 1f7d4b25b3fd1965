"""Export a report to the gradebook of nbgrader."""

import warnings
from typing import Any

lazy from nbgrader.api import Grade

from halab.grading.report import Report


def into_gradebook(report: Report, gradebook: Any, student: str) -> None:
    """Enter a student's points into an nbgrader gradebook (`nbgrader.api.Gradebook`).

    A chapter becomes an assignment, a check a manually graded cell. The points come only from this
    report: a kernel that nbgrader runs would trust what the student's notebook says.
    """
    gradebook.update_or_create_student(student)
    for chapter in report.chapters:
        assignment = chapter.name
        gradebook.update_or_create_assignment(assignment)
        gradebook.update_or_create_notebook(assignment, assignment)
        for check in chapter.checks:
            gradebook.update_or_create_grade_cell(
                check.id, assignment, assignment, max_score=check.max_points, cell_type="code"
            )
        with warnings.catch_warnings():
            # nbgrader queries before it adds the new submission to its session. That is harmless.
            warnings.filterwarnings("ignore", r"Object of type <Submitted\w+> not in session")
            gradebook.update_or_create_submission(assignment, student)
        _add_new_grades(gradebook, assignment, student)
        points = {check.id: check.points for check in chapter.checks}
        for grade in gradebook.find_submission_notebook(assignment, assignment, student).grades:
            grade.manual_score = points.get(grade.cell.name, 0)
            grade.needs_manual_grade = False
            if grade.cell.name not in points:  # this check has another name now, or is gone
                grade.cell.max_score = 0
        gradebook.db.commit()


def _add_new_grades(gradebook: Any, assignment: str, student: str) -> None:
    """Add the cells that are newer than the submission, such as those of held-back checks.

    nbgrader gives a submission only the cells that existed when it was made.
    """
    notebook = gradebook.find_submission_notebook(assignment, assignment, student)
    graded = {grade.cell.name for grade in notebook.grades}
    for cell in gradebook.find_notebook(assignment, assignment).grade_cells:
        if cell.name not in graded:
            gradebook.db.add(Grade(cell=cell, notebook=notebook))
