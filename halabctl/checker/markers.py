"""Read the marker `check`, and find the slips in the markers of collected checks."""

import math
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from typing import Any

import pytest

from halabctl.checker.slips import find_misspelt_keys

#: The arguments that decide a grade, and those that only advise.
GRADING_KEYS = ("points", "needs", "partial", "level", "guard")
ADVICE_KEYS = ("hint", "more", "read")
#: What other graders call points.
POINTS_SYNONYMS = ("pts", "score", "max_score", "weight", "marks", "worth")


def read_arguments(mark: pytest.Mark) -> dict[str, Any]:
    """Return a marker's arguments in their usual form, so that other spellings work too.

    `check(3)` becomes `points=3`, and `needs="test_a"` becomes `needs=["a"]`.
    """
    values = dict(mark.kwargs)
    for value in mark.args:
        if parse_number(value) is not None:
            values.setdefault("points", value)
    if (points := parse_number(values.get("points"))) is not None:
        values["points"] = points
    if "needs" in values:
        needs = values["needs"] or ()
        needs = needs if isinstance(needs, list | tuple | set | frozenset) else [needs]
        names = [str(getattr(needed, "__name__", needed)) for needed in needs]
        values["needs"] = [name.removeprefix("test_") for name in names]
    return values


def parse_number(value: Any) -> float | None:
    """Return a value as a number, such as 3 for "3"; None if it is no number."""
    with suppress(TypeError, ValueError):
        if not isinstance(value, bool) and math.isfinite(float(value)):
            return value if isinstance(value, int) else float(value)
    return None


def find_slips(item: pytest.Item) -> Iterator[str]:
    """Yield the slips in the markers and fixtures of one check."""
    for mark in item.iter_markers():
        name = mark.name.lower()
        if mark.name == "check":
            yield from _find_argument_slips(mark)
        elif name in ("skip", "xfail"):  # pytest itself adds `skip` for an empty list of parameters
            yield f"nobody earns the points of a check with {name} or with no parameters; remove it"
        elif "points" in (name, *mark.kwargs) or get_close_matches(name, ["check"], cutoff=0.75):
            yield f'unknown marker "{mark.name}"; write @pytest.mark.check(points=…)'
    if isinstance(item, pytest.Function):
        known = {"request", *item._fixtureinfo.name2fixturedefs}
        for name in sorted(set(item.fixturenames) - known):
            yield f'unknown fixture "{name}"; halab has the fixtures lab and cib'
    yield from _find_conflicts(item)


def _find_conflicts(item: pytest.Item) -> Iterator[str]:
    """Yield a slip for each argument that a further `check` marker sets, but that has no effect."""
    markers = [read_arguments(mark) for mark in item.own_markers if mark.name == "check"]
    if not markers:
        return
    effective, *ignored = markers
    for key in GRADING_KEYS:
        if any(key in marker and marker[key] != effective.get(key) for marker in ignored):
            yield f"{key} stands in a second marker, which does not count; join both markers"


def _find_argument_slips(mark: pytest.Mark) -> Iterator[str]:
    """Yield the slips in the arguments of one `check` marker."""
    values = read_arguments(mark)
    points = parse_number(values.get("points", 1))
    if points is None or points < 0:
        yield f"it has points={values['points']!r}; give a number from 0 on"
    for value in mark.args:
        if parse_number(value) != points:
            yield f"{value!r} has no name in the marker; write points=… or hint=…"
    yield from find_misspelt_keys(values, [key for key in GRADING_KEYS if key not in values])
    yield from find_misspelt_keys(values, ADVICE_KEYS)
    for key in values:
        if key in POINTS_SYNONYMS and "points" not in values and parse_number(values[key]) != 1:
            yield f'unknown key "{key}"; did you mean "points"?'
    level = values.get("level")
    if level != "warning" and get_close_matches(str(level).lower(), ["warning"]):
        yield f'it has level={level!r}; did you mean "warning"?'
    for key in ("partial", "guard"):
        if isinstance(values.get(key), str) and values[key].lower() not in ("", "true", "yes"):
            yield f"it has {key}={values[key]!r}, which counts as true; write True or False"
