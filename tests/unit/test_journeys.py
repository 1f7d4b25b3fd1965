"""The answers of `make journeys`, without a lab."""

import subprocess

import pytest

from halab.course import exercises
from tests import listing
from tests.journeys import routes

#: These chapters have mostly wrong answers, and not for every exercise.
ONLY_SLIPS = {"10-operations", "11-load-balancing", "12-database", "15-storage"}
COMPLETE = set(routes.chapters()) - ONLY_SLIPS
EXERCISES = [one for one in exercises.read_all().values() if one.chapter in COMPLETE and one.checks]
#: All right answers to these leave the same cluster.
ONE_STATE = {"rejoin", "favourite", "clear", "gap", "agent"}


@pytest.mark.parametrize("one", EXERCISES, ids=lambda one: one.name)
def test_an_exercise_has_valid_and_wrong_answers(one):
    answers = routes.answers()[one.name]
    assert len(answers.valid) >= (1 if one.name in ONE_STATE or " --shadow " in one.text else 2)
    assert len(answers.wrong) >= (1 if one.name == "rejoin" else 2)


@pytest.mark.parametrize("name", routes.answers())
def test_answers_name_real_checks_and_have_no_syntax_error(name):
    one, answers = exercises.find(name), routes.answers()[name]
    for wrong in answers.wrong.values():
        if one.kind == "practice":
            assert not wrong.fails
        else:
            assert f"{one.chapter}/{wrong.fails}" in listing.ids()
    # A slip in our data would also turn a check red, and prove nothing.
    for text in [*answers.valid.values(), *(wrong.text for wrong in answers.wrong.values())]:
        if one.edits_file:
            continue
        if one.text.startswith("%%"):
            subprocess.run(["bash", "-n"], input=text, text=True, check=True)
        else:
            compile(text, one.name, "exec")


def test_the_planned_journeys_give_every_answer():
    for name, answers in routes.answers().items():
        choices = [route[name] for route in routes.planned().values()]
        assert {choice.valid for choice in choices} == (set(answers.valid) or {""})
        assert sorted(slip for choice in choices for slip in choice.wrong) == sorted(answers.wrong)


def test_our_solution_follows_a_slip_without_a_valid_answer():
    assert routes.planned()["plan-1"]["site"] == routes.Choice("", ["reversed"])
    assert routes.drawn(7)["site"].valid == ""
