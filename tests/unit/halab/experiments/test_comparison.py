"""What a watch says about the client's requests, and about a prediction."""

from types import SimpleNamespace

import pytest

import halab
from halab.access.addresses import Sight
from halab.cluster import corosync
from halab.drills.history import History, Sample
from halab.experiments.comparison import Fact, Row, compare, describe_outage
from halab.lab.observations import Observation


def history(answers: str, *holders: str) -> History:
    """One request a second, with a letter for its server or a dot. The fault follows the first."""
    made = History(marks=[(0.5, "fault")], watched=bool(holders))
    for at, name in enumerate(answers):
        made.samples.append(Sample(at, at + 0.1, None if name == "." else name))
    for at, names in enumerate(holders):
        seen = {name: Sight.HELD if name in names else Sight.NOT_HELD for name in "ab"}
        made.observations.append(Observation(at, seen))
    return made


@pytest.mark.parametrize(
    ("answers", "text"),
    [
        ("aaa", "The page was never gone, and a serves it now."),
        ("a..b", "The page was gone for 3.0 s, and b serves it now."),
        ("a.a...b", "The page was gone for 4.0 s, and b serves it now."),
        ("aa..", "The page has been gone for 2.0 s, and it has not come back."),
        ("...", "The page was gone before this cell, and it has not come back."),
        ("..b", "The page was back after 1.6 s, and b serves it now."),
    ],
)
def test_the_headline_says_what_the_client_saw(answers: str, text: str) -> None:
    assert describe_outage(history(answers)) == text


@pytest.mark.parametrize(
    ("value", "said", "mark"),
    [
        (6.0, 20, "≠"),
        (6.0, "20", "≠"),
        (6.0, 3, "≠"),
        (6.0, 8, "✔"),
        (0.2, 2, "✔"),
        (20.0, 26, "✔"),
        (20.0, 28, "≠"),
        (None, 5, "≠"),
        (2, 3, "✘"),
        (2, 2.0, "✔"),
        (False, False, "✔"),
        (True, False, "✘"),
        ("the majority", "The Majority", "✔"),
    ],
)
def test_a_time_must_be_close_and_all_else_equal(value: object, said: object, mark: str) -> None:
    assert compare(Fact("What?", value), said).mark == mark


def test_a_fact_without_a_prediction_has_no_mark() -> None:
    assert compare(Fact("How long?", 6.04, "Why.")) == Row("", "How long?", "", "6.0 s", "Why.")


@pytest.mark.parametrize(
    ("server", "right"), [("b", ["b", "another node"]), ("a", ["a"]), (None, ["nobody"])]
)
def test_the_holder_may_be_predicted_by_its_name(
    monkeypatch: pytest.MonkeyPatch, server: str | None, right: list[str]
) -> None:
    monkeypatch.setattr(corosync, "quorate", lambda node: True)
    lab = SimpleNamespace(nodes="abc")
    watch = SimpleNamespace(lab=lab, home="a", server=server, history=History(), detection_time=3)
    fact = halab.tools("04-virtual-ip").EXPERIMENTS["power cut"].facts(watch)["holder"]
    answers = ["a", "b", "c", "another node", "nobody"]
    assert [said for said in answers if compare(fact, said).mark == "✔"] == right
