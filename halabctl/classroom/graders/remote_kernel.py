"""Send cells to a kernel on the student's side of a grading's lab (`halabctl.run.cell_runner`)."""

import json
import os
import select
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from halab.core.command import build_python_command
from halab.core.errors import StudentError
from halabctl.classroom.graders.grading_lab import GradingLab
from halabctl.run.outcomes import CELL_SUCCEEDED


class RemoteKernel:
    """A running kernel, whose cells may take `seconds_left` together."""

    def __init__(self, process: subprocess.Popen[bytes], seconds_left: float) -> None:
        self.process, self.seconds_left = process, seconds_left

    def run_cell(self, source: str) -> bool:
        """Run a cell, and return whether it ended without an error. Its output stays in the lab.

        Raises StudentError when the time is over, or when the kernel has died.
        """
        assert self.process.stdin and self.process.stdout
        began = time.monotonic()
        with suppress(BrokenPipeError):  # then no answer comes either
            self.process.stdin.write(json.dumps(source).encode() + b"\n")
            self.process.stdin.flush()
        if not select.select([self.process.stdout], [], [], max(self.seconds_left, 0))[0]:
            raise StudentError("the notebook ran out of time")
        self.seconds_left -= time.monotonic() - began
        answer = os.read(self.process.stdout.fileno(), 1)
        if not answer:
            raise StudentError("a cell ended the kernel")
        return answer == CELL_SUCCEEDED


@contextmanager
def start_kernel(lab: GradingLab, seconds: float) -> Iterator[RemoteKernel]:
    """Give a kernel in a confined lab, which ends with the block. Raises HostDown."""
    process = subprocess.Popen(
        lab.host.build_command_inside(*build_python_command("halabctl.run.cell_runner")),
        env=lab.env,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        preexec_fn=lab.join_limits,
        start_new_session=True,
    )
    try:
        yield RemoteKernel(process, seconds)
        with suppress(subprocess.TimeoutExpired):
            process.communicate(timeout=60)  # it shuts its kernel down, and frees the lab
    finally:
        _end_process(process)


def _end_process(process: subprocess.Popen) -> None:
    """End a process if it still runs."""
    process.terminate()
    try:
        process.wait(60)
    except subprocess.TimeoutExpired:  # a notebook may have stopped it (signal(7))
        process.kill()
        process.wait()
