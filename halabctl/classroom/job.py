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
from halabctl.root_side.broker.snapshot_cache import IRRELEVANT
from halabctl.root_side.images.root_file_system import Image


class _Attempt(BaseModel):
    """`work` names the content of a notebook (`halabctl.classroom.records.counting`)."""

    work: str


class Part(BaseModel):
    """What the grade of one chapter is for, and what decided it. See `Job` for the digests."""

    work: str = ""
    variant: Variant = Variant()
    checks: str = ""
    conditions: str = ""
    #: Why the last lab gave no grade.
    error: str = ""
    failed_cells: list[FailedCell] = []
    #: Each required exercise -> the beginning of the student's answer.
    answers: dict[str, str] = {}


class Job(BaseModel):
    """One student's chapters, ready to be graded.

    `notebooks`: chapter -> the notebook as text. `checks`: name of a file -> the held-back checks
    in it. `notes` say what was missing, refused or there twice, one sentence each. `course` is a
    digest of our course, of halab and of the image of the nodes. `variant` has the names and
    addresses of the student's cluster. `conditions` is a digest of what the notebooks run with,
    such as the incidents. A regrade leaves it as it is, because it repeats only the checks.
    `own_course` and `own_conditions` add to these two: chapter -> a digest of the files in a
    teacher's folder that can affect it.
    `attempts`: chapter -> which work its notebook is. `upload` names a team's common upload.
    `withheld` says why these notebooks get neither a lab nor a grade. `passed` has the notebooks
    with full points from earlier commands that build the cluster for these.
    """

    student: str
    notebooks: dict[str, str]
    checks: dict[str, str] = {}
    notes: list[str] = []
    course: str = ""
    variant: Variant = Variant()
    conditions: str = ""
    own_course: dict[str, str] = {}
    own_conditions: dict[str, str] = {}
    attempts: dict[str, _Attempt] = {}
    upload: str = ""
    withheld: str = ""
    passed: dict[str, str] = {}

    def as_part(self, chapter: str, work: str = "") -> Part:
        """The record of a chapter that this job grades, with the digests of what can affect it."""
        held_back = course_digest.select_held_back(self.checks, chapter)
        course = self.course + self.own_course.get(chapter, "")
        checks = short_digest(f"{course} {json.dumps(held_back, sort_keys=True)}")
        conditions = self.conditions + self.own_conditions.get(chapter, "")
        return Part(work=work, variant=self.variant, checks=checks, conditions=conditions)

    def _parts(self) -> dict[str, Part]:
        """The record of each chapter."""
        return {name: self.as_part(name, self.attempts[name].work) for name in self.notebooks}

    @property
    def digest(self) -> str:
        """A hash of the student's work, and of all else that decides the grade."""
        text = f"{_read_version()} {self.model_dump_json(exclude={'attempts'})}"
        return hashlib.sha256(text.encode()).hexdigest()


class Outcome(BaseModel):
    """What became of a job: the verdicts, or the reason why the lab could give none."""

    student: str
    digest: str
    report: Report | None = None
    notes: list[str] = []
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


def course() -> str:
    """Return a digest of our course, of halab, and of the recipe of the nodes' image."""
    return short_digest(f"{Image(load()).digest} {course_digest.of_course()}")


def _conditions() -> str:
    """A digest of the labs' settings, of halab, and of our course without its checks."""
    settings = load().model_dump_json(exclude=set(IRRELEVANT))
    return short_digest(f"{settings} {course_digest.of_course(checks=False)}")


@cache
def _read_version() -> str:
    """halab's version. Finding it searches all installed packages, hence the cache."""
    return version("halab")


def short_digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def work_digest(copy: Copy) -> str:
    """A digest of the code that the grader runs."""
    return short_digest(json.dumps(["runs", *copy.code_texts]))


def _empty(checks: dict[str, str]) -> Job:
    """A job without a student, for the present halab and these held-back checks."""
    return Job(
        student="",
        notebooks={},
        checks=checks,
        course=course(),
        conditions=_conditions(),
        own_course=course_digest.of_own_files(),
        own_conditions=course_digest.of_own_files(checks=False),
    )


def other_cluster_note(chapter: str, variant: Variant, own: Variant | None) -> list[str]:
    """A note if a notebook is neither from the student's own edition nor from the plain one."""
    if own and variant not in (own, Variant(node_name=own.node_name), Variant()):
        return [f"{chapter} was made for another student's cluster"]
    return []


def variant_of(found: list[Variant], own: Variant | None) -> Variant:
    """The variant of the first notebook.

    A notebook without metadata tells only the nodes' name. Then the other values come from another
    notebook or from the roster, if the name is the same there.
    """
    bare = Variant(node_name=found[0].node_name) if found else Variant()
    for variant in [*found, own]:
        if variant and variant != bare and variant.node_name == bare.node_name:
            return variant
    return bare
