"""Put pydantic's validation errors into words."""

from pydantic import ValidationError


def describe_first_problem(error: ValidationError) -> str:
    """Return the first problem as one line that begins with its place: `settings: name: …`."""
    problem = error.errors(include_url=False, include_input=False)[0]
    return ": ".join([*map(str, problem["loc"]), problem["msg"]])
