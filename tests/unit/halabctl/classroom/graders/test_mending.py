"""Which answers a second pass blames, and which cells it runs for that."""

import pytest
from nbformat.v4 import new_code_cell, new_notebook

from halabctl.classroom.graders.mending import Mending
from halabctl.classroom.graders.required_exercises import RequiredExercise


def exercise(name, *added, after="", answer="text"):
    return RequiredExercise(name, (name,), (name, *added), after or name, answer)


def mend(ids, required, wrong=(), needs=None):
    """Run cells whose text is their id; our solutions are in capitals. Returns blame and texts.

    An exercise passes if its last try, and that of each exercise that it `needs`, was not `wrong`.
    """
    cells = [new_code_cell(name, id=name) for name in ids.split()]
    for cell in cells:
        cell.metadata.halab = {"prediction": "x"} if cell.id.startswith("guess") else {}
    solutions = {name: name.upper() for name in ids.split() if "added" not in name}
    ran = []

    def is_right(name):
        return [text for text in ran if text.lower() == name][-1] not in wrong

    def find_failing(group):
        involved = {member: [member.name, *(needs or {}).get(member.name, ())] for member in group}
        return [member for member in group if not all(map(is_right, involved[member]))]

    mending = Mending(new_notebook(cells=cells), required, solutions, ran.append, find_failing)
    return mending.run(), " ".join(ran)


def test_right_answers_run_once_and_no_solution_runs():
    assert mend("a given b", [exercise("a"), exercise("b")]) == (set(), "a given b")


def test_our_solution_runs_in_place_of_a_missing_answer():
    required = [exercise("a", answer=""), exercise("b")]
    assert mend("a given b", required, needs={"b": "a"}) == (set(), "A given b")


def test_a_wrong_answer_is_replaced_and_the_cells_up_to_its_check_run_again():
    required = [exercise("a", after="reboot"), exercise("b")]
    blame, ran = mend("given a reboot b", required, wrong={"a"}, needs={"b": "a"})
    assert (blame, ran) == ({"a"}, "given a reboot A reboot b")


def test_added_cells_count_for_the_answer_and_go_with_it():
    required = [exercise("a", "added1", "added2")]
    assert mend("added1 a added2 end", required, wrong={"a"})[1] == "added1 a added2 A end"


@pytest.mark.parametrize(
    ("answer", "ran"),
    [("x", "gap guess1 cut GAP GUESS1 cut guess2"), ("", "GAP GUESS1 cut guess2")],
)
def test_our_prediction_goes_with_our_solution(answer, ran):
    required = [exercise("gap", after="cut", answer=answer)]
    assert mend("gap guess1 cut guess2", required, wrong={"gap"})[1] == ran


@pytest.mark.parametrize("wrong", [{"a"}, {"b"}, {"a", "b"}])
@pytest.mark.parametrize("needs", [{"a": "b", "b": "a"}, {"a": "b"}, {"b": "a"}, {}])
def test_of_two_exercises_at_one_cell_only_the_wrong_ones_are_blamed(wrong, needs):
    blame, ran = mend("a b", [exercise("a", after="b"), exercise("b")], wrong, needs)
    assert blame == wrong
    last_tries = {text.lower(): text for text in ran.split()}
    assert {name for name, text in last_tries.items() if text.isupper()} == wrong


def test_the_earlier_answer_is_judged_before_our_solution_can_cover_for_it():
    required = [exercise("a", after="b"), exercise("b")]
    _, ran = mend("a b", required, {"a", "b"}, {"a": "b", "b": "a"})
    assert ran == "a b B A b B"
