"""A student's notebooks become one job: one notebook for each chapter, and notes on the others."""

from pathlib import PurePosixPath

import nbformat

from halab.course.variant import Variant
from halabctl.classroom.hand_ins.hand_in import HandIn, HandInFile
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.job import Job
from halabctl.editions import student_edition
from tests.jobs import job_of

ONE, TWO = "01-environment", "02-corosync"


def notebook(chapter: str, name: str = "") -> HandInFile:
    edition = student_edition.make_student_chapter(student_edition.read(chapter), chapter)
    text = nbformat.writes(edition).replace("your_answer_is_missing", "mine")
    return HandInFile(PurePosixPath("class/alice", name or f"{chapter}.ipynb"), text.encode)


def job(*notebooks: HandInFile, chapters: list[str] | None = None) -> Job:
    return job_of(HandIn("alice", list(notebooks)), chapters or [ONE, TWO])


def test_chapters_come_in_order_whatever_their_files_are_called() -> None:
    made = job(notebook(TWO, "a.ipynb"), notebook(ONE, "b.ipynb"))
    assert list(made.notebooks) == [ONE, TWO]
    assert made.notes == []


def test_what_is_missing_refused_or_there_twice_is_named() -> None:
    other = HandInFile(PurePosixPath("class/alice/other.ipynb"), lambda: b"{}")
    made = job(notebook(ONE, "copy.ipynb"), notebook(ONE), other)
    assert list(made.notebooks) == [ONE]
    assert made.notes == [
        "01-environment: class/alice/copy.ipynb is a second copy, and was ignored",
        "other.ipynb was refused: Jupyter cannot open the file as a notebook (ValidationError)",
        "not handed in: 02",
    ]


def test_chapters_that_are_not_graded_are_left_out() -> None:
    made = job(notebook(ONE), notebook(TWO), chapters=[TWO])
    assert list(made.notebooks) == [TWO] and made.notes == []


def test_the_roster_completes_a_variant_whose_metadata_an_editor_removed() -> None:
    own, roster = Variant.for_student("alice"), [Student("alice", frozenset())]
    edition = student_edition.make_student_chapter(student_edition.read(ONE, own.node_name), ONE)
    edition.metadata = {}
    stripped = HandInFile(PurePosixPath("a.ipynb"), nbformat.writes(edition).encode)
    assert job_of(HandIn("alice", [stripped]), [ONE], roster).variant == own
    assert job_of(HandIn("alice", [notebook(ONE)]), [ONE], roster).variant == Variant()


def test_a_note_says_when_the_ignored_copy_has_more_answers() -> None:
    edition = student_edition.make_student_chapter(student_edition.read(ONE), ONE)
    text = nbformat.writes(edition).replace("your_answer_is_missing", "mine", 1)
    begun = HandInFile(PurePosixPath("class/alice/a.ipynb"), text.encode)
    (note,) = job(begun, notebook(ONE, "final/a.ipynb"), chapters=[ONE]).notes
    assert "final/a.ipynb is a second copy with more answers" in note
