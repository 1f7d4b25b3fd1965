"""The code that decides a verdict: what belongs to it, and what does not count."""

import ast

from halab.grading import code
from tests.mutants import MUTANTS, affected


def test_the_code_of_a_mutant_includes_the_helpers_and_constants_that_it_uses() -> None:
    text = "\n".join(code.code_of(MUTANTS["an-agent-that-lies"].apply, affected.FOLLOWED))
    assert "stonith_admin --deregister" in text  # forgotten(), a function of the same module
    assert "fence_liar" in text  # LIAR, a constant
    assert "def configured(" in text  # from another module


def test_comments_and_docstrings_do_not_count() -> None:
    one = ast.parse('def f():\n    """One."""\n    return 1  # why')
    other = ast.parse("def f():\n    return 1")
    assert code._plain(one) == code._plain(other)


def test_the_members_of_a_set_count() -> None:
    assert code._constant({"allowed": {"a", "b"}}) != code._constant({"allowed": {"a"}})
