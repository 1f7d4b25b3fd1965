"""Results survive a crash, keep to their folder, and open in other programs."""

import csv
import json
from pathlib import Path

import pytest

from halab.core.errors import LabError
from halab.grading.report import Chapter, Check, Report
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.results import Results, folder_name
from halabctl.classroom.records.saving import save_result
from tests.unit.halabctl.classroom.facts import FACTS


def outcome(student: str, points: float = 1, **more: str) -> Outcome:
    check = Check(id="01-environment/x", title="x", verdict="passed", points=points, max_points=2)
    chapter = Chapter(name="01-environment", checks=[check])
    report = None if more else Report(schema=1, lab=FACTS, chapters=[chapter])
    return Outcome(student=student, digest="0", report=report, **more)


@pytest.fixture
def results(tmp_path: Path) -> Results:
    return Results(tmp_path / "out")


def table(results: Results) -> list[dict[str, str]]:
    return list(csv.DictReader((results.folder / "class.csv").read_text().splitlines()))


def test_the_last_result_of_a_student_counts(results: Results) -> None:
    for points in (1, 2):
        save_result(results, Graded(outcome("alice", points), b"evidence"))
    save_result(results, Graded(outcome("bob", error="no memory"), b""))
    alice, bob = table(Results(results.folder))
    assert (alice["id"], alice["01-environment"], alice["points"], alice["of"]) == (
        ("alice", "2", "2", "2")
    )
    assert (bob["points"], bob["error"]) == ("", "no memory")


def test_a_student_counts_as_graded_only_when_the_tables_are_written(results: Results) -> None:
    (results.folder / "class.csv").mkdir()
    with pytest.raises(LabError, match="cannot save results"):
        save_result(results, Graded(outcome("alice"), b""))
    assert Results(results.folder).outcomes == {}


def test_a_withheld_grade_leaves_no_report_of_the_former_one(results: Results) -> None:
    save_result(results, Graded(outcome("alice"), b"first"))
    save_result(results, Graded(outcome("alice", error="changed crm_mon"), b"second"))
    files = {path.name for path in results.evidence("alice").parent.iterdir()}
    assert files == {"evidence.tar.xz", "feedback.html"}


def test_a_line_that_a_crash_cut_off_is_lost_alone(results: Results) -> None:
    save_result(results, Graded(outcome("alice"), b""))
    with results.path.open("a") as file:
        file.write(outcome("bob").model_dump_json(by_alias=True)[:50])
    save_result(results, Graded(outcome("carol"), b""))
    assert list(Results(results.folder).outcomes) == ["alice", "carol"]


def test_a_character_that_a_crash_cut_off_does_no_harm(results: Results) -> None:
    save_result(results, Graded(outcome("alice"), b""))
    with results.path.open("ab") as file:
        file.write('{"student": "Zoë'.encode()[:-1])
    assert list(Results(results.folder).outcomes) == ["alice"]


def test_a_message_may_have_any_line_end(results: Results) -> None:
    save_result(results, Graded(outcome("alice", error="a\u2028b\x85c\r\n"), b""))
    assert list(Results(results.folder).outcomes) == ["alice"]


@pytest.mark.parametrize("name", ["../../x", "/etc", "..", ".", "a/b", "a\x00b", "", "x" * 300])
def test_the_folder_of_any_name_is_below_ours(results: Results, name: str) -> None:
    save_result(results, Graded(outcome(name), b"evidence"))
    (evidence,) = results.folder.rglob("evidence.tar.xz")
    assert evidence.parent.parent == results.folder / "students"


def test_other_names_have_other_folders() -> None:
    names = ["a b", "a_b", "a/b", ".a", "a"]
    assert len({folder_name(name) for name in names}) == len(names)


def test_a_spreadsheet_runs_no_name_as_a_formula(results: Results) -> None:
    save_result(results, Graded(outcome('=HYPERLINK("http://x")'), b""))
    assert table(results)[0]["id"].startswith("'=")


def test_gradescope_gets_points_and_messages(results: Results) -> None:
    save_result(results, Graded(outcome("alice"), b""))
    tests = json.loads((results.folder / "students/alice/gradescope.json").read_text())["tests"]
    assert [(one["score"], one["max_score"]) for one in tests] == [(1, 2)]


def test_refresh_finds_what_another_command_has_written(results: Results) -> None:
    assert results.outcomes == {}
    save_result(Results(results.folder), Graded(outcome("alice"), b""))
    results.refresh()
    assert list(results.outcomes) == ["alice"]
