"""Load costs no points in chapter 06, and earns none for a token that is too long."""

from types import SimpleNamespace

import pytest

from tests import listing


@pytest.mark.parametrize(
    ("load", "detection", "limit"), [(0.5, 4.8, 9), (1.5, 4.8, 11), (10, 4.8, 13), (10, 5.5, 9)]
)
def test_the_longest_gap(settings, monkeypatch, load, detection, limit):
    checks = listing.modules()["06-drills"]
    monkeypatch.setattr(checks, "read_load_per_processor", lambda: load)
    cut = SimpleNamespace(detection=detection, start=2)
    assert checks._compute_gap_limit(SimpleNamespace(settings=settings), cut) == limit


@pytest.mark.parametrize("scale", [1.1, 2, 10])
def test_longer_timeouts_never_shorten_the_gap_nor_excuse_a_long_token(
    settings, monkeypatch, scale
):
    checks = listing.modules()["06-drills"]
    monkeypatch.setattr(checks, "read_load_per_processor", lambda: 10)
    slow = SimpleNamespace(settings=settings.model_copy(update={"timeout_scale": scale}))
    assert checks._compute_gap_limit(slow, SimpleNamespace(detection=4.8, start=2)) >= 13
    untouched = 2.2 * (3 * scale + 0.65)  # the chapter triples the token before the exercise
    assert (
        checks._compute_gap_limit(slow, SimpleNamespace(detection=untouched, start=2))
        < untouched + 2
    )
