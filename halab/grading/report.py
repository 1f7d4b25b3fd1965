"""The report: the verdicts of checks as JSON, and as the tables that people read.

    >>> Check(id="04-virtual-ip/resource", title="…", verdict="failed", max_points=2).score
    '0/2'

The checker writes the report after each verdict, so that a crash loses none.
`python -m halab.grading.report` prints its schema, and `halabctl.checker.export` writes it in
other formats.
"""

import json
from collections.abc import Callable, Iterable, Mapping
from operator import not_
from pathlib import Path
from typing import Literal

from pydantic import BaseModel, Field, computed_field

from halab.core.errors import LabError
from halab.core.files import read_text, write_text
from halab.core.notebook_wording import reword
from halab.core.template import render
from halab.grading import verdict_prose
from halab.grading.verdict_parts import Parts

SCHEMA = 1
VERDICTS = ("passed", "failed", "skipped", "error", "warning")
SIGNS = {"passed": "✔", "failed": "✘", "skipped": "–", "error": "!", "warning": "△"}
#: Backgrounds for white text, with a contrast of 4.5 or more (WCAG 2.2, 1.4.3).
COLOURS = {
    "passed": "#2e7d32",
    "failed": "#c62828",
    "skipped": "#757575",
    "error": "#6a1b9a",
    "warning": "#bf4d00",
}
#: Exit status of a chapter -> its verdict in a summary.
OUTCOMES = {0: "passed", 1: "falls short", 3: "lab error"}
#: The id of the row with the credit of a second pass is the chapter's name, and this.
CREDIT = "/carried-forward"

#: The note about guards for a report of an earlier release, which does not say which they are.
_GENERAL_GUARD_NOTE = (
    "Some checks only guard the cluster, so they earn their points in full once you have half of "
    "this chapter's other points, and in proportion below that."
)


class Check(BaseModel):
    """One verdict.

    `points` were earned of `max_points`. `seconds`: how long the check took. `attempts`: how
    often it was graded on this instance of the lab. `held_back`: it came from an instructor's
    folder. `guard`: it passes without any answer. `needs`: the id of the check because of which
    it was skipped. `parts`: the message as fields. Reports of earlier releases lack the last three.
    """

    id: str
    title: str
    verdict: str = Field(pattern="^(" + "|".join(VERDICTS) + ")$")
    points: float = Field(0, ge=0)
    max_points: float = Field(0, ge=0)
    message: str = ""
    seconds: float = Field(0, ge=0)
    attempts: int = Field(0, ge=0)
    held_back: bool = False
    guard: bool = Field(False, exclude_if=not_)
    needs: str = Field("", exclude_if=not_)
    parts: Parts | None = None

    @property
    def is_credit(self) -> bool:
        """True for the row that carries the credit of a second pass. It is no check."""
        return self.id.endswith(CREDIT)

    @property
    def score(self) -> str:
        """The points as a table shows them, such as `1/2`, or `+10` for a credit."""
        return f"+{self.points:g}" if self.is_credit else f"{self.points:g}/{self.max_points:g}"

    @property
    def is_good(self) -> bool:
        """True if it has passed, perhaps with a warning."""
        return self.verdict in ("passed", "warning")

    @property
    def shown_message(self) -> str:
        """The message that a table shows: that of a passed check is left out."""
        return "" if self.verdict == "passed" else self.message

    @property
    def as_verdict(self) -> verdict_prose.Verdict:
        """The message in words, ready to be shown."""
        return self._make_verdict(str)

    def _make_verdict(self, reword: Callable[[str], str]) -> verdict_prose.Verdict:
        # A program that empties the message hides its parts, too.
        if self.parts and self.shown_message:
            return verdict_prose.make_verdict(self.parts, reword)
        return verdict_prose.make_verdict(Parts(sentence=self.shown_message), reword)

    def as_html(self, reword: Callable[[str], str] = str) -> str:
        """Return the message as HTML. `reword` changes our own texts, such as commands."""
        return verdict_prose.as_html(self._make_verdict(reword))


class ExerciseVerdict(BaseModel):
    """The verdict on the answer to a required exercise.

    `checks` are the ids of its own checks. It weighs their points, guards aside, and at least 1.
    An answer is "not judged" if an earlier mistake may have failed it, and no second pass has told.
    """

    name: str
    checks: list[str]
    weight: float = Field(ge=1)
    verdict: Literal["right", "wrong", "missing", "not judged"]


class Chapter(BaseModel):
    """A chapter's verdicts.

    `not_run` is the number of its held-back checks that were not run. Only the grading of a hand-in
    has `exercises`. `mended_points` is what the cluster earned in a second pass, in which our
    solutions stood in for the wrong and the missing answers.
    """

    name: str
    checks: list[Check] = []
    not_run: int = Field(0, ge=0)
    exercises: list[ExerciseVerdict] = Field([], exclude_if=not_)
    mended_points: float | None = Field(None, ge=0, exclude_if=lambda points: points is None)
    #: False for the table of an exercise, whose sum belongs to no total. No part of a report.
    _scored: bool = True
    #: What the student should know besides the verdicts. No part of a report.
    _note: str = ""
    #: True if something other than the student's work has lowered this result. The note says what.
    _is_lowered_from_outside: bool = False

    @computed_field  # type: ignore[prop-decorator]
    @property
    def points(self) -> float:
        """The points earned."""
        return sum(check.points for check in self.checks)

    @computed_field  # type: ignore[prop-decorator]
    @property
    def max_points(self) -> float:
        """The points that could be earned with the checks that were run."""
        return sum(check.max_points for check in self.checks)

    @property
    def credit(self) -> float:
        """The part of the points that a second pass has added."""
        return sum(check.points for check in self.checks if check.is_credit)

    @property
    def right_share(self) -> float:
        """The share of the required exercises that needed no help, by their weights."""
        total = sum(exercise.weight for exercise in self.exercises)
        right = sum(exercise.weight for exercise in self.exercises if exercise.verdict == "right")
        return right / total if total else 0

    @property
    def is_full(self) -> bool:
        """True if no point is missing."""
        return all(check.points >= check.max_points for check in self.checks)

    @property
    def exit_code(self) -> int:
        """0: all passed; 1: the student's work falls short; 3: the lab failed, or nothing ran."""
        verdicts = {check.verdict for check in self.checks}
        if "error" in verdicts or not verdicts:
            return 3
        return 1 if verdicts & {"failed", "skipped"} else 0

    @property
    def score(self) -> str:
        """The points in words, with the number of held-back checks that were not run."""
        if not self._scored:
            passed = sum(check.verdict == "passed" for check in self.checks)
            return f"{passed} of {len(self.checks)} checks passed"
        score = f"{self.points:g} of {self.max_points:g} points"
        if self.not_run == 0:
            return score
        if self.not_run == 1:
            return f"{score}; 1 held-back check was not run"
        return f"{score}; {self.not_run} held-back checks were not run"

    def weigh_guards(self, guards: Mapping[str, float]) -> None:
        """Scale the guards' points, so that a student who does nothing earns nothing.

        A guard is a check that passes without any answer. Guards earn in full once half of the
        chapter's other points are earned, and in proportion below that: with 2 of 8 other points, a
        guard earns half. `guards` maps the id of each guard to the partial points that it has if it
        fails.
        """
        others = [check for check in self.checks if check.id not in guards and not check.held_back]
        half_of_other_points = sum(check.max_points for check in others) / 2
        share = (
            min(sum(check.points for check in others) / half_of_other_points, 1)
            if half_of_other_points
            else 1
        )
        for check in self.checks:
            if check.id in guards:
                earned = check.max_points if check.is_good else guards[check.id]
                check.points = min(round(earned * share, 2), earned) if share < 1 else earned

    @property
    def guard_note(self) -> str:
        """Why checks that passed lack points; empty if none does."""
        lacks_points = any(
            check.is_good and check.points < check.max_points for check in self.checks
        )
        if not (lacks_points and self._scored):
            return ""
        if not any(check.guard for check in self.checks):  # a report of an earlier release
            return _GENERAL_GUARD_NOTE
        others = [
            check
            for check in self.checks
            if not (check.guard or check.held_back or check.is_credit)
        ]
        earned, worth = (
            sum(check.points for check in others),
            sum(check.max_points for check in others),
        )
        return (
            "Some checks only guard the cluster, so they earn their points in full once you have "
            f"{worth / 2:g} of this chapter's {worth:g} other points; you have {earned:g}, so a "
            f"guard that passes earns {earned:g}/{worth / 2:g} of its points."
        )

    @property
    def crash_text(self) -> str:
        """Where and how a check's own code crashed; empty if none did, or if the lab failed too."""
        errors = [check for check in self.checks if check.verdict == "error"]
        crashes = [check.parts.crash if check.parts else "" for check in errors]
        return crashes[0] if crashes and all(crashes) else ""

    @property
    def failures_first(self) -> list[Check]:
        return sorted(self.checks, key=lambda check: check.verdict not in ("failed", "error"))

    def __str__(self) -> str:
        """The table as text, without times, so that a notebook's output stays the same."""
        width = max((len(check.title) for check in self.checks), default=0)
        lines = [f"{self.name}: {self.score}"]
        for check in self.checks:
            sign = SIGNS[check.verdict]
            score = check.score if self._scored else ""
            lines.append(f"  {sign} {check.title:<{width}}  {check.verdict:<7}  {score}".rstrip())
            for line in check.shown_message.splitlines():
                lines.append(f"      {line}")
        lines += filter(None, (self.guard_note, self._note))
        return "\n".join(lines)

    __repr__ = __str__

    def _repr_html_(self) -> str:
        table = render(
            "verdicts.html.j2", chapter=self, signs=SIGNS, colours=COLOURS, reword=reword
        )
        if self._note or {check.verdict for check in self.checks} != {"passed"}:
            return table
        return render("passed.html.j2", chapter=self, table=table, colour=COLOURS["passed"])


class LabFacts(BaseModel):
    """What the verdicts are about: an instance of a lab since one start, and the versions in it."""

    name: str
    engine: str
    release: str
    image_digest: str
    instance: str
    start: str
    versions: dict[str, str]


class Report(BaseModel):
    """The verdicts of a run, by chapter."""

    schema_version: int = Field(
        alias="schema", ge=SCHEMA, le=SCHEMA, description="the version of this schema"
    )
    lab: LabFacts
    chapters: list[Chapter] = []
    is_copy: bool = Field(
        False, description="true in a copy that notebooks can write to; a copy is no grade"
    )

    def chapter(self, name: str) -> Chapter:
        """Return the chapter with this name, and add it if there is none."""
        for chapter in self.chapters:
            if chapter.name == name:
                return chapter
        self.chapters.append(Chapter(name=name))
        return self.chapters[-1]

    @property
    def exit_code(self) -> int:
        """The exit code of the worst chapter; 3 without any chapter."""
        return max((chapter.exit_code for chapter in self.chapters), default=3)

    def save(self, path: Path) -> None:
        """Write the report atomically, readable by everyone. Raises OSError."""
        write_text(path, self.model_dump_json(by_alias=True, indent=1))

    def keep(self, path: Path) -> Report:
        """Write these chapters into the report at `path`, in place of their earlier verdicts.

        A report about another instance of the lab is replaced. Returns the report that is there
        now. Raises OSError; LabError when something else is at `path`.
        """
        stored = self.load(path) if path.exists() else self
        others = []
        if stored.lab == self.lab:
            graded = {chapter.name for chapter in self.chapters}
            others = [chapter for chapter in stored.chapters if chapter.name not in graded]
        report = self.model_copy(update={"chapters": [*others, *self.chapters]})
        report.save(path)
        return report

    @classmethod
    def load(cls, path: Path) -> Report:
        """Read a report. Raises LabError if the file is missing or does not have this schema."""
        try:
            return cls.model_validate_json(read_text(path))
        except (OSError, ValueError) as error:
            problem = str(error).splitlines()[0]
            raise LabError(f"{path} is not a report: {problem}", fix="halab check") from None

    def __str__(self) -> str:
        return "\n".join(map(str, self.chapters))


def make_lab_facts(host_record: dict) -> LabFacts:
    """Return the report's `lab` from what the lab host has recorded about itself."""
    settings = host_record["settings"]
    return LabFacts(
        name=settings["name"],
        engine=settings["engine"],
        release=settings["release"],
        image_digest=host_record["image_digest"],
        instance=host_record["instance"],
        start=host_record["start"],
        versions=host_record["versions"],
    )


def json_schema() -> str:
    """Return the report's JSON schema (draft 2020-12), as text."""
    schema = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **Report.model_json_schema(by_alias=True, mode="serialization"),
    }
    return json.dumps(schema, indent=1) + "\n"


def summarize(chapters: Iterable[Chapter]) -> list[tuple[str, str, str]]:
    """Return a row of (chapter, points, verdict) for each chapter."""
    rows = []
    for chapter in chapters:
        points = f"{chapter.points:g}/{chapter.max_points:g}"
        rows.append((chapter.name, points, OUTCOMES[chapter.exit_code]))
    return rows


if __name__ == "__main__":
    print(json_schema(), end="")
