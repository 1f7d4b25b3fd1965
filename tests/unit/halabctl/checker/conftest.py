"""Fixtures of the tests of grading."""

import pytest

from halabctl.checker import runner
from tests.unit.halabctl.checker import forked


@pytest.fixture
def forked_checker(monkeypatch):
    """Save the checker's start, a second for each run. Not for tests of its process."""
    monkeypatch.setattr(runner, "_pytest", forked.run_checker)
