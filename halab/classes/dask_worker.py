"""Prepare a Dask worker for `halab grade`: `dask worker … --preload halab.classes.dask_worker`.

The worker removes labs that an earlier worker left behind, and starts one lab as a test. It ends
with an error if this lab does not start, or if the machine cannot hold one lab for each thread of
the worker. Source: distributed's "Customize initialization".
"""

import asyncio
import os
import subprocess
import sys

from distributed import Worker

from halab.core.command import build_python_command
from halab.core.errors import HalabError, LabError, UsageError
from halabctl.classroom.graders import leftovers
from halabctl.run.other_labs import count_possible_labs


async def dask_setup(worker: Worker) -> None:
    """Prove that this worker can grade; Dask calls this when the worker starts."""
    try:
        await asyncio.to_thread(prove_can_grade, worker.state.nthreads)
    except HalabError as error:
        print(f"halab: {error}", file=sys.stderr, flush=True)
        os._exit(error.exit_code)  # Dask would log an exception, and go on


def prove_can_grade(threads: int) -> None:
    """Start one lab and end it again. Raises UsageError or LabError if this worker cannot grade.

    `threads` is the number of labs that the worker will run side by side.
    """
    if os.geteuid() != 0:
        raise UsageError("the worker is not root, so it cannot start labs", fix="start it as root")
    if threads > count_possible_labs():
        raise UsageError(
            f"this machine cannot hold {threads} labs",
            fix=f"use --nthreads {count_possible_labs()}",
        )
    leftovers.remove()
    env = {**os.environ, "HALAB_NAME": f"grade-proof-{os.getpid()}"}
    try:
        result = subprocess.run(
            build_python_command("halab", "up"), env=env, capture_output=True, text=True
        )
    finally:
        subprocess.run(build_python_command("halab", "down", "--yes"), env=env, capture_output=True)
    if result.returncode:
        last_line = (result.stderr or result.stdout).strip().splitlines()[-1:]
        raise LabError(f"no lab starts here: {''.join(last_line)}", fix="halab doctor")
