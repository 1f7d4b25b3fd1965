"""Whether a condition holds: a command must succeed, and several answers must all be yes."""

import inspect
import re
from collections.abc import Callable, ItemsView, Iterator, ValuesView
from functools import partial
from io import IOBase

from halab.core.command import Result


class SelectedList(list):
    """Results chosen by their outcome, such as the failed ones. It is true if it has a member."""


class SelectedDict(dict):
    """The same for a dictionary."""


class NoCondition(TypeError):
    """A check gave something that says neither yes nor no. That is its author's mistake."""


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
    members = _members(value)
    has_message = isinstance(value, tuple) and len(members) == 2 and isinstance(members[1], str)
    if has_message:  # (condition, "message"), as in an assert statement
        members.pop()
    if members and all(map(is_answer, members)):
        return all(map(is_true, members))
    return bool(value) and not _has_failed(value)


def accepts[T](holds: Callable[[T], object], value: T) -> bool:
    """Whether `holds` is true for a value. `bool`, the default of all waits, means `is_true`."""
    return is_true(value if holds is bool else holds(value))


def is_answer(value: object) -> bool:
    """Whether a value says only yes or no, or consists of such values."""
    members = _members(value)
    is_one = value is None or isinstance(value, bool | re.Match | Result)
    return is_one or (bool(members) and all(map(is_answer, members)))


def _has_failed(value: object) -> bool:
    if isinstance(value, Result):
        return not value.ok
    if isinstance(value, Exception):
        return hasattr(value, "_in_place_of_answer")  # `halab.grading.expect.attempt` sets it
    return any(map(_has_failed, _members(value)))


def _members(value: object) -> list[object]:
    # Not their subclasses: the fields of a named tuple are facts, and no answers.
    if type(value) in (list, tuple, set, frozenset) or isinstance(value, ValuesView):
        return list(value)  # type: ignore[call-overload]
    if isinstance(value, ItemsView):
        return [answer for _, answer in value]
    if isinstance(value, dict) and not isinstance(value, SelectedDict):
        return list(value.values())
    return []
