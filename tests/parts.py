"""`make test-all`: the tests that `make test` leaves out, in parts that are short enough for CI.

python -m tests.parts            `lengthy`, and all parts but those of tests/install
python -m tests.parts NAME       this part
python -m tests.parts --sample   the part that the last commit chooses (`tests.sampling`)
python -m tests.parts lengthy    what CI always adds to `make test`
python -m tests.parts slow       the slow tests on containers
"""

import argparse
import subprocess
import sys
from pathlib import Path

from tests.sampling import sample

TESTS = Path(__file__).parent
PYTEST = [sys.executable, "-m", "pytest", "--durations=20"]
#: These compare the machine before and after a lab, so nothing may run beside them.
MACHINE = ["live/test_machine.py", "live/test_soak.py"]
#: Three labs are as many as two cores carry.
ALONE = [*MACHINE, "live/test_branches.py"]
#: Two modules of a part run side by side. The longest ones come first.
NAMED = {
    "chapters": ["live/test_nbval.py", "live/test_nbgrader.py", "live/test_plain_tools.py"],
    "lessons": ["live/test_real_servers.py", "live/test_own_chapter.py", "live/test_placement.py"],
    "incidents": ["live/test_incidents.py"],
    "term": ["live/test_term.py", "live/test_replay.py"],
    "grades": ["live/test_journey.py", "live/test_class.py"],
    "faults": ["live/test_faults.py", "live/test_fencing.py", "live/test_packet_filter.py"],
    "drills": ["live/test_own_service.py", "live/test_killed_drills.py"],
    "audit": ["live/test_audit_on_lab.py", "live/test_audit.py"],
    "kept": ["live/test_resume.py", "live/test_released.py"],
    "branches": ["live/test_branches.py"],
    "machine": MACHINE,
    "readme": ["install/test_readme.py"],
    "container": ["install/test_container.py"],
}


def modules(folder: str) -> list[str]:
    return sorted(f"{folder}/{path.name}" for path in (TESTS / folder).glob("test_*.py"))


def parts() -> dict[str, list[str]]:
    """Name of a part -> its modules. A new module belongs to `browser` or `labs` by itself."""
    named = {module for part in NAMED.values() for module in part}
    others = [module for module in modules("live") + modules("install") if module not in named]
    return NAMED | {"browser": modules("browser"), "labs": others}


def run(names: list[str]) -> int:
    """Run these modules, without the tests marked `quick`. Returns pytest's worst exit status."""
    pytest = [*PYTEST, "-m", "not quick"]
    side_by_side = ["--numprocesses=2", "--dist=loadfile", "--no-loadscope-reorder"]
    status = 0
    for alone, options in ((True, []), (False, side_by_side)):
        paths = [str(TESTS / name) for name in names if (name in ALONE) == alone]
        if paths:
            status = max(status, subprocess.run([*pytest, *options, *paths]).returncode)
    return status


def lengthy() -> int:
    """Run the lengthy tests without a lab, and the quick ones on labs that `make test` has not."""
    unit = subprocess.run([*PYTEST, "--numprocesses=2", "--dist=worksteal", "-m", "lengthy"])
    options = ["--verbose", "--numprocesses=2", "--dist=loadfile", "-m", "quick"]
    paths = ["--ignore=tests/live/test_own_answers.py", "tests/live", "tests/browser"]
    labs = subprocess.run([sys.executable, "-m", "tests.as_root", *PYTEST, *options, *paths])
    return max(unit.returncode, labs.returncode)


def slow() -> int:
    """Run the slow tests on containers, except those of `make real-servers`."""
    command = [*PYTEST, "-m", "slow", "--ignore-glob=*/test_real_*.py", "tests/live"]
    return subprocess.run(command).returncode


def main() -> int:
    known = parts()
    parser = argparse.ArgumentParser(prog="python -m tests.parts")
    parser.add_argument("part", nargs="?", choices=[*known, "lengthy", "slow"])
    parser.add_argument("--sample", action="store_true")
    asked = parser.parse_args()
    if asked.part == "lengthy":
        return lengthy()
    if asked.part == "slow":
        return slow()
    if not asked.part and not asked.sample:
        every = [module for part in known.values() for module in part]
        return max(lengthy(), run([one for one in every if not one.startswith("install/")]))
    name = asked.part or sample(list(known), 1)[0]
    print(f"part {name}; `make test-all PART={name}` repeats it", flush=True)
    return run(known[name])


if __name__ == "__main__":
    sys.exit(main())
