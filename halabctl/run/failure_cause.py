"""A cell has ended a chapter early. Has the lab failed, or is this the effect of an answer?

The class of the error cannot tell: a wait ends in the same way on an overloaded machine, and on a
cluster that an answer has broken. So we look at the machine, and the checks look at the cluster.
"""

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
from halab.grading.report import Report
from halabctl.checker import runner
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: A kernel sends only the name of an error. Any other name comes from what the cell says.
ERRORS: dict[str, type[HalabError]] = {
    **error_data.KINDS,
    "NotThere": NotThere,
    "ClockStepped": ClockStepped,
    "KeyboardInterrupt": DeadlinePassed,  # a run interrupts a cell that takes too long
    "libvirtError": HostDown,
}
#: Errors of the lab that an answer can cause too, such as one that takes a node's address away.
DOUBTFUL = (DeadlinePassed, Unreachable, HostKeyRefused, LabError)
SLOW = "the machine is too slow for this wait; try again, or raise HALAB_TIMEOUT_SCALE"


class CellFailure:
    """The end of a chapter at the last cell that ran in the notebook `executed`."""

    def __init__(self, lab: Lab, chapter: str, ename: str, executed: Path) -> None:
        self.lab, self.chapter = lab, chapter
        self.error = ERRORS.get(ename, StudentError)
        cells = nbformat.read(executed, as_version=4).cells
        self._ran = [cell for cell in cells if cell.get("execution_count")]
        self._answered = exercises.answered_checks(chapter, [cell.get("id") for cell in self._ran])
        #: What the checks or the machine add to the cell's error.
        self.finding = ""

    @property
    def cell(self) -> str:
        """The cell that failed, in words that a person can search the notebook for."""
        if not self._ran:
            return "a cell"
        cell = self._ran[-1]
        name = f"cell {cell.execution_count}"
        for exercise in exercises.of_chapter(self.chapter):
            if exercise.cell == cell.get("id"):
                return f'{name}, the exercise "{exercise.name}"'
        lines = [line for line in cell.source.splitlines() if line.strip()[:1] not in "%#"]
        return f"{name}, `{lines[0][:80]}`" if lines else name

    def judge(self, report: Path) -> type[HalabError]:
        """Return the error that the end counts as.

        If that is the student's, the chapter's verdicts go to `report`.
        """
        if self.error is NotThere:  # the chapter has not begun
            return NotThere
        theirs = issubclass(self.error, StudentError)
        try:
            if not (theirs or (self.error in DOUBTFUL and self._is_effect())):
                return self.error
            verdicts = self._grade()
        except HalabError as error:
            self.finding = f"the checks have no verdict: {error.one_line}"
            return StudentError if isinstance(error, StudentError) else self.error
        verdicts.keep(report)
        self._name_failing(verdicts)
        return StudentError

    def _is_effect(self) -> bool:
        """True if an answer has caused the error. Raises LabError if the lab has a fault.

        The chapter's later checks fail in any case, so only those of the answers so far count.
        """
        for node in self.lab:
            if node.state in ("paused", "unknown"):
                raise LabError(f"{node.name} is {node.state}")
        if self.lab.settings.capabilities.boots_kernel:  # QEMU outlives a kernel that hangs
            self.lab.each(_await_kernel)
        slow = _is_slow()
        if not slow and (self.error is DeadlinePassed or self._in_an_answer):
            return True
        if slow:
            self.finding = SLOW
            if not _at_rest(self.lab):
                return False
        return bool(self._answered) and self._name_failing(self._grade(*self._answered))

    @property
    def _in_an_answer(self) -> bool:
        cells = {exercise.cell for exercise in exercises.of_chapter(self.chapter)}
        return bool(self._ran) and self._ran[-1].get("id") in cells

    def _grade(self, *only: str) -> Report:
        """Run the chapter's checks. Raises LabError if one of them finds a fault of the lab."""
        with runner.temporary_folder() as folder:
            verdicts = client.grade([self.chapter], folder / "report.json", only=only)
        for check in verdicts.chapter(self.chapter).checks:
            if check.verdict == "error":
                raise LabError(f"{check.id}: {check.message}")
        return verdicts

    def _name_failing(self, verdicts: Report) -> bool:
        """Note the first check of an answer that fails. False if there is none."""
        for check in verdicts.chapter(self.chapter).checks:
            if check.verdict == "failed" and check.id in self._answered:
                self.finding = f"the check {check.id} fails: {check.title}\n{check.message}"
                return True
        return False


def _await_kernel(node: Node) -> None:
    """Raise DeadlinePassed unless a machine shows a sign of life, at the latest after a boot."""
    eventually(
        lambda: node.seen_addresses is not None or node.answers,
        within="boot",
        what=f"the kernel of {node.name} runs",
    )


def _is_slow() -> bool:
    """True if the machine is overloaded, or if somebody has shortened the waits."""
    return machine_load.is_overloaded() or seconds(1) < 1


def _at_rest(lab: Lab) -> bool:
    """True if the cluster has settled already."""
    before = settled.views(lab)
    if before is None:
        return False
    Event().wait(settled.QUIET)
    return settled.views(lab) == before and settled.nothing_follows(lab, before)
