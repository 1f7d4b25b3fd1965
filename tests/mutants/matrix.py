"""`make mutants`: try all mutants on several labs side by side.

    python -m tests.mutants.matrix [--stage 05…] [--labs N] [--again]

Each good result is kept at once (`tests.sweep`), so a call goes on where the last one ended.
The labs take the next mutant from one queue. Their names begin with HALAB_NAME, or `mutants`.

Exit status: 1 when the checks did not notice a mutant as declared, when no mutant turns some check
red, or when a mutant turns none red and is not declared as an alternative; 3 when a lab failed.
"""

import argparse
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from queue import Empty, Queue

from halab.core.settings import load
from halab.course import chapters
from tests import listing
from tests.mutants import ALTERNATIVES, MUTANTS, at_stage, stages
from tests.sampling import ON_CONTAINERS
from tests.sweep import Sweep
from tools import inputs

#: How often the healthy cluster is graded. No check may change its verdict.
HEALTHY = 3
#: Stage -> the same in a sweep. The checks of later chapters inject faults, and take minutes.
IN_A_SWEEP = {"05": 20}
#: How `halab exec` ends after Ctrl-C: with an exit status, or by the signal itself.
INTERRUPTED = (130, -signal.SIGINT)
#: Stage -> what is left to try: names of mutants, and `healthy-STAGE`.
Work = dict[str, Queue[str]]


def _halab_on(lab: str) -> Callable[..., int]:
    """Return a function that runs a halab command on the lab of this name: its exit status."""
    env = {**os.environ, "HALAB_NAME": lab}

    def halab(*argv: str) -> int:
        command = [sys.executable, "-m", "halab", *argv]
        return subprocess.run(command, env=env, check=False).returncode

    return halab


def try_on_lab(lab: str, work: Work, good: Callable[[str], None], sweep: bool = False) -> int:
    """Bring a lab to the end of each stage, and try mutants until none is left.

    Calls `good` with the name of each mutant that was noticed as declared. Returns the worst exit
    status. A lab that is no longer healthy is replaced by a new one; when its chapters fail, this
    function leaves the rest to other labs. The lab is taken down at the end.
    """
    halab = _halab_on(lab)
    worst = 0
    try:
        for stage, names in work.items():
            ready = False
            times = IN_A_SWEEP.get(stage, HEALTHY) if sweep else HEALTHY
            while not names.empty():
                if not ready:
                    halab("down", "--yes")  # an earlier call may have left a lab
                    # The chapter itself runs whole, because some checks grade its drills.
                    code = halab("reset", stage) or halab("run", "--from", stage, "--to", stage)
                    if code:
                        return code
                    ready = True
                try:
                    name = names.get_nowait()
                except Empty:  # another lab was faster
                    break
                what = [name] if name in MUTANTS else ["--healthy", str(times)]
                command = [sys.executable, "-m", "tests.mutants", "--stage", stage]
                code = halab("exec", "--root", "--", *command, *what)
                worst = max(worst, code)
                if code == 0:
                    good(name)
                elif code in INTERRUPTED:
                    return code
                elif code != 1:  # also after a signal, which may have left the mistake in place
                    ready = False
        return worst
    finally:
        halab("down", "--yes")


def without_mutant(checks: list[str]) -> list[str]:
    """Return the checks that no mutant turns red."""
    red: set[str] = set()
    for one in MUTANTS.values():
        red |= one.fails | one.warns
    return [check for check in checks if check not in red]


def without_effect() -> list[str]:
    """Return the mutants that turn no check red and are not declared as alternatives."""
    names = []
    for name, one in MUTANTS.items():
        if not one.expected and name not in ALTERNATIVES:
            names.append(name)
    return names


def arguments() -> argparse.Namespace:
    """Parse the command line."""
    parser = argparse.ArgumentParser()
    parser.add_argument(
        "--stage",
        nargs="+",
        choices=stages(),
        default=[stage for stage in stages() if chapters.resolve_name(stage) in ON_CONTAINERS],
        help="only the mutants of these stages; by default, of all that run on containers",
    )
    parser.add_argument(
        "--labs", type=int, default=2, help="labs side by side; each needs about half a core"
    )
    parser.add_argument("--again", action="store_true", help="begin a sweep: repeat everything")
    return parser.parse_args()


def main() -> int:
    """Try what has no result yet. Returns the exit status."""
    asked = arguments()
    kept, commit = Sweep(f"mutant {load().release}"), inputs.commit()
    wanted = {stage: [f"healthy-{stage}", *at_stage(stage)] for stage in asked.stage}
    everything = [name for names in wanted.values() for name in names]
    if asked.again:
        kept.forget(everything)
    work: Work = {}
    for stage, found in wanted.items():
        names = kept.left(found)
        print(f"end of chapter {stage}: {len(names)} of {len(found)} to try", flush=True)
        work[stage] = Queue()
        for name in names:
            work[stage].put(name)
    most = max(names.qsize() for names in work.values())
    if not most:
        print("all have passed before; --again (make mutants AGAIN=1) repeats them")
        return 0

    labs = [
        f"{os.environ.get('HALAB_NAME', 'mutants')}{number + 1}"
        for number in range(min(asked.labs, most))
    ]
    one_lab = partial(
        try_on_lab, work=work, sweep=asked.again, good=lambda name: kept.save(name, commit)
    )
    with ThreadPoolExecutor(len(labs)) as pool:
        worst = max(pool.map(one_lab, labs))

    checks = listing.ids()
    problems = [f"no mutant turns {check} red" for check in without_mutant(checks)]
    problems += [f"the mutant {name} turns no check red" for name in without_effect()]
    problems += [f"no good result yet: {name}" for name in kept.left(everything)]
    print(*problems, sep="\n")
    return max(worst, bool(problems))


if __name__ == "__main__":
    sys.exit(main())
