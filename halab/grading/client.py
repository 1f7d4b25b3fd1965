"""Ask for verdicts from a notebook.

On the student's side of a lab host, the lab's broker has the checks run on the machine's side
(`halabctl.checker.service`). The file that a notebook keeps is a copy, and no grade.
"""

from collections.abc import Iterable
from pathlib import Path

from halab.grading.report import Report
from halab.host import student_side
from halab.host.broker import Client, read_answer
from halab.lab.lab import get_current_lab
lazy from halabctl.checker import runner


def grade(names: list[str], path: Path, *, only: Iterable[str] = ()) -> Report:
    """Run the checks of these chapters, or `only` these checks and those that they need.

    Keeps the verdicts at `path`, and returns the report there. Raises as `runner.run` does, and
    HostDown when the lab ends meanwhile.
    """
    if not student_side.is_here():
        # Without a student's side, the notebook has the checker's rights, and starts it itself.
        return runner.run(names, path, only=only)
    broker = Client(get_current_lab().settings.paths.broker)
    with (
        broker.talk("check", chapters=names, only=list(only)) as link,
        link.makefile("rb") as answers,
    ):
        verdicts = read_answer(answers, "check")
    report = Report.model_validate(verdicts)
    report.is_copy = True
    return report.keep(path)
