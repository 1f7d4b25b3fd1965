"""When `heal` tries a start of corosync."""

from importlib import import_module
from types import SimpleNamespace

import pytest

heal = import_module("halab.drills.heal")


@pytest.fixture
def node(monkeypatch):
    """A node whose `files` and `token` a test can change. It counts its `trials`."""
    node = SimpleNamespace(name="one", files="a", token=1000, differs={}, trials=0)

    def run(command, *args, **options):
        running = f"totem.token (u32) = {node.token}"
        return SimpleNamespace(stdout=node.files if "sha256sum" in command else running)

    def trial(node):
        node.trials += 1
        return node.differs

    node.run = run
    monkeypatch.setattr(heal.corosync, "not_in_force", trial)
    monkeypatch.setattr(heal, "_in_force", set())
    return node


def test_a_node_that_has_not_changed_is_tried_once(node):
    assert [heal._differs_from_its_file(node) for _ in range(2)] == [False, False]
    assert node.trials == 1


@pytest.mark.parametrize("changed", ["files", "token"])
def test_another_file_or_value_is_tried_until_both_agree(node, changed):
    heal._differs_from_its_file(node)
    setattr(node, changed, "2000")
    node.differs = {"totem.token": "differs"}
    assert [heal._differs_from_its_file(node) for _ in range(2)] == [True, True]
