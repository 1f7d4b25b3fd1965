"""What a cell with `halab.check` says. The tests invent the verdicts, so they need no lab."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from halab.core import progress_events
from halab.core.errors import LabError
from halab.course import checking, exercises
from halab.course.checking import FellShort
from halab.grading.report import Chapter, Check, Report
from tests.run_folder import LAB

ONE = "01-environment"
GRADE = checking._grade


@pytest.fixture(autouse=True)
def verdicts(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """id of a check -> its verdict, as the grader would give them."""
    given: dict[str, str] = {}
    checking.get_current_lab().settings.paths.progress.mkdir(parents=True)

    def grade(chapter: str, exercise: object = None) -> Chapter:
        checks = [
            Check(id=f"{ONE}/{name}", title=name, verdict=word, points=0, max_points=1)
            for name, word in given.items()
        ]
        return Chapter(name=chapter, checks=checks)

    monkeypatch.setattr(checking, "_grade", grade)
    return given


def tried(name: str) -> bool:
    return exercises.has_attempt(name, checking.get_current_lab().settings)


def test_an_exercise_that_depends_on_a_broken_one_names_it(verdicts: dict[str, str]) -> None:
    verdicts |= {"addresses": "failed", "names": "skipped"}
    with pytest.raises(FellShort, match='before "interfaces" is right') as caught:
        checking.check(ONE, only="hosts")
    assert "halab.solution" not in str(caught.value) and not tried("hosts")


def test_a_diagnosis_does_not_blame_the_exercise_that_its_fault_has_broken(verdicts, monkeypatch):
    diagnosis = replace(exercises.find("hosts"), kind="diagnose")
    monkeypatch.setattr(exercises, "find", lambda name, chapter=None: diagnosis)
    verdicts |= {"addresses": "failed", "names": "skipped"}
    with pytest.raises(FellShort, match='"hosts" is not right yet') as caught:
        checking.check(ONE, only="hosts")
    assert "interfaces" not in str(caught.value) and tried("hosts")


def test_an_exercise_on_which_the_broken_one_depends_may_be_wrong_itself(
    verdicts: dict[str, str],
) -> None:
    verdicts |= {"way_out": "failed", "names": "skipped"}
    with pytest.raises(FellShort, match='in the cell of "hosts" or in a later one'):
        checking.check(ONE, only="hosts")
    assert tried("hosts")


@pytest.mark.parametrize("person", [True, False])
def test_an_optional_exercise_stops_a_person_but_no_batch_run(verdicts, monkeypatch, person):
    optional = replace(exercises.find("hosts"), optional=True)
    monkeypatch.setattr(exercises, "find", lambda name, chapter=None: optional)
    monkeypatch.setattr(checking.questions, "is_interactive", lambda: person)
    verdicts["names"] = "failed"
    with pytest.raises(FellShort) if person else nullcontext():
        checking.check(ONE, only="hosts")
    assert tried("hosts")


def test_a_mistake_in_the_exercise_itself_offers_the_solution(verdicts: dict[str, str]) -> None:
    verdicts |= {"addresses": "passed", "names": "failed"}
    with pytest.raises(FellShort, match=r'halab.solution\("hosts"\)'):
        checking.check(ONE, only="hosts")
    assert tried("hosts")


def test_a_right_answer_counts_as_an_attempt(verdicts: dict[str, str]) -> None:
    verdicts["names"] = "passed"
    checking.check(ONE, only="hosts")
    assert tried("hosts")


def test_a_shortfall_is_a_sentence(verdicts: dict[str, str]) -> None:
    verdicts |= {"addresses": "passed", "names": "failed"}
    with pytest.raises(FellShort, match='exercise "hosts" is not right yet: 1 check did not'):
        checking.check(ONE, only="hosts")


def test_points_are_a_number_for_nbgrader_and_a_sentence_for_people(verdicts) -> None:
    verdicts["names"] = "failed"
    earned = checking.points(ONE)
    assert (earned, repr(earned)) == (0, "0.0")
    assert "0 of 1 points" in earned._repr_html_()


@pytest.mark.parametrize(("kind", "scored"), [("diagnose", False), ("copy", False), ("exam", True)])
def test_an_exercise_shows_no_points(kind: str, scored: bool, monkeypatch) -> None:
    passed = Check(id=f"{ONE}/names", title="names", verdict="passed", points=2, max_points=2)
    report = SimpleNamespace(chapter=lambda name: Chapter(name=name, checks=[passed]))
    monkeypatch.setattr(checking.client, "grade", lambda *words, only: report)
    monkeypatch.setattr(checking, "prepare_report_path", str)
    graded = GRADE(ONE, replace(exercises.find("hosts"), kind=kind))
    for table in (str(graded), graded._repr_html_()):
        assert ("points" in table, "2/2" in table) == (scored, scored)
    assert graded.model_dump() == Chapter(name=ONE, checks=[passed]).model_dump()


def test_a_check_speaks_at_once_and_asks_for_another_try_if_the_lab_fails(monkeypatch):
    blind = Check(id=f"{ONE}/names", title="names", verdict="error", points=0, max_points=1)
    steps = []

    def grade(*_, only):
        assert steps == [progress_events.Step("now", "starting the checks")]
        return Report(schema=1, lab=LAB, chapters=[Chapter(name=ONE, checks=[blind])])

    monkeypatch.setattr(checking.client, "grade", grade)
    with progress_events.listening(steps.append), pytest.raises(LabError) as caught:
        GRADE(ONE)
    assert caught.value.fix.startswith("run this cell again")


@pytest.mark.parametrize("points", [0, 1])
def test_an_exercise_shows_no_points_of_the_checks_it_needs(monkeypatch, points):
    score = "2 of 2 checks passed"
    checks = [
        Check(id=f"{ONE}/{name}", title=name, verdict="passed", points=worth, max_points=worth)
        for name, worth in {"addresses": 2, "names": points}.items()
    ]
    report = SimpleNamespace(chapter=lambda _: Chapter(name=ONE, checks=checks))
    monkeypatch.setattr(checking.client, "grade", lambda *_, **__: report)
    assert GRADE(ONE, replace(exercises.find("hosts"), checks=(f"{ONE}/names",))).score == score


@pytest.mark.parametrize(
    "name", [one.name for one in exercises.read_all().values() if one.optional and one.checks]
)
def test_of_the_optional_exercises_only_incidents_show_points(monkeypatch, name):
    exercise = exercises.find(name)
    checks = [
        Check(id=one, title=one, verdict="passed", points=2, max_points=2)
        for one in exercise.checks
    ]
    graded = Chapter(name=exercise.chapter, checks=checks)
    report = SimpleNamespace(chapter=lambda _: graded)
    monkeypatch.setattr(checking.client, "grade", lambda *_, **__: report)
    assert ("points" in GRADE(exercise.chapter, exercise).score) == (exercise.kind == "incident")


@pytest.mark.parametrize("only", ["hosts", None])
def test_checks_that_a_node_without_power_has_skipped_blame_nobody(verdicts, monkeypatch, only):
    verdicts["names"] = "skipped"
    monkeypatch.setattr(checking.progress, "describe_nodes_off", lambda lab: "b is shut off")
    with pytest.raises(FellShort, match=r"could not check .*, because b is shut off") as caught:
        checking.check(ONE, only=only)
    assert "halab up" in caught.value.fix and not tried("hosts")


def test_any_other_skipped_check_gives_its_own_reason():
    message = "could not be checked: corosync does not run"
    parts = {"sentence": message, "obstacle": "corosync does not run"}
    skipped = Check(id="a", title="a", verdict="skipped", message=message, parts=parts)
    error = checking._make_failure_error("chapter 02", Chapter(name=ONE, checks=[skipped]), "")
    assert str(error).startswith("halab could not check chapter 02: corosync does not run")
