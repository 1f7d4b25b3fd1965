"""The pages of a class: complete for the teacher, discreet for the student, safe for both."""

from lxml import html

from halab.course.variant import Variant
from halab.grading.report import Chapter, Check, ExerciseVerdict, Report
from halabctl.classroom.gradebooks import class_answers, pages
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.graders import credit
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Outcome, Part
from tests.unit.halabctl.classroom.facts import FACTS


def grades(*outcomes: Outcome) -> list[Grade]:
    return [Grade(one, Entry(student=one.student)) for one in outcomes]


def outcome(student: str, **messages: str) -> Outcome:
    """An outcome in which these checks failed with these messages."""
    checks = [
        Check(
            id=f"02-corosync/{name}",
            title=f"the check {name}",
            verdict="failed",
            max_points=2,
            message=message,
            held_back=name == "secret",
        )
        for name, message in messages.items()
    ]
    report = Report(schema=1, lab=FACTS, chapters=[Chapter(name="02-corosync", checks=checks)])
    return Outcome(student=student, digest="", report=report)


def test_the_most_frequent_mistake_comes_first_with_its_usual_message() -> None:
    class_ = [
        outcome("alice", quorum="no quorum"),
        outcome("bob", quorum="silence", members="two"),
        outcome("carl", quorum="no quorum"),
    ]
    first, second = pages.collect_mistakes(class_)
    assert (first.title, len(first.students)) == ("the check quorum", 3)
    assert first.by_frequency == [("no quorum", ["alice", "carl"]), ("silence", ["bob"])]
    assert second.students == ["bob"]


def test_the_teachers_page_names_everybody_and_runs_no_text_as_code() -> None:
    class_ = [outcome("<script>x</script>", quorum="<img src=x>"), Outcome(student="b", digest="")]
    page = pages.render_class(grades(*class_), {"<script>x</script>": "x-1", "b": "b"})
    assert "&lt;script&gt;x&lt;/script&gt;" in page and "<script>x" not in page
    assert "&lt;img src=x&gt;" in page and 'href="b/feedback.html"' in page


def test_the_students_page_keeps_held_back_messages_secret() -> None:
    page = pages.render_feedback(
        *grades(outcome("alice", quorum="no quorum", secret="the held-back reason"))
    )
    assert "no quorum" in page and "the check secret" in page
    assert "the held-back reason" not in page


def test_a_withheld_grade_links_to_its_evidence_but_a_failed_lab_has_none() -> None:
    withheld = Outcome(student="a", digest="", error="changed crm_mon", seconds=30)
    failed = Outcome(student="b", digest="", error="no memory")
    page = pages.render_class(grades(withheld, failed), {"a": "a", "b": "b"})
    assert "a/evidence.tar.xz" in page and "b/evidence.tar.xz" not in page


def test_the_teacher_sees_each_students_verdict_below_its_check() -> None:
    class_ = [outcome("a", quorum=""), outcome("b", members="")]
    page = html.fromstring(pages.render_class(grades(*class_), {"a": "a", "b": "b"}))
    rows = [[cell.xpath("string()") for cell in row] for row in page.iterfind(".//details//tr")]
    assert rows == [["student", "quorum", "members"], ["a", "✘", ""], ["b", "", "✘"]]


def answered(student, verdict, key, node_name="pacemaker"):
    """An outcome with a right `config`, and with this verdict on this answer to `key`."""
    result = outcome(student, key="No key.", members="")
    (chapter,) = result.chapters
    chapter.exercises = [
        ExerciseVerdict(name="config", checks=["02-corosync/members"], weight=3, verdict="right"),
        ExerciseVerdict(name="key", checks=["02-corosync/key"], weight=1, verdict=verdict),
    ]
    credit.add_credit(chapter, 4)
    answers = {"config": "x", "key": key}
    result.parts[chapter.name] = Part(answers=answers, variant=Variant(node_name=node_name))
    return result


def test_the_teacher_sees_the_hardest_exercise_first_and_equal_answers_together():
    class_ = grades(
        answered("a", "wrong", "<b>scp</b> pacemaker01"),
        answered("b", "wrong", "<b>scp</b> vega01  \n", "vega"),
        answered("c", "missing", ""),
        answered("d", "right", "corosync-keygen"),
    )
    hardest, easiest = class_answers.collect_answers(class_)
    assert (hardest.name, hardest.success_rate, easiest.success_rate) == ("key", 0.25, 1)
    page = html.fromstring(pages.render_class(class_, {}, [hardest.page]))
    assert page.xpath(f"//a[@href='{hardest.page}']/../../td[3]/text()") == ["25 %"]
    page = html.fromstring(pages.render_exercise(hardest))
    assert page.xpath("//pre/text()") == ["<b>scp</b> pacemaker01", "corosync-keygen"]
    assert page.xpath("//span/text()") == ["a: wrong", "b: wrong", "c: missing", "d: right"]


def test_the_feedback_opens_with_the_costliest_answer_and_explains_the_credit():
    page = html.fromstring(pages.render_feedback(*grades(answered("a", "wrong", "<b>scp</b>"))))
    text = " ".join(page.find(".//main").text_content().split())
    assert (
        "3 of 4 points In 02-corosync, the exercise “key” cost 1 point: <b>scp</b> No key." in text
    )
    assert "4 \N{MULTIPLICATION SIGN} 3/4 = 3 points" in text and f"{credit.TITLE}+3" in text
    assert not page.xpath("//a")
