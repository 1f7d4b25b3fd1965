"""A node that fills the machine's disk is paused, and no other one."""

import threading
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from halab.core.capabilities import NodeState
from halab.core.settings import Identity, Settings
from halabctl.root_side.broker import space_guard

MIB = 1 << 20


class Machines:
    """Three nodes, the second with the largest disk."""

    def __init__(self, settings: Settings) -> None:
        self.host = SimpleNamespace(settings=settings, run=self.du)
        self.paused: list[str] = []

    def du(self, command: str, folder: Any) -> SimpleNamespace:
        size = 9000 if folder.name == "pacemaker02" else 10
        return SimpleNamespace(stdout=f"{size}\t{folder}\n")

    def state(self, node: Identity) -> NodeState:
        return NodeState.PAUSED if node.name in self.paused else NodeState.RUNNING

    def suspend(self, node: Identity) -> None:
        self.paused.append(node.name)


@pytest.fixture
def watched(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Callable[..., list[str]]:
    """Watch while these amounts of space (MiB) are free, one after another."""

    def watch(*free: int) -> list[str]:
        machines, ended, amounts = Machines(settings), threading.Event(), list(free)

        def usage(path: object) -> SimpleNamespace:
            now = amounts.pop(0)
            if not amounts:
                ended.set()
            return SimpleNamespace(free=now * MIB)

        monkeypatch.setattr(space_guard, "POLL_INTERVAL", 0)
        monkeypatch.setattr(space_guard.shutil, "disk_usage", usage)
        space_guard.watch(machines, ended)
        return machines.paused

    return watch


def test_enough_space_pauses_nobody(watched: Callable[..., list[str]]) -> None:
    assert watched(5000, 3000, 300) == []


def test_the_node_with_the_largest_disk_is_paused_once(watched: Callable[..., list[str]]) -> None:
    assert watched(5000, 200, 200, 210) == ["pacemaker02"]


def test_another_node_is_paused_when_the_space_still_shrinks(
    watched: Callable[..., list[str]],
) -> None:
    assert len(watched(5000, 200, 150, 150)) == 2


def test_a_small_disk_may_be_half_filled(watched: Callable[..., list[str]]) -> None:
    assert watched(100, 60, 51) == []
    assert watched(100, 60, 40, 40) == ["pacemaker02"]


def test_without_a_running_node_there_is_nothing_to_pause(settings: Settings) -> None:
    machines = Machines(settings)
    machines.paused = ["pacemaker01", "pacemaker02", "pacemaker03"]
    assert not space_guard.pause_largest(machines)
