"""Which node the helpers of chapter 12 take for the old primary."""

from types import SimpleNamespace

import pytest

from halab.core import _course
from halab.core.errors import StudentError
from halab.core.paths import CHECKS

chapter = _course.code(CHECKS / "chapter_12.py")


def nodes(out=()):
    """Three nodes. Pacemaker does not run on those in `out`."""
    lab = []
    for name in "abc":
        active = SimpleNamespace(ok=name not in out)
        node = SimpleNamespace(name=name, answers=True, lab=lab, run=lambda *_, done=active: done)
        node.start = node.wait_for_ssh = lambda: None
        lab.append(node)
    return lab


@pytest.mark.parametrize("old", "bc")
def test_a_standby_that_has_not_reconnected_yet_is_not_the_old_primary(old, monkeypatch):
    monkeypatch.setattr(chapter, "missing", lambda _: dict.fromkeys("bc", "does not stream"))
    assert chapter.left_out(nodes(out=old)).name == old


def test_without_a_drill_no_node_is_left_out(monkeypatch):
    monkeypatch.setattr(chapter, "missing", lambda _: {})
    assert chapter.outsiders(nodes()) == []
    with pytest.raises(StudentError, match="an old primary that stays out"):
        chapter.left_out(nodes())


def test_a_second_crash_first_brings_back_the_victim_of_the_first(monkeypatch):
    steps = []
    monkeypatch.setattr(chapter, "rejoin", lambda node: steps.append(f"rejoin {node.name}"))
    monkeypatch.setattr(chapter, "_crash", lambda node, _: steps.append(f"crash {node.name}"))
    chapter.crash(nodes(out="c")[0])
    assert steps == ["rejoin c", "crash a"]
