"""Errors as data: the reader gets an error of the same kind."""

from hypothesis import given
from hypothesis import strategies as st

from halab.cluster.clock import ClockStepped
from halab.core.error_data import ErrorData
from halab.core.errors import CommandFailed, HalabError, LabError
from halab.course.begin import NotThere
from tests.damage import CHARACTERS, PROPERTY


def test_an_error_keeps_its_class_and_its_parts() -> None:
    again = ErrorData.from_error(CommandFailed("a", "b", "c")).error
    assert (type(again), again.args) == (CommandFailed, ("a", "b", "c"))


def test_an_error_of_another_module_becomes_the_one_that_it_is_based_on() -> None:
    assert type(ErrorData.from_error(ClockStepped("x")).error) is LabError
    assert ErrorData.from_error(NotThere("x")).error.exit_code == 1


@PROPERTY
@given(st.builds(ErrorData, kind=st.text(CHARACTERS) | st.sampled_from(["Iterable", "unknown"])))
def test_any_problem_is_an_error_of_ours(problem: ErrorData) -> None:
    assert isinstance(problem.error, HalabError)
