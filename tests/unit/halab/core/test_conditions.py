"""Conditions that only look true, in every function that judges one."""

from types import SimpleNamespace as Some

import pytest

from halab.core import conditions
from halab.core.command import Result
from halab.core.conditions import NoCondition
from halab.core.errors import CommandFailed, DeadlinePassed
from halab.core.timeouts import eventually
from halab.grading import expect

GOOD, BAD = (Result("node", "command", status, "", "") for status in (0, 1))
WORDS = {"expected": "success", "command": "command"}
NODE = Some(name="node", state="running")
JUDGES = [
    lambda value: expect.require(value, observed="", **WORDS),
    lambda value: expect.require_soon(lambda: value, within=0),
    lambda value: expect.require_soon(lambda: 1, lambda _: value, within=0),
    lambda value: expect.require_steady(lambda: value, bool, samples=1, **WORDS),
    lambda value: eventually(lambda: value, within=0),
]
UNANSWERED = expect.attempt(NODE, lambda node: BAD.check())


@pytest.mark.parametrize("judge", JUDGES)
def test_only_what_is_true_holds(judge):
    for value in (GOOD, [GOOD], {"a": True}, (True, ""), [0], "no", CommandFailed("as wanted")):
        judge(value)
    wrong = [BAD, [GOOD, BAD], {"a": [BAD]}, {"a": False}.values(), (False, "why"), [], UNANSWERED]
    wrong += [{"a": False, "b": None}, [True, None], (None, "why"), {"a": [True, False]}]
    for value in wrong:
        with pytest.raises((expect.Mismatch, DeadlinePassed)):
            judge(value)
    for value in (GOOD.check, lambda: False, (one for one in [False]), map(bool, [0])):
        with pytest.raises(NoCondition):
            judge(value)


def test_a_result_is_true_if_it_is_ok_and_a_wait_may_ask_for_a_failure():
    assert GOOD and not BAD
    assert eventually(lambda: BAD, lambda seen: not seen.ok, within=0) is BAD


@pytest.mark.parametrize("result", [GOOD, BAD])
def test_a_nodes_result_is_its_yes_or_no(result):
    lab = Some(nodes=[NODE], each=lambda ask: {"node": ask(NODE)})
    expect.require_on_every_node(lab, lambda node: result, result.ok, within=0, **WORDS)
    with pytest.raises(expect.Mismatch):
        expect.require_on_every_node(lab, lambda node: result, not result.ok, within=0, **WORDS)


def test_the_items_of_answers_count_by_the_answers():
    assert conditions.is_true({"a": True}.items())
    assert not conditions.is_true({"a": True, "b": False}.items())
