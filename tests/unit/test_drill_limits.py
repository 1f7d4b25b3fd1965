"""Load costs no points in chapter 06, and earns none for a token that is too long."""

from types import SimpleNamespace

import pytest

from tests import listing


@pytest.mark.parametrize(
    ("load", "detection", "limit"), [(0.5, 4.8, 9), (1.5, 4.8, 11), (10, 4.8, 13), (10, 5.5, 9)]
)
def test_the_longest_gap(settings, monkeypatch, load, detection, limit):
    checks = listing.modules()["06-drills"]
    monkeypatch.setattr(checks, "load_average", lambda: load)
    cut = SimpleNamespace(detection=detection, start=2)
    assert checks._limit(SimpleNamespace(settings=settings), cut) == limit
