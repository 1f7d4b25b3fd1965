"""Run the real checker in a fork of a server that has already imported its modules.

Each run still has a process of its own, with the checker's arguments and variables.
"""

import multiprocessing
import os
import sys
from tempfile import NamedTemporaryFile

from halabctl.checker import checker, runner

CONTEXT = multiprocessing.get_context("forkserver")
CONTEXT.set_forkserver_preload(["halabctl.checker.evidence", *checker.PRELOADED])
START_CHECKER = runner.run_pytest


def run_checker(argv, limit, *, verbose):
    """Replace `runner.run_pytest`: return the checker's exit status and its output."""
    if verbose:  # a fork has the server's stdout, and not the test's
        return START_CHECKER(argv, limit, verbose=verbose)
    with NamedTemporaryFile("r", errors="replace") as output:
        process = CONTEXT.Process(
            target=_check, args=(argv, runner._build_environment(), output.name)
        )
        process.start()
        try:
            process.join(limit)
            assert process.exitcode is not None, f"the checker still runs after {limit} s"
        finally:
            process.kill()
        return process.exitcode, output.read()


def _check(argv, environment, output):
    os.chdir("/")
    os.environ.clear()
    os.environ.update(environment)
    descriptor = os.open(output, os.O_WRONLY)
    os.dup2(descriptor, 1)
    os.dup2(descriptor, 2)
    sys.dont_write_bytecode = True
    sys.argv = argv[argv.index(checker.__file__) :]
    sys.exit(checker.main())
