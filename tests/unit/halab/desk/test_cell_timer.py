from threading import Event

import pytest

from halab.core import _steps
from halab.desk import _narration, cell_timer
from halab.desk.cell_timer import CellTimer, watch


@pytest.fixture
def lines(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    monkeypatch.setattr(cell_timer, "SILENCE", 0.05)
    monkeypatch.setattr(cell_timer, "EVERY", 0.01)
    return []


def counting(lines: list[str], counted: Event) -> CellTimer:
    def change(text: str) -> None:
        lines.append(text)
        counted.set()

    def show(text: str):
        lines.append(text)
        return change

    return CellTimer(show)


def test_a_long_cell_has_a_line_that_counts_and_disappears(lines: list[str]) -> None:
    counted = Event()
    it = counting(lines, counted)
    it.begin()
    assert counted.wait(5)
    it.end()
    assert lines[0].startswith("running for") and lines[-1] == ""


def test_a_short_cell_has_no_line(lines: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cell_timer, "SILENCE", 60)
    it = counting(lines, Event())
    it.begin()
    it.end()
    assert lines == []


def test_an_end_without_a_beginning_does_nothing(lines: list[str]) -> None:
    counting(lines, Event()).end()
    assert lines == []


class Shell:
    def __init__(self) -> None:
        self.events = self
        self.hooks: list[str] = []

    def register(self, event: str, hook: object) -> None:
        self.hooks.append(event)


@pytest.mark.parametrize(
    ("desk", "run", "hooks"), [(True, False, 4), (False, False, 0), (True, True, 0)]
)
def test_only_a_person_sees_the_steps_and_the_timer(
    desk: bool, run: bool, hooks: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, given in (("HALAB_DESK", desk), ("HALAB_REPORT", run)):
        monkeypatch.setenv(name, "1") if given else monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(_steps, "listeners", [])
    shell = Shell()
    _narration.watch(shell)
    watch(shell)
    assert bool(_steps.listeners) == bool(hooks)
    assert len(shell.hooks) == hooks
