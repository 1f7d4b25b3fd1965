"""Decide who is to blame when a cell ends a chapter early: the student's answer, or the lab.

`halabctl.run.chain` asks this, because only a student's error gets a grade. The class of the error
is not enough: a wait times out in the same way on an overloaded machine, and on a cluster that an
answer has broken. So we look at the machine's load, and let the checks look at the cluster.
"""

from collections.abc import Iterable
from pathlib import Path
from threading import Event

import nbformat

from halab.cluster.clock import ClockStepped
from halab.core import error_data, machine_load
from halab.core.errors import (
    DeadlinePassed,
    HalabError,
    HostDown,
    HostKeyRefused,
    LabError,
    StudentError,
    Unreachable,
)
from halab.core.timeouts import eventually, seconds
from halab.course import exercises
from halab.course.begin import NotThere
from halab.grading import client, settled
from halab.grading.report import Check, Report
from halabctl.checker import runner
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: The name of an exception, which is all that a kernel sends -> the class that it counts as.
#: Any other exception, such as a KeyError, comes from the cell's own code, and is the student's.
ERROR_CLASSES: dict[str, type[HalabError]] = {
    **error_data.ERROR_CLASSES,
    "NotThere": NotThere,
    "ClockStepped": ClockStepped,
    "KeyboardInterrupt": DeadlinePassed,  # a run interrupts a cell that takes too long
    "libvirtError": HostDown,
}
#: Errors of the lab that an answer can cause too, for example by removing a node's address.
AMBIGUOUS_ERRORS = (DeadlinePassed, Unreachable, HostKeyRefused, LabError)
TOO_SLOW = "the machine is too slow for this wait; try again, or raise HALAB_TIMEOUT_SCALE"


class CellFailure:
    """The failure of the last cell that ran in a chapter's executed notebook."""

    def __init__(self, lab: Lab, chapter: str, error_name: str, notebook: Path) -> None:
        self.lab = lab
        self.chapter = chapter
        self.error_class = ERROR_CLASSES.get(error_name, StudentError)
        #: What `assign_blame` has learnt from the checks or the machine, for the error message.
        self.explanation = ""
        cells = nbformat.read(notebook, as_version=4).cells
        executed_cells = [cell for cell in cells if cell.get("execution_count")]
        self._failed_cell = executed_cells[-1] if executed_cells else None
        executed_ids = [cell.get("id") for cell in executed_cells]
        #: The ids of the checks of those exercises whose cells have run.
        self._answered_checks = exercises.list_answered_checks(chapter, executed_ids)

    def describe_cell(self) -> str:
        """Name the failed cell in words that a person can search the notebook for."""
        if self._failed_cell is None:
            return "a cell"
        label = f"cell {self._failed_cell.execution_count}"
        if exercise_name := self._find_failed_exercise():
            return f'{label}, the exercise "{exercise_name}"'
        for line in self._failed_cell.source.splitlines():
            if line.strip() and not line.strip().startswith(("%", "#")):  # no magic, no comment
                return f"{label}, `{line[:80]}`"
        return label

    def assign_blame(self, report_path: Path) -> type[HalabError]:
        """Return the class of error that this failure counts as.

        If it is the student's, grade the chapter as it is, and save the verdicts at `report_path`.
        """
        if self.error_class is NotThere:  # the chapter has not begun, so there is nothing to grade
            return NotThere
        try:
            if not self._is_student_error():
                return self.error_class
            report = self._run_checks()
        except HalabError as error:
            self.explanation = f"the checks have no verdict: {error.one_line}"
            return StudentError if isinstance(error, StudentError) else self.error_class
        report.keep(report_path)
        if check := self._find_failed_answer(report):
            self.explanation = _describe_failed_check(check)
        return StudentError

    def _is_student_error(self) -> bool:
        """Tell whether the student has caused the error. Raises LabError if the lab has a fault."""
        if issubclass(self.error_class, StudentError):
            return True
        return self.error_class in AMBIGUOUS_ERRORS and self._was_caused_by_answer()

    def _was_caused_by_answer(self) -> bool:
        """Tell whether an answer has caused what looks like an error of the lab."""
        _require_live_nodes(self.lab)
        if _is_short_of_time():
            self.explanation = TOO_SLOW
            if not _has_settled(self.lab):  # with more time, the cluster might have got there
                return False
        elif self.error_class is DeadlinePassed or self._find_failed_exercise():
            return True
        # Let the checks decide. Those of later exercises fail in any case, so they do not count.
        if not self._answered_checks:
            return False
        check = self._find_failed_answer(self._run_checks(only=self._answered_checks))
        if check:
            self.explanation = _describe_failed_check(check)
        return check is not None

    def _find_failed_exercise(self) -> str | None:
        """Return the name of the exercise that the failed cell answers; None for another cell."""
        for exercise in exercises.list_in_chapter(self.chapter):
            if self._failed_cell is not None and exercise.cell == self._failed_cell.get("id"):
                return exercise.name
        return None

    def _run_checks(self, only: Iterable[str] = ()) -> Report:
        """Run the chapter's checks, or `only` these. Raises LabError if one ends in an error."""
        with runner.temporary_folder() as folder:
            report = client.grade([self.chapter], folder / "report.json", only=only)
        for check in report.chapter(self.chapter).checks:
            if check.verdict == "error":
                raise LabError(f"{check.id}: {check.message}")
        return report

    def _find_failed_answer(self, report: Report) -> Check | None:
        """Return the first failed check of an exercise that the student has answered, if any."""
        for check in report.chapter(self.chapter).checks:
            if check.verdict == "failed" and check.id in self._answered_checks:
                return check
        return None


def _describe_failed_check(check: Check) -> str:
    return f"the check {check.id} fails: {check.title}\n{check.message}"


def _require_live_nodes(lab: Lab) -> None:
    """Raise LabError if a node is paused, cannot be observed, or has a kernel that hangs."""
    for node in lab:
        if node.state in ("paused", "unknown"):
            raise LabError(f"{node.name} is {node.state}")
    if lab.settings.capabilities.boots_kernel:  # QEMU counts as running even if its kernel hangs
        lab.each(_wait_for_kernel)


def _wait_for_kernel(node: Node) -> None:
    """Wait as long as a boot takes for a node's sign of life. Raises DeadlinePassed."""
    eventually(
        lambda: node.seen_addresses is not None or node.answers,
        within="boot",
        what=f"the kernel of {node.name} runs",
    )


def _is_short_of_time() -> bool:
    """Tell whether the machine is overloaded, or somebody has shortened the waits."""
    # `seconds(1)` is HALAB_TIMEOUT_SCALE, the factor for all waits, which is normally 1.
    return machine_load.is_overloaded() or seconds(1) < 1


def _has_settled(lab: Lab) -> bool:
    """Tell whether the cluster stays the same for a few seconds, and has nothing more to do."""
    views_before = settled.read_views(lab)
    if views_before is None:
        return False
    Event().wait(settled.QUIET)
    return settled.read_views(lab) == views_before and settled.will_stay_unchanged(
        lab, views_before
    )
