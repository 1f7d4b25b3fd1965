"""A check that only guards the cluster earns points in proportion to the student's own."""

from itertools import product

import pytest

from halab.grading.report import Chapter, Check
from halabctl.checker import export, runner
from halabctl.classroom.gradebooks import tables
from halabctl.cli import verdict_table

pytestmark = pytest.mark.usefixtures("forked_checker")
CHAPTER = "02-corosync"
SENTENCE = "only guard the cluster"
CHECKS = """
import pytest
from halab.core import answers
from halab.grading.expect import Mismatch

@pytest.mark.check(points=6, guard=True)
def test_healthy():
    assert answers.ask(lambda: True, bool, "healthy")

@pytest.mark.check(points=1)
def test_small():
    assert answers.ask(lambda: 1, int, "small") == {small}

@pytest.mark.check(points=3)
def test_large():
    assert answers.ask(lambda: 1, int, "large") == {large}
"""
HALF_RIGHT = """
@pytest.mark.check(points=2, guard=True, partial=True)
def test_nodes():
    error = Mismatch("all nodes", "one of two", "true")
    error.share = 0.5
    raise error
"""


def points(report):
    return [check.points for check in report.chapter(CHAPTER).checks]


@pytest.mark.parametrize(
    ("small", "large", "earned"),
    [(0, 0, [0, 0, 0]), (1, 0, [3, 1, 0]), (0, 1, [6, 0, 3]), (1, 1, [6, 1, 3])],
)
def test_a_guard_earns_its_points_from_half_of_the_others_on(write, path, small, large, earned):
    write(CHECKS.format(small=small, large=large))
    report = runner.run([CHAPTER], path)
    assert points(report) == earned
    chapter = report.chapter(CHAPTER)
    shown = [str(chapter), chapter._repr_html_(), verdict_table.format_chapter(chapter, 200)]
    for text in [*shown, export.as_markdown(report), tables.format_gradescope(report)]:
        assert text.count(SENTENCE) == (earned[0] < 6)


def test_a_regrade_weighs_the_guards_that_it_does_not_run_again(write, path, tmp_path):
    kept = tmp_path / "answers"
    write(CHECKS.format(small=0, large=0) + HALF_RIGHT)
    assert points(runner.run([CHAPTER], path, keep=kept)) == [0, 0, 0, 0]
    write(CHECKS.format(small=1, large=0) + HALF_RIGHT)
    assert points(runner.regrade([CHAPTER], path, kept)) == [3, 1, 0, 0.5]


def test_a_regrade_applies_a_new_marker(write, path, tmp_path):
    kept, text = tmp_path / "answers", CHECKS.format(small=0, large=0)
    write(text.replace(", guard=True", ""))
    assert points(runner.run([CHAPTER], path, keep=kept)) == [6, 0, 0]
    write(text)
    assert points(runner.regrade([CHAPTER], path, kept)) == [0, 0, 0]


def weighed(*good, held_back=()):
    """The points of a chapter whose first two checks are guards."""
    chapter = Chapter(name=CHAPTER)
    for number, (worth, is_good) in enumerate(zip((5, 2, 1, 2, 4), good, strict=False)):
        check = Check(id=str(number), title="", verdict="passed" if is_good else "failed")
        check.max_points, check.points = worth, worth * is_good
        check.held_back = number in held_back
        chapter.checks.append(check)
    chapter.weigh_guards({"0": 0, "1": 0})
    return chapter.points


def test_without_other_public_points_a_guard_earns_all_of_its_own():
    assert weighed(True, True) == weighed(True, True, False, held_back=[2]) == 7


def test_a_held_back_check_does_not_unlock_a_guard():
    assert weighed(True, True, False, False, True, held_back=[4]) == 4


def test_a_further_passed_check_never_lowers_the_score():
    for good in product([False, True], repeat=5):
        for number in range(5):
            assert weighed(*good[:number], True, *good[number + 1 :]) >= weighed(*good)
