"""Checks and their verdicts: from pytest to the report."""

from halab._compat import first_release

first_release.add_old_names(__name__)
