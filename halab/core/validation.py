"""Validate data with pydantic, and say in a few words what is wrong with it."""

from functools import cache
from typing import Any

from pydantic import TypeAdapter, ValidationError


def describe_first_problem(error: ValidationError) -> str:
    """Return the first problem as one line that begins with its place: `settings: name: …`."""
    problem = error.errors(include_url=False, include_input=False)[0]
    return ": ".join([*map(str, problem["loc"]), problem["msg"]])


def get_adapter(kind: Any) -> TypeAdapter:
    """Return the validator and serializer for a type. It is cached, because it is slow to make."""
    return _make_adapter(kind)


@cache  # its wrapper asks for a Hashable, and mypy does not take a generic class for one
def _make_adapter(kind: Any) -> TypeAdapter:
    return TypeAdapter(kind)
