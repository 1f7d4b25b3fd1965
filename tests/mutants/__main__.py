"""Try mutants on one lab, which is at the end of their chapter. Runs in the lab host.

    halab exec --root -- python -m tests.mutants NAME… [--whole]
    halab exec --root -- python -m tests.mutants --healthy N [--stage 05]

For each mutant, this program makes the mistake, runs the checks that it can affect
(`tests.mutants.affected`), compares the verdicts and the `shows=` words with what is declared,
undoes the mistake, and demands that the checks that noticed it pass again. `--healthy` tries no
mutant: it demands that all checks of the stage pass N times.

Exit status: 1 when the checks did not notice a mutant as declared; 3 when the lab is not healthy,
before a mutant or after it. `make mutants` tries all (`tests.mutants.matrix`).
"""

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from rich.console import Console

from halab.core.errors import HalabError
from halab.course.prerequisites import count_finished_chapters
from halab.grading.finding import DEFECT
from halab.grading.report import Check, Report
from halab.lab.lab import Lab, get_current_lab
from halabctl.checker import runner
from tests.mutants import FIRST, MUTANTS, Mutant, affected, graded_at, stages

#: Stage -> the factor for all timeouts while a mutant is graded. What is broken stays broken, so
#: half of a grader's timeouts is enough. The faults that checks inject themselves need all of it.
TIMEOUT_FACTOR = dict.fromkeys(stages(), 1.0) | {FIRST: 0.5}
screen = Console(highlight=False, soft_wrap=True, emoji=False)


@contextmanager
def _timeouts_scaled(factor: float) -> Iterator[None]:
    """Multiply HALAB_TIMEOUT_SCALE by a factor for a while."""
    before = os.environ.get("HALAB_TIMEOUT_SCALE", "1")
    os.environ["HALAB_TIMEOUT_SCALE"] = str(float(before) * factor)
    yield
    os.environ["HALAB_TIMEOUT_SCALE"] = before


def graded(lab: Lab, stage: str, factor: float = 1, only: Iterable[str] = ()) -> Report:
    """Run the checks of a stage, as if for the first time, with all timeouts times `factor`.

    `only`: run these checks and those that they need. Each chapter has the verdicts that it would
    have alone: a mutant declares every check that fails.
    """
    lab.settings.paths.attempts.unlink(missing_ok=True)
    with tempfile.TemporaryDirectory() as folder, _timeouts_scaled(factor):
        report = Path(folder) / "report.json"
        return runner.run(graded_at(stage), report, only=only, separately=True)


def all_checks(report: Report) -> list[Check]:
    """Return a report's checks, of all chapters."""
    return [check for chapter in report.chapters for check in chapter.checks]


def other_than_passed(report: Report) -> dict[str, str]:
    """Return check -> verdict, for every check that did not pass."""
    return {c.id: c.verdict for c in all_checks(report) if c.verdict != "passed"}


def differences(one: Mutant, report: Report) -> list[str]:
    """Compare a report with a mutant's declaration. Returns one line per difference."""
    seen, declared = other_than_passed(report), one.expected
    found = [f"{one.id}: {one.message}" for one in all_checks(report) if DEFECT in one.message]
    if one.shows not in str(report):
        found.append(f"no verdict shows: {one.shows}")
    for name in sorted({*seen, *declared}):
        now, wanted = seen.get(name, "passed"), declared.get(name, "passed")
        if now != wanted:
            found.append(f"{name}: {now}, declared {wanted}")
    if found:
        for check in all_checks(report):
            if check.id in seen and seen[check.id] != declared.get(check.id):
                found.append(f"{check.id}: {check.message}")
    return found


def try_mutant(lab: Lab, one: Mutant, checks: list[str]) -> tuple[list[str], bool]:
    """Make a mistake, run these checks, undo it and run them again.

    Returns what is wrong, one line each, and whether the lab is healthy afterwards. Only checks
    that the mistake had turned red or skipped run again, and of the skipped ones only those that
    inject no fault. If there are none, all quick checks of the stage run.
    """
    quick = set(affected.quick(one.stage))
    again: set[str] = set()
    found: list[str] = []
    mistake = one.apply(lab)
    try:
        try:
            next(mistake)
            # Beside other labs, the evidence needs more than its two seconds.
            report = graded(lab, one.stage, 2 if one.shows else TIMEOUT_FACTOR[one.stage], checks)
            found = differences(one, report)
            for name, verdict in other_than_passed(report).items():
                if verdict != "skipped" or name in quick:
                    again.add(name)
        except HalabError as error:
            found = [f"the mutant could not be tried: {error}"]
        finally:
            next(mistake, None)
        after = graded(lab, one.stage, only=sorted(again or quick))
    except Exception as error:  # also a fault in the mutant, which may have left its mistake
        return [*found, f"the mistake could not be undone: {error!r}"], False
    left = [check for check in all_checks(after) if check.verdict != "passed"]
    found += [f"{check.id}: {check.verdict} after undoing: {check.message}" for check in left]
    return found, not left


def arguments() -> argparse.ArgumentParser:
    """Return the parser of the command line."""
    parser = argparse.ArgumentParser()
    parser.add_argument("names", nargs="*", choices=[[], *MUTANTS])
    parser.add_argument(
        "--stage",
        choices=stages(),
        help="the chapter at whose end the lab is (default: the lab's own state decides)",
    )
    parser.add_argument(
        "--healthy", type=int, default=0, help="only grade the healthy cluster, this many times"
    )
    parser.add_argument(
        "--whole",
        action="store_true",
        help="run all checks of the stage, also those that the mutant cannot affect",
    )
    return parser


def main() -> int:
    """Try the mutants that the command line asks for. Returns the exit status."""
    parser = arguments()
    asked = parser.parse_args()
    if not asked.names and not asked.healthy:
        parser.error("name a mutant, or use --healthy; `make mutants` tries all")
    lab = get_current_lab()
    asked_stages = {MUTANTS[name].stage for name in asked.names}
    if asked.stage:
        asked_stages.add(asked.stage)
    if len(asked_stages) > 1:
        parser.error(f"one stage at a time, not {' and '.join(sorted(asked_stages))}")
    if asked_stages:
        (stage,) = asked_stages
    else:
        stage = min(max(f"{count_finished_chapters(lab):02d}", FIRST), stages()[-1])

    for _ in range(asked.healthy):
        not_passed = other_than_passed(graded(lab, stage))
        if not_passed:
            screen.print(f"the lab is not healthy: {not_passed}", markup=False)
            return 3
    status = 0
    for name in asked.names:
        one, start = MUTANTS[name], time.monotonic()
        checks = affected.at_stage(stage) if asked.whole else affected.checks_for(one)
        found, healthy = try_mutant(lab, one, checks)
        word = "WRONG" if found else "ok   "
        spent = time.monotonic() - start
        screen.print(f"{word} {name} ({spent:.0f} s): {one.mistake}", markup=False)
        for line in found:
            screen.print(f"      {line}", markup=False)
        if not healthy:
            screen.print("the lab is not healthy", markup=False)
            return 3
        status = 1 if found else status
    return status


if __name__ == "__main__":
    sys.exit(main())
