"""Fuzz every property test of `tests/unit` with atheris, which is guided by coverage.

    python -m tests.fuzz [--minutes 60] [--seed 1] [TEST]
    python -m tests.fuzz TEST INPUT

The tests share the time equally. Each runs in a process of its own, until an input makes it fail.
`build/fuzz/` keeps that input, and the last command repeats it. A failure gives exit status 1.
"""

import argparse
import os
import re
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from importlib.util import find_spec
from inspect import Signature, signature
from multiprocessing import Process
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest

ROOT = Path(__file__).parents[1]
#: Seconds for one input, and MiB for the process. Most strategies need long inputs, so keep them.
OPTIONS = ("-timeout=10", "-rss_limit_mb=1024", "-reduce_inputs=0", "-keep_seed=1")


class Target:
    """A pytest plugin that passes a property test with its fixtures to `run`."""

    def __init__(self, run: Callable[[Callable[[bytes], object]], object]) -> None:
        self.run = run

    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> bool:
        """Replace the test's call. hypothesis can fuzz only a function without fixtures."""
        function = pyfuncitem.obj
        test = function.hypothesis.inner_test
        fixtures = {name: pyfuncitem.funcargs[name] for name in signature(function).parameters}
        function.hypothesis.inner_test = lambda **drawn: test(**fixtures, **drawn)
        function.__signature__ = Signature()
        self.run(function.hypothesis.fuzz_one_input)
        return True


def property_tests() -> list[str]:
    """The pytest ids of all tests with hypothesis."""
    command = [sys.executable, *"-m pytest tests/unit -m hypothesis --collect-only -q".split()]
    listing = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True)
    return [line for line in listing.stdout.splitlines() if "::" in line]


def fuzz(test: str, seed: int, end: float, folder: Path, failing: Path) -> None:
    """Fuzz a test until `end` on the monotonic clock. atheris then ends this process."""
    import atheris

    log = os.open(folder / "log", os.O_WRONLY | os.O_CREAT)
    os.dup2(log, 1)
    os.dup2(log, 2)
    (folder / "first").write_bytes(Random(seed).randbytes(1000))

    def run(target: Callable[[bytes], object]) -> None:
        def keep_failing(data: bytes) -> None:
            try:
                target(data)
            except BaseException:
                failing.write_bytes(data)
                traceback.print_exc()
                os._exit(1)

        left = max(1, round(end - time.monotonic()))
        options = [f"-seed={seed}", f"-max_total_time={left}", f"-seed_inputs={folder}/first"]
        atheris.Setup(["", *options, f"-exact_artifact_path={failing}", *OPTIONS], keep_failing)
        atheris.Fuzz()

    with atheris.instrument_imports(include=["halab", "halabctl"]):
        pytest.main([test, "-s", f"--basetemp={folder}/pytest"], plugins=[Target(run)])
    sys.exit("the test did not start")


def report(test: str, seed: int, minutes: float) -> bool:
    """Fuzz a test in another process and print the result. Returns whether the test passed."""
    failing = ROOT / "build" / "fuzz" / re.sub(r"\W+", "-", test)
    failing.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(prefix="fuzz-") as name:
        end = time.monotonic() + 60 * minutes
        process = Process(target=fuzz, args=(test, seed, end, Path(name), failing))
        process.start()
        process.join()
        log = Path(name, "log").read_text(errors="replace")
    executions, coverage = (re.findall(r"\n#(\d+)\s.* cov: (\d+)", log) or [(0, 0)])[-1]
    result = "FAILED" if process.exitcode else "passed"
    print(f"{test}: {executions} executions, coverage {coverage}, {result}", flush=True)
    if process.exitcode:
        print(f"{log[-3000:]}\nTo repeat it: python -m tests.fuzz '{test}' {failing}", flush=True)
    return not process.exitcode


def main() -> int:
    """Fuzz the tests, or repeat an input. Returns the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.fuzz")
    parser.add_argument("--minutes", type=float, default=60, help="for all tests together")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("test", nargs="?", help="only this test, by its pytest id")
    parser.add_argument("input", nargs="?", type=Path, help="repeat this input instead")
    options = parser.parse_args()
    if options.input:
        data = options.input.read_bytes()
        repeat = Target(lambda target: target(data))
        return pytest.main([options.test, "--hypothesis-verbosity=verbose"], plugins=[repeat])
    if not find_spec("atheris"):
        parser.exit(2, "atheris is missing. Install it: pip install atheris\n")
    tests = [options.test] if options.test else property_tests()
    results = [report(test, options.seed, options.minutes / len(tests)) for test in tests]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
