"""Predictions with names that the cell does not ask for, or without an answer."""

import pytest

from halab.core.errors import UsageError
from halab.course import questions

#: The cell of chapter 04 that predicts what happens at a power cut.
CELL = "04-22a"


@pytest.fixture(autouse=True)
def registered(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, object]]:
    """The predictions that reach the lab."""
    found: list[dict[str, object]] = []
    monkeypatch.setattr(questions.prediction, "predict", lambda *_, **said: found.append(said))
    monkeypatch.setattr(questions, "get_running_cell_id", lambda: CELL)
    return found


@pytest.mark.parametrize(
    ("said", "words"),
    [
        ({"second": 10, "holder": "nobody", "quorum": True}, ["second", 'mean "seconds"']),
        ({"seconds": 10, "quorum": True}, ["no answer to holder"]),
    ],
)
def test_a_prediction_must_answer_the_questions_of_its_cell(
    said: dict[str, object], words: list[str], registered: list[dict[str, object]]
) -> None:
    with pytest.raises(UsageError) as caught:
        questions.predict(**said)
    assert [word for word in words if word not in str(caught.value)] == []
    assert registered == []


@pytest.mark.parametrize("cell", [CELL, "a cell of the student", ""])
def test_the_right_names_and_other_cells_are_accepted(
    cell: str, registered: list[dict[str, object]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(questions, "get_running_cell_id", lambda: cell)
    said = {"seconds": 10, "holder": "nobody", "quorum": True}
    if cell != CELL:
        said = {"anything": 1}
    questions.predict(**said)
    assert registered == [said]


def test_a_cell_with_a_magic_asks_nothing() -> None:
    assert questions._parse_question_names("%%time\nhalab.predict(seconds=1)") == ()
    assert questions._parse_question_names("guess = halab.predict(seconds=1, quorum=True)") == (
        "seconds",
        "quorum",
    )


def test_without_a_notebook_no_cell_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.undo()
    assert questions.get_running_cell_id() == ""
