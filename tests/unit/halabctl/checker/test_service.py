"""Grading on the machine's side, and what a notebook gets of it."""

import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from halab.core.errors import LabError, UsageError
from halab.core.settings import Settings
from halab.grading import client
from halab.grading.report import Report
from halab.host import student_side
from halab.host.broker import Answer
from halabctl.checker import runner, service
from halabctl.root_side.broker.listener import Broker, Program

Write = Callable[..., Path]

#: A checker that goes on until it is interrupted, and then takes a moment to repair what it broke.
ENDLESS = """
import sys, time
from halabctl.checker import runner, service

def run(names, path, only):
    try:
        print("begun", flush=True)
        time.sleep(60)
    finally:
        print("repaired", flush=True)

runner.run = run
sys.argv = ["service", "06-drills"]
service.main()
"""


@pytest.fixture
def notebook(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Iterator[list[Answer]]:
    """A notebook on the student's side; the broker gives it the answers in this list."""
    monkeypatch.setattr(student_side, "is_here", lambda: True)
    answers: list[Answer] = []

    def check(chapters: list[str], only: list[str]) -> Program:
        return Program(["echo", answers.pop().model_dump_json()])

    settings.folder.mkdir(parents=True, exist_ok=True)
    with Broker(settings.paths.broker, os.getuid(), {"check": check}) as broker:
        thread = threading.Thread(target=broker.serve_forever, args=(0.01,))
        thread.start()
        yield answers
        broker.shutdown()
        thread.join()


@pytest.mark.usefixtures("forked_checker")
def test_verdicts_are_kept_among_the_labs_records(write: Write, settings: Settings) -> None:
    write("def test_it(): assert __name__\n")
    write("def test_it(): assert False\n", "test_03_pacemaker")
    for chapter in ("02-corosync", "03-pacemaker"):
        answer = service.grade([chapter])
        (graded,) = Report.model_validate(answer.result).chapters
        assert graded.name == chapter
    kept = Report.load(settings.paths.report)
    assert [(c.name, c.exit_code) for c in kept.chapters] == [
        ("02-corosync", 0),
        ("03-pacemaker", 1),
    ]


@pytest.mark.usefixtures("forked_checker")
def test_the_verdicts_of_an_exercise_are_no_grade(write: Write, settings: Settings) -> None:
    write("def test_it(): assert __name__\ndef test_other(): assert __name__\n")
    answer = service.grade(["02-corosync", "--only=02-corosync/it"])
    (graded,) = Report.model_validate(answer.result).chapters
    assert [check.id for check in graded.checks] == ["02-corosync/it"]
    assert not settings.paths.report.exists()


def test_an_unexpected_error_is_told_to_the_log_only(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(runner, "run", lambda *_, **__: 1 / 0)
    problem = service.grade(["02-corosync"]).problem
    assert problem and "broker.log" in problem.fix
    assert "ZeroDivisionError" in capfd.readouterr().err


def test_the_checks_are_interrupted_when_the_notebook_is_gone() -> None:
    with subprocess.Popen(
        [sys.executable, "-c", ENDLESS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as grading:
        assert grading.stdin and grading.stdout
        assert grading.stdout.readline() == "begun\n"
        grading.stdin.close()
        assert grading.stdout.readline() == "repaired\n"
    assert grading.returncode == 0


def test_a_notebook_gets_the_verdicts_and_keeps_a_copy(
    notebook: list[Answer], write: Write, path: Path
) -> None:
    write("def test_it(): assert __name__\n")
    notebook.append(service.grade(["02-corosync"]))
    report = client.grade(["02-corosync"], path)
    assert report.chapter("02-corosync").exit_code == 0
    assert Report.load(path) == report


def test_a_notebook_gets_the_error_of_the_checker(notebook: list[Answer], path: Path) -> None:
    notebook.append(service.grade(["99-nothing"]))
    with pytest.raises((UsageError, LabError)):
        client.grade(["99-nothing"], path)
    assert not path.exists()
