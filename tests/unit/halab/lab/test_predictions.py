"""The predictions that the broker registers, and what it adds to them."""

import time

import pytest

from halab.cluster import corosync
from halab.core.errors import LabError, StudentError
from halab.core.settings import Settings
from halab.lab import predictions
from halab.lab.lab import Lab
from halab.lab.predictions import RegisteredPrediction

TIMEOUTS = {
    "runtime.config.totem.token": "1650",
    "runtime.config.totem.consensus": "1980",
}


@pytest.fixture
def lab(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Lab:
    settings.paths.records.mkdir(parents=True)
    monkeypatch.setattr(corosync, "cmap", lambda node: TIMEOUTS)
    return Lab(settings)


def down(node: object) -> dict[str, str]:
    raise StudentError("corosync runs", "it does not")


def test_a_prediction_is_kept_with_what_was_in_force(lab: Lab) -> None:
    predictions.register(lab, 7.63)
    (row,) = predictions.read_predictions(lab.settings)
    assert (row.seconds, row.detection, row.power_cut) == (7.63, 3.63, None)
    assert row.margin == pytest.approx(4)


def test_a_power_cut_belongs_to_the_prediction_before_it(lab: Lab) -> None:
    predictions.record_power_cut(lab.settings)  # nobody has predicted anything
    before = time.time()
    predictions.register(lab, 8)
    predictions.register(lab, None)
    predictions.record_power_cut(lab.settings)
    first, second = predictions.read_predictions(lab.settings)
    assert first.power_cut is None
    assert second.power_cut is not None and before <= second.power_cut <= time.time()
    predictions.record_power_cut(lab.settings)
    assert predictions.read_predictions(lab.settings) == [
        first,
        second,
    ]  # only the first cut counts


def test_a_time_is_compared_only_while_corosync_runs(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(corosync, "cmap", down)
    predictions.register(lab, 8)
    assert predictions.read_predictions(lab.settings) == [RegisteredPrediction(8, None)]
    assert RegisteredPrediction(8, None).margin is None


def test_a_damaged_record_is_the_labs_fault(lab: Lab) -> None:
    lab.settings.paths.predictions.write_text('[{"seconds": "soon"}]')
    with pytest.raises(LabError, match="is damaged"):
        predictions.read_predictions(lab.settings)
