from typing import Any

import pytest

from halab.access.addresses import Sight
from halab.core.errors import LabError, StudentError, Unreachable
from halab.core.settings import Settings
from halab.grading.expect import (
    Mismatch,
    all_equal,
    describe,
    hinted,
    observe_holders,
    require,
    require_on_every_node,
    require_soon,
    require_steady,
)
from halab.lab.lab import Lab
from halab.lab.node import Node


@pytest.mark.parametrize(
    ("value", "told"),
    [
        ({"pacemaker01": [1, 2], "pacemaker02": []}, "pacemaker01: 1, 2; pacemaker02: none"),
        ({}, "nothing"),
        (None, "nothing"),
        (("a", "b"), "a, b"),
        (0, "0"),
        ("", ""),
    ],
)
def test_describe_puts_a_value_into_words(value: object, told: str) -> None:
    assert describe(value) == told


def test_require_soon_returns_the_answer_that_holds() -> None:
    assert require_soon(lambda: 3, lambda v: v == 3, expected="three", command="x") == 3


def test_an_answer_that_does_not_hold_in_time_is_the_students_failure() -> None:
    with pytest.raises(
        Mismatch, match=r"expected: three(?s:.*)observed: 2(?s:.*)shown by: crm_mon"
    ):
        require_soon(lambda: 2, lambda v: v == 3, expected="three", command="crm_mon", within=0.5)


def test_a_node_that_does_not_answer_is_the_labs_failure() -> None:
    def look() -> None:
        raise Unreachable("pacemaker01 answers")

    with pytest.raises(LabError, match="pacemaker01 answers"):
        require_soon(look, bool, expected="three", command="x", within=5)


@pytest.fixture
def powered(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Node name -> power state; a node that is not named runs."""
    states: dict[str, str] = {}
    monkeypatch.setattr(Node, "state", property(lambda node: states.get(node.name, "running")))
    return states


def test_a_node_without_power_is_not_asked_and_its_state_is_the_answer(
    settings: Settings, powered: dict[str, str]
) -> None:
    powered["pacemaker03"] = "shut off"

    def look(node: Any) -> str:
        assert node.number != 3
        return "good"

    with pytest.raises(
        Mismatch, match=r"pacemaker03: shut off \(expected: pacemaker03 is powered on\)"
    ):
        require_on_every_node(Lab(settings), look, "good", expected="x", command="x", within="now")


@pytest.mark.usefixtures("powered")
def test_the_nodes_with_another_answer_are_named(settings: Settings) -> None:
    def look(node: Any) -> list[int]:
        return [1, 2] if node.number == 2 else [1, 2, 3]

    lab = Lab(settings)
    with pytest.raises(Mismatch, match="observed: pacemaker02: 1, 2\n"):
        require_on_every_node(
            lab,
            look,
            [1, 2, 3],
            expected="three members",
            command="corosync-quorumtool -l",
            within="now",
        )
    require_on_every_node(
        lab, lambda node: "same", "same", expected="x", command="x"
    )  # raises nothing


def test_require_steady_fails_at_the_first_wrong_sample() -> None:
    values = iter([1, 1, 0, 1])
    with pytest.raises(Mismatch, match="observed: 0"):
        require_steady(lambda: next(values), bool, expected="one", command="x", samples=4)


def test_a_requirement_that_does_not_hold_is_a_finding() -> None:
    require(True, expected="x", observed="y", command="z")
    with pytest.raises(Mismatch, match="observed: a: 1"):
        require(False, expected="x", observed={"a": 1}, command="z")


def test_a_finding_gets_the_hint_that_names_its_cause() -> None:
    with pytest.raises(Mismatch) as caught, hinted(lambda: "the cause"):
        require(False, expected="a", observed="b", command="c")
    assert caught.value.hint == "the cause"


def test_a_cause_that_cannot_be_found_leaves_the_finding_as_it_is() -> None:
    def unknown() -> str:
        raise StudentError("the CIB can be read", "no")

    with pytest.raises(Mismatch) as caught, hinted(unknown):
        require(False, expected="a", observed="b", command="c")
    assert caught.value.hint == ""


def test_without_a_finding_nobody_looks_for_a_cause() -> None:
    with hinted(lambda: pytest.fail("asked")):
        require(True, expected="a", observed="b", command="c")


def test_an_address_that_cannot_be_seen_is_the_labs_failure(
    settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.02")
    monkeypatch.setattr(
        Lab, "holders", lambda lab: {"pacemaker01": Sight.UNKNOWN, "pacemaker02": Sight.HELD}
    )
    with pytest.raises(LabError, match="can be seen"):
        observe_holders(Lab(settings))


@pytest.mark.parametrize(
    ("answers", "equal"),
    [
        ({"pacemaker01": "a", "pacemaker02": "a"}, True),
        ({"pacemaker01": "a", "pacemaker02": "b"}, False),
        ({"pacemaker01": "a"}, True),
        ({}, False),
    ],
)
def test_all_equal_needs_one_answer_of_all_nodes(answers: dict[str, str], equal: bool) -> None:
    assert all_equal(answers) is equal


@pytest.mark.usefixtures("powered")
@pytest.mark.parametrize("right", [0, 1, 2])
def test_the_share_of_a_finding_is_the_share_of_right_nodes(settings: Settings, right: int) -> None:
    with pytest.raises(Mismatch) as caught:
        require_on_every_node(
            Lab(settings),
            lambda node: node.number <= right,
            True,
            expected="x",
            command="x",
            within="now",
        )
    assert caught.value.share == pytest.approx(right / 3)


def test_a_node_without_power_or_with_an_error_earns_no_share(
    settings: Settings, powered: dict[str, str]
) -> None:
    powered["pacemaker03"] = "shut off"

    def look(node: Any) -> str:
        if node.number == 2:
            raise StudentError("corosync runs on pacemaker02")
        return "good"

    with pytest.raises(Mismatch) as caught:
        require_on_every_node(Lab(settings), look, "good", expected="x", command="x", within="now")
    assert caught.value.share == pytest.approx(1 / 3)


@pytest.mark.usefixtures("powered")
def test_message_and_share_come_from_the_same_round_of_answers(
    settings: Settings,
) -> None:
    asked: list[str] = []

    def look(node: Any) -> bool:
        if node.name in asked:
            raise Unreachable(f"{node.name} answers")
        asked.append(node.name)
        return node.number == 1

    with pytest.raises(Mismatch, match="observed: pacemaker02: no; pacemaker03: no") as caught:
        require_on_every_node(Lab(settings), look, True, expected="x", command="x", within="now")
    assert caught.value.share == pytest.approx(1 / 3)


def test_a_finding_about_anything_else_has_no_share() -> None:
    assert Mismatch("three", "two").share == 0


@pytest.mark.usefixtures("powered")
def test_the_same_answer_of_all_nodes_is_written_once(settings: Settings) -> None:
    with pytest.raises(Mismatch, match="observed: every node: no cipher\\n"):
        require_on_every_node(
            Lab(settings), lambda node: "no cipher", "", expected="x", command="x", within="now"
        )
    with pytest.raises(
        Mismatch, match="observed: pacemaker01: 1; pacemaker02: 2; pacemaker03: 3\\n"
    ):
        require_on_every_node(
            Lab(settings), lambda node: node.number, 0, expected="x", command="x", within="now"
        )
