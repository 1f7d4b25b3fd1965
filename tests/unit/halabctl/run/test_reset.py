"""The way to the start of a chapter: what is replayed, and what comes from a snapshot."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halab.core.errors import LabError
from halab.core.settings import Settings
from halab.host.broker import Client
from halabctl.run import chain, reset
from tests.unit.halab.core.test_inventory import machine

NAMES = ["01-environment", "02-corosync", "03-pacemaker"]


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """`done` is what was done to it; `there`, `damaged` and `ends` are what its parts answer."""
    lab: Any = SimpleNamespace(
        settings=Settings(state=tmp_path),
        there=0,
        damaged=False,
        ends=0,
    )
    lab.done, lab.down = [], lambda: lab.done.append("down")
    lab.each = lambda do: lab.done.append("each")

    class FakeRun:
        def __init__(self, lab: Any, names: list[str], folder: Path) -> None:
            self.lab, self.names = lab, names

        def execute(self, line: Any) -> int:
            assert self.skips_lessons and self.keeps_disks
            self.lab.done.append(f"run {' '.join(self.names)}")
            return self.lab.ends

    monkeypatch.setattr(reset.chapters, "names", lambda: NAMES)
    monkeypatch.setattr(reset.clusters, "close_connections", lambda lab: 0)
    monkeypatch.setattr(Client, "ask", lambda *_, **__: [])
    monkeypatch.setattr(chain, "Run", FakeRun)
    monkeypatch.setattr(reset.snapshots, "count_covered_chapters", lambda lab, before: lab.there)

    def restore(lab, done, line):
        lab.done.append(f"restore {done[-1].stem}")
        if lab.damaged:
            raise LabError("no node answers")

    monkeypatch.setattr(reset.snapshots, "restore", restore)
    return lab


@pytest.mark.parametrize(
    ("chapter", "there", "done"),
    [
        ("01", 0, ["down"]),
        ("03", 0, ["down", "run 01-environment 02-corosync"]),
        ("03", 1, ["down", "restore 01-environment", "run 02-corosync"]),
        ("03", 2, ["down", "restore 02-corosync"]),
    ],
)
def test_chapters_without_kept_disks_are_replayed(
    lab: Any, chapter: str, there: int, done: list[str]
) -> None:
    lab.there = there
    reset.reset_to(lab, chapter, print)
    assert lab.done == done


def test_machines_of_an_inventory_lose_their_cluster_and_are_not_made_anew(lab: Any) -> None:
    lab.settings = Settings(
        engine="ssh", machines=(machine("192.168.100.21"), machine("192.168.100.22"))
    )
    reset.reset_to(lab, "03", print)
    assert lab.done == ["each", "run 02-corosync"]


def test_the_chapters_run_again_if_the_kept_disks_fail(lab: Any) -> None:
    lab.there, lab.damaged = 2, True
    reset.reset_to(lab, "03", print)
    boots = ["restore 02-corosync", "down"] * 2
    assert lab.done == ["down", *boots, "run 01-environment 02-corosync"]


def test_a_replay_that_falls_short_is_a_lab_error(lab: Any) -> None:
    lab.ends = 1
    with pytest.raises(LabError, match="did not reach the end of 02"):
        reset.reset_to(lab, "03", print)


def test_a_reset_forgets_earlier_attempts(lab: Any) -> None:
    lab.settings.paths.progress.mkdir(parents=True)
    lab.settings.paths.attempts.write_text("{}")
    reset.reset_to(lab, "01", print)
    assert not lab.settings.paths.attempts.exists()
