"""Chapter 08: the three incidents of this edition are solved, as root's record of the lab says."""

import pytest

from halab.core import answers
from halab.core.errors import LabError
from halab.grading.expect import Finding, require
from halab.lab import incident_record as record
from halab.lab.lab import Lab

from . import chapter_08

HINT = "run the cell that starts this incident, then your repair, then `halab.incident.check()`"
MORE = "`halab.incident.hint()` gives three hints; a start with another seed does not count"
READ = "the chapter, The method"


def _explain_unsolved(exercise: str, state: str) -> Finding | str:
    if state == "open":
        return Finding(
            f"The {exercise} incident is still open: no repair has passed its check yet.",
            "repair the cluster, then run `halab.incident.check()`",
            "`halab.incident.hint()` gives three hints",
        )
    if state == "given up":
        return f"You gave up your last attempt at the {exercise} incident, so it does not count."
    if state == "abandoned":
        return f"Your last attempt at the {exercise} incident was abandoned before it was solved."
    return f"You have not started the {exercise} incident with the seed that its cell uses."


def _require_solved(lab: Lab, exercise: str) -> None:
    """Raise Mismatch unless the last attempt at this exercise's incident is solved."""
    name, seed = chapter_08.draw_incident(lab.settings, exercise)

    def read_state() -> tuple[str, str]:
        """Return the attempt's state, and why its last check had no verdict, if it had none."""
        for attempt in record.read_attempts(lab.settings.paths):
            if (attempt.name, attempt.seed) == (name, seed):
                return attempt.state, attempt.no_verdict
        return "not started", ""

    state, no_verdict = answers.ask(read_state, tuple[str, str], "incident", name, str(seed))
    if no_verdict and state in ("open", "abandoned"):  # the repair may be right
        raise LabError(
            f"the last check of this incident could not judge the repair: {no_verdict}",
            fix="run this incident's cells again when the machine is less busy",
        )
    require(
        state == "solved",
        expected=f"your last attempt at the {exercise} incident has passed its check",
        observed=state,
        command="halab incident list",
        says=lambda: _explain_unsolved(exercise, state),
    )


@pytest.mark.check(points=4, hint=HINT, more=MORE, read=READ)
def test_first(lab: Lab) -> None:
    """The first incident is solved: a plain fault"""
    _require_solved(lab, "first")


@pytest.mark.check(points=6, hint=HINT, more=MORE, read=READ)
def test_second(lab: Lab) -> None:
    """The second incident is solved: a fault that hides"""
    _require_solved(lab, "second")


@pytest.mark.check(points=10, hint=HINT, more=MORE, read=READ)
def test_third(lab: Lab) -> None:
    """The third incident is solved: two faults at once"""
    _require_solved(lab, "third")
