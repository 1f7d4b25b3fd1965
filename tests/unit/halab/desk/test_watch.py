"""Which prediction a watch compares, and how it shows the result."""

from contextlib import nullcontext
from dataclasses import replace
from typing import Any

import pytest

from halab.desk import _watch
from halab.drills.prediction import Prediction
from halab.experiments import run_experiment, undo
from halab.experiments.comparison import Fact, Row
from halab.experiments.experiment import Experiment

WAIT = Experiment(client=None, over=lambda watch: True, noted=False)
FAULT = replace(WAIT, facts=lambda watch: {"moves": Fact("Does it move?", True)})
EXPERIMENTS = {"wait": WAIT, "cut": FAULT, "kill": FAULT, "repair": replace(FAULT, continues=True)}
EXPERIMENTS["done"] = replace(FAULT, goal=lambda watch: (True, "Well done."))
EXPERIMENTS["missed"] = replace(FAULT, goal=lambda watch: (False, "Try again."))


def marks(guess: object, *labels: str) -> list[str]:
    """Run these experiments after one prediction. Returns the marks that they show."""
    shown: list[_watch.Summary] = []
    lab: Any = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(run_experiment, "find", lambda chapter, label: EXPERIMENTS[label])
        patch.setattr(undo, "undo_experiments", lambda lab: None)
        patch.setattr(run_experiment, "Settled", lambda lab: None)
        patch.setattr(_watch, "display", lambda summary, metadata: shown.append(summary))
        for label in labels:
            with _watch.watch_experiment(lab, label, {"guess": guess}):
                pass
    return [row.mark for summary in shown for row in summary.rows]


def test_the_prediction_for_an_earlier_experiment_is_not_compared() -> None:
    assert marks(Prediction(moves=False), "cut", "kill") == ["✘", ""]


def test_a_prediction_outlasts_a_wait_and_serves_a_repeat_and_the_repair() -> None:
    assert marks(Prediction(moves=True), "wait", "cut", "cut", "repair") == ["✔"] * 3


def test_another_variable_named_guess_is_no_prediction() -> None:
    assert marks(5, "cut") == [""]


def test_the_summary_escapes_html() -> None:
    text = "<img src=x>"
    html = _watch.Summary(text, [Row("✔", text, text, text, text)], (False, text))._repr_html_()
    assert "<img" not in html and html.count("&lt;img src=x&gt;") == 6


def test_a_practice_that_misses_its_goal_gets_no_ticks() -> None:
    assert marks(Prediction(moves=True), "done") == ["✔"]
    assert marks(Prediction(moves=True), "missed") == []


def test_a_practice_that_misses_its_goal_is_not_measured(monkeypatch) -> None:
    ledger = []
    missed = replace(EXPERIMENTS["missed"], facts=lambda watch: ledger.append(watch) or {})
    monkeypatch.setitem(EXPERIMENTS, "missed", missed)
    marks(None, "missed")
    assert not ledger


@pytest.fixture(autouse=True)
def free_lab(monkeypatch):
    """The labs of these tests have no folder for a lock."""
    monkeypatch.setattr("halab.desk._watch.lock_lab", lambda lab, who: nullcontext())
