"""The input and the result of grading one student. Both can be sent to another machine."""

import hashlib
import json
from functools import cache
from importlib.metadata import version

from pydantic import BaseModel

from halab.core.settings import load
from halab.course.variant import Variant
from halab.grading.report import Chapter, Report
from halabctl import course_digest
from halabctl.classroom.graders.failed_cells import FailedCell
from halabctl.classroom.hand_ins.copies import Copy
from halabctl.classroom.notes import Note
from halabctl.classroom.stored_notes import ModelWithNotes
from halabctl.root_side.broker.snapshot_cache import IRRELEVANT_SETTINGS
from halabctl.root_side.images.root_file_system import Image


class WorkId(BaseModel):
    """Names the content of a job's notebook, as `Attempt.work` does in the record of the class."""

    work: str


class Part(BaseModel):
    """The record of one graded chapter: which work was graded, and what decided its grade.

    `work` names the student's code. `checks` is a digest of the course and of the held-back checks,
    and `conditions` one of what the notebook ran with. They show when a grade is outdated.
    """

    work: str = ""
    variant: Variant = Variant()
    checks: str = ""
    conditions: str = ""
    #: Why the last lab gave no grade.
    error: str = ""
    failed_cells: list[FailedCell] = []
    #: Each required exercise -> the beginning of the student's answer.
    answers: dict[str, str] = {}


class Job(ModelWithNotes, BaseModel):
    """One student's chapters, ready to be graded.

    Attributes:
        notebooks: chapter -> the notebook as text.
        checks: the name of a file -> the held-back checks in it.
        notes: a sentence for each thing that was missing, refused or there twice.
        course: a digest of our course, of halab and of the image of the nodes.
        variant: the names and addresses of the student's cluster.
        conditions: a digest of what the notebooks run with, such as the incidents. A regrade leaves
            it as it is, because it repeats only the checks.
        own_course, own_conditions: chapter -> a digest of the files in a teacher's folder that can
            affect it. They add to `course` and `conditions`.
        attempts: chapter -> which work its notebook is.
        upload: the places of the notebooks, by which a team's members get one lab together.
        withheld: why these notebooks get neither a lab nor a grade, if so.
        passed: chapter -> a notebook with full points from an earlier command, which builds the
            cluster that these notebooks begin on.
    """

    student: str
    notebooks: dict[str, str]
    checks: dict[str, str] = {}
    notes: list[Note] = []
    course: str = ""
    variant: Variant = Variant()
    conditions: str = ""
    own_course: dict[str, str] = {}
    own_conditions: dict[str, str] = {}
    attempts: dict[str, WorkId] = {}
    upload: str = ""
    withheld: str = ""
    passed: dict[str, str] = {}

    def make_part(self, chapter: str, work: str = "") -> Part:
        """Return the record of a chapter as this job would grade it."""
        held_back = course_digest.select_held_back(self.checks, chapter)
        course = self.course + self.own_course.get(chapter, "")
        checks = short_digest(f"{course} {json.dumps(held_back, sort_keys=True)}")
        conditions = self.conditions + self.own_conditions.get(chapter, "")
        return Part(work=work, variant=self.variant, checks=checks, conditions=conditions)

    def make_parts(self) -> dict[str, Part]:
        """Return chapter -> its record, for all notebooks of this job."""
        return {name: self.make_part(name, self.attempts[name].work) for name in self.notebooks}

    @property
    def digest(self) -> str:
        """A hash of the student's work, and of all else that decides the grade."""
        text = f"{_read_version()} {self.model_dump_json(exclude={'attempts', 'note_fields'})}"
        return hashlib.sha256(text.encode()).hexdigest()


class Outcome(ModelWithNotes, BaseModel):
    """What became of a job: the verdicts, or the reason why the lab could give none."""

    student: str
    digest: str
    report: Report | None = None
    notes: list[Note] = []
    error: str = ""
    seconds: float = 0
    #: Chapter -> its record, in the results of a class (`halabctl.classroom.records.term_results`).
    parts: dict[str, Part] = {}

    @property
    def has_evidence(self) -> bool:
        """False if the lab failed. A grade that halab withholds has evidence."""
        return self.seconds > 0

    @property
    def chapters(self) -> list[Chapter]:
        """The graded chapters."""
        return self.report.chapters if self.report else []

    @property
    def points(self) -> float:
        """The points earned in all chapters."""
        return sum(chapter.points for chapter in self.chapters)


def digest_course() -> str:
    """Return a digest of our course, of halab, and of the recipe of the nodes' image."""
    return short_digest(f"{Image(load()).digest} {course_digest.digest_course()}")


def _digest_conditions() -> str:
    """Return a digest of the labs' settings, of halab, and of our course without its checks."""
    settings = load().model_dump_json(exclude=set(IRRELEVANT_SETTINGS))
    return short_digest(f"{settings} {course_digest.digest_course(with_checks=False)}")


@cache
def _read_version() -> str:
    """Return halab's version. Finding it searches all installed packages, hence the cache."""
    return version("halab")


def short_digest(text: str) -> str:
    """Return the first 12 hexadecimal digits of a text's SHA-256."""
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def digest_work(copy: Copy) -> str:
    """Return a digest of the code that the grader runs."""
    return short_digest(json.dumps(["runs", *copy.code_texts]))


def make_empty_job(checks: dict[str, str]) -> Job:
    """Return a job without a student, for the present halab and these held-back checks."""
    return Job(
        student="",
        notebooks={},
        checks=checks,
        course=digest_course(),
        conditions=_digest_conditions(),
        own_course=course_digest.digest_teacher_files(),
        own_conditions=course_digest.digest_teacher_files(with_checks=False),
    )


def describe_foreign_edition(chapter: str, variant: Variant, edition: Variant | None) -> list[Note]:
    """Return a note if a notebook is neither from the student's `edition` nor the plain one."""
    if edition and variant not in (edition, Variant(node_name=edition.node_name), Variant()):
        return [Note.about(chapter, "was made for another student's cluster", separator=" ")]
    return []


def complete_variant(variants: list[Variant], edition: Variant | None) -> Variant:
    """Return the variant of the first of a student's notebooks.

    A notebook without metadata tells only the nodes' name. Then the other values come from another
    notebook or from the student's `edition` on the roster, if the name is the same there.
    """
    name_only = Variant(node_name=variants[0].node_name) if variants else Variant()
    for variant in [*variants, edition]:
        if variant and variant != name_only and variant.node_name == name_only.node_name:
            return variant
    return name_only
