"""Leave an exercise blank, and then fill it in. Runs in the lab host.

    halab exec --root -- python -m tests.exercises NAME…

1. For each exercise, the lab goes back to the start of the chapter. The chapter runs with this one
   cell blank, up to the cell where the exercise is checked. Cells after the blank one may raise
   errors, as they do for a student. One of the checks that the exercise names must fail (but see
   `NOTICED_AS`), and only those in `GUARDS` may pass.
2. The cell is filled in and runs twice, like the second try of a student. The checks must pass,
   even if the tool refuses the repeat.

A practice has no checks. Blank, it must raise no error. Filled in, it must reach its goal, and the
chapter must still earn full points after a second try.

Exit status: 1 when an exercise does not behave like this.
"""

import argparse
import os
import sys
import tempfile
from contextlib import ExitStack
from copy import deepcopy
from pathlib import Path
from unittest.mock import patch

import nbformat
from jupyter_client.manager import AsyncKernelManager
from nbclient import NotebookClient
from rich.console import Console

from halab.core.timeouts import seconds
from halab.course import chapters, clusters, exercises
from halab.course.exercises import Exercise
from halab.desk import _repeats
from halab.lab.lab import Lab, get_current_lab
from halabctl.checker import runner
from halabctl.editions import student_edition
from halabctl.run import chain, reset
from tests.journeys.kernel import reached_goal

#: Factor for the timeouts of the checks. A blank exercise stays blank, so half the time is enough.
TIMEOUT_FACTOR = 0.5
#: Exercise -> its checks that a blank cell passes. They find what a wrong answer breaks.
GUARDS: dict[str, set[str]] = {
    "consensus": {"same_configuration"},
    "key": {"same_configuration"},
    "colocation": {"runs_with_the_address"},
    "uplink": {"ping"},
    "by-hand": {"healthy"},
    "switchover": {"roles", "address", "streaming"},
    "stay-out": {"healthy"},
    "alone": {"waits"},
}
#: Exercise -> the verdict that notices its blank cell, where that is not `failed`.
NOTICED_AS = {
    "by-hand": "warning",  # a check without points only warns
    "switchover": "warning",
    "link-alarm": "warning",
    "cold-start": "skipped",  # pacemaker runs nowhere, so the checks see nothing
}
screen = Console(highlight=False, soft_wrap=True, emoji=False)


def edition(chapter: str) -> nbformat.NotebookNode:
    """Return the student edition of a chapter, with all solutions filled in."""
    notebook = nbformat.read(chapters.path(chapter), as_version=4)
    return student_edition.add_check_cells(notebook, chapter)


def execute(notebook: nbformat.NotebookNode, kernel: AsyncKernelManager) -> list[str]:
    """Run all cells, also those after an error. Returns `cell: error` for each cell that raised."""
    client = NotebookClient(
        notebook,
        km=kernel,
        timeout=int(seconds(chain.CHECKS_DEADLINE)),
        interrupt_on_timeout=True,
        allow_errors=True,
    )
    client.execute()
    assert client.kc
    client.kc.stop_channels()  # nbclient leaves 12 files open for a kernel that is not its own
    errors = []
    for cell in notebook.cells:
        for output in cell.get("outputs", []):
            if output.output_type == "error":
                errors.append(f"{cell.id}: {output.ename}: {output.evalue}")
    return errors


def _without_checks(cells: list[nbformat.NotebookNode]) -> list[nbformat.NotebookNode]:
    """Leave out the cells that check an exercise."""
    return [cell for cell in cells if not cell.id.startswith("check-")]


def blank(one: Exercise) -> nbformat.NotebookNode:
    """Return the exercise's chapter with its cell blank, up to the cell where it is checked."""
    notebook = edition(one.chapter)
    empty = {cell.id: cell.source for cell in student_edition.remove_solutions(notebook).cells}
    for cell in notebook.cells:
        if cell.id == one.cell:
            cell.source = empty[one.cell]
    ids = [cell.id for cell in notebook.cells]
    notebook.cells = _without_checks(notebook.cells[: ids.index(one.after) + 1])
    return notebook


def filled_in(one: Exercise) -> nbformat.NotebookNode:
    """Return the complete cell, twice, and those after it up to the cell where it is checked."""
    notebook = edition(one.chapter)
    ids = [cell.id for cell in notebook.cells]
    cells = notebook.cells[ids.index(one.cell) : ids.index(one.after) + 1]
    first_time = deepcopy(cells[0])
    first_time.id += "-first"
    notebook.cells = [first_time, *_without_checks(cells)]
    return notebook


def verdicts(one: Exercise) -> dict[str, str]:
    """Run the exercise's checks now. Returns id -> verdict."""
    scale = float(os.environ.get("HALAB_TIMEOUT_SCALE", "1")) * TIMEOUT_FACTOR
    with (
        tempfile.TemporaryDirectory() as folder,
        patch.dict(os.environ, HALAB_TIMEOUT_SCALE=str(scale)),
    ):
        report = runner.run([one.chapter], Path(folder) / "report.json", only=one.checks)
    return {check.id: check.verdict for check in report.chapter(one.chapter).checks}


def try_exercise(lab: Lab, one: Exercise) -> list[str]:
    """Run an exercise blank and then filled in, on the lab at the start of its chapter.

    Returns what is wrong, one line each.
    """
    reset.reset_to(lab, one.chapter, lambda text: None)
    lab.settings.paths.predictions.unlink(missing_ok=True)  # a right one outlasts a reset
    if one.kind == "practice":
        return try_practice(one)
    with ExitStack() as kernels:
        kernel = chain.start_kernel(kernels)
        raised = execute(blank(one), kernel)
        when_blank = verdicts(one)
        raised_again = execute(filled_in(one), kernel)
        when_filled_in = verdicts(one)

    found = []
    if not one.optional and not any(text.startswith(f"{one.cell}:") for text in raised):
        found.append(f"the blank cell {one.cell} raised no error")
    if NOTICED_AS.get(one.name, "failed") not in when_blank.values():
        found.append(f"no check failed: {when_blank}")
    for check in one.checks:
        if when_blank[check] == "passed" and check.split("/")[-1] not in GUARDS.get(one.name, ()):
            found.append(f"{check} passed although the exercise is blank")
        if when_filled_in[check] != "passed":
            found.append(f"{check} is {when_filled_in[check]} at the second try: {raised_again}")
    return found


def try_practice(one: Exercise) -> list[str]:
    """Run the whole chapter, with this practice blank and then twice. Returns what is wrong."""
    tries, rest = filled_in(one), student_edition.read(one.chapter)
    rest.cells = rest.cells[[cell.id for cell in rest.cells].index(one.after) + 1 :]
    with ExitStack() as kernels:
        kernel = chain.start_kernel(kernels)
        found = execute(blank(one), kernel)
        found += [text for text in execute(tries, kernel) if _repeats.REPEAT_ADVICE not in text]
        found += execute(rest, kernel)  # its last cell fails without full points
    shown = [output.get("data", {}).get("text/plain", "") for output in tries.cells[0].outputs]
    if not reached_goal("\n".join(shown)):
        found.append(f"the solution did not reach its goal: {shown}")
    return found


def report(what: str, found: list[str]) -> bool:
    """Print whether something is as it should be. Returns whether it is."""
    screen.print(f"{'WRONG' if found else 'ok   '} {what}", markup=False)
    for line in found:
        screen.print(f"      {line}", markup=False)
    return not found


def main() -> int:
    """Try the exercises that the command line asks for. Returns the exit status."""
    parser = argparse.ArgumentParser()
    # A cell that only copies and reloads a file is tried with the exercise that edits the file.
    known = [one for one in exercises.read_all().values() if one.checks or one.kind == "practice"]
    parser.add_argument("names", nargs="+", choices=[one.name for one in known])
    names = parser.parse_args().names
    lab, good = get_current_lab(), True
    for name in names:
        one = exercises.find(name)
        found = try_exercise(lab, one)
        good &= report(f"{one.chapter}, {name} left blank, then filled in", found)
    return 0 if good else 1


if __name__ == "__main__":
    with clusters.act_as_command():  # or each reset would keep a copy
        sys.exit(main())
