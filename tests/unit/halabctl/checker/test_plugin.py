"""The plugin's verdicts on a small folder of checks, run in a process of their own."""

import json
import re
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from halab.core.errors import LabError
from halab.core.settings import Settings
from halab.grading.report import Check, Report
from halabctl.checker import runner

pytestmark = pytest.mark.usefixtures("forked_checker")
Write = Callable[..., Path]

FIVE = '''
import pytest
from halab.core.errors import CommandFailed, LabError, StudentError, Unreachable
from halab.grading.expect import Mismatch

check = pytest.mark.check

@check(points=2)
def test_members():
    """All three are members.

    More words."""
    assert __name__

@check(points=3, hint="start corosync", read="corosync.conf(5)")
def test_quorum():
    raise Mismatch("quorum on every node", "pacemaker03: no", "corosync-quorumtool -s")

@check(points=1, needs=("quorum",))
def test_resource():
    raise AssertionError("never runs")

@check(points=1, needs=("members",), level="warning")
def test_fencing():
    raise StudentError("fencing is on", "off")

@check(points=1)
def test_lab():
    raise Unreachable("pacemaker01 answers", "silence")

@check(points=1)
def test_bare():
    raise ZeroDivisionError("division by zero")

@check(points=1, needs=("fencing",))
def test_after_a_warning():
    pass

def test_unmarked():
    assert 1 + 1 == 3, "one and one"
'''
LAST = "\ndef test_last():\n    assert __name__\n"


def verdicts(report: Report, chapter: str = "02-corosync") -> dict[str, Check]:
    return {c.id.removeprefix(f"{chapter}/"): c for c in report.chapter(chapter).checks}


def only(write: Write, path: Path, body: str) -> Check:
    """The verdict of one check with this body."""
    write(
        "import os, sys, pytest\nfrom halab.core.errors import *\n\n"
        f"def test_it():\n    {body}\n    assert __name__\n"
    )
    (check,) = verdicts(runner.run(["02-corosync"], path)).values()
    return check


@pytest.fixture
def five(write: Write, path: Path) -> dict[str, Check]:
    write(FIVE)
    return verdicts(runner.run(["02-corosync"], path))


def test_every_check_gets_its_verdict(five: dict[str, Check]) -> None:
    assert {name: c.verdict for name, c in five.items()} == {
        "members": "passed",
        "quorum": "failed",
        "resource": "skipped",
        "fencing": "warning",
        "lab": "error",
        "bare": "error",
        "after_a_warning": "passed",
        "unmarked": "failed",
    }


def test_a_run_can_end_at_its_first_failure_and_at_nothing_else(write: Write, path: Path) -> None:
    write(FIVE.replace("raise Mismatch", "Mismatch").replace("raise Assert", "Assert") + LAST)
    found = verdicts(runner.run(["02-corosync"], path, _first_failure=True))
    seen = [found[name].verdict for name in ("after_a_warning", "unmarked", "last")]
    assert seen == ["passed", "failed", "error"]


def test_passed_checks_and_warnings_earn_points(five: dict[str, Check]) -> None:
    assert {n: (c.points, c.max_points) for n, c in five.items()} == {
        "members": (2, 2),
        "quorum": (0, 3),
        "resource": (0, 1),
        "fencing": (1, 1),
        "lab": (0, 1),
        "bare": (0, 1),
        "after_a_warning": (1, 1),
        "unmarked": (0, 1),
    }


def test_the_title_is_the_docstrings_first_line(five: dict[str, Check]) -> None:
    assert five["members"].title == "All three are members"
    assert five["unmarked"].title == "test_unmarked"


def test_a_failure_says_expected_observed_command_hint_and_where_to_read(
    five: dict[str, Check],
) -> None:
    assert five["quorum"].message.splitlines() == [
        "expected: quorum on every node",
        "observed: pacemaker03: no",
        "shown by: corosync-quorumtool -s",
        "hint: start corosync",
        "read: corosync.conf(5)",
    ]


def test_a_skip_says_what_it_needs_and_how_that_ended(five: dict[str, Check]) -> None:
    assert five["resource"].message == "needs “test_quorum”, which failed"


def test_an_error_says_whether_the_lab_or_the_checker_failed(five: dict[str, Check]) -> None:
    assert five["lab"].message.startswith("the lab, not you: expected: pacemaker01 answers")
    crash = r"a check crashed in test_\w+\.py, line \d+: ZeroDivisionError: division by zero"
    assert re.fullmatch(f"the checker, not you: {crash}", five["bare"].message)


def test_no_message_has_a_traceback(five: dict[str, Check]) -> None:
    assert [n for n, c in five.items() if "Traceback" in c.message] == []
    assert [n for n, c in five.items() if ".py" in c.message] == ["bare"]  # it crashed


@pytest.mark.parametrize(
    "body", ["sys.exit(0)", "raise KeyError('x')", "raise BaseException('x')", "1 / 0"]
)
def test_no_exception_is_a_pass(write: Write, path: Path, body: str) -> None:
    assert only(write, path, body).verdict == "error"


@pytest.mark.parametrize(
    "error", ["HostKeyRefused", "DeadlinePassed", "HostDown", "MachineLacks", "UsageError"]
)
def test_the_labs_errors_are_errors_and_never_failures(
    write: Write, path: Path, error: str
) -> None:
    assert only(write, path, f"raise {error}('x')").verdict == "error"


@pytest.mark.parametrize("error", ["StudentError", "CommandFailed", "AssertionError"])
def test_the_students_errors_are_failures(write: Write, path: Path, error: str) -> None:
    assert only(write, path, f"raise {error}('x')").verdict == "failed"


def test_a_check_that_skips_itself_is_skipped(write: Write, path: Path) -> None:
    assert only(write, path, "pytest.skip('not on lxc')").message == "not on lxc"


FIXTURES = """
import pytest

@pytest.fixture
def broken():
    raise {error}

@pytest.fixture
def untidy():
    yield
    raise RuntimeError("on the way out")

def test_setup(broken): pass
def test_teardown(untidy): pass
"""


def test_a_broken_setup_is_an_error_and_a_broken_teardown_changes_nothing(
    write: Write, path: Path
) -> None:
    write(FIXTURES.format(error="RuntimeError('no lab')"))
    found = verdicts(runner.run(["02-corosync"], path))
    assert (found["setup"].verdict, found["teardown"].verdict) == ("error", "passed")


def test_what_a_check_needs_must_have_run_before(write: Write, path: Path) -> None:
    write("import pytest\n@pytest.mark.check(needs=('nothing',))\ndef test_it(): assert __name__\n")
    (check,) = verdicts(runner.run(["02-corosync"], path)).values()
    assert (check.verdict, check.message) == ("skipped", "needs “nothing”, which was not run")


@pytest.mark.parametrize(
    "end", ["os._exit(0)", "os._exit(1)", "pytest.exit('enough', returncode=0)"]
)
def test_a_checker_that_ends_early_and_orderly_leaves_no_pass(
    write: Write, path: Path, end: str
) -> None:
    write(
        f"import os, pytest\ndef test_one(): assert __name__\ndef test_two(): assert {end}\n"
        "def test_three(): assert __name__\n"
    )
    try:
        report = runner.run(["02-corosync"], path)
    except LabError:
        report = Report.load(path)
    assert {n: c.verdict for n, c in verdicts(report).items()} == {
        "one": "passed",
        "two": "error",
        "three": "error",
    }
    assert report.exit_code == 3


# -- hints and attempts ----------------------------------------------------------------------------

HINTS = """
import pytest
from halab.core.errors import LabError
from halab.grading.expect import hinted, require

check = pytest.mark.check

@check(hint="look at the log", more="restart it everywhere", read="corosync(8)")
def test_it(): assert GOOD == "yes", "it is not so"

@check(level="warning", hint="look again", more="set it")
def test_warns(): assert GOOD == "yes", "it is not so"

@check(needs=("it",), hint="not told", more="not told")
def test_skips(): assert __name__

@check(hint="not told", more="not told")
def test_breaks(): raise LabError("the lab works")

@check(hint="not told", more="not told")
def test_knows():
    with hinted(lambda: "the cause\\nundo it"):
        require(False, expected="a", observed="b", command="c")
"""


@pytest.fixture
def graded(write: Write, path: Path, settings: Settings) -> Callable[..., dict[str, Check]]:
    """Grades HINTS once more; the lab has the folder of its owner's, where attempts are kept."""
    settings.paths.progress.mkdir()
    settings.paths.locks.mkdir()

    def grade(good: str = "no") -> dict[str, Check]:
        write(f"{HINTS}\nGOOD = {good!r}\n")
        return verdicts(runner.run(["02-corosync"], path))

    return grade


def test_the_second_failure_adds_a_stronger_hint(
    graded: Callable[..., dict[str, Check]],
) -> None:
    first, second, third = graded(), graded(), graded()
    assert first["it"].message.splitlines()[-2:] == ["hint: look at the log", "read: corosync(8)"]
    assert second["it"].message.splitlines()[-3:] == [
        "hint: look at the log",
        "do: restart it everywhere",
        "read: corosync(8)",
    ]
    assert "do: " not in first["it"].message + first["warns"].message
    assert third["it"].message == second["it"].message
    assert second["warns"].message.splitlines()[-2:] == ["hint: look again", "do: set it"]


def test_a_hint_of_the_finding_replaces_both_hints_of_the_check(
    graded: Callable[..., dict[str, Check]],
) -> None:
    first, second = graded(), graded()
    assert first["knows"].message.splitlines()[3:] == ["hint: the cause"]
    assert second["knows"].message.splitlines()[3:] == ["hint: the cause", "do: undo it"]


def test_only_failures_count_for_the_stronger_hint(
    graded: Callable[..., dict[str, Check]],
) -> None:
    assert graded("yes")["it"].message == ""
    assert "do: " not in graded()["it"].message
    assert graded("yes")["it"].message == ""
    found = graded()["it"]
    assert "do: restart it everywhere" in found.message
    assert found.attempts == 4


def test_a_check_that_runs_for_another_one_counts_no_attempt(
    graded: Callable[..., dict[str, Check]], path: Path
) -> None:
    assert graded()["it"].attempts == 1
    for _ in range(2):
        found = verdicts(runner.run(["02-corosync"], path, only=["02-corosync/skips"]))
    assert (found["it"].verdict, found["it"].attempts) == ("failed", 1)
    assert "do: " not in found["it"].message


def test_skips_and_errors_are_no_attempts(
    graded: Callable[..., dict[str, Check]], settings: Settings
) -> None:
    graded()
    found = graded()
    assert {name: (c.verdict, c.attempts) for name, c in found.items()} == {
        "it": ("failed", 2),
        "warns": ("warning", 2),
        "skips": ("skipped", 0),
        "breaks": ("error", 0),
        "knows": ("failed", 2),
    }
    assert "not told" not in found["skips"].message + found["breaks"].message
    assert json.loads(settings.paths.attempts.read_text()) == {
        "02-corosync/it": [2, 2],
        "02-corosync/knows": [2, 2],
        "02-corosync/warns": [2, 2],
    }


def test_a_fresh_lab_starts_over(
    graded: Callable[..., dict[str, Check]], settings: Settings, about: dict
) -> None:
    graded(), graded()
    shutil.rmtree(settings.folder)  # as `halab down` does
    for folder in (settings.paths.records, settings.paths.progress, settings.paths.locks):
        folder.mkdir(parents=True)
    settings.paths.host_record.write_text(json.dumps({**about, "instance": "cafe0002"}))
    found = graded()["it"]
    assert (found.attempts, "do: " in found.message) == (1, False)


@pytest.mark.parametrize(
    "text", ["", "[]", '{"02-corosync/it": 1}', '{"02-corosync/it": [1, "x"]}']
)
def test_a_damaged_record_of_attempts_starts_over(
    graded: Callable[..., dict[str, Check]], settings: Settings, text: str
) -> None:
    settings.paths.attempts.write_text(text)
    assert [graded()["it"].attempts, graded()["it"].attempts] == [1, 2]


def test_without_a_labs_folder_each_attempt_is_the_first(
    write: Write, path: Path, settings: Settings
) -> None:
    write("def test_it(): assert False\n")
    attempts = [verdicts(runner.run(["02-corosync"], path))["it"].attempts for _ in range(2)]
    assert attempts == [1, 1]
    assert not settings.paths.progress.exists()


# -- a share of the points -------------------------------------------------------------------------

SHARES = """
import pytest
from halab.grading.expect import Mismatch

def short(share):
    found = Mismatch("all", "some")
    found.share = share
    raise found

@pytest.mark.check(points=3, partial=True)
def test_two_thirds(): short(2 / 3)

@pytest.mark.check(points=2, partial=True)
def test_a_third(): short(1 / 3)

@pytest.mark.check(points=2, partial=True)
def test_none(): short(0)

@pytest.mark.check(points=2, partial=True)
def test_bare(): assert False

@pytest.mark.check(points=3)
def test_whole_or_nothing(): short(2 / 3)

@pytest.mark.check(points=3, partial=True)
def test_all(): assert __name__

@pytest.mark.check(points=3, partial=True)
def test_broken(): raise ZeroDivisionError
"""


def test_a_failed_partial_check_earns_its_share_of_the_points(write: Write, path: Path) -> None:
    write(SHARES)
    report = runner.run(["02-corosync"], path)
    assert {n: (c.verdict, c.points, c.max_points) for n, c in verdicts(report).items()} == {
        "two_thirds": ("failed", 2, 3),
        "a_third": ("failed", 0.67, 2),
        "none": ("failed", 0, 2),
        "bare": ("failed", 0, 2),
        "whole_or_nothing": ("failed", 0, 3),
        "all": ("passed", 3, 3),
        "broken": ("error", 0, 3),
    }


# -- time and noise --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "forever",
    [
        "assert [None for _ in iter(int, 1)]",
        "threading.Event().wait()",
        "subprocess.call(['sleep', '30'])",
    ],
)
def test_a_check_that_never_returns_is_an_error_and_the_next_ones_run(
    write: Write, path: Path, forever: str
) -> None:
    text = f"""
import subprocess, threading
from halabctl.checker import plugin

plugin.TIME_LIMIT = 1.0

def test_before(): assert __name__
def test_forever(): {forever}
def test_after(): assert __name__
def test_fails(): assert False
"""
    write(text)
    found = verdicts(runner.run(["02-corosync"], path))
    assert [c.verdict for c in found.values()] == ["passed", "error", "passed", "failed"]
    assert (
        found["forever"].message.splitlines()[0]
        == "the checker, not you: this check was still running after 0.4 s"
    )
    assert found["forever"].seconds >= 0.4


@pytest.mark.parametrize("kind", ["Exception", "BaseException"])
def test_a_check_that_catches_the_interruption_does_not_pass(
    write: Write, path: Path, kind: str
) -> None:
    write(f"""
import threading
from halabctl.checker import plugin

plugin.TIME_LIMIT = 0.75

def test_it():
    try: threading.Event().wait()
    except {kind}: pass
    assert __name__
""")
    (check,) = verdicts(runner.run(["02-corosync"], path)).values()
    assert check.verdict == "error"


def test_an_assertion_in_a_library_is_an_error_of_the_checker(write: Write, path: Path) -> None:
    write(
        "import unittest\n"
        "def test_it(): unittest.TestCase().assertEqual(1, 2)\n"
        "def test_ours(): assert 1 == 2\n"
    )
    found = verdicts(runner.run(["02-corosync"], path))
    assert (found["it"].verdict, found["ours"].verdict) == ("error", "failed")


def test_the_limit_of_a_check_is_scaled_like_every_wait(
    write: Write, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.5")
    write(
        "import threading\nfrom halabctl.checker import plugin\nplugin.TIME_LIMIT = 1.5\n"
        "def test_it(): threading.Event().wait()\n"
    )
    assert "still running after 0.3 s" in verdicts(runner.run(["02-corosync"], path))["it"].message


def test_seconds_are_those_that_the_check_took(write: Write, path: Path) -> None:
    write("import time\ndef test_long(): assert not time.sleep(0.3)\n")
    found = verdicts(runner.run(["02-corosync"], path))
    assert found["long"].seconds >= 0.3


def test_a_clock_that_is_set_back_changes_nothing(write: Write, path: Path) -> None:
    found = only(write, path, "import time; time.time = lambda: 0.0")
    assert (found.verdict, found.seconds >= 0) == ("passed", True)


NOISE = """
import atexit, logging, os, sys, warnings
import pytest

atexit.register(os.write, 2, b"\\xff at the end\\n")

def noise():
    print("FAILED test_quiet - 0 passed", file=sys.stderr)
    print("x" * 200_000)
    os.write(1, b"\\xff\\xfe\\0 no text\\n")
    os.write(2, b"\\x1b[31mred\\n")
    logging.getLogger().error("an error")
    warnings.warn("a warning")

def test_passes(): noise()
def test_fails():
    noise()
    assert False, "it is not so"
def test_quiet(): assert __name__
"""


@pytest.mark.parametrize("verbose", [False, True])
def test_output_of_a_check_changes_nothing(write: Write, path: Path, verbose: bool) -> None:
    write(NOISE)
    report = runner.run(["02-corosync"], path, verbose=verbose)
    assert {n: c.verdict for n, c in verdicts(report).items()} == {
        "passes": "passed",
        "fails": "failed",
        "quiet": "passed",
    }
    assert verdicts(report)["fails"].message.startswith("it is not so")
    assert report.exit_code == 1


SHARING = """
from halab.core.fact_cache import FACT_CACHE
from halab.core.command import Result
asked = []
def ask():
    def run():
        asked.append(1)
        return Result("node", "fact", 0, "", "")
    FACT_CACHE.ask("node", FACT_CACHE.declare("fact"), None, run)
def test_first(): ask()
def test_second():
    ask()
    assert len(asked) == 1
"""


@pytest.mark.parametrize(("line", "verdict"), [("READ_ONLY = True", "passed"), ("", "failed")])
def test_only_checks_that_say_that_they_change_nothing_share_facts(write, path, line, verdict):
    write(SHARING + line)
    assert runner.run(["02-corosync"], path).chapter("02-corosync").checks[1].verdict == verdict


FLAWS = """
import pytest
from halab.grading.needs import needs_met
from halab.grading.expect import Mismatch

def test_works_with_a_flaw():
    needs_met()
    raise Mismatch("a monitor", "none")

def test_does_not_work():
    raise Mismatch("a device", "none")

@pytest.mark.check(needs=("works_with_a_flaw",))
def test_drill():
    pass

@pytest.mark.check(needs=("works_with_a_flaw",))
def test_red_drill():
    raise Mismatch("fenced", "not fenced")

@pytest.mark.check(needs=("does_not_work",))
def test_impossible_drill():
    pass
"""


def test_a_flaw_skips_no_check_whose_needs_are_met(write, tmp_path):
    write(FLAWS)
    found = verdicts(runner.run(["02-corosync"], tmp_path / "report.json"))
    assert {name: one.verdict for name, one in found.items()} == {
        "works_with_a_flaw": "failed",
        "does_not_work": "failed",
        "drill": "passed",
        "red_drill": "failed",
        "impossible_drill": "skipped",
    }
