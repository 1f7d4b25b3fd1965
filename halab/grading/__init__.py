"""Checks and their verdicts: from pytest to the report."""

from halab import _moved

_moved.add_old_names(__name__)
