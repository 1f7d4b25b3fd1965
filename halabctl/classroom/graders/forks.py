"""Run a module of halab as a program, in a fork of this process.

A new Python would spend a second on its imports, and a grading runs three commands for each
chapter. A fork has this process's memory, with the held-back checks, so it must never run on the
student's side. The caller must have no other thread.
"""

import multiprocessing
import os
import runpy
import select
import signal
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from multiprocessing.process import BaseProcess
from typing import IO

from halab.core.command import build_python_command
from halab.core.errors import HalabError, LabError
from halab.core.process import pidfd_open
from halab.host.lab_host import Host
from halabctl.root_side.isolation import libc

#: What the commands of a grading import.
PRELOADED = ("halabctl.cli.main", "halabctl.cli.run_command", "halabctl.cli.run_folder")
#: The seconds in which a program must end after SIGTERM.
END_SECONDS = 60


def preload() -> None:
    """Import now what each fork would otherwise import for itself."""
    for name in PRELOADED:
        import_module(name)


def start(
    module: str,
    argv: Sequence[str],
    env: Mapping[str, str],
    stdout: IO,
    stderr: IO,
    steps: Sequence[Callable[[], None]] = (),
) -> BaseProcess:
    """Start a module with an empty stdin. The fork first calls each of the `steps`."""

    def prepare_and_run() -> None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(stdout.fileno(), 1)
        os.dup2(stderr.fileno(), 2)
        os.environ.clear()
        os.environ.update(env)
        try:
            for step in steps:
                step()
            _run_as_program(module, argv)
        except HalabError as error:
            print(error.one_line, file=sys.stderr)
            sys.exit(LabError.exit_code)
        except Exception:  # Python's own status 1 would blame the student
            traceback.print_exc()
            sys.exit(LabError.exit_code)

    process = multiprocessing.get_context("fork").Process(target=prepare_and_run)
    process.start()
    return process


def _run_as_program(module: str, argv: Sequence[str]) -> None:
    """Run a module as `python -m` does."""
    sys.argv, sys.orig_argv = [module, *argv], build_python_command(module, *argv)
    runpy.run_module(module, run_name="__main__", alter_sys=True)


def enter_machine_side(host: Host) -> None:
    """Go on in a child, as root in the lab host. This process waits, and ends as the child does.

    Only a child gets a process id in there (setns(2)). Raises HostDown.
    """
    host.join_as_root()
    if child := os.fork():
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        os._exit(status if status >= 0 else 128 - status)
    libc.end_with_parent()


def wait(process: BaseProcess, seconds: float) -> None:
    """Wait until a fork has ended, but at most so long.

    `join` would watch a pipe, and forget its timeout once the program closes that.
    """
    if process.pid and process.is_alive():
        with open(pidfd_open(process.pid), "rb") as ending:
            select.select([ending], [], [], seconds)


def end(process: BaseProcess) -> None:
    """End a fork if it still runs."""
    process.terminate()
    wait(process, END_SECONDS)
    process.kill()  # a notebook may have stopped what it waits for (signal(7))
    process.join()
