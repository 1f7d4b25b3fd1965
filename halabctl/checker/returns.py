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

from halab.core._truth import NoCondition, is_answer, is_true
from halab.grading.expect import Finding
from halabctl.checker import conditions, source_slips
from halabctl.checker.slips import last_name, own_nodes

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
    functions = source_slips.functions_of(Path(code.co_filename)) if returns else {}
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
        scope = conditions.Scope(function or ast.Pass(), functions)
        if not _passes(value, ended, scope):
            error = Returned(f"it returned {value!r:.80}; use assert or require in place of return")
            error.place = f"{Path(code.co_filename).name}, line {line}"
            raise error

    return guarded


def _passes(value: object, ended: ast.Return | None, scope: conditions.Scope) -> bool:
    """Whether a value, which this statement returned, can only mean that the check has passed."""
    source = ended.value if ended else None
    code = list(own_nodes(scope.code))
    tests = [one.test for one in code if isinstance(one, ast.Assert)]
    tests += [
        one.args[0]
        for one in code
        if isinstance(one, ast.Call) and conditions.judges(one) and one.args
    ]
    name = source.id if isinstance(source, ast.Name) else None
    if name and any(last_name(part) == name for test in tests for part in ast.walk(test)):
        return True
    origins = [one for one in scope.values.get(name or "", [source]) if one]
    if any(conditions.judges(one) or last_name(one) == "check_output" for one in origins):
        return True
    if value is None:
        return not any(last_name(one) in SEARCHES for one in origins)
    try:
        holds = is_true(value)
    except NoCondition:
        return False
    if isinstance(value, Finding | BaseException) or (value and not holds):
        return False
    if is_answer(value):
        return holds
    # In one branch of several, a text or a list may as well be a complaint.
    branches = [one for one in code if isinstance(one, ast.If | ast.ExceptHandler)]
    if isinstance(source, ast.IfExp | ast.BoolOp) or any(
        ended in list(ast.walk(one)) for one in branches
    ):
        return False
    # So may a number or a list, if the check has no other way to fail.
    return scope.asserts() or (holds and not isinstance(value, int | list | set | dict))
