"""`make twice`: every cell works after an interruption and a second time (`tests/twice.py`)."""

import sys

import pytest

from tests.sampling import ON_CONTAINERS

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("chapter", ON_CONTAINERS)
def test_every_cell_works_again_and_the_chapter_gets_full_points(chapter, new_lab):
    live = new_lab().up("--empty")
    reset = live.halab("reset", chapter, timeout=1800)
    assert reset.ok, reset.stdout + reset.stderr
    program = [sys.executable, "-m", "tests.twice", "--no-reset", chapter]
    done = live.halab("exec", "--", *program, timeout=3600)
    assert done.ok, done.stdout + done.stderr
    assert "after an interruption" in done.stdout
