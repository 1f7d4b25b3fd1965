import csv
import json
import os
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree

import pytest

from halab.core.errors import UsageError
from halab.core.paths import LabPaths
from halab.course import chapters, prerequisites
from halab.grading.report import Report
from halabctl.checker import runner
from halabctl.cli import course_commands, drill_command, main
from tests.unit.halabctl.cli.invoke import halab, inside_of

pytestmark = pytest.mark.usefixtures("forked_checker")


@pytest.mark.usefixtures("chapters")
@pytest.mark.parametrize(
    "argv",
    [
        ["check", "09-nothing"],
        ["reset", "99"],
        ["run", "--from", "corosync"],
        ["run", "--to", "88"],
        ["run", "--from", "3", "--to", "1"],
    ],
)
def test_an_unknown_chapter_exits_2(argv: list[str]) -> None:
    found = halab(*argv)
    assert found.exit_code == 2
    assert "chapter" in found.output


@pytest.mark.parametrize(
    ("address", "in_container", "warned"),
    [("0.0.0.0", False, True), ("0.0.0.0", True, False), ("127.0.0.1", False, False)],
)
def test_lab_warns_if_other_machines_can_reach_jupyterlab(
    monkeypatch: pytest.MonkeyPatch, address: str, in_container: bool, warned: bool
) -> None:
    monkeypatch.setattr(course_commands.container, "is_inside", lambda: in_container)
    no_lab = SimpleNamespace(returncode=3)
    monkeypatch.setattr(course_commands.subprocess, "run", lambda *argv, **options: no_lab)
    done = halab("lab", "--address", address)
    assert done.exit_code == 3
    assert ("other machines can reach it" in " ".join(done.output.split())) is warned


def test_drill_without_a_fault_lists_the_faults() -> None:
    from halab.drills.faults.catalogue import FAULTS

    found = halab("drill")
    assert found.exit_code == 0
    names = [line.split()[0] for line in found.output.splitlines() if line.startswith(" ")]
    assert names == [*FAULTS, "go-live"] and found.output.startswith("The service")
    assert list(json.loads(halab("drill", "--json").output)) == list(FAULTS)


def test_an_unknown_fault_is_refused_without_a_lab() -> None:
    assert halab("drill", "flood").exit_code == UsageError.exit_code


def test_a_drill_names_what_it_needs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drill_command, "get_current_lab", lambda: inside_of(tmp_path))
    monkeypatch.setattr(prerequisites, "count_finished_chapters", lambda lab: 4)
    LabPaths(tmp_path).locks.mkdir()
    done = halab("drill", "power-cut")
    assert done.exit_code == UsageError.exit_code
    assert "a drill needs the page at the virtual IP" in " ".join(done.output.split())


def test_fencing_is_demanded_before_anything_is_broken(tmp_path, monkeypatch):
    from halab.drills import drill

    monkeypatch.setattr(drill_command, "get_current_lab", lambda: inside_of(tmp_path))
    monkeypatch.setattr(drill, "is_fencing_enabled", lambda lab: False)
    done = halab("drill", "power-cut", "--fencing")
    assert done.exit_code == UsageError.exit_code and "fencing is off" in done.output


@pytest.mark.parametrize("is_a_drills", [True, False])
def test_a_refused_drill_leaves_no_old_verdict_and_removes_no_other_page(tmp_path, is_a_drills):
    for name in ["index.html", "drill.json"] if is_a_drills else ["index.html"]:
        (tmp_path / name).write_text("passed")
    assert halab("drill", "flood", "--out", str(tmp_path)).exit_code == UsageError.exit_code
    assert (tmp_path / "index.html").exists() is not is_a_drills


CHECKS = """
def test_members():
    "All are members, <b>each</b>"
    assert __name__

def test_quorum():
    assert False, "no quorum, anywhere"
"""


@pytest.fixture
def checked(about: dict, chapters: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A lab that is entered, with two checks in chapter 02; the folder for what is written."""
    (tmp_path / "test_02_corosync.py").write_text(CHECKS)
    monkeypatch.setenv("PYTHONPATH", str(Path(main.__file__).parent.parent.parent))
    monkeypatch.setattr(course_commands, "get_current_lab", lambda: inside_of(tmp_path))
    (tmp_path / "out").mkdir()
    return tmp_path / "out"


@pytest.fixture
def unchecked(checked: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The same, where no check may run."""
    monkeypatch.setattr(
        course_commands, "get_current_lab", lambda: pytest.fail("looked for the lab")
    )
    monkeypatch.setattr(runner, "run", lambda *_, **__: pytest.fail("ran checks"))
    return checked


def test_check_writes_the_report_in_each_form_that_is_asked_for(checked: Path) -> None:
    found = halab(
        "check",
        "2",
        "--junit",
        f"{checked}/r.xml",
        "--csv",
        f"{checked}/r.csv",
        "--json",
        f"{checked}/r.json",
    )
    assert found.exit_code == 1
    assert "02-corosync: 1 of 2 points" in found.output
    assert sorted(os.listdir(checked)) == ["r.csv", "r.json", "r.xml"]
    report = Report.load(checked / "r.json")
    assert [(c.id, c.verdict) for c in report.chapters[0].checks] == [
        ("02-corosync/members", "passed"),
        ("02-corosync/quorum", "failed"),
    ]
    with (checked / "r.csv").open(newline="") as file:
        assert [row["verdict"] for row in csv.DictReader(file)] == ["passed", "failed"]
    assert [case.get("name") for case in ElementTree.parse(checked / "r.xml").iter("testcase")] == [
        "All are members, <b>each</b>",
        "test_quorum",
    ]


def test_check_runs_an_instructors_folder_too(checked: Path) -> None:
    (checked / "test_02_extra.py").write_text("def test_secret(): assert __name__\n")
    found = halab("check", "2", "--checks", str(checked), "--json", f"{checked}/r.json")
    assert found.exit_code == 1
    assert "02-corosync: 2 of 3 points" in found.output
    assert [c.held_back for c in Report.load(checked / "r.json").chapters[0].checks] == [
        False,
        False,
        True,
    ]


def test_one_file_for_two_forms_exits_2_before_anything_is_checked(unchecked: Path) -> None:
    found = halab("check", "2", "--csv", f"{unchecked}/r", "--json", f"{unchecked}/r")
    assert (found.exit_code, os.listdir(unchecked)) == (2, [])


@pytest.mark.parametrize("option", ["--junit", "--csv", "--json"])
@pytest.mark.parametrize("folder", ["absent", "a-file"])
def test_a_report_that_cannot_be_written_exits_2_before_anything_is_checked(
    unchecked: Path, option: str, folder: str
) -> None:
    (unchecked / "a-file").write_text("")
    found = halab("check", "2", option, str(unchecked / folder / "r"))
    assert found.exit_code == 2
    assert "cannot write the report" in found.output


@pytest.mark.parametrize("option", ["--junit", "--csv", "--json"])
def test_a_folder_in_place_of_the_report_exits_2(unchecked: Path, option: str) -> None:
    assert halab("check", "2", option, str(unchecked)).exit_code == 2


@pytest.mark.parametrize("name", ["absent", "a-file"])
def test_a_missing_folder_of_checks_exits_2(unchecked: Path, name: str) -> None:
    (unchecked / "a-file").write_text("")
    found = halab("check", "2", "--checks", str(unchecked / name))
    assert found.exit_code == 2
    assert "--checks" in found.output


def test_a_folder_without_checks_exits_2(checked: Path) -> None:
    found = halab("check", "2", "--checks", str(checked), "--json", f"{checked}/r.json")
    assert found.exit_code == 2
    assert "test_NN_*.py" in found.output
    assert os.listdir(checked) == []


def test_student_writes_the_edition_and_says_where_to_begin(tmp_path: Path) -> None:
    done = halab("student", str(tmp_path / "new"))
    assert (done.exit_code, "begin with README.md" in done.output) == (0, True)
    assert sorted(path.stem for path in (tmp_path / "new").glob("*.ipynb")) == chapters.names()


def test_student_writes_a_course_for_nbgrader(tmp_path: Path) -> None:
    assert halab("student", "--nbgrader", str(tmp_path / "new")).exit_code == 0
    assert sorted(path.name for path in (tmp_path / "new").iterdir()) == [
        "nbgrader_config.py",
        "source",
    ]


@pytest.mark.parametrize("option", [[], ["--nbgrader"]])
def test_student_overwrites_nothing(tmp_path: Path, option: list[str]) -> None:
    (tmp_path / "mine.txt").write_text("kept")
    done = halab("student", *option, str(tmp_path))
    assert (done.exit_code, [path.name for path in tmp_path.iterdir()]) == (2, ["mine.txt"])


# -- run -----------------------------------------------------------------------------------------


def test_a_folder_without_a_chapter_is_refused_before_the_lab_starts(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    done = halab("run", "--notebooks", str(tmp_path / "mine"), "--to", "01")
    assert done.exit_code == 2
    assert "mine has no 01-environment.ipynb" in done.stderr


def test_a_misspelt_folder_is_named_as_missing(tmp_path):
    done = halab("run", "--notebooks", str(tmp_path / "mien"), "--to", "01")
    assert done.exit_code == 2
    assert "mien does not exist" in done.stderr
