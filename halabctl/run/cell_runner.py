"""Run cells in one kernel as they arrive on standard input, and keep no trace of them.

    python -m halabctl.run.cell_runner

Each line of the input is the text of a cell, as a JSON string. When that cell has ended, the
program writes a byte that says how. It ends with its input, or when the kernel dies.
The second pass of a grading starts it on the student's side, so that no file has our solutions.
"""

import json
import os
import sys
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from nbclient import NotebookClient
from nbformat.v4 import new_code_cell, new_notebook

from halab.course import clusters
from halab.drills import lab_lock
from halab.lab.lab import get_current_lab
from halabctl.run import chain
from halabctl.run.outcomes import CELL_FAILED, CELL_SUCCEEDED


def start_client(stack: ExitStack) -> NotebookClient:
    """Start a kernel as `halab run` does for a hand-in. It ends when `stack` is closed."""
    stack.enter_context(lab_lock.lock_lab(get_current_lab(), "a second pass", reentrant=False))
    stack.enter_context(clusters.act_as_command())
    folder = stack.enter_context(TemporaryDirectory())
    stack.enter_context(chain.send_verdicts_to(Path(folder, "report.json")))
    client = NotebookClient(
        new_notebook(),
        km=chain.start_kernel(stack, imports=chain.FOR_A_RESET),
        allow_errors=True,
        interrupt_on_timeout=True,
        timeout_func=chain.get_deadline,
    )
    stack.enter_context(client.setup_kernel())
    return client


def run_cell(client: NotebookClient, source: str) -> bool:
    """Run a cell, and return whether it ended without an error. Raises DeadKernelError."""
    cell = new_code_cell(source)
    client.nb.cells = [cell]
    client.execute_cell(cell, 0, store_history=False)  # IPython keeps its history in a file
    return all(output.output_type != "error" for output in cell.outputs)


def main() -> None:
    """Run each cell of the input, and answer with how it ended."""
    answers = os.dup(sys.stdout.fileno())  # the kernel inherits stdout, but not this copy
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    with ExitStack() as stack:
        client = start_client(stack)
        for line in sys.stdin:
            has_succeeded = run_cell(client, json.loads(line))
            os.write(answers, CELL_SUCCEEDED if has_succeeded else CELL_FAILED)


if __name__ == "__main__":
    main()
