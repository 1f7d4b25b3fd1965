"""The notes by which halab undoes experiments: one that is left over, and one that is lost."""

from unittest.mock import MagicMock, Mock

import pytest

from halab._checks.common.trouble import Trouble
from halab.core.errors import DeadlinePassed
from halab.course import _leftovers, exercises
from halab.desk import _watch


@pytest.fixture
def lab():
    made = MagicMock()
    made.__iter__.return_value = [Mock(state="running")]
    return made


@pytest.fixture
def undone(monkeypatch):
    """Stands for the repairs, in a lab with a note of chapter 07."""
    note = Mock(chapter="07-fencing", undo_tries=0)
    monkeypatch.setattr(_leftovers, "_read", lambda _: [note])
    monkeypatch.setattr(_leftovers, "_write", Mock())
    monkeypatch.setattr(_leftovers, "_undo", repairs := Mock(return_value=[]))
    return repairs


@pytest.mark.parametrize(("chapter", "acts"), [("07-fencing", True), ("13-membership", False)])
def test_a_diagnosis_undoes_only_its_own_chapter(monkeypatch, lab, undone, chapter, acts):
    monkeypatch.setattr(exercises._kernel, "chapter", chapter)
    Trouble("unfenced", lambda _: {}, Mock(), Mock()).start(lab)
    assert undone.called is acts


def test_a_watch_starts_no_daemon_for_a_student_who_builds_anew(monkeypatch, lab, undone):
    monkeypatch.setattr(exercises._kernel, "chapter", "02-corosync")
    with _watch.watched(lab, "typos", {}):
        assert not undone.called


def test_the_cell_that_tidies_undoes_any_chapter(monkeypatch, lab, undone):
    monkeypatch.setattr(exercises._kernel, "chapter", "05-apache")
    _leftovers.end_experiments(lab)
    assert undone.called


def test_tidying_that_fails_gets_one_more_try_and_then_blocks_nothing(monkeypatch, lab, undone):
    notes = [Mock(chapter="07-fencing", undo_failed=False, undo_tries=0)]
    monkeypatch.setattr(_leftovers, "_read", lambda _: list(notes))
    monkeypatch.setattr(_leftovers, "_write", Mock())
    monkeypatch.setattr(_leftovers, "_forget", lambda _: notes.clear())
    monkeypatch.setattr(_leftovers, "_healthy", list)
    monkeypatch.setattr(_leftovers, "_take_back", lambda *_: [])
    undone.side_effect = DeadlinePassed("all nodes are ready", "two")
    for _ in range(2):
        with pytest.raises(DeadlinePassed):
            _leftovers.end_experiments(lab)
    _leftovers.end_experiments(lab)
    assert undone.call_count == 2


def test_the_second_try_leaves_the_configuration_that_the_first_has_restored(
    monkeypatch, lab, undone
):
    """In between, the student may have made an object with the name of one of ours."""
    before, after = (_leftovers.Settings(configuration=text) for text in ("theirs", "ours"))
    note = Mock(chapter="07-fencing", undo_failed=False, undo_tries=0, before=before, after=after)
    monkeypatch.setattr(_leftovers, "_read", lambda _: [note])
    monkeypatch.setattr(_leftovers, "_write", written := Mock())
    monkeypatch.setattr(_leftovers, "_healthy", list)
    monkeypatch.setattr(_leftovers, "_take_back", lambda *_: [])
    undone.side_effect = DeadlinePassed("all nodes are ready", "two")
    with pytest.raises(DeadlinePassed):
        _leftovers.end_experiments(lab)
    (kept,) = written.call_args.args[1]
    assert kept.after == kept.before == _leftovers.Settings(configuration="theirs")


def test_an_interrupted_undo_takes_nothing_back_a_second_time(monkeypatch, lab):
    before, after = (_leftovers.Settings(configuration=text) for text in ("theirs", "ours"))
    note = Mock(healthy=["a"], ready=(), before=before, after=after)
    monkeypatch.setattr(_leftovers, "_write", written := Mock())
    monkeypatch.setattr(_leftovers, "_healthy", list)
    monkeypatch.setattr(_leftovers, "_take_back", lambda *_: [])
    monkeypatch.setattr(_leftovers, "eventually", MagicMock())
    monkeypatch.setattr(_leftovers, "until_at_rest", Mock(side_effect=KeyboardInterrupt))
    with pytest.raises(KeyboardInterrupt):
        list(_leftovers._undo(lab, [note]))
    assert written.call_args.args[1][0].after.configuration == "theirs"


@pytest.mark.parametrize("left", [0, 1])
def test_a_node_that_returns_brings_no_old_notes_back(monkeypatch, left):
    def node():
        made = Mock()
        made.put.side_effect = lambda text, *_, **__: made.run.configure_mock(
            return_value=Mock(stdout=text.decode())
        )
        return made

    slow, other = nodes = [node(), node()]
    lab = Mock(each=lambda do, some: {one: do(one) for one in some})
    monkeypatch.setattr(_leftovers, "_running", lambda _: nodes)
    note = _leftovers.Note(
        chapter="07-fencing",
        label="lie",
        healthy=[],
        ready=(),
        had_failures=False,
        before=_leftovers.Settings(configuration="theirs"),
    )
    _leftovers._write(lab, [note, note])
    nodes.remove(slow)
    if left:
        _leftovers._write(lab, [note])
    else:
        _leftovers._forget(lab)
    nodes[:] = slow, other
    assert _leftovers._read(lab) == [note] * left
