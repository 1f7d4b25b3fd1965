"""An explanation words a verdict, and can never change it."""

from types import SimpleNamespace

import pytest

from halab.core import answers
from halab.core.errors import Unreachable
from halab.grading.expect import Finding, Mismatch, hinted, require, require_on_every_node
from halab.grading.finding import DEFECT


def failure(says, find=str):
    with pytest.raises(Mismatch) as caught, hinted(find):
        require(False, expected="a", observed="b", command="c", says=says)
    return caught.value


def test_a_finding_brings_its_own_sentence_advice_and_command():
    found = failure(lambda: Finding("It is b.", "look", "mend", "d"))
    assert str(found) == "It is b.\nexpected: a\nobserved: b\nshown by: d"
    assert (found.hint, found.more) == ("look", "mend")


def test_a_cause_replaces_the_advice_for_the_symptom():
    found = failure(lambda: Finding("It is b.", "look"), lambda: "x is the cause")
    assert str(found).startswith("It is b.")
    assert found.hint == "x is the cause"


def test_a_passing_check_explains_nothing():
    calls = []
    require(True, expected="a", observed="a", command="c", says=lambda: calls.append(1))
    assert not calls


def test_a_failing_explanation_leaves_the_verdict():
    def unreachable():
        raise Unreachable("no answer")

    assert str(failure(unreachable)).startswith("expected: a")
    assert str(failure(lambda: {}["x"])).startswith(DEFECT)


def test_old_evidence_need_not_answer_the_questions_of_an_explanation(monkeypatch, tmp_path):
    (tmp_path / "answers").touch()
    monkeypatch.setattr(answers, "recording", answers.Recording())
    answers.recording.play_back(tmp_path / "answers")
    answers.recording.begin("01-environment/hosts")
    assert str(failure(lambda: answers.recording.ask(lambda: "Asked.", str, "new"))).startswith(
        "expected"
    )
    assert answers.recording.unanswered is None


@pytest.mark.parametrize(("state", "first"), [("running", "b says 2."), ("shut off", "c is shut")])
def test_of_several_nodes_the_one_without_power_or_the_first_wrong_one_is_named(state, first):
    nodes = [
        SimpleNamespace(name=name, state=power, answer=answer)
        for name, power, answer in (("a", "running", 1), ("b", "running", 2), ("c", state, 3))
    ]
    lab = SimpleNamespace(nodes=nodes, each=lambda ask: {node.name: ask(node) for node in nodes})
    with pytest.raises(Mismatch, match=f"^{first}"):
        require_on_every_node(
            lab,
            lambda node: node.answer,
            1,
            expected="1",
            command="c",
            within=0.01,
            says=lambda node, answer: f"{node.name} says {answer}.",
        )
