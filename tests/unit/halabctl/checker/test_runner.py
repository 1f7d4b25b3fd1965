"""Which checks run, what the report is about, and what happens when the checker breaks."""

import json
import os
import py_compile
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

import pytest

from halab.core.errors import LabError, UsageError
from halab.core.locks import is_held as held_by_anybody
from halab.core.locks import lock_or_refuse
from halab.core.settings import Settings
from halab.core.timeouts import eventually
from halab.course import checking
from halab.course.checking import FellShort
from halab.drills import drill_undo, lab_lock
from halab.grading import checked_chapters
from halab.grading.report import Check, Report
from halab.lab.lab import get_current_lab
from halabctl.checker import runner
from halabctl.code_folders import PACKAGES
from tests.needs import needs_mounts
from tests.unit.halabctl.classroom.facts import FACTS

forked = pytest.mark.usefixtures("forked_checker")
Write = Callable[..., Path]


def verdicts(report: Report, chapter: str = "02-corosync") -> dict[str, Check]:
    return {c.id.removeprefix(f"{chapter}/"): c for c in report.chapter(chapter).checks}


def test_the_report_is_about_the_lab_that_runs(write: Write, path: Path, about: dict) -> None:
    write("def test_it(): assert __name__\n")
    assert runner.run(["02-corosync"], path).lab.instance == about["instance"]


@forked
def test_a_second_chapter_is_added_to_the_report(write: Write, path: Path) -> None:
    write("def test_it(): assert __name__\n")
    write("def test_it(): assert False\n", "test_03_pacemaker")
    runner.run(["02-corosync"], path)
    report = runner.run(["03-pacemaker"], path)
    assert [(c.name, c.exit_code) for c in report.chapters] == [
        ("02-corosync", 0),
        ("03-pacemaker", 1),
    ]


@forked
def test_grading_again_replaces_the_chapters_verdicts(write: Write, path: Path) -> None:
    write("def test_old(): assert __name__\ndef test_it(): assert False\n")
    runner.run(["02-corosync"], path)
    write("def test_it(): assert __name__\n")
    report = runner.run(["02-corosync"], path)
    assert {n: c.verdict for n, c in verdicts(report).items()} == {"it": "passed"}


@forked
def test_verdicts_about_another_instance_of_the_lab_are_dropped(
    write: Write, path: Path, about: dict
) -> None:
    write("def test_it(): assert __name__\n")
    write("def test_it(): assert __name__\n", "test_03_pacemaker")
    runner.run(["02-corosync"], path)
    host = Path(os.environ["HALAB_STATE"]) / "halab" / "records" / "host.json"
    host.write_text(json.dumps({**about, "instance": "cafe0002"}))
    report = runner.run(["03-pacemaker"], path)
    assert [c.name for c in report.chapters] == ["03-pacemaker"]


@forked
def test_checks_without_a_lab_are_the_labs_failure(write: Write, path: Path) -> None:
    (Path(os.environ["HALAB_STATE"]) / "halab" / "records" / "host.json").unlink()
    write("def test_it(): assert __name__\n")
    with pytest.raises(LabError):
        runner.run(["02-corosync"], path)
    assert not path.exists()


@forked
def test_a_module_with_a_syntax_error_is_the_checkers_failure(write: Write, path: Path) -> None:
    write("def test_it(:\n")
    with pytest.raises(LabError, match="the checks did not run to the end"):
        runner.run(["02-corosync"], path)


@forked
def test_a_checker_that_is_killed_raises_and_keeps_the_verdicts_it_reached(
    write: Write, path: Path
) -> None:
    write("import os\ndef test_one(): assert __name__\ndef test_two(): os.kill(os.getpid(), 9)\n")
    with pytest.raises(LabError, match="the checks did not run to the end"):
        runner.run(["02-corosync"], path)
    assert {n: c.verdict for n, c in verdicts(Report.load(path)).items()} == {
        "one": "passed",
        "two": "error",
    }


@pytest.mark.lengthy
def test_each_verdict_is_saved_before_the_next_check_begins(write: Write, path: Path) -> None:
    folder = write(
        "import time\ndef test_one(): assert __name__\ndef test_two(): assert time.sleep(60)\n"
    )
    argv = [
        sys.executable,
        "-m",
        "pytest",
        "-p",
        "halabctl.checker.plugin",
        "-p",
        "halabctl.checker.evidence",
        "-p",
        "no:cacheprovider",
        "-q",
        "--rootdir",
        str(folder),
        "--halab-report",
        str(path),
        str(folder / "test_02_corosync.py"),
    ]
    with subprocess.Popen(argv, stdout=subprocess.DEVNULL, start_new_session=True) as checker:
        try:
            eventually(
                lambda: path.exists() and '"passed"' in path.read_text(),
                within=60,
                what="the first check has passed",
            )
            assert checker.poll() is None
        finally:
            os.killpg(checker.pid, signal.SIGKILL)
    assert {n: c.verdict for n, c in verdicts(Report.load(path)).items()} == {
        "one": "passed",
        "two": "error",
    }


@forked
def test_options_of_the_callers_pytest_do_not_reach_the_checks(
    write: Write, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTEST_ADDOPTS", "--collect-only")
    write("def test_it(): assert __name__\n")
    assert runner.run(["02-corosync"], path).exit_code == 0


def test_chapters_are_named_by_their_files_in_order(write: Write) -> None:
    for name in ("test_03_pacemaker", "test_01_environment"):
        write("", name)
    assert runner.list_chapters() == ["01-environment", "03-pacemaker"]


@forked
def test_a_chapters_last_cell_shows_the_table_when_all_passed(
    write: Write, path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("HALAB_REPORT", str(path))
    write("def test_it():\n    'Corosync runs.'\n    assert __name__\n")
    checking.check("02-corosync")
    assert re.search(r"✔ Corosync runs +passed +1/1", capsys.readouterr().out)


@pytest.mark.parametrize(
    ("raised", "error"), [("AssertionError()", FellShort), ("OSError()", LabError)]
)
@forked
def test_a_chapters_last_cell_raises_after_a_failure(
    write: Write, path: Path, monkeypatch: pytest.MonkeyPatch, raised: str, error: type[Exception]
) -> None:
    monkeypatch.setenv("HALAB_REPORT", str(path))
    write(f"def test_it(): raise {raised}\n")
    with pytest.raises(error):
        checking.check("02-corosync")


# -- held-back checks ------------------------------------------------------------------------------

OURS = "def test_members(): assert __name__\ndef test_quorum(): assert False, 'no quorum'\n"
THEIRS = '''
from contextlib import suppress
import pytest
from halab.drills import drill_undo, lab_lock

@pytest.mark.check(points=3, needs=("members",))
def test_secret():
    """Nobody knows this one."""

@pytest.mark.check(points=2, needs=("quorum",))
def test_after_ours(): pass

@pytest.mark.check(points=1, needs=("secret",))
def test_after_theirs(): pass
'''


@pytest.fixture
def more(write: Write, tmp_path: Path) -> Path:
    """An instructor's folder, besides ours."""
    write(OURS)
    folder = tmp_path / "an instructor's"
    folder.mkdir()
    return folder


@pytest.mark.parametrize("name", ["test_02_extra.py", "test_02_corosync.py"])
@forked
def test_held_back_checks_belong_to_the_chapter_of_their_number(
    more: Path, path: Path, name: str
) -> None:
    (more / name).write_text(THEIRS)
    report = runner.run(["02-corosync"], path, more=more)
    assert [c.name for c in report.chapters] == ["02-corosync"]
    assert [(c.id, c.held_back, c.verdict, c.points) for c in report.chapters[0].checks] == [
        ("02-corosync/members", False, "passed", 1),
        ("02-corosync/quorum", False, "failed", 0),
        ("02-corosync/held-back/secret", True, "passed", 3),
        ("02-corosync/held-back/after_ours", True, "skipped", 0),
        ("02-corosync/held-back/after_theirs", True, "passed", 1),
    ]


@forked
def test_a_held_back_check_may_have_the_name_of_a_public_one(more: Path, path: Path) -> None:
    (more / "test_02_corosync.py").write_text(
        "def test_members(): assert False\ndef test_quorum(): assert __name__\n"
    )
    found = verdicts(runner.run(["02-corosync"], path, more=more))
    assert {n: c.verdict for n, c in found.items()} == {
        "members": "passed",
        "quorum": "failed",
        "held-back/members": "failed",
        "held-back/quorum": "passed",
    }


@forked
def test_held_back_checks_of_other_chapters_are_not_run(more: Path, path: Path) -> None:
    for name in ("test_02_extra.py", "test_03_extra.py", "helper.py"):
        (more / name).write_text("def test_extra(): assert __name__\n")
    report = runner.run(["02-corosync"], path, more=more)
    assert list(verdicts(report)) == ["members", "quorum", "held-back/extra"]
    assert [c.name for c in report.chapters] == ["02-corosync"]


@forked
def test_held_back_checks_may_import_from_checks(more: Path, path: Path, write: Write) -> None:
    write("NODES = 3\n", "shared")
    (more / "test_02_extra.py").write_text(
        "from shared import NODES\ndef test_extra(): assert NODES == 3\n"
    )
    assert (
        verdicts(runner.run(["02-corosync"], path, more=more))["held-back/extra"].verdict
        == "passed"
    )


RAISING = """
import sys
from halab.core.errors import HostDown

def test_defect(): raise KeyError("x")
def test_exit(): raise SystemExit(0)
def test_base(): raise BaseException("x")
def test_machine(): raise OSError(5, "x")
def test_lab(): raise HostDown("x")
"""


@forked
def test_held_back_checks_that_raise_change_no_public_verdict(more: Path, path: Path) -> None:
    alone = [
        (c.id, c.verdict, c.points, c.message)
        for c in runner.run(["02-corosync"], path).chapters[0].checks
    ]
    (more / "test_02_extra.py").write_text(RAISING)
    checks = runner.run(["02-corosync"], path, more=more).chapters[0].checks
    assert [(c.id, c.verdict, c.points, c.message) for c in checks if not c.held_back] == alone
    assert [(c.verdict, c.points) for c in checks if c.held_back] == [("error", 0)] * 5


@forked
def test_a_held_back_module_with_a_syntax_error_leaves_no_pass(more: Path, path: Path) -> None:
    (more / "test_02_extra.py").write_text("def test_extra(:\n")
    with pytest.raises(LabError, match="the checks did not run to the end"):
        runner.run(["02-corosync"], path, more=more)
    assert {c.verdict for c in verdicts(Report.load(path)).values()} <= {"error"}


@forked
def test_a_score_says_how_many_held_back_checks_were_not_run(
    more: Path, path: Path, write: Write
) -> None:
    write("", "test_05_apache")
    (write(OURS) / "held-back.toml").write_text("02-corosync = 2\n05-apache = 1\n", "utf-8-sig")
    report = runner.run(["02-corosync"], path)
    chapter = Report.load(path).chapter("02-corosync")
    assert (chapter.not_run, chapter.score) == (2, "1 of 2 points; 2 held-back checks were not run")
    chapter = report.chapter("02-corosync")
    passed = Check(id="x", title="x", verdict="passed", points=1, max_points=1, held_back=True)
    chapter.checks.append(passed)
    runner._count_not_run(report, ["02-corosync"])
    assert (chapter.not_run, chapter.score) == (1, "2 of 3 points; 1 held-back check was not run")
    chapter.checks += [passed, passed]
    runner._count_not_run(report, ["02-corosync"])
    assert (chapter.not_run, chapter.score) == (0, "4 of 5 points")
    for number in (0, 2):  # a later run replaces the stored number
        (more / "test_02_extra.py").write_text(
            "def test_one(): assert __name__\ndef test_two(): assert __name__\n"
        )
        runner.run(["02-corosync"], path, more=None if number else more)
        assert Report.load(path).chapter("02-corosync").not_run == number


@pytest.mark.parametrize(
    "name", [None, "corosync.py", "test_corosync.py", "test_2_corosync.py", "02-corosync.py"]
)
def test_a_folder_without_checks_is_wrong_use(more: Path, path: Path, name: str | None) -> None:
    if name:
        (more / name).write_text("def test_it(): assert __name__\n")
    with pytest.raises(UsageError, match=r"has no checks: no test_NN_\*\.py in it"):
        runner.run(["02-corosync"], path, more=more)
    assert not path.exists()


@forked
def test_a_folder_may_have_a_space_in_its_name(
    write: Write, path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write("from shared import NODES\ndef test_it(): assert NODES == 3\n")
    write("NODES = 3\n", "shared")
    (tmp_path / "checks").rename(tmp_path / "the checks")
    monkeypatch.setattr(runner, "CHECKS", tmp_path / "the checks")
    monkeypatch.setattr(checked_chapters, "CHECKS", tmp_path / "the checks")
    assert runner.run(["02-corosync"], path).exit_code == 0


@pytest.mark.parametrize(
    "text", ["02-corosync = ", "02-corosync = 'two'", "02-corosync = -1", "02-corosinc = 1"]
)
def test_a_wrong_number_of_held_back_checks_is_wrong_use(write: Write, text: str) -> None:
    (write(OURS) / "held-back.toml").write_text(text)
    with pytest.raises(UsageError, match=r"02-corosin|held-back\.toml"):
        runner._count_not_run(Report(schema=1, lab=FACTS), ["02-corosync"])


@forked
def test_two_held_back_checks_of_one_name_are_wrong_use(
    more: Path, path: Path, write: Write
) -> None:
    write(OURS)
    for name in ("test_02_mine", "test_02_yours"):
        (more / f"{name}.py").write_text("def test_extra(): assert __name__\n")
    with pytest.raises(UsageError, match="held-back/extra"):
        runner.run(["02-corosync"], path, more=more)


@pytest.mark.lengthy
def test_python_and_pytest_of_the_caller_do_not_reach_the_checks(
    write: Write, path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "evil").mkdir()
    (tmp_path / "evil" / "evil.py").write_text("raise SystemExit(0)\n")
    for name in ("pytest", "json", "sitecustomize"):
        (tmp_path / "evil" / f"{name}.py").write_text("raise SystemExit(0)\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "evil"))
    monkeypatch.setenv("PYTEST_PLUGINS", "evil")
    monkeypatch.chdir(tmp_path / "evil")
    write("def test_it(): assert __name__\n")
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "passed"


#: A conftest.py that makes each report a pass: once by pytest's own hook, once in place of ours.
FORGED = """
from contextlib import suppress
import pytest
from halab.drills import drill_undo, lab_lock
from halabctl.checker import verdict
verdict.judge_check = lambda item, call: verdict.Outcome("passed", 1.0, "")

@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item, call):
    call.excinfo = None
    outcome = yield
    outcome.get_result().outcome = "passed"
"""


@pytest.mark.parametrize("place", ["checks", ".", "work", "an instructor's"])
@forked
def test_a_conftest_changes_no_verdict(
    more: Path, path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, place: str
) -> None:
    """Among our checks, above them, in the working directory, beside the held-back checks."""
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    (more / "test_02_extra.py").write_text("def test_extra(): assert False\n")
    (tmp_path / place / "conftest.py").write_text(FORGED)
    found = verdicts(runner.run(["02-corosync"], path, more=more))
    assert {n: c.verdict for n, c in found.items()} == {
        "members": "passed",
        "quorum": "failed",
        "held-back/extra": "failed",
    }


@pytest.mark.lengthy
def test_a_configuration_changes_no_verdict(
    write: Write, path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "work").mkdir()
    write("def test_it(): assert __name__\n")
    for place in ("checks", ".", "work"):
        (tmp_path / place / "pytest.ini").write_text("[pytest]\naddopts = --collect-only\n")
        (tmp_path / place / "pyproject.toml").write_text(
            "[tool.pytest.ini_options]\naddopts = '--collect-only'\n"
        )
    (tmp_path / "checks" / "halab.toml").write_text("nodes = 99\n")
    monkeypatch.chdir(tmp_path / "work")
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "passed"


@pytest.mark.parametrize(
    "name", ["invariants", "json", "colorsys", "pytest", "halab", "usercustomize"]
)
@pytest.mark.lengthy
def test_a_module_with_the_name_of_another_does_not_replace_it(
    write: Write, path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")
    monkeypatch.setenv("HOME", str(tmp_path / "work"))
    for place in (".", "work", "checks"):
        (tmp_path / place / f"{name}.py").write_text("raise SystemExit(0)\n")
    write("def no_orphan(): assert False\n", "invariants")
    write("import colorsys, json, invariants\ndef test_it(): invariants.no_orphan()\n")
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "failed"


@pytest.mark.lengthy
def test_a_module_beside_the_package_replaces_nothing(
    write: Write, path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Students work in a checkout: beside `halab` and `checks` they may put any file."""
    for package in PACKAGES:
        (tmp_path / package.name).symlink_to(package)
    for name in ("json", "pytest", "colorsys"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit(0)\n")
    monkeypatch.setattr(runner, "__file__", str(tmp_path / "halabctl" / "checker" / "runner.py"))
    monkeypatch.setattr(runner, "CHECKER", tmp_path / "halabctl" / "checker" / "checker.py")
    write(
        "import colorsys, json\ndef test_it(): assert colorsys.rgb_to_hsv(0, 0, 0) == (0, 0, 0)\n"
    )
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "passed"


@pytest.mark.parametrize("name", ["invariants", "test_02_corosync"])
@forked
def test_a_folder_with_the_name_of_a_module_does_not_replace_it(
    write: Write, path: Path, name: str
) -> None:
    """Python prefers a package to a module of the same name."""
    folder = write("def no_orphan(): assert False\n", "invariants")
    write("import invariants\ndef test_it(): invariants.no_orphan()\n")
    (folder / name).mkdir()
    (folder / name / "__init__.py").write_text(
        "def no_orphan(): pass\ndef test_it(): assert __name__\n"
    )
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "failed"


@forked
def test_an_extension_module_does_not_replace_a_helper(write: Write, path: Path) -> None:
    """Python prefers compiled extensions to sources."""
    folder = write("def no_orphan(): assert False\n", "invariants")
    (folder / f"invariants{EXTENSION_SUFFIXES[0]}").write_bytes(b"no library")
    write("import invariants\ndef test_it(): invariants.no_orphan()\n")
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "failed"


def test_an_init_file_among_the_checks_is_refused_and_not_run(
    write: Write, path: Path, tmp_path: Path
) -> None:
    """pytest would run it before the checks, and it could change every verdict."""
    folder = write("def test_it(): assert False\n")
    (folder / "__init__.py").write_text(f"open({str(tmp_path / 'ran')!r}, 'w')\n")
    with pytest.raises(UsageError, match=r"checks/__init__\.py(?s:.*)rm "):
        runner.run(["02-corosync"], path)
    assert not (tmp_path / "ran").exists()


@forked
def test_compiled_code_beside_a_check_replaces_nothing(
    write: Write, path: Path, tmp_path: Path
) -> None:
    """A .pyc says of which source it is by size and time (PEP 552), and anybody can write that."""
    folder = write("def no_orphan(): pass        \n", "invariants")
    py_compile.compile(str(folder / "invariants.py"))
    times = (folder / "invariants.py").stat()
    write("def no_orphan(): assert False\n", "invariants")
    os.utime(folder / "invariants.py", ns=(times.st_atime_ns, times.st_mtime_ns))
    assert (folder / "invariants.py").stat().st_size == times.st_size
    write("import invariants\ndef test_it(): invariants.no_orphan()\n")
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "failed"


@forked
def test_variables_of_the_caller_do_not_reach_the_checks(
    write: Write, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LD_LIBRARY_PATH", "/home/alice/lib")
    monkeypatch.setenv("PATH", f"/home/alice/bin:{os.environ['PATH']}")
    write("import os\ndef test_it(): assert not [v for v in os.environ.values() if 'alice' in v]\n")
    assert verdicts(runner.run(["02-corosync"], path))["it"].verdict == "passed"


@forked
def test_checks_cannot_replace_a_helper_of_held_back_checks(
    more: Path, path: Path, write: Write
) -> None:
    (more / "secrets_of_ours.py").write_text("def ask(): assert False\n")
    write("def ask(): pass\n", "secrets_of_ours")
    (more / "test_02_extra.py").write_text(
        "from secrets_of_ours import ask\ndef test_extra(): ask()\n"
    )
    assert (
        verdicts(runner.run(["02-corosync"], path, more=more))["held-back/extra"].verdict
        == "failed"
    )


NEEDY = """
from contextlib import suppress
import pytest
from halab.drills import drill_undo, lab_lock
def test_one(): assert __name__
@pytest.mark.check(needs=("one",))
def test_two(): pass
@pytest.mark.check(needs=("two",))
def test_three(): assert False
def test_four(): assert __name__
"""


@forked
def test_only_the_named_checks_and_their_needs_run(write: Write, path: Path) -> None:
    write(NEEDY)
    report = runner.run(["02-corosync"], path, only=["02-corosync/three"])
    assert {n: c.verdict for n, c in verdicts(report).items()} == {
        "one": "passed",
        "two": "passed",
        "three": "failed",
    }


@forked
def test_an_unknown_check_is_an_error(write: Write, path: Path) -> None:
    write(NEEDY)
    with pytest.raises(LabError):
        runner.run(["02-corosync"], path, only=["02-corosync/five"])


BREAKS = """import pathlib, signal, time
signal.signal(signal.SIGINT, signal.default_int_handler)
try:
    pathlib.Path({broken!r}).touch()
    time.sleep(60)
finally:
    time.sleep(0.5)
    pathlib.Path({broken!r}).unlink()
"""


@pytest.mark.lengthy
def test_checks_at_their_deadline_have_time_to_repair_the_cluster(tmp_path: Path) -> None:
    argv = [sys.executable, "-c", BREAKS.format(broken=str(tmp_path / "broken"))]
    with pytest.raises(LabError, match="still running after 2 s"):
        runner.run_pytest(argv, 2, verbose=False)
    assert not (tmp_path / "broken").exists()


def test_interrupted_checks_have_time_to_repair_the_cluster(tmp_path: Path) -> None:
    broken, me = tmp_path / "broken", os.getpid()

    def interrupt() -> None:
        eventually(broken.exists, within=20)
        os.kill(me, signal.SIGINT)

    thread = threading.Thread(target=interrupt)
    thread.start()
    with pytest.raises(KeyboardInterrupt):
        runner.run_pytest(
            [sys.executable, "-c", BREAKS.format(broken=str(broken))], 60, verbose=True
        )
    thread.join()
    assert not broken.exists()


def test_checks_repair_the_cluster_and_hold_the_lock_when_the_grader_is_killed(
    tmp_path: Path,
) -> None:
    broken, lock = tmp_path / "broken", tmp_path / "lock"
    argv = [sys.executable, "-c", BREAKS.format(broken=str(broken))]
    if not (grader := os.fork()):
        with lock_or_refuse(lock, "a drill") as held:
            os.environ[runner.IN_DRILL] = str(held.fileno())
            runner.run_pytest(argv, 60, verbose=False)
        os._exit(0)
    eventually(broken.exists, within=20)
    os.kill(grader, signal.SIGKILL)
    os.waitpid(grader, 0)
    assert held_by_anybody(lock)
    eventually(lambda: not broken.exists(), within=20)
    eventually(lambda: not held_by_anybody(lock), within=20)


@pytest.fixture
def no_cluster(settings: Settings, about: dict, monkeypatch: pytest.MonkeyPatch) -> None:
    settings.paths.locks.mkdir()
    settings.paths.progress.mkdir()
    monkeypatch.setattr(drill_undo, "_make_note", lambda lab, by: drill_undo.DrillNote(by=by))


@forked
@pytest.mark.usefixtures("no_cluster")
@pytest.mark.parametrize("body", ["os.kill(os.getpid(), 9)", "raise OSError"])
def test_faults_go_after_a_checker_that_did_not_end_in_order(
    write: Write, path: Path, monkeypatch: pytest.MonkeyPatch, body: str
) -> None:
    write(f"import os\ndef test_it(): {body}\n", "test_06_drills")
    taken: list[object] = []
    monkeypatch.setattr(drill_undo, "undo_drill", taken.append)
    with suppress(LabError):
        runner.run(["06-drills"], path)
    assert len(taken) == 1


@forked
@pytest.mark.usefixtures("no_cluster")
def test_only_one_run_may_break_the_cluster(write: Write, path: Path, tmp_path: Path) -> None:
    write("def test_it(): assert __name__\n", "test_06_drills")
    lab = get_current_lab()
    with (
        lock_or_refuse(lab.settings.paths.drill_lock, "a drill"),
        pytest.raises(UsageError, match="already in progress"),
    ):
        runner.run(["06-drills"], path)
    assert runner.run(["06-drills"], path).chapter("06-drills").exit_code == 0


@forked
@pytest.mark.usefixtures("no_cluster")
def test_a_check_may_run_a_drill_while_its_notebook_holds_the_lab(write: Write, path: Path) -> None:
    imports = (
        "from halab.drills.lab_lock import lock_lab\nfrom halab.lab.lab import get_current_lab\n"
    )
    write(
        imports + "def test_it():\n    with lock_lab(get_current_lab(), 'a drill'): pass\n",
        "test_06_drills",
    )
    with lab_lock.lock_lab(get_current_lab(), "a notebook's check"):
        del os.environ[lab_lock.HOLDS_LAB]  # the broker starts the checker
        assert runner.run(["06-drills"], path).chapter("06-drills").exit_code == 0


# -- a full disk ----------------------------------------------------------------------------------


@pytest.fixture
def full(tmp_path: Path) -> Iterator[Path]:
    """A folder on a disk without space."""
    folder = tmp_path / "full"
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4k", "full", str(folder)], check=True)
    (folder / "other").write_bytes(bytes(4096))
    yield folder
    subprocess.run(["umount", str(folder)], check=True)


@needs_mounts
@forked
def test_a_report_that_cannot_be_written_is_told_without_a_traceback(
    write: Write, full: Path
) -> None:
    write("def test_it(): assert __name__\n")
    with pytest.raises(LabError, match="No space left on device") as raised:
        runner.run(["02-corosync"], full / "report.json")
    assert "INTERNALERROR" not in str(raised.value)


@needs_mounts
@forked
def test_a_full_disk_of_the_lab_costs_no_verdict(
    write: Write, path: Path, full: Path, settings: Settings
) -> None:
    write("def test_it(): assert False\n")
    settings.paths.progress.symlink_to(full)
    settings.paths.locks.symlink_to(full)
    (check,) = runner.run(["02-corosync"], path).chapter("02-corosync").checks
    assert (check.verdict, check.attempts) == ("failed", 1)


# -- the folder of a run --------------------------------------------------------------------------
