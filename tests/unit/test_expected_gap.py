"""Which predictions count for the exercise `gap` of chapter 06."""

import pytest

from halab.lab import predictions
from halab.lab.lab import Lab
from halab.our_checks.ch06_drills import test_06_drills as checks

GAP, EARLIER = ("seconds", "twice", "stays"), ("seconds", "stays")


@pytest.mark.parametrize(
    ("said", "counted"),
    [
        ([(8, EARLIER)], []),
        ([(8, EARLIER), (60, GAP)], [60]),
        ([(60, GAP), (8, GAP), (20, EARLIER)], [8]),
        ([(8, ()), (60, ())], [8, 60]),
    ],
)
def test_only_the_last_answer_to_this_exercise_counts(said, counted, settings, monkeypatch):
    rows = [predictions.RegisteredPrediction(seconds, 3.6, 1.0, names) for seconds, names in said]
    monkeypatch.setattr(predictions, "read_predictions", lambda settings: rows)
    found = checks._list_tested_predictions(Lab(settings))
    assert [one.seconds for one in found] == counted
