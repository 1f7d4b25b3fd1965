"""How long a student waits for the cells of one chapter, and for its checks. Runs in the lab host.

    halab exec --root -- python -m tests.bench.waiting CHAPTER

The lab is at the start of the chapter, which runs once with our solutions. Each exercise is checked
twice: right before its cell, as if it were blank, and where the student edition checks it. Prints
the times as JSON.
"""

import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from jupyter_client.manager import AsyncKernelManager
from nbformat import NotebookNode
from nbformat.v4 import new_notebook

from halab.core.errors import LabError, StudentError
from halab.course import clusters, exercises
from halab.course.exercises import Exercise
from halab.grading import checked_chapters, client
from halab.grading.report import Chapter
from halabctl.run import chain
from tests.bench.verdict_table import Times, Wait
from tests.exercises.__main__ import edition, execute
from tests.mutants.affected import injects


def stops(
    notebook: NotebookNode, chapter: str
) -> Iterator[tuple[NotebookNode, Exercise | None, bool]]:
    """Yield the cells to run, the exercise to check after them, and whether it is answered then.

    No exercise follows the last cells. An exercise without checks runs like any other cell.
    """
    found = [one for one in exercises.parse_exercises(notebook, chapter) if one.checks]
    blank = {one.cell: one for one in found}
    checked = {f"check-{one.name}": one for one in found}
    cells: list[NotebookNode] = []
    for cell in notebook.cells:
        if one := blank.get(cell.id) or checked.get(cell.id):
            yield new_notebook(cells=cells, metadata=notebook.metadata), one, cell.id in checked
            cells = []
        if cell.id not in checked and cell.cell_type == "code":
            cells.append(cell)
        for one in found:
            if one.after == cell.id and not one.gets_check_cell:  # an incident checks itself
                yield new_notebook(cells=cells, metadata=notebook.metadata), one, True
                cells = []
    yield new_notebook(cells=cells, metadata=notebook.metadata), None, False


def graded(one: Exercise) -> tuple[float, Chapter]:
    """Check an exercise as its cell does. Return the seconds until the verdicts, and these."""
    with TemporaryDirectory() as folder:
        start = time.monotonic()
        report = client.grade([one.chapter], Path(folder, "report.json"), only=one.checks)
        return round(time.monotonic() - start, 2), report.chapter(one.chapter)


def times(chapter: str, kernel: AsyncKernelManager) -> Times:
    """Run a chapter. Raises LabError if a cell fails, or if a solution does not pass."""
    wrong, waits, seconds = {}, [], 0.0
    for cells, one, answered in stops(edition(chapter), chapter):
        start = time.monotonic()
        if cells.cells and (raised := execute(cells, kernel)):
            raise LabError(f"a cell of {chapter} failed: {raised[0]}")
        seconds += time.monotonic() - start
        if one is None:
            break
        spent, verdicts = graded(one)
        if not answered:
            if verdicts.exit_code == StudentError.exit_code:
                wrong[one.name] = spent
        elif verdicts.exit_code:
            raise LabError(f"the solution of {one.name} does not pass:\n{verdicts}")
        else:
            breaks = checked_chapters.breaks_cluster(chapter) and any(
                injects(c.id) for c in verdicts.checks
            )
            wait = Wait(exercise=one.name, breaks=breaks, right=spent, wrong=wrong.get(one.name))
            waits.append(wait)
    return Times(waits=waits, seconds=round(seconds, 1))


if __name__ == "__main__":
    with clusters.act_as_command(), ExitStack() as kernels:
        print(times(sys.argv[1], chain.start_kernel(kernels)).model_dump_json())
