"""What the right answers after a mistake earn."""

import pytest

from halab.grading.report import Chapter, Check
from halabctl.classroom.graders import credit
from halabctl.classroom.graders.required_exercises import RequiredExercise

WORTH = {"a": 4, "b[1]": 2, "b[2]": 1, "guard": 3, "end": 2}


def graded(passed=(), missing=()):
    """A chapter of 12 points with the exercises `a`, `b` and `c`, which has only a guard."""
    checks = [
        Check(
            id=f"50-x/{name}",
            title=name,
            verdict="passed" if name in passed else "failed",
            points=worth * (name in passed),
            max_points=worth,
            guard=name == "guard",
        )
        for name, worth in WORTH.items()
    ]
    own_checks = {"a": ("50-x/a", "50-x/guard"), "b": ("50-x/b",), "c": ("50-x/guard",)}
    required = [
        RequiredExercise(name, ids, (), "", "" if name in missing else "text")
        for name, ids in own_checks.items()
    ]
    chapter = Chapter(name="50-x", checks=checks)
    credit.judge_by_own_cluster(chapter, required)
    return chapter


def test_an_exercise_weighs_its_checks_without_guards_and_at_least_one():
    chapter = graded(passed=["b[1]", "b[2]"], missing="c")
    found = [(exercise.weight, exercise.verdict) for exercise in chapter.exercises]
    assert found == [(4, "wrong"), (3, "right"), (1, "missing")]


def test_one_row_carries_the_credit_and_the_verdicts_and_the_maximum_stay():
    chapter = graded(passed=["end"])
    before = list(chapter.checks)
    credit.enter_blame(chapter, {"b"})
    credit.add_credit(chapter, mended_points=12)
    assert (chapter.points, chapter.credit, chapter.max_points) == (7.5, 5.5, 12)
    assert chapter.checks[:-1] == before
    assert not chapter.is_full and chapter.exit_code == 1
    assert Chapter.model_validate_json(chapter.model_dump_json()) == chapter


def test_what_the_mended_cluster_lacks_stays_lost():
    chapter = graded()
    credit.enter_blame(chapter, {"a"})
    credit.add_credit(chapter, mended_points=10)
    assert chapter.points == 5


def test_no_grade_falls():
    chapter = graded(passed=["a", "guard", "end"])
    credit.enter_blame(chapter, {"b"})
    credit.add_credit(chapter, mended_points=12)
    assert (chapter.points, len(chapter.checks)) == (9, len(WORTH))


@pytest.mark.parametrize(
    ("passed", "missing", "can_raise"),
    [
        (WORTH, "", False),
        (WORTH, "a", False),
        ((), "abc", False),
        ((), "ab", True),
        ((), "", True),
        (["a", "guard", "end"], "b", False),  # 9 points, and at most 7.5 with a second pass
        (["a", "guard", "end"], "", True),
    ],
)
def test_a_pass_is_skipped_where_it_cannot_raise_the_points(passed, missing, can_raise):
    assert credit.can_raise_points(graded(passed, missing)) == can_raise


def test_a_chapter_without_required_exercises_gets_no_pass():
    assert not credit.can_raise_points(Chapter(name="09-exam", checks=graded().checks))


def test_only_a_second_pass_blames_an_answer_that_fails_after_a_mistake():
    chapter = graded(missing="a")
    assert [each.verdict for each in chapter.exercises] == ["missing", "not judged", "not judged"]
    credit.enter_blame(chapter, {"c"})
    assert [each.verdict for each in chapter.exercises] == ["missing", "right", "wrong"]
