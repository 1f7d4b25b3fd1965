"""Whether a condition holds. Python's own answer is yes for much that only looks true."""

import inspect
import re
from collections.abc import Callable, Iterator, ValuesView
from functools import partial
from io import IOBase
from typing import TypeVar

from halab.core.command import Result

T = TypeVar("T")
#: True in the checker, which makes a `Selection` of results that were chosen by their outcome.
sees_selections = False


class Selection:
    """Such as the commands that failed. It is true if it has any member."""


class _SelectedList(Selection, list): ...


class _SelectedDict(Selection, dict): ...


def selected(several: list | dict) -> Selection:
    """The same members as a `Selection`."""
    return _SelectedDict(several) if isinstance(several, dict) else _SelectedList(several)


class NoCondition(TypeError):
    """A check gave something that says neither yes nor no. That is its author's mistake."""


def is_true(value: object) -> bool:
    """Like `bool`, but a command must have succeeded, and several answers must all be yes.

    Raises NoCondition for code that has not run yet, such as a function or a generator.

    >>> is_true({"a": True, "b": False}), is_true((False, "why")), is_true([0])
    (False, False, True)
    """
    if inspect.isroutine(value) or isinstance(value, partial):
        raise NoCondition("a function is always true; call it")
    if inspect.isawaitable(value) or inspect.isasyncgen(value):
        raise NoCondition("a coroutine is always true; write its function without async")
    if isinstance(value, Iterator) and not isinstance(value, IOBase):
        raise NoCondition("a generator is always true; put it into all() or any()")
    answers = _members(value)
    if isinstance(value, tuple) and len(answers) == 2 and isinstance(answers[1], str):
        answers.pop()  # a condition and its message
    if answers and all(map(is_answer, answers)):
        return all(map(is_true, answers))
    return bool(value) and not _has_failed(value)


def accepts(holds: Callable[[T], object], value: T) -> bool:
    """Whether `holds` is true for a value. `bool`, the default of all waits, means `is_true`."""
    answer = value if holds is bool else holds(value)
    members = _members(answer)
    if not sees_selections and all(isinstance(one, Result) and not one.ok for one in members):
        # A notebook may wait for the commands that failed, and no point depends on that.
        return bool(members) or is_true(answer)
    return is_true(answer)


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
    if isinstance(value, Selection):
        return []
    # Not their subclasses: the fields of a named tuple are facts, and no answers.
    if type(value) in (list, tuple, set, frozenset) or isinstance(value, ValuesView):
        return list(value)  # type: ignore[call-overload]
    return list(value.values()) if isinstance(value, dict) else []
