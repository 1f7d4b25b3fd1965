import pytest
from pydantic import TypeAdapter, ValidationError

from halab.core.validation import describe_first_problem


@pytest.mark.parametrize(
    ("text", "problem"),
    [('[{"size": "x"}]', "0: size: Input should be a valid integer"), ("[", "Invalid JSON")],
)
def test_a_problem_follows_the_place_where_it_is(text: str, problem: str) -> None:
    with pytest.raises(ValidationError) as caught:
        TypeAdapter(list[dict[str, int]]).validate_json(text)
    assert describe_first_problem(caught.value).startswith(problem)
