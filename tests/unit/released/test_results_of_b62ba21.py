"""The results of 0.5.0, which keep every attempt, open whole."""

import pytest

from halab.grading.report import Report
from halabctl.checker import runner
from halabctl.classroom.graders import pool
from halabctl.classroom.records.results import Results
from halabctl.cli import class_commands
from tests.released import unpack
from tests.unit.halabctl.cli.invoke import halab
from tests.unit.released.test_stored_by_797b6cf import table

#: Ben lost three points in week 1, and corrected that chapter in week 2.
COMMANDS = {
    "regrade": ["--regrade"],
    "week 1 again": ["downloads/week1.zip", "--roster", "downloads/w1.csv"],
    "week 2 again": ["downloads/week2.zip", "--roster", "downloads/w2.csv"],
}


def stored(out):
    verdicts = {name: one.report for name, one in Results(out).outcomes.items()}
    attempts = {path.name: path.read_bytes() for path in (out / "attempts").iterdir()}
    return verdicts, attempts, (out / "overrides.csv").read_bytes()


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_keeps_verdicts_attempts_and_the_override(tmp_path, monkeypatch, command):
    monkeypatch.setattr(runner, "regrade", lambda _, report, answers, more: Report.load(report))
    monkeypatch.setattr(class_commands, "become_root", lambda: None)
    monkeypatch.setattr(pool, "grade", None)  # no lab may start
    unpack("class-3b76499", tmp_path / "downloads")
    out = unpack("class-b62ba21", tmp_path) / "results"
    before, rows = stored(out), table(out / "class.csv")
    (out / "class.csv").unlink()
    done = halab("grade", *COMMANDS[command], "--out", "results")
    assert done.exit_code == 0, done.output
    assert stored(out) == before
    now = table(out / "class.csv")
    assert [row["points"] for row in now.values()] == ["40", "36"]
    for name, row in rows.items():
        assert row.items() <= now[name].items()
