"""Keep a few cases of a costly test in `make test`."""

import pytest


def lengthy_except(values, *quick):
    """Return the values for `parametrize`. All but the `quick` ones are marked `lengthy`."""
    assert all(value in values for value in quick)
    cases = []
    for value in values:
        arguments = value if isinstance(value, tuple) else (value,)
        cases.append(pytest.param(*arguments, marks=() if value in quick else pytest.mark.lengthy))
    return cases
