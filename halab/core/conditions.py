"""Decide whether a value means yes or no, for the waits and for `require` in checks.

Python's `bool` is too generous here: `[True, False]` and a dictionary with a failed command are
both true to it, so a check would pass although one node has failed.
"""

import inspect
import re
from collections.abc import Callable, ItemsView, Iterator, ValuesView
from functools import partial
from io import IOBase

from halab.core.command import Result


class SelectedList(list):
    """A list of results that were selected by their outcome. It is true unless it is empty."""


class SelectedDict(dict):
    """A dictionary of results selected by their outcome. It is true unless it is empty."""


class NoCondition(TypeError):
    """A check's author passed a value that is neither yes nor no, such as a function."""


def is_true(value: object) -> bool:
    """Tell whether a condition holds. A list or a dictionary of yes/no answers must be all yes.

    Any other value counts as `bool` sees it, unless it contains a failed command. Raises
    NoCondition for code that has not run yet, such as a function or a generator.

    >>> is_true({"a": True, "b": False}), is_true((False, "why")), is_true([0])
    (False, False, True)
    """
    is_generator = isinstance(value, Iterator) and not isinstance(value, IOBase)
    is_function = inspect.isroutine(value) or isinstance(value, partial)
    if is_generator or is_function or inspect.isawaitable(value) or inspect.isasyncgen(value):
        raise NoCondition(f"a {type(value).__name__} is always true; give what it computes")
    members = _list_members(value)
    has_message = isinstance(value, tuple) and len(members) == 2 and isinstance(members[1], str)
    if has_message:  # (condition, "message"), as in an assert statement
        members.pop()
    if members and all(map(is_answer, members)):
        return all(map(is_true, members))
    return bool(value) and not _has_failed(value)


def is_accepted[T](holds: Callable[[T], object], value: T) -> bool:
    """Tell whether `holds(value)` is true. The default predicate, `bool`, means `is_true`."""
    return is_true(value if holds is bool else holds(value))


def is_answer(value: object) -> bool:
    """Tell whether a value is a plain yes or no, or a collection of only such values."""
    members = _list_members(value)
    is_yes_or_no = value is None or isinstance(value, bool | re.Match | Result)
    return is_yes_or_no or (bool(members) and all(map(is_answer, members)))


def _has_failed(value: object) -> bool:
    """Tell whether a value is, or contains, a failed command or an error from `attempt`."""
    if isinstance(value, Result):
        return not value.ok
    if isinstance(value, Exception):
        return hasattr(value, "_in_place_of_answer")  # `halab.grading.expect.attempt` sets it
    return any(map(_has_failed, _list_members(value)))


def _list_members(value: object) -> list[object]:
    """Return the members of a collection that counts by its members; otherwise an empty list."""
    # Subclasses do not count: a named tuple with a false field is still a true value.
    if type(value) in (list, tuple, set, frozenset) or isinstance(value, ValuesView):
        return list(value)  # type: ignore[call-overload]
    if isinstance(value, ItemsView):
        return [answer for _, answer in value]
    if isinstance(value, dict) and not isinstance(value, SelectedDict):
        return list(value.values())
    return []
