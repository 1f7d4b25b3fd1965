"""Changed checks are graded again from what the first grading heard."""

from collections.abc import Callable
from pathlib import Path

import pytest

from halab.grading.report import Check, Report
from halabctl.checker import runner

pytestmark = pytest.mark.usefixtures("forked_checker")
#: Two checks that ask, and one that counts how often it runs.
CHECKS = """
from pathlib import Path
import pytest
from halab.core import answers

def test_name():
    assert answers.ask(lambda: "pacemaker01", str, "name") == "pacemaker01"

def test_size():
    assert answers.ask(lambda: 3, int, "size") == 3

def test_runs():
    with Path({count!r}).open("a") as file:
        file.write("x")

@pytest.mark.check(needs=("name",))
def test_after():
    assert answers.ask(lambda: True, bool, "after")
"""


@pytest.fixture
def again(
    write: Callable[..., Path], path: Path, tmp_path: Path
) -> Callable[[str, str], dict[str, Check]]:
    """Grade once; then replace a text of the checks, and return the new verdicts."""
    count, kept = tmp_path / "count", tmp_path / "answers"
    text = CHECKS.format(count=str(count))
    write(text)
    runner.run(["02-corosync"], path, keep=kept)

    def change(old: str, new: str) -> dict[str, Check]:
        write(text.replace(old, new))
        report = runner.regrade(["02-corosync"], path, kept)
        assert count.read_text() == "x"  # an unchanged check does not run again
        return found(report)

    return change


def found(report: Report) -> dict[str, Check]:
    checks = report.chapter("02-corosync").checks
    return {check.id.removeprefix("02-corosync/"): check for check in checks}


def test_unchanged_checks_keep_their_verdicts(again: Callable) -> None:
    verdicts = again("", "")
    assert [check.verdict for check in verdicts.values()] == ["passed"] * 4


def test_a_changed_check_gets_the_old_answer(again: Callable) -> None:
    verdicts = again('== "pacemaker01"', '== "other"')
    assert verdicts["name"].verdict == "failed"
    assert verdicts["after"].verdict == "skipped"  # it needs the other


def test_a_check_with_a_new_question_needs_the_lab(again: Callable) -> None:
    check = again('"size"', '"depth"')["size"]
    assert check.verdict == "error"
    assert "nobody asked this before: depth" in check.message


def test_a_removed_check_costs_no_points(again: Callable) -> None:
    assert list(again("def test_size", "def size")) == ["name", "runs", "after"]


@pytest.mark.parametrize(
    ("top", "helper", "claim"),
    [
        ('from ipaddress import ip_address\nWANT = ip_address("10.0.0.{}")', "", "int(WANT) % 2"),
        ("from functools import partial\nwant = partial(int, {})", "", "want() == 1"),
        ("WANT = dict(size=lambda: {})", "", "WANT['size']() == 1"),
        ("@pytest.fixture(autouse=True)\ndef ready(): assert {} == 1", "", "True"),
        (
            "from my_helper import WANT",
            "from pathlib import Path\nWANT = Path('{}')",
            "WANT.name < '2'",
        ),
        ("def want():\n    import my_helper\n    return my_helper.N", "N = {}", "want() == 1"),
    ],
    ids=["an object", "partial", "a lambda", "a fixture", "a helper", "a late import"],
)
def test_any_change_that_a_check_depends_on_is_noticed(write, path, tmp_path, top, helper, claim):
    def write_checks(number):
        (more / "my_helper.py").write_text(helper.format(number))
        text = f"import pytest\n{top.format(number)}\ndef test_it():\n    assert {claim}\n"
        (more / "test_02_corosync.py").write_text(text)

    write("def test_public(): assert __name__")
    more, kept = tmp_path / "more", tmp_path / "answers"
    more.mkdir()
    write_checks(1)
    before = found(runner.run(["02-corosync"], path, keep=kept, more=more))
    write_checks(2)
    after = found(runner.regrade(["02-corosync"], path, kept, more=more))
    assert (before["held-back/it"].verdict, after["held-back/it"].verdict) == ("passed", "failed")


def test_a_held_back_check_runs_again_with_the_one_that_it_needs(
    write: Callable[..., Path], path: Path, tmp_path: Path
) -> None:
    write("def test_public(): assert __name__")
    more, kept = tmp_path / "more", tmp_path / "answers"
    more.mkdir()
    text = CHECKS.format(count=str(tmp_path / "count"))
    (more / "test_02_corosync.py").write_text(text)
    runner.run(["02-corosync"], path, keep=kept, more=more)
    (more / "test_02_corosync.py").write_text(text.replace('== "pacemaker01"', '== "other"'))
    report = runner.regrade(["02-corosync"], path, kept, more=more)
    assert found(report)["held-back/after"].verdict == "skipped"
