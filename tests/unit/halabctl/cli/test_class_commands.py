"""`halab grade`: which hand-ins it refuses and grades, and what it prints. No lab is started."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from halab.core.paths import ROOT
from halabctl.classroom import job
from halabctl.classroom.graders import pool
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.job import Job
from halabctl.cli import class_commands
from tests.unit.halabctl.classroom.records.test_results import outcome
from tests.unit.halabctl.cli.invoke import halab


@pytest.fixture
def graded(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The students who get a lab. Zoe's lab fails."""
    seen = []

    def grade_all(jobs: list[Job], submit: object) -> Iterator[Graded]:
        for one in jobs:
            seen.append(one.student)
            done = outcome(one.student, error="no memory") if one.student == "zoe" else None
            done = done or outcome(one.student)
            yield Graded(done.model_copy(update={"digest": one.digest}), b"")

    monkeypatch.setattr(pool, "grade_all", grade_all)
    monkeypatch.setattr(class_commands, "become_root", lambda: None)
    monkeypatch.setattr(job, "digest_course", lambda: "")
    return seen


@pytest.fixture
def hand_ins(tmp_path: Path) -> Path:
    for name in ("alice", "zoe"):
        (tmp_path / "in" / name).mkdir(parents=True)
        (tmp_path / "in" / name / "01-environment.ipynb").write_text("{}")
    return tmp_path / "in"


def test_students_are_graded_once_and_those_without_a_grade_again(
    hand_ins: Path, tmp_path: Path, graded: list[str]
) -> None:
    command = ("grade", str(hand_ins), "--out", str(tmp_path / "out"))
    first, second = halab(*command), halab(*command)
    assert graded == ["alice", "zoe", "zoe"]
    assert "students: 2; graded before: 0" in first.output
    assert "students: 2; graded before: 1" in second.output
    assert "zoe: no grade, no memory" in second.output
    assert first.exit_code == 3


@pytest.mark.usefixtures("graded")
def test_regrade_refuses_a_folder_without_results(tmp_path: Path) -> None:
    done = halab("grade", "--regrade", "--out", str(tmp_path))
    assert done.exit_code == 2 and "has no results" in done.output


def test_json_is_one_line_for_each_student(
    hand_ins: Path, tmp_path: Path, graded: list[str]
) -> None:
    done = halab("grade", str(hand_ins), "--out", str(tmp_path / "out"), "--json")
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    assert [(line["student"], line["error"]) for line in lines] == [
        ("alice", ""),
        ("zoe", "no memory"),
    ]


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (["--out", "/nowhere"], "there is nothing to grade"),
        ([str(ROOT / "checks"), "--out", "/nowhere"], "notebooks could read"),
        (["/nowhere", "--out", "/nowhere"], "/nowhere does not exist"),
    ],
)
def test_wrong_use_is_refused_before_anything_starts(argv: list[str], message: str) -> None:
    done = halab("grade", *argv)
    assert done.exit_code == 2 and message in done.output
    assert not Path("/nowhere").exists()
