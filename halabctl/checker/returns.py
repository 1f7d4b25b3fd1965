"""The pytest plugin that looks at what a check returns. pytest itself would let any value pass."""

import ast
import inspect
import sys
from collections.abc import Callable, Iterator
from functools import wraps
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

import pytest

from halab.core._truth import NoCondition, is_true
from halab.core.command import Result
from halab.grading.expect import Finding
from halabctl.checker import conditions, source_slips
from halabctl.checker.slips import last_name

#: Functions that return None if they find nothing.
SEARCHES = ("search", "match", "fullmatch", "find", "findtext", "get", "next", "where", "ask")


class Returned(NoCondition):
    """A check returned its verdict. `place` is the file and the line."""

    place = ""


@pytest.hookimpl(hookwrapper=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> Iterator[None]:
    """Let a check end in an error if it returns what may mean a failure."""
    check = pyfuncitem.obj
    code = getattr(inspect.unwrap(check), "__code__", None)
    if code:
        pyfuncitem.obj = _guarded(check, code)
    yield
    pyfuncitem.obj = check


def _guarded(check: Callable, code: CodeType) -> Callable:
    function = source_slips.definition(code)
    returns = source_slips.returns(function) if function else []
    line = code.co_firstlineno

    def note_line(frame: FrameType, event: str, value: object) -> None:
        nonlocal line
        if event == "return" and frame.f_code is code:
            line = frame.f_lineno

    @wraps(check)
    def guarded(**fixtures: Any) -> None:
        before = sys.getprofile()
        sys.setprofile(note_line if returns else before)  # only these checks pay for it
        try:
            value = check(**fixtures)
        finally:
            sys.setprofile(before)
        ended = next((one for one in returns if one.lineno <= line <= (one.end_lineno or 0)), None)
        is_last = not function or ended is function.body[-1]
        if not _passes(value, ended.value if ended else None, is_last):
            error = Returned(f"it returned {value!r:.80}; use assert or require in place of return")
            error.place = f"{Path(code.co_filename).name}, line {line}"
            raise error

    return guarded


def _passes(value: object, source: ast.expr | None, is_last: bool) -> bool:
    """Whether a value, which this expression gave, can only mean that the check has passed."""
    if conditions.judges(source):
        return True
    if value is None:
        return not (source and last_name(source) in SEARCHES)
    try:
        if isinstance(value, Finding | BaseException) or not is_true(value):
            return False
    except NoCondition:
        return False
    # In one branch of several, a text or a list may as well be a complaint.
    is_branch = not is_last or isinstance(source, ast.IfExp | ast.BoolOp)
    return isinstance(value, bool | Result) or not is_branch
