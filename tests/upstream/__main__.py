"""`make upstream`: run the cluster tests of crmsh and pacemaker on a lab. Runs in the lab host.

    halab exec --root -- python -m tests.upstream [NAME…] [--record]

The lab is at the end of chapter 07. After the tests, the checks of chapters 06 and 07 must pass; if
NAMEs were given, only those of chapter 07 that inject no fault.
`--record` writes `RESULT.md`.

Exit status: 1 when a test ended differently than expected, or a check did not pass.
"""

import argparse
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from datetime import date
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from rich.console import Console

from halab.core.errors import HalabError
from halab.lab.lab import Lab, current
from halabctl.checker import runner
from tests.mutants import affected
from tests.upstream import crash_test, cts
from tools import inputs

RESULT = Path(__file__).with_name("RESULT.md")
#: Every test: those of crmsh by the names of their faults, then those of pacemaker.
TESTS = (*crash_test.FAULTS, *cts.TESTS)


class Row(NamedTuple):
    """The result of a test: what is wrong, or an empty text, and the last words of the test."""

    name: str
    wrong: str
    spent: str
    said: str


screen = Console(highlight=False, soft_wrap=True, emoji=False)


def crash_tests(lab: Lab, names: list[str]) -> Iterator[Row]:
    """Inject these faults of crash_test, one after the other."""
    for name in names:
        start = time.monotonic()
        try:
            wrong, said = crash_test.run(lab, name)
        except HalabError as error:
            wrong, said = str(error).splitlines()[0], ""
        yield Row(name, wrong, f"{time.monotonic() - start:.0f} s", said)


def cluster_tests(lab: Lab, names: list[str]) -> Iterator[Row]:
    """Run these tests of pacemaker, in one session of cts-lab. They are not timed one by one."""
    if names:
        found = cts.run(lab, names)
        for name in names:
            yield Row(name, found[name], "not timed", "")


def lost_points(only: Iterable[str]) -> list[str]:
    """Grade the lab with these checks, or with all of chapters 06 and 07 if there are none.

    Returns the checks that did not pass.
    """
    chapters = [name for name in runner.chapters() if name[:2] in ("06", "07")]
    with tempfile.TemporaryDirectory() as folder:
        report = runner.run(chapters, Path(folder) / "report.json", only=only)
    checks = [check for chapter in report.chapters for check in chapter.checks]
    return [f"{check.id}: {check.verdict}" for check in checks if check.verdict != "passed"]


def main() -> int:
    """Run the tests that the command line names. Returns the exit status."""
    parser = argparse.ArgumentParser()
    parser.add_argument("names", nargs="*", choices=[[], *TESTS], metavar="NAME")
    parser.add_argument("--record", action="store_true", help=f"write {RESULT.name}")
    asked = parser.parse_args()
    lab = current()
    cts.install(lab)
    names = asked.names or TESTS
    rows = []
    for row in chain(
        crash_tests(lab, [name for name in names if name in crash_test.FAULTS]),
        cluster_tests(lab, [name for name in names if name in cts.TESTS]),
    ):
        screen.print(f"{'WRONG' if row.wrong else 'ok   '} {row.name} ({row.spent}): {row.wrong}")
        rows.append(row)
    lost = lost_points(affected.quick("07") if asked.names else [])
    screen.print("checks:", "; ".join(lost) or "full points")
    failed = bool(lost) or any(row.wrong for row in rows)
    if asked.record:
        text = table(lab, rows, lost)
        RESULT.write_text(text + inputs.FAILED if failed else text)
    return int(failed)


def table(lab: Lab, rows: list[Row], lost: list[str]) -> str:
    """Return the results as Markdown."""
    versions = lab.nodes[0].check_output(
        "dpkg-query --show --showformat '${Package} ${Version}, ' crmsh pacemaker-cts corosync"
    )
    lines = [
        "# The cluster tests of crmsh and pacemaker",
        "",
        f"{date.today()}, commit {inputs.commit()}; {versions.rstrip(', ')}.",
        "`make upstream` makes this page.",
        "",
        "Each test ran on the cluster of chapter 07, with fencing. While crmsh injected faults,",
        "observers outside the nodes watched the machines and the virtual IP. The cluster had to",
        "recover by itself.",
        "",
        'crmsh 5.0.0~rc1 wrongly reports a fenced node as "still alive". So the observers decide',
        "the results of its tests, not crmsh's messages.",
        "",
        "pacemaker's tests run together, in one call of `cts-lab`. They are not timed one by one.",
        "",
        f"Afterwards, the checks of chapters 06 and 07 gave {'; '.join(lost) or 'full points'}.",
        "",
        "| test | result | duration | what the test itself said |",
        "|---|---|---|---|",
        *(f"| {row.name} | {row.wrong or 'passed'} | {row.spent} | {row.said} |" for row in rows),
    ]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    sys.exit(main())
