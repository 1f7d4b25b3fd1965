"""Snapshots, on a lab whose host is this machine and whose nodes only record what they do."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock, call

import pytest

from halab.core.capabilities import SSH
from halab.core.command import quote, run_here
from halab.core.errors import DeadlinePassed
from halab.core.settings import Settings, load
from halabctl import chapter_choice
from halabctl.root_side.engines.vm import Vm
from halabctl.run import snapshots

CHAPTERS = ("01-environment", "02-corosync", "03-pacemaker")


class FakeNode:
    """Writes what is asked of it into the lab's diary."""

    def __init__(self, name: str, diary: list[str]) -> None:
        self.name, self.diary = name, diary

    def __getattr__(self, verb: str) -> Callable[..., None]:
        return lambda *args: self.diary.append(" ".join([verb, self.name, *map(str, args[:1])]))


class FakeLab:
    """Nodes whose disks are files of this machine."""

    def __init__(self, settings: Settings) -> None:
        self.diary = list[str]()
        self.nodes = [FakeNode(name, self.diary) for name in ("one", "two")]
        self.settings = settings
        host: Any = SimpleNamespace(
            settings=settings,
            run=self.run,
            check_output=lambda *a, **k: self.run(*a, **k).check(),
        )
        self.engine = Vm(host)

    def run(self, command: str, *args: object, timeout: float = 60) -> Any:
        self.diary.append(command.split()[0])
        return run_here("sh", "-c", quote(command, *args), timeout=timeout)

    def each(self, do: Callable[[FakeNode], object]) -> None:
        for node in self.nodes:
            do(node)

    def up(self, line: Callable[[str], None]) -> None:
        self.diary.append("up")


@pytest.fixture
def lab() -> Any:
    settings = load(engine="vm")
    settings.paths.nodes.mkdir(parents=True)
    (settings.paths.nodes / "disk").write_text("of 01")
    return FakeLab(settings)


@pytest.fixture
def done(tmp_path: Path) -> list[Path]:
    paths = [tmp_path / f"{name}.ipynb" for name in CHAPTERS]
    for path in paths:
        path.write_text(path.stem)
    return paths


@pytest.fixture
def said() -> Iterator[list[str]]:
    yield []


def lacks_only_chapter_03(record, lab):
    return {"one": "no DC"} if record.name == "03-pacemaker" else {}


@pytest.fixture(autouse=True)
def reached(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshots.health.prerequisites, "find_missing", lacks_only_chapter_03)
    monkeypatch.setattr(snapshots.booting, "wait_until_settled", lambda lab: None)
    monkeypatch.setattr(snapshots, "_list_cached", lambda lab: [])
    monkeypatch.setattr(snapshots, "_renew_key", lambda lab, path: b"")
    monkeypatch.setattr(snapshots.corosync, "find_key_path", lambda node: "authkey")
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.001")


def test_kept_disks_are_restored_and_the_newest_are_found(
    lab: Any, done: list[Path], said: list[str]
) -> None:
    disk = lab.settings.paths.nodes / "disk"
    assert snapshots.count_covered_chapters(lab, done) == 0
    snapshots.take(lab, done[:1], said.append)
    disk.write_text("of 02")
    snapshots.take(lab, done[:2], said.append)
    disk.write_text("of a student")
    assert (
        snapshots.count_covered_chapters(lab, done),
        snapshots.count_covered_chapters(lab, done[:1]),
    ) == (2, 1)
    snapshots.restore(lab, done[:2], said.append)
    assert disk.read_text() == "of 02"
    assert lab.diary[-5:-2] == ["define one", "define two", "up"]
    assert "stop pacemaker" in lab.diary[-1]  # the boot started it, and chapter 02 does not
    snapshots.restore(lab, done[:1], said.append)
    assert disk.read_text() == "of 01"


def test_disks_from_before_an_edit_are_not_used(
    lab: Any, done: list[Path], said: list[str]
) -> None:
    for n in (1, 2, 3):
        snapshots.take(lab, done[:n], said.append)
    assert snapshots.count_covered_chapters(lab, done) == 3
    done[1].write_text("better")
    assert snapshots.count_covered_chapters(lab, done) == 1


def test_without_room_a_line_says_so_the_nodes_go_on_and_no_part_is_left(
    lab: Any, done: list[Path], said: list[str]
) -> None:
    (lab.settings.paths.nodes / "disk").unlink()
    lab.settings.paths.nodes.rmdir()  # cp fails
    snapshots.take(lab, done[:1], said.append)
    assert "resume two" in lab.diary and "will run this chapter again" in said[0]
    assert not list(lab.settings.paths.snapshots.iterdir())


def test_a_lab_that_does_not_come_back_raises(lab: Any, done: list[Path], said: list[str]) -> None:
    snapshots.take(lab, done, said.append)
    with pytest.raises(DeadlinePassed, match="at the end of 03-pacemaker again"):
        snapshots.restore(lab, done, said.append)


def test_no_disks_of_machines_that_exist_are_kept(done: list[Path], said: list[str]) -> None:
    lab: Any = FakeLab(load())
    lab.settings = SimpleNamespace(capabilities=SSH)
    snapshots.take(lab, done, said.append)
    assert snapshots.count_covered_chapters(lab, done) == 0
    assert not lab.diary


def test_only_code_changes_the_name_of_kept_disks(done):
    def name(text, code, outputs):
        cells = [
            {"cell_type": "markdown", "source": text, "metadata": {}},
            {"cell_type": "code", "source": code, "metadata": {}, "outputs": outputs},
        ]
        done[-1].write_text(json.dumps({"cells": cells}))
        return snapshots.make_name(done)

    assert name("a", "x", []) == name("b", "x", ["output"]) != name("a", "y", [])


def test_a_cluster_with_fencing_gets_its_new_key_before_it_starts(monkeypatch):
    """A reload with a new key can split the cluster, and then a node is fenced."""
    lab, way = MagicMock(), chapter_choice.list_notebooks_up_to("07-fencing")
    monkeypatch.setattr(snapshots, "_renew_key", lambda lab, path: lab.renew(path))
    monkeypatch.setattr(snapshots, "_start_at_once", lambda lab: lab.started())
    for name in ("_take_from_cache", "FenceDevice", "eventually", "booting"):
        monkeypatch.setattr(snapshots, name, MagicMock())
    snapshots.restore(lab, way, print)
    calls = lab.mock_calls
    assert calls.index(call.renew("/etc/corosync/authkey")) < calls.index(call.started())
    assert "corosync-cfgtool" not in str(calls)
