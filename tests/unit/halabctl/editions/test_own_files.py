"""`solutions` stays at the teacher's desk, wherever a chapter's module defines it."""

import pytest

from halabctl.editions.own_files import strip_solutions

SOLUTIONS = b"    def solutions(settings):\n        return 'SECRET'\n"


def test_a_fallback_after_except_is_left_out():
    code = b"try:\n    import mine\nexcept ImportError:\n" + SOLUTIONS
    assert b"SECRET" not in strip_solutions(code, set())


def test_a_block_that_also_does_other_work_is_refused():
    with pytest.raises(ValueError, match="line 1 mixes"):
        strip_solutions(b"if True:\n    print()\n" + SOLUTIONS, set())
