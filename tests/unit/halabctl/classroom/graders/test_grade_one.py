"""One student's lab: which commands run, and what happens when one fails.

A program that notes its arguments stands for `halab`, because a lab needs root and minutes.
"""

import gc
import os
import shutil
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

import nbformat
import pytest

from halab.core.errors import LabError
from halab.grading.report import Chapter, Check, Report
from halab.grading.verdict_parts import Parts
from halabctl.classroom.graders import grade_one, grading_lab
from halabctl.classroom.job import Job, Outcome
from tests.unit.halabctl.classroom.records.test_results import FACTS

ONE, TWO, THREE = "01-environment", "02-corosync", "03-pacemaker"
#: Notes its arguments. `check` copies the report of its chapter; the status is in `status`.
HALAB = """
top=$1; shift
echo $HALAB_NAME $1 $2 >> "$top/commands"
case $1 in
check) cp "$top/$2" "$4" ;;
run) test -e "$top/no kernel" || echo '{"cells": [{"execution_count": 1}]}' > "$9/$3.ipynb" ;;
*.changed_files) cat "$top/changes" ;;
esac
status="$top/status/$(echo $1 $2)"
test ! -e "$status" || exit $(cat "$status")
"""
EMPTY = nbformat.writes(nbformat.v4.new_notebook())
Lab = Callable[..., list[str]]


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Lab:
    """Prepare the answers of `halab`. The function that it returns tells what ran."""
    top = tmp_path / "halab"
    top.mkdir()
    (top / "program").write_text(HALAB)
    (top / "changes").write_text("{}")
    (tmp_path / grading_lab.SCRATCH).mkdir()

    def command(module: str, *argv: str) -> list[str]:
        return ["sh", str(top / "program"), str(top), *(argv or [module])]

    def prepare(passed: dict[str, bool], **status: int) -> list[str]:
        for name, good in passed.items():
            verdict = "passed" if good else "failed"
            check = Check(id=f"{name}/x", title="x", verdict=verdict, points=good, max_points=1)
            report = Report(schema=1, lab=FACTS, chapters=[Chapter(name=name, checks=[check])])
            report.save(top / name)
        shutil.rmtree(top / "status", ignore_errors=True)
        (top / "status").mkdir()
        for words, code in status.items():
            (top / "status" / words.replace("___", " --").replace("_", " ")).write_text(str(code))
        (tmp_path / "job.json").write_text(
            Job(student="alice", notebooks=dict.fromkeys(passed, EMPTY)).model_dump_json()
        )
        return []

    monkeypatch.setattr(grading_lab, "build_python_command", command)
    monkeypatch.setattr(grading_lab.other_labs, "build_python_command", command)
    monkeypatch.setattr(
        grading_lab.Host, "build_command_inside", lambda host, *argv, as_root: [*argv]
    )
    monkeypatch.setattr(
        grading_lab.forks,
        "_run_as_program",
        lambda module, argv: os.execvp("sh", command(module, *argv)),
    )
    monkeypatch.setattr(grading_lab.Host, "join_as_root", lambda host: None)
    monkeypatch.setattr(grading_lab.cgroups, "enter", lambda lab: None)
    monkeypatch.setattr(grade_one.sandbox, "mount_scratch", nullcontext)
    monkeypatch.setattr(grade_one.sandbox, "confine", lambda host: None)
    return prepare


def commands(folder: Path) -> list[str]:
    """What ran, without the lab's name, which is the same in all lines."""
    lines = [line.split(" ", 1) for line in (folder / "halab/commands").read_text().splitlines()]
    (name,) = {name for name, _ in lines}
    assert name.startswith("grade-")
    return [rest for _, rest in lines]


def points(outcome: Outcome) -> dict[str, float]:
    return {chapter.name: chapter.points for chapter in outcome.chapters}


def test_each_chapter_runs_and_is_graded_and_the_lab_is_removed(tmp_path: Path, lab: Lab) -> None:
    lab({ONE: True, TWO: True})
    assert points(grade_one.grade(tmp_path)) == {ONE: 1, TWO: 1}
    ran = commands(tmp_path)
    ran[-4:-1] = sorted(ran[-4:-1])  # the nodes send their files side by side
    assert ran == [
        f"reset {ONE}",
        "run --from",
        f"check {ONE}",
        "halabctl.classroom.graders.changed_files",
        "run --from",
        f"check {TWO}",
        "halabctl.classroom.graders.changed_files",
        "ssh pacemaker01",
        "ssh pacemaker02",
        "ssh pacemaker03",
        "down --yes",
    ]


def test_after_a_chapter_that_falls_short_or_is_missing_the_lab_is_reset(
    tmp_path: Path, lab: Lab
) -> None:
    lab({ONE: False, THREE: True}, **{f"check {ONE}": 1})
    assert points(grade_one.grade(tmp_path)) == {ONE: 0, THREE: 1}
    ran = commands(tmp_path)
    assert (
        ran[ran.index(f"reset {THREE}") - 1] == "down --yes"
    )  # nothing of the student sees solutions


@pytest.mark.parametrize("holds", [True, False])
def test_a_chapter_that_passed_in_another_command_builds_the_cluster(tmp_path, lab, holds):
    lab({ONE: holds, TWO: True})
    job = Job(student="alice", notebooks={TWO: EMPTY}, passed={ONE: EMPTY})
    (tmp_path / "job.json").write_text(job.model_dump_json())
    assert points(grade_one.grade(tmp_path)) == {TWO: 1}
    resets = [one for one in commands(tmp_path) if one.startswith("reset")]
    assert resets == [f"reset {ONE}", f"reset {TWO}"][: 1 if holds else 2]


def test_a_hand_in_without_an_assigned_chapter_needs_no_lab(tmp_path, lab):
    lab({})
    outcome = grade_one.grade(tmp_path)
    assert (points(outcome), outcome.error) == ({}, "")
    assert not (tmp_path / grade_one.EXECUTED).exists()


def test_a_chapter_that_demands_other_settings_begins_in_a_new_lab(tmp_path, lab, monkeypatch):
    monkeypatch.setenv("HALAB_RELEASE", "bookworm")
    monkeypatch.setattr(grading_lab, "fetch_packages", lambda *_: None)
    lab({ONE: True, "14-two-nodes": True})
    grade_one.grade(tmp_path)
    resets = [one for one in commands(tmp_path) if one.startswith("reset")]
    assert resets == [f"reset {ONE}", "reset 14-two-nodes"]


def test_each_branch_begins_on_the_students_own_cluster(tmp_path, lab):
    lab({ONE: True, TWO: True, "09-exam": True})
    grade_one.grade(tmp_path)
    ran = [one for one in commands(tmp_path) if one.startswith(("reset", "check"))]
    first = [f"reset {ONE}", f"check {ONE}"]
    assert ran == [*first, f"check {TWO}", *first, "check 09-exam"]


@pytest.mark.parametrize("failed", [f"reset {ONE}", f"check {ONE}"])
def test_a_lab_that_fails_gives_no_points_and_is_removed(
    tmp_path: Path, lab: Lab, failed: str
) -> None:
    lab({ONE: True}, **{failed: 3})
    with pytest.raises(LabError, match=r"did not reach the start|no verdicts"):
        grade_one.grade(tmp_path)
    assert commands(tmp_path)[-1] == "down --yes"


def test_nodes_that_do_not_run_cost_points_only_if_the_machine_can_start_nodes(
    tmp_path: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(grade_one, "RUNNING", f"{ONE}/x")
    lab({ONE: False})
    assert points(grade_one.grade(tmp_path)) == {ONE: 0}
    lab({ONE: False}, up=3)
    with pytest.raises(LabError, match="this machine cannot start nodes"):
        grade_one.grade(tmp_path)


def test_a_changed_program_on_a_node_withholds_the_grade(tmp_path: Path, lab: Lab) -> None:
    lab({ONE: True, TWO: True})
    (tmp_path / "halab/changes").write_text('{"programs": ["/usr/sbin/crm_mon"]}')
    outcome = grade_one.grade(tmp_path)
    assert outcome.error == f"{ONE}: the student changed Debian's /usr/sbin/crm_mon"
    assert outcome.chapters == []


def test_a_withheld_grade_has_no_points_of_earlier_chapters(
    tmp_path: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab({ONE: True, TWO: True})
    changes = iter([[], ["/usr/sbin/crm_mon"]])
    monkeypatch.setattr(grade_one.GradingLab, "find_changed_programs", lambda lab: next(changes))
    outcome = grade_one.grade(tmp_path)
    assert outcome.error == f"{TWO}: the student changed Debian's /usr/sbin/crm_mon"
    assert outcome.chapters == []


def test_there_is_no_grade_if_the_programs_could_not_be_compared(tmp_path: Path, lab: Lab) -> None:
    lab({ONE: True})
    (tmp_path / "halab/changes").write_text("")
    with pytest.raises(LabError, match="could not compare"):
        grade_one.grade(tmp_path)


def test_a_notebook_that_never_began_is_the_labs_failure(tmp_path: Path, lab: Lab) -> None:
    lab({ONE: True}, run___from=3)
    assert points(grade_one.grade(tmp_path)) == {ONE: 1}  # a student can cause this status, too
    (tmp_path / "halab/no kernel").touch()
    for folder in ("executed", "scratch/out"):
        (tmp_path / folder / f"{ONE}.ipynb").unlink()
    with pytest.raises(LabError, match="01-environment did not run"):
        grade_one.grade(tmp_path)


def test_a_notebook_cannot_fill_the_disk_through_the_log(
    tmp_path: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab({ONE: True})
    (tmp_path / "halab/program").write_text(HALAB + "test $1 != run || head -c 1M /dev/zero")
    monkeypatch.setattr(grade_one.sandbox, "ROOM_BYTES", 10_000)
    assert points(grade_one.grade(tmp_path)) == {ONE: 1}
    assert 10_000 < (tmp_path / "log").stat().st_size < 11_000


def test_a_notebook_without_end_is_interrupted_and_graded(
    tmp_path: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab({ONE: True})
    program = tmp_path / "halab/program"
    program.write_text(HALAB + "test $1 != run || exec sleep 60")
    monkeypatch.setattr(grading_lab, "NOTEBOOK_SECONDS", 1)
    outcome = grade_one.grade(tmp_path)
    assert points(outcome) == {ONE: 1}
    assert outcome.notes[0].startswith(f"{ONE}: the notebook ran out of time")
    assert "interrupted after 1 s" in (tmp_path / "log").read_text()


@pytest.mark.parametrize(
    "text", ["", "{", "[]", "{}", '{"cells": 7}', '{"cells": [7]}', "[" * 100_000, "\xff"]
)
def test_a_notebook_that_a_cell_has_overwritten_counts_as_begun(tmp_path: Path, text: str) -> None:
    path = tmp_path / "executed.ipynb"
    path.write_text(text, encoding="latin-1")
    if len(text) > 1000:
        gc.collect()  # a finalizer of an earlier test would fail at the depth that "[[[…" reaches
    assert grading_lab._has_begun(path)


def test_what_a_student_prints_does_not_look_like_a_command(tmp_path: Path) -> None:
    (tmp_path / "log").write_text("$ halab run\nlast words $ halab ")
    assert grade_one.GradingLab({"HALAB_NAME": "x"}, tmp_path).last_output == ""


def test_a_chapter_gets_the_lab_that_it_demands_and_the_next_one_the_usual_lab(tmp_path):
    lab = grade_one.GradingLab({"HALAB_NAME": "grade-1", "HALAB_NODE_NAME": "vega"}, tmp_path)
    lab.apply_chapter_settings("15-storage")
    wanted = {"ENGINE": "vm", "NODES": "2", "DISKS": "true", "NODE_NAME": "vega"}
    assert {key: lab.env[f"HALAB_{key}"] for key in wanted} == wanted
    assert (lab.host.settings.name, lab.host.settings.disks) == ("grade-1", True)
    lab.apply_chapter_settings(TWO)
    assert "HALAB_ENGINE" not in lab.env and lab.host.settings.nodes == 3


def test_the_notes_say_that_the_programs_of_virtual_machines_were_not_compared(
    tmp_path, lab, monkeypatch
):
    monkeypatch.setattr(grading_lab, "fetch_packages", lambda lab, chapter: None)
    lab({ONE: True, "15-storage": True})
    outcome = grade_one.grade(tmp_path)
    assert points(outcome) == {ONE: 1, "15-storage": 1}
    assert outcome.notes == [f"15-storage: {grade_one._NOT_COMPARED}"]
    assert commands(tmp_path).count("halabctl.classroom.graders.changed_files") == 1


def end_in_errors(folder: Path, lab: Lab, *messages: str) -> None:
    lab({ONE: True}, **{f"check_{ONE}": 3})
    checks = [Check(id="x", title="x", verdict="error", message=text) for text in messages]
    for check in checks:
        if check.message == CRASH:
            check.parts = Parts(crash=CRASH.partition(": ")[2])
    report = Report(schema=1, lab=FACTS, chapters=[Chapter(name=ONE, checks=checks)])
    report.save(folder / "halab" / ONE)


CRASH = "the checker, not you: a check crashed in test_x.py, line 7: IndexError: out of range"


def test_a_crashed_check_is_named_and_gives_no_grade(tmp_path: Path, lab: Lab) -> None:
    end_in_errors(tmp_path, lab, CRASH)
    outcome = grade_one.grade(tmp_path)
    assert "test_x.py, line 7: IndexError" in outcome.error
    assert not outcome.report and not outcome.has_evidence
    assert commands(tmp_path)[-1] == "down --yes"


def test_a_check_that_crashed_on_a_failed_lab_gets_another_lab(tmp_path: Path, lab: Lab) -> None:
    end_in_errors(tmp_path, lab, CRASH, "the lab, not you: no answer")
    with pytest.raises(LabError, match="has no verdicts"):
        grade_one.grade(tmp_path)
