"""One mistake is one finding when the checks of several chapters run together."""

from collections.abc import Callable
from pathlib import Path

import pytest

from halab.core.timeouts import SHORT_WAIT, WAITS
from halab.grading.report import Check, Report
from halabctl.checker import runner

pytestmark = pytest.mark.usefixtures("forked_checker")
Write = Callable[..., Path]
CHAPTERS = ["02-corosync", "03-pacemaker", "04-virtual-ip"]

COROSYNC = '''
import pytest
from shared import test_agreement

def test_service():
    """corosync runs."""
    {service}

@pytest.mark.check(needs=("service",))
def test_members(): pass
'''

PACEMAKER = """
import pytest
from halab.core.errors import StudentError
from halab.core.timeouts import WAITS
from halab.grading.expect import require_soon
from shared import test_agreement

RESTS_ON = {
    "online": ("02-corosync/members",),
    "ready": ("02-corosync/members",),
    "share": ("02-corosync/members",),
}

@pytest.mark.check(points=3, hint="start it")
def test_online():
    with open(WAIT_LOG, "a") as log:
        print(WAITS["election"], file=log)
    require_soon(lambda: False, within="now")

@pytest.mark.check(points=2)
def test_ready(): assert __name__

@pytest.mark.check(points=2, partial=True)
def test_share():
    error = StudentError("all nodes")
    error.share = 0.5
    raise error

def test_other(): assert False
"""

ADDRESS = """
from shared import test_agreement
RESTS_ON = {"resource": ("03-pacemaker/online",)}
def test_resource(): assert False
"""


@pytest.fixture
def graded(
    write: Write, path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Callable[..., dict[str, Check]]:
    """Grade the three chapters, where `service` is the body of the first check."""
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.05")

    def grade(
        service: str = "assert False", names: list[str] = CHAPTERS, **options: object
    ) -> dict[str, Check]:
        write("def test_agreement(): assert False\n", "shared")
        write(COROSYNC.format(service=service))
        write(PACEMAKER.replace("WAIT_LOG", repr(str(tmp_path / "waits"))), "test_03_pacemaker")
        write(ADDRESS, "test_04_virtual_ip")
        return by_id(runner.run(names, path, **options))

    return grade


def by_id(report: Report) -> dict[str, Check]:
    return {
        check.id[:3] + check.id.split("/")[1]: check for c in report.chapters for check in c.checks
    }


def failed(checks: dict[str, Check]) -> list[str]:
    return [name for name, check in checks.items() if check.verdict == "failed"]


def test_a_failure_that_an_earlier_chapter_explains_is_skipped_and_names_the_cause(
    graded: Callable[..., dict[str, Check]],
) -> None:
    found = graded()
    assert failed(found) == ["02-agreement", "02-service", "03-other"]
    # `members` was skipped because of `service`, and `resource` rests on `online`.
    for name in ("03-online", "04-resource"):
        assert found[name].verdict == "skipped"
        assert found[name].message == "needs “corosync runs” of 02-corosync, which failed"


def test_the_same_check_in_a_later_chapter_is_no_new_finding(
    graded: Callable[..., dict[str, Check]],
) -> None:
    found = graded("assert __name__")
    for name in ("03-agreement", "04-agreement"):
        assert found[name].message == "needs “test_agreement” of 02-corosync, which failed"


def test_a_check_keeps_the_points_that_it_would_earn_alone(
    graded: Callable[..., dict[str, Check]],
) -> None:
    together, separately = graded(), graded(separately=True)
    assert together["03-ready"].verdict == "passed"
    points = {name: check.points for name, check in together.items()}
    assert points == {name: check.points for name, check in separately.items()}
    assert (points["03-ready"], points["03-share"]) == (2, 1)


def test_a_failure_that_is_explained_does_not_wait_long(
    graded: Callable[..., dict[str, Check]], tmp_path: Path
) -> None:
    graded()
    graded("assert __name__")
    waits = [float(line) for line in (tmp_path / "waits").read_text().splitlines()]
    assert waits == [SHORT_WAIT, WAITS["election"]]


def test_one_mistake_in_an_exercise_is_one_finding(
    graded: Callable[..., dict[str, Check]],
) -> None:
    exercise = [f"03-pacemaker/{name}" for name in ("online", "ready", "other")]
    found = graded(names=["03-pacemaker"], only=exercise)
    assert failed(found) == ["03-online"]
    assert found["03-ready"].verdict == "passed"
    assert found["03-other"].message == "needs “test_online”, which failed"


def test_the_first_check_of_an_exercise_explains_the_others(
    graded: Callable[..., dict[str, Check]],
) -> None:
    found = graded(names=["03-pacemaker"], only=["03-pacemaker/other", "03-pacemaker/online"])
    assert failed(found) == ["03-other"]
    assert found["03-online"].message == "needs “test_other”, which failed"


@pytest.mark.parametrize("service", ["assert __name__", "raise RuntimeError('a defect')"])
def test_only_a_failure_explains_another_one(
    graded: Callable[..., dict[str, Check]], service: str
) -> None:
    found = graded(service)
    assert found["03-online"].verdict == "failed"
    assert "hint: start it" in found["03-online"].message
    assert found["04-resource"].message == "needs “test_online” of 03-pacemaker, which failed"


def test_a_chapter_alone_and_chapters_graded_separately_have_their_own_verdicts(
    graded: Callable[..., dict[str, Check]], tmp_path: Path
) -> None:
    own = ["03-agreement", "03-online", "03-share", "03-other"]
    assert failed(graded(names=["03-pacemaker"])) == own
    for options in ({"separately": True}, {"keep": tmp_path / "answers"}):
        found = failed(graded(**options))
        assert {*own, "04-agreement", "04-resource"} < set(found)


CHAIN = """
import pytest

@pytest.mark.check(needs=("packets",))
def test_members(): pass

def test_service(): assert __name__

@pytest.mark.check(needs=("service",))
def test_packets(): pass
"""


@pytest.mark.parametrize("only", [(), ("members",), ("service", "members"), ("members", "service")])
def test_a_check_runs_after_all_that_it_needs(write, path, only):
    write(CHAIN)
    report = runner.run(["02-corosync"], path, only=[f"02-corosync/{name}" for name in only])
    assert [(name, check.verdict) for name, check in by_id(report).items()] == [
        ("02-service", "passed"),
        ("02-packets", "passed"),
        ("02-members", "passed"),
    ]
