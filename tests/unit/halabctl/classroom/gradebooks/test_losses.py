"""The losses that a feedback lists are the points that the student lacks."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from halab.grading.report import Chapter, Check
from halabctl.classroom.gradebooks import losses
from halabctl.classroom.graders import credit
from halabctl.classroom.graders.required_exercises import RequiredExercise


def check(name, verdict, message="", worth=2, guard=False):
    points = worth * (verdict == "passed")
    about = {"verdict": verdict, "points": points, "max_points": worth, "guard": guard}
    return Check(id=name, title=name, message=message, **about)


def graded(checks, missing=(), wrong=None, mended=None, **exercises):
    """`exercises`: name -> the ids of its checks. With `mended`, it has had a second pass."""
    chapter = Chapter(name="02", checks=checks)
    chapter.weigh_guards({check.id: 0 for check in checks if check.guard})
    required = [
        RequiredExercise(name, tuple(ids), (), "", "" if name in missing else "text")
        for name, ids in exercises.items()
    ]
    credit.judge_by_own_cluster(chapter, required)
    if mended is not None:
        credit.enter_blame(chapter, wrong)
        credit.add_credit(chapter, mended)
    return chapter


def listed(chapter):
    return [(loss.exercise, loss.sentence, loss.points) for loss in losses.find_losses(chapter)]


def chain():
    """A fails, so B and C are skipped. D fails too, and the guard G passes."""
    return [
        check("A", "failed", "No key."),
        check("B", "skipped", "needs “A”, which failed"),
        check("C", "skipped", "needs “B”, which was skipped"),
        check("D", "failed", "Off."),
        check("G", "passed", worth=4, guard=True),
    ]


def test_a_cause_costs_the_checks_that_need_it_and_its_share_of_the_guards():
    chapter = graded(chain())
    assert listed(chapter) == [("", "No key.", 9), ("", "Off.", 3)]
    assert "once you have 4 of this chapter's 8 other points; you have 0" in chapter.guard_note


def test_with_credit_each_mistake_costs_its_weight():
    chapter = graded(chain(), ["three"], {"one"}, 12, one="A", two="BC", three="D")
    assert chapter.points == 6
    assert listed(chapter) == [("one", "No key.", 3), ("three", losses.NO_ANSWER, 3)]
    assert losses.find_consequences(chapter) == {"B", "C"}


def test_a_second_mistake_is_not_explained_by_the_first():
    chapter = graded(chain(), [], {"one", "two"}, 10, one="A", two="B", three="CD")
    assert listed(chapter) == [
        ("one", "No key.", 2.5),
        ("two", losses.NOT_REACHED, 2.5),
        ("", losses.BEYOND_EXERCISES, 2),
    ]
    assert not losses.find_consequences(chapter)


def test_a_held_back_check_keeps_its_message():
    secret = check("A", "failed", "The reason.").model_copy(update={"held_back": True})
    assert listed(graded([secret], one="A")) == [("one", "The check “A” did not pass.", 2)]


@st.composite
def chapters(draw):
    names = "ABCDEFG"[: draw(st.integers(1, 7))]
    checks = []
    for name in names:
        verdict = draw(st.sampled_from(["passed", "failed", "skipped"]))
        message = f"needs “{draw(st.sampled_from(names))}”, which failed"
        checks.append(check(name, verdict, message, draw(st.integers(0, 5)), draw(st.booleans())))
    some_checks = st.lists(st.sampled_from(names), max_size=3)
    exercises = draw(st.dictionaries(st.sampled_from("wxyz"), some_checks))
    missing, wrong = (draw(st.sets(st.sampled_from("wxyz"))) for _ in range(2))
    chapter = graded(checks, missing, **exercises)
    if credit.can_raise_points(chapter):
        credit.enter_blame(chapter, wrong)
        if 0 < chapter.right_share < 1:
            credit.add_credit(chapter, round(chapter.max_points * draw(st.floats(0, 1)), 2))
    return chapter


@settings(derandomize=True, max_examples=200, database=None)
@given(chapters())
def test_the_listed_losses_equal_the_lost_points(chapter):
    points = [loss.points for loss in losses.find_losses(chapter)]
    assert sum(points) == pytest.approx(chapter.max_points - chapter.points, abs=0.001)
    assert all(cost > 0 for cost in points)
