"""What was predicted and measured, kept with the lab."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from halab.cluster import corosync
from halab.core.errors import StudentError
from halab.core.settings import Settings
from halab.drills.prediction import Prediction
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks.ch06_drills import ledger
from halab.our_checks.ch06_drills.ledger import Ledger, Row
from tests import listing

PROBE = SimpleNamespace(history=SimpleNamespace(longest=5.512, double_seconds=0.0))


@pytest.fixture
def lab(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Lab:
    settings.paths.progress.mkdir(parents=True)
    monkeypatch.setattr(corosync, "cmap", lambda node: {})
    monkeypatch.setattr(corosync, "timeouts", lambda cmap: (1650, 1980))
    monkeypatch.setattr(Node, "state", "running")
    return Lab(settings)


def test_a_row_is_kept_with_what_was_in_force(lab: Lab) -> None:
    row = Ledger(lab).note("power cut", Prediction(seconds=6.63, stays=True), PROBE)
    assert row == Row("power cut", 6.63, 5.512, 0.0, 3.63)
    assert Ledger(Lab(lab.settings)).rows == [row] == ledger.read_rows(lab.settings)


def test_a_fault_that_is_tried_again_keeps_its_place(lab: Lab) -> None:
    book = Ledger(lab)
    for fault, seconds in (("move", 8), ("standby", 8), ("move", 3)):
        book.note(fault, Prediction(seconds=seconds), PROBE)
    assert [(row.fault, row.said) for row in book.rows] == [("move", 3.0), ("standby", 8.0)]


@pytest.mark.parametrize(("said", "right"), [(6.0, True), (5.0, False), (None, None)])
def test_a_bound_is_kept_or_not(said: float | None, right: bool | None) -> None:
    assert Row("move", said, 5.512, 0.0, 3.63).is_right is right


def test_without_a_predicted_time_there_is_no_bound(lab: Lab) -> None:
    assert Ledger(lab).note("quorum lost", Prediction(page=False), PROBE).said is None


@pytest.mark.parametrize("text", ["", "[{]", '[{"fault": "move"}]', '{"a": 1}', "[1]"])
def test_a_file_that_was_cut_short_holds_nothing(lab: Lab, text: str) -> None:
    Path(Ledger(lab).path).write_text(text)
    assert Ledger(lab).rows == []


@pytest.mark.parametrize(
    ("fault", "said", "mark"),
    [("move", 5, "✔"), ("move", 20, "≠"), ("power cut", 5, "✘"), ("power cut", 8.5, "✔")],
)
def test_a_watch_takes_a_time_as_an_estimate_but_the_graded_one_as_a_bound(lab, fault, said, mark):
    Ledger(lab).enter(fault, Prediction(seconds=said), PROBE.history, goes_on=False)
    assert [row.mark for row in Ledger(lab).rows] == [mark]


def test_the_second_part_of_a_drill_keeps_the_longer_times_and_a_new_try_does_not(lab):
    book, guess = Ledger(lab), Prediction(seconds=3)
    paused = SimpleNamespace(longest=0.5, double_seconds=2.0)
    book.enter("corosync paused", guess, paused, goes_on=False)
    row = book.enter("corosync paused", guess, PROBE.history, goes_on=True)
    assert (row.gap, row.double) == (5.512, 2.0)
    assert book.enter("corosync paused", guess, paused, goes_on=False).gap == 0.5


@pytest.mark.parametrize("first", ["ban", "move"])
def test_the_check_knows_the_first_drill_under_its_old_name_too(lab, first):
    checks = listing.modules()["06-drills"]
    for fault in checks.DRILLS[1:]:
        Ledger(lab).note(fault, Prediction(seconds=8), PROBE)
    with pytest.raises(StudentError, match="not yet: ban"):
        checks.test_predicted(lab)
    Ledger(lab).note(first, Prediction(seconds=8), PROBE)
    checks.test_predicted(lab)
