"""What halab tells a student about an incident: the result of a check, and the debriefing.

`halabctl.run.incident_service` fills these models, and `halab.course.text_layout` lays them out.
"""

import textwrap
from typing import Literal

from pydantic import BaseModel

#: What can happen in a timeline.
FAULT = "the fault"
SERVES_PAGE = "serves the page"
NO_PAGE = "no page"
FAILED_CHECK = "a check that failed"
SAW_DETAILS = "you saw the details of a check"
PASSED_CHECK = "the check that passed"
GAVE_UP = "you gave up"


class Criterion(BaseModel):
    """One condition that a repair must meet, such as "nothing was sacrificed"."""

    title: str
    #: What is wrong; empty if the condition is met, and None if it was not tested.
    problem: str | None

    @property
    def verdict(self) -> Literal["passed", "failed", "not tried"]:
        if self.problem is None:
            return "not tried"
        return "failed" if self.problem else "passed"

    def __str__(self) -> str:
        line = f"{self.verdict:10}{self.title}"
        return f"{line}\n{'':10}seen: {self.problem}" if self.problem else line


class CheckResult(BaseModel):
    """The answer to `halab incident check`."""

    incident: str
    is_solved: bool
    #: Empty if no new test was run, because the last result still holds.
    criteria: list[Criterion] = []
    #: What the chapters' checks say, which may name the cause. None unless the student has asked.
    details: str | None = None


class Event(BaseModel):
    """One line of a timeline."""

    #: Seconds since the fault.
    seconds: int
    #: One of the constants above.
    kind: str
    #: The node that serves the page, for `SERVES_PAGE`.
    node: str = ""

    def __str__(self) -> str:
        description = f"{self.node} {self.kind}" if self.node else self.kind
        return f"{format_duration(self.seconds):>6}  {description}"


class Timeline(BaseModel):
    """What happened from the fault to the end of an attempt, and one line with the totals."""

    events: list[Event]
    totals: str

    def __str__(self) -> str:
        return "\n".join([*map(str, self.events), self.totals])


class Debriefing(BaseModel):
    """What a student learns after an incident."""

    incident: str
    cause: str
    log_lines: list[str]
    #: Shell commands that repair the cluster.
    repair: str
    timeline: Timeline

    @property
    def sections(self) -> list[tuple[str, str, str]]:
        """The heading, the kind of block in a layout, and the text of each section."""
        return [
            (f"What was wrong in {self.incident}", "prose", self.cause),
            ("Lines in the logs that pointed to it", "log", "\n".join(self.log_lines) or "none"),
            ("One repair", "commands", self.repair),
            ("Timeline, in minutes and seconds", "timeline", str(self.timeline)),
        ]

    def __str__(self) -> str:
        return "\n\n".join(
            f"{heading}:\n{textwrap.indent(text, '  ')}" for heading, _, text in self.sections
        )


def format_duration(seconds: float) -> str:
    """Return a duration as minutes and seconds, such as `2:05`."""
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02d}"
