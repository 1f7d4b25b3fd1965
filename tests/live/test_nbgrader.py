"""nbgrader's own tools on our files: release a chapter, hand it in with a blank exercise, grade it.

Grading runs on a real lab.
"""

import csv
import os
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import nbformat
import pytest

from halab.core.command import Result
from halab.course import exercises
from tests.live.livelab import Live, labs

CHAPTER, STUDENT, BLANK = "01-environment", "alice", "hosts"


class Course:
    """A course made by `halab student --nbgrader`.

    nbgrader runs in the lab host, since the chapter's kernel must run there.
    """

    def __init__(self, live: Live, folder: Path) -> None:
        self.live, self.folder = live, folder
        made = live.halab("student", "--nbgrader", str(folder))
        assert made.ok, made.stderr

    def nbgrader(self, *argv: str) -> Result:
        """Run an nbgrader command in the course's folder."""
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"  # nbgrader calls alembic
        command = shlex.join([sys.executable, "-m", "nbgrader", *argv])
        script = f"cd {shlex.quote(str(self.folder))} && PATH={path} {command} 2>&1"
        done = self.live.halab("exec", "--", "sh", "-c", script, timeout=400)
        assert done.ok, done.stdout
        return done

    def student_edition(self) -> Path:
        """Make the student edition, which nbgrader does not make. Returns its folder."""
        folder = self.folder.parent / "workbook"
        made = self.live.halab("student", str(folder))
        assert made.ok, made.stderr
        return folder

    def notebook(self, step: str, *place: str) -> Path:
        """Return the path of the chapter at a step of nbgrader's: "source", "submitted"…"""
        return self.folder.joinpath(step, *place, CHAPTER, f"{CHAPTER}.ipynb")


@pytest.fixture(scope="module")
def course(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Course]:
    with labs() as make:
        live, folder = make(), tmp_path_factory.mktemp("course") / "ha"
        course = Course(live, folder)
        assert live.halab("up", "--empty", "--work", str(folder)).ok
        yield course


def without_markers(source: str) -> str:
    """Leave out the lines that mark a solution, as a student would not type them."""
    markers = (exercises.BEGIN, exercises.END)
    return "\n".join(line for line in source.splitlines() if line.strip() not in markers)


def test_a_hand_in_with_one_exercise_blank_gets_part_of_the_points(course: Course) -> None:
    course.nbgrader("generate_assignment", CHAPTER)
    complete = nbformat.read(course.notebook("source"), as_version=4)
    solved = {cell.id: without_markers(cell.source) for cell in complete.cells}
    handed_in = nbformat.read(course.student_edition() / f"{CHAPTER}.ipynb", as_version=4)
    for cell in handed_in.cells:
        about = cell.metadata.get("nbgrader", {})
        if about.get("solution") and about["grade_id"] != BLANK:
            cell.source = solved[cell.id]
    target = course.notebook("submitted", STUDENT)
    target.parent.mkdir(parents=True)
    nbformat.write(handed_in, target)

    course.nbgrader("autograde", CHAPTER)
    course.nbgrader("export")
    with (course.folder / "grades.csv").open() as file:
        (row,) = [row for row in csv.DictReader(file) if row["student_id"] == STUDENT]
    most = sum(cell.metadata.get("nbgrader", {}).get("points", 0) for cell in handed_in.cells)
    assert float(row["max_score"]) == most
    # The blank exercise leaves a wrong /etc/hosts on one node; dependent checks are skipped.
    assert most / 2 < float(row["score"]) < most


def test_the_feedback_has_the_hint_that_the_student_needs(course: Course) -> None:
    course.nbgrader("generate_feedback", CHAPTER)
    (page,) = (course.folder / "feedback" / STUDENT / CHAPTER).glob("*.html")
    text = page.read_text()
    assert "On pacemaker01, /etc/hosts has no valid line for pacemaker01." in text
    assert "a line with its address, 192.168.100.10, first and its name second" in text
    assert "BEGIN SOLUTION" not in text


def test_nbgrader_validates_the_complete_chapter(course: Course) -> None:
    done = course.nbgrader("validate", str(course.notebook("source")))
    assert "Success" in done.stdout
