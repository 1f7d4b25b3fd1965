"""Chapters 01 to 07 on containers and on emulated machines: each check gives the same verdict.

Both Debian releases and both kinds of bridge are tried. Then, on the machines, what containers
cannot do. A lab with a good record of the present code does not run again.
"""

import json
import time
from collections.abc import Iterator

import pytest

from halab.grading.report import Report
from tests.live.livelab import Live, labs, newest
from tests.vm import record
from tools import inputs

#: Seconds after which a command counts as hanging, on the busiest machine.
TIME_LIMIT = 7200
#: The same for a run up to chapter 07.
WHOLE_RUN_LIMIT = 3 * TIME_LIMIT


@pytest.fixture(scope="module")
def machines() -> Iterator[Live]:
    """The lab `vm`, which stays for the tests after its run."""
    with labs() as make:
        yield make(**record.MACHINES)


@pytest.fixture(scope="module")
def cluster(machines: Live) -> Live:
    """The machines with a web site, also if their comparison did not have to run."""
    if not machines.settings.folder.exists():
        done = machines.halab("run", "--to", "05", timeout=TIME_LIMIT)
        assert done.ok, done.stdout + done.stderr
    return machines


def run(lab: Live, name: str) -> None:
    """Build the lab's image, run the chapters, and record their verdicts under this name."""
    done = lab.halab("image", timeout=TIME_LIMIT)
    assert done.ok, done.stderr
    last = record.LABS[name][0]
    limit = WHOLE_RUN_LIMIT if last == "07" else TIME_LIMIT
    commit, start = inputs.commit(), time.monotonic()
    done = lab.halab("run", "--to", last, timeout=limit)
    took = time.monotonic() - start
    report = Report.load(newest(lab) / "report.json")
    record.keep(name, report, status=done.status, seconds=took, commit=commit)
    assert done.ok, done.stdout + done.stderr


@pytest.mark.timeout(TIME_LIMIT + WHOLE_RUN_LIMIT)
@pytest.mark.parametrize("name", record.LABS)
def test_the_verdicts_are_the_same_as_on_containers(
    name: str, request: pytest.FixtureRequest
) -> None:
    kept = record.load()
    if not record.problem(name, kept) and inputs.is_present(kept[name]["commit"]):
        pytest.skip("its record is of this code; without its entry in RESULT.json it runs again")
    if name == "vm":
        run(request.getfixturevalue("machines"), name)
    else:
        with labs() as make:
            run(make(**record.LABS[name][1]), name)
    assert record.problem(name, record.load()) == ""


def test_a_bad_network_causes_no_failover(cluster: Live) -> None:
    """Many kernels lack netem, which this fault needs. The machines' own kernel has it."""
    done = cluster.halab("drill", "disturbed", "--json", timeout=TIME_LIMIT)
    assert done.ok, done.stderr
    measured = json.loads(done.stdout)
    assert len(measured["holders"]) == 1 and measured["double"] == 0


def test_a_reset_takes_saved_disks_and_runs_no_chapter(cluster: Live) -> None:
    done = cluster.halab("reset", "05-apache", timeout=TIME_LIMIT)
    assert done.ok, done.stdout + done.stderr
    # The line says that saved disks were used. No chapter ran, so none has passed.
    assert "04-virtual-ip" in done.stdout and "disks" in done.stdout
    assert "built" not in done.stdout
    assert cluster.halab("check", "04", timeout=TIME_LIMIT).ok
    assert cluster.halab("check", "05", timeout=TIME_LIMIT).status == 1
