"""Chapters 01 to 07 on containers and on emulated machines: each check gives the same verdict.

Both Debian releases and both kinds of bridge are tried. Then, on the machines, what containers
cannot do. The latest results are in `RESULT.md`, which this test writes.
"""

import json
import time
from collections.abc import Iterator
from datetime import date
from pathlib import Path

import psutil
import pytest

from halab.grading.report import Report
from tests.live.livelab import Live, labs
from tests.live.test_journey import newest
from tools import inputs

RESULT = Path(__file__).with_name("RESULT.md")
LAST = "07"
#: Column -> its last chapter, where that is an earlier one. Emulated, 06 and 07 take hours.
SHORTER = {"vm, Debian 12": "05"}
#: Seconds after which a command counts as hanging, on the busiest machine.
TIME_LIMIT = 7200
#: The same for a run up to chapter 07.
WHOLE_RUN_LIMIT = 3 * TIME_LIMIT
MACHINES = {"engine": "vm", "accel": "tcg"}
#: The column that the others are compared with.
FIRST = "lxc"
#: The settings of each other column. The lab of the last one stays for the tests after it.
COLUMNS: dict[str, dict[str, str]] = {
    "lxc, Open vSwitch": {"bridge": "openvswitch"},
    "lxc, Debian 12": {"release": "bookworm"},
    "vm, Debian 12": MACHINES | {"release": "bookworm"},
    "vm": MACHINES,
}
#: Column -> the verdict of each check, and the duration of the chapters in seconds.
SEEN: dict[str, tuple[dict[str, str], float]] = {}


@pytest.fixture(scope="module")
def containers() -> dict[str, str]:
    """The verdicts of the first column."""
    with labs() as make:
        return run(make(), FIRST)


@pytest.fixture(scope="module")
def machines() -> Iterator[Live]:
    """The lab of the last column."""
    with labs() as make:
        yield make(**COLUMNS["vm"])


def run(lab: Live, column: str) -> dict[str, str]:
    """Build the lab's image and run the chapters. Returns the verdict of each check."""
    done = lab.halab("image", timeout=TIME_LIMIT)
    assert done.ok, done.stderr
    start = time.monotonic()
    limit = TIME_LIMIT if column in SHORTER else WHOLE_RUN_LIMIT
    done = lab.halab("run", "--to", SHORTER.get(column, LAST), timeout=limit)
    took = time.monotonic() - start
    report = Report.load(newest(lab) / "report.json")
    verdicts = {}
    for chapter in report.chapters:
        for check in chapter.checks:
            verdicts[check.id] = str(check.verdict)
    SEEN[column] = verdicts, took
    assert done.ok, done.stdout + done.stderr
    return verdicts


@pytest.mark.parametrize("column", COLUMNS)
def test_the_verdicts_are_the_same_as_on_containers(
    column: str, containers: dict[str, str], request: pytest.FixtureRequest
) -> None:
    last = SHORTER.get(column, LAST)
    expected = {check: verdict for check, verdict in containers.items() if check[:2] <= last}
    if column == "vm":
        assert run(request.getfixturevalue("machines"), column) == expected
    else:
        with labs() as make:
            assert run(make(**COLUMNS[column]), column) == expected


def test_a_bad_network_causes_no_failover(machines: Live) -> None:
    """Many kernels lack netem, which this fault needs. The machines' own kernel has it."""
    done = machines.halab("drill", "disturbed", "--json", timeout=TIME_LIMIT)
    assert done.ok, done.stderr
    measured = json.loads(done.stdout)
    assert len(measured["holders"]) == 1 and measured["double"] == 0


def test_a_reset_takes_saved_disks_and_runs_no_chapter(machines: Live) -> None:
    done = machines.halab("reset", "05-apache", timeout=TIME_LIMIT)
    assert done.ok, done.stdout + done.stderr
    # The line says that saved disks were used. No chapter ran, so none has passed.
    assert "04-virtual-ip" in done.stdout and "disks" in done.stdout
    assert "passed" not in done.stdout
    assert machines.halab("check", "04", timeout=TIME_LIMIT).ok
    assert machines.halab("check", "05", timeout=TIME_LIMIT).status == 1


@pytest.fixture(scope="module", autouse=True)
def table(request: pytest.FixtureRequest) -> Iterator[None]:
    """Write the table after the tests, if every column ran."""
    before = request.session.testsfailed
    yield
    if SEEN.keys() == {FIRST, *COLUMNS}:
        write(failed=request.session.testsfailed > before)


def write(failed: bool) -> None:
    """Write RESULT.md: how long each column took, and the verdict of each check."""
    where = "Debian 13 and the kernel's bridge, unless the column says otherwise"
    about = [f"{date.today()}, {psutil.cpu_count()} cores, commit {inputs.commit()}; {where}.", ""]
    took = [f"- {column}: {seconds:.0f} s" for column, (_, seconds) in SEEN.items()]
    names = sorted({name for found, _ in SEEN.values() for name in found})
    rows = [["check", *SEEN], ["---"] * (len(SEEN) + 1)]
    rows += [[name, *(found.get(name, "not run") for found, _ in SEEN.values())] for name in names]
    lines = [
        f"# Chapters 01 to {LAST}, the same verdicts",
        "",
        *about,
        *took,
        "",
        *(f"| {' | '.join(row)} |" for row in rows),
    ]
    RESULT.write_text("\n".join(lines) + "\n" + (inputs.FAILED if failed else ""))
