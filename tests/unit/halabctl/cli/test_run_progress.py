"""What `halab run` shows while a chapter runs."""

import io
from types import SimpleNamespace

from rich.console import Console

from halabctl.cli import run_progress


def test_a_log_gets_a_line_for_each_half_minute_of_a_chapter(monkeypatch):
    now = [0]
    monkeypatch.setattr(run_progress, "time", SimpleNamespace(monotonic=lambda: now[0]))
    lines = []
    on_cell = run_progress.cell_lines(lines.append, {"06-drills": "A \x1bpause"})
    for done, at in enumerate([100, 110, 131, 140, 170]):
        now[0] = at
        on_cell("06-drills", done, 9)
    assert lines == ["  06-drills: A pause (22%)", "  06-drills: A pause (44%)"]


def test_a_terminal_shows_the_chapter_and_its_section(monkeypatch):
    terminal = io.StringIO()
    monkeypatch.setattr(run_progress, "screen", Console(file=terminal, force_interactive=True))
    monkeypatch.setattr(Console, "is_terminal", True)
    monkeypatch.setattr(Console, "is_dumb_terminal", False)

    def execute(line):
        run.on_cell("02-corosync", 4, 50)
        line("02-corosync: passed")
        return 0

    run = SimpleNamespace(names=["01-environment", "02-corosync"], execute=execute)
    run.sections = {"02-corosync": "The [/key]"}
    assert run_progress.execute(run) == 0
    assert "02-corosync (2 of 2): The [/key]" in terminal.getvalue()
    assert "02-corosync: passed" in terminal.getvalue()


def test_a_terminal_has_a_bar_for_each_branch_until_its_verdict(monkeypatch):
    terminal = io.StringIO()
    monkeypatch.setattr(run_progress, "screen", Console(file=terminal, force_interactive=True))
    monkeypatch.setattr(Console, "is_terminal", True)
    monkeypatch.setattr(Console, "is_dumb_terminal", False)

    def execute(line):
        for name in run.names:
            run.on_cell(name, 4, 50)
        line("09-exam: passed")
        return 0

    run = SimpleNamespace(names=["08-incidents", "09-exam", "10-operations"], execute=execute)
    run.sections = {}
    run_progress.execute(run)
    last_picture = terminal.getvalue().rpartition("08-incidents (1 of 3)")[2]
    assert "10-operations (3 of 3)" in last_picture and "09-exam (2 of 3)" not in last_picture
