"""Checks share an answer only while nobody waits for a change."""

from itertools import count

import pytest

from halab.core import fact_cache
from halab.core.command import Result
from halab.core.fact_cache import FACT_CACHE
from halab.core.timeouts import eventually, stays

FACT = FACT_CACHE.declare("a fact")


@pytest.fixture
def ask():
    """Ask a node whose answer is the number of questions that reached it before."""
    numbers = count()

    def ask(command=FACT, where="node", input=None, status=0):
        def run():
            return Result(where, command, status, str(next(numbers)), "")

        return int(FACT_CACHE.ask(where, command, input, run).stdout)

    FACT_CACHE.forget()
    with FACT_CACHE.shared(True):
        yield ask


def test_the_same_question_is_asked_once(ask):
    assert [ask(), ask()] == [0, 0]


def test_another_node_input_or_command_is_another_question(ask):
    assert [ask(), ask(where="other"), ask(input=b"x"), ask("new"), ask("new")] == [0, 1, 2, 3, 4]


def test_a_failure_is_not_shared(ask):
    assert [ask(status=1), ask(), ask()] == [0, 1, 1]


def test_an_answer_gets_old(ask, monkeypatch):
    monkeypatch.setattr(fact_cache, "MAX_AGE", 0)
    assert [ask(), ask()] == [0, 1]


def test_a_wait_gets_a_new_answer_with_each_poll(ask):
    seen = []
    eventually(lambda: seen.append(ask()), lambda _: len(seen) == 3, within=5, every=0)
    assert seen == [0, 1, 2]


def test_a_wait_asks_anew_after_it_has_looked_whether_to_give_up(ask):
    seen = []

    def give_up(last):
        seen.append(ask())
        return False

    eventually(lambda: seen.append(ask()), lambda _: seen[1:], within=5, every=0, give_up=give_up)
    assert seen == [0, 1, 2]


def test_each_sample_of_a_lasting_state_is_new(ask):
    assert stays(ask, lambda _: True, samples=3, every=0) == 2


def test_a_check_that_may_change_the_cluster_shares_nothing_and_leaves_nothing(ask):
    ask()
    with FACT_CACHE.shared(False):
        assert [ask(), ask()] == [1, 2]
    assert ask() == 3


def test_what_the_image_computed_can_stay(ask):
    ask(), ask(where="image")
    FACT_CACHE.forget(but="image")
    assert [ask(), ask(where="image")] == [2, 1]
