"""What a teacher sees while a class is graded."""

import io
import json

import pytest
from rich.console import Console

from halabctl.cli.class_progress import Display, describe_progress
from tests.unit.halabctl.classroom.records.test_results import outcome


def test_the_table_has_the_students_whose_labs_run() -> None:
    written = io.StringIO()
    console = Console(file=written, force_terminal=True, force_interactive=True, width=100)
    with Display(console, as_json=False) as display:
        display.expect(2, 4)
        display.began("alice", "01-environment")
        display.began("bob", "01-environment")
        display.began("bob", "02-corosync")
        display.graded(outcome("alice"))
        console.print(display._make_table())
    printed = written.getvalue()
    assert "alice: 01: 1 of 2 points" in printed
    last = printed.rpartition("student")[2]
    assert "bob" in last and "02-corosync" in last and "alice" not in last and "1/2" in last


def test_programs_get_a_line_for_each_event(capsys: pytest.CaptureFixture[str]) -> None:
    with Display(Console(file=io.StringIO()), as_json=True) as display:
        display.began("alice", "01-environment")
        display.graded(outcome("alice"))
    first, second = [json.loads(one) for one in capsys.readouterr().out.splitlines()]
    assert first == {"student": "alice", "running": "01-environment"}
    assert second["points"] == {"01-environment": 1}


def test_a_log_gets_a_line_for_each_chapter_with_an_estimate_of_the_end() -> None:
    written = io.StringIO()
    with Display(Console(file=written, width=200), as_json=False) as display:
        display.expect(1, 2)
        display.began("alice", "01-environment")
        display.began("alice", "02-corosync")
    first, second = written.getvalue().splitlines()
    assert first == "alice begins 01-environment; 0 of 2 chapters are done"
    assert "1 of 2 chapters are done" in second and ", until " in second
    assert "the rest takes about 15 min" in describe_progress(2, 8, 300)
