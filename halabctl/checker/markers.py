"""Read the marker `check`, and find the slips in the markers of collected checks."""

import math
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from typing import Any

import pytest

from halabctl.checker.slips import misspelt

#: The arguments that decide a grade, and those that only advise.
DECIDING = ("points", "needs", "partial", "level", "guard")
ADVISING = ("hint", "more", "read")
#: What other graders call points.
FOR_POINTS = ("pts", "score", "max_score", "weight", "marks", "worth")


def arguments(mark: pytest.Mark) -> dict[str, Any]:
    """The arguments in their usual form: `check(3)` has points, and `needs="test_a"` a list."""
    found = dict(mark.kwargs)
    for value in mark.args:
        if number(value) is not None:
            found.setdefault("points", value)
    if (points := number(found.get("points"))) is not None:
        found["points"] = points
    if "needs" in found:
        needs = found["needs"] or ()
        needs = needs if isinstance(needs, list | tuple | set | frozenset) else [needs]
        names = [str(getattr(one, "__name__", one)) for one in needs]
        found["needs"] = [name.removeprefix("test_") for name in names]
    return found


def number(value: Any) -> float | None:
    """A value as a number, such as 3 for "3"; None if it is none."""
    with suppress(TypeError, ValueError):
        if not isinstance(value, bool) and math.isfinite(float(value)):
            return value if isinstance(value, int) else float(value)
    return None


def slips(item: pytest.Item) -> Iterator[str]:
    """The slips in the markers of one check."""
    for mark in item.iter_markers():
        name = mark.name.lower()
        if mark.name == "check":
            yield from _in_arguments(mark)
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
    markers = [arguments(mark) for mark in item.own_markers if mark.name == "check"]
    if not markers:
        return
    effective, *ignored = markers
    for key in DECIDING:
        if any(key in marker and marker[key] != effective.get(key) for marker in ignored):
            yield f"{key} stands in a second marker, which does not count; join both markers"


def _in_arguments(mark: pytest.Mark) -> Iterator[str]:
    given = arguments(mark)
    points = number(given.get("points", 1))
    if points is None or points < 0:
        yield f"it has points={given['points']!r}; give a number from 0 on"
    for value in mark.args:
        if number(value) != points:
            yield f"{value!r} has no name in the marker; write points=… or hint=…"
    yield from misspelt(given, [key for key in DECIDING if key not in given])
    yield from misspelt(given, ADVISING)
    for key in given:
        if key in FOR_POINTS and "points" not in given and number(given[key]) != 1:
            yield f'unknown key "{key}"; did you mean "points"?'
    level = given.get("level")
    if level != "warning" and get_close_matches(str(level).lower(), ["warning"]):
        yield f'it has level={level!r}; did you mean "warning"?'
    for key in ("partial", "guard"):
        if isinstance(given.get(key), str) and given[key].lower() not in ("", "true", "yes"):
            yield f"it has {key}={given[key]!r}, which counts as true; write True or False"
