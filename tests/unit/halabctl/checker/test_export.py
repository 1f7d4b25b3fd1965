import csv
import html
import io
import json
import re
import sys
from types import SimpleNamespace
from typing import Any
from xml.etree import ElementTree

import jsonschema
import pytest

from halab.grading.export import into_gradebook
from halab.grading.report import Chapter, Check, Report
from halabctl.checker import export
from tests.unit.halab.grading.test_report import LAB, SCHEMA_FILE, VERSIONS

#: What a title or a message may hold.
AWKWARD = [
    'say "no"',
    "one, two; three",
    "<b>&amp;</b> ]]>",
    "two\nlines",
    "=1+1",
    "äöü ✔ 日本",
    " spaces ",
    "it's",
]


def check(
    name: str, verdict: str = "passed", points: float = 0, worth: float = 2, **more: Any
) -> Check:
    facts = {"title": f"title of {name}", **more}
    return Check(
        id=f"02-corosync/{name}", verdict=verdict, points=points, max_points=worth, **facts
    )


@pytest.fixture
def report() -> Report:
    """Each verdict once, and a second chapter that has a held-back check."""
    members = check("members", points=2, attempts=3, seconds=1.25)
    quorum = check(
        "quorum",
        "failed",
        0.67,
        message="expected: quorum\nobserved: none\nhint: start corosync",
        attempts=2,
        seconds=0.5,
    )
    skipped = check("resource", "skipped", message="needs “Every node has quorum”, which failed")
    broken = check("lab", "error", message="the lab, not you: pacemaker01 answers")
    warning = check("fencing", "warning", 1, 1, message="fencing is off", attempts=1)
    secret = Check(
        id="03-pacemaker/held-back/dc",
        title="A DC",
        verdict="passed",
        points=1,
        max_points=1,
        seconds=2,
        held_back=True,
    )
    first = Chapter(
        name="02-corosync", checks=[members, quorum, skipped, broken, warning], not_run=1
    )
    return Report(
        schema=1, lab=LAB, chapters=[first, Chapter(name="03-pacemaker", checks=[secret])]
    )


def only(c: Check) -> Report:
    return Report(schema=1, lab=LAB, chapters=[Chapter(name="02-corosync", checks=[c])])


# -- Markdown --------------------------------------------------------------------------------------


def test_markdown_has_a_table_per_chapter_with_a_row_per_check(report: Report) -> None:
    lines = export.as_markdown(report).splitlines()
    assert [line for line in lines if line.startswith("#")] == [
        f"### {chapter.name}: {chapter.score}" for chapter in report.chapters
    ]
    assert "| title of members | ✔ passed | 2/2 |" in lines
    failed = "| title of quorum<br>expected: quorum<br>observed: none<br>hint: start corosync |"
    assert f"{failed} ✘ failed | 0.67/2 |" in lines
    assert len([line for line in lines if line.startswith("| title of")]) == 5


@pytest.mark.parametrize("text", [*AWKWARD, "a | b", "`ls` *x* [y](z)"])
def test_markdown_keeps_any_title_in_one_cell(text: str) -> None:
    table = export.as_markdown(only(check("x", title=text))).splitlines()
    cells = re.split(r"(?<!\\)\|", table[4])
    assert len(cells) == 5
    shown = re.sub(r"\\(.)", r"\1", html.unescape(cells[1].strip()))
    assert shown == text.strip().replace("\n", "<br>")


# -- CSV -------------------------------------------------------------------------------------------


def rows(report: Report) -> list[dict[str, str]]:
    return list(csv.DictReader(io.StringIO(export.as_csv(report), newline=""), strict=True))


def test_csv_has_one_line_per_check_in_order(report: Report) -> None:
    assert [(r["chapter"], r["check"], r["verdict"]) for r in rows(report)] == [
        ("02-corosync", "02-corosync/members", "passed"),
        ("02-corosync", "02-corosync/quorum", "failed"),
        ("02-corosync", "02-corosync/resource", "skipped"),
        ("02-corosync", "02-corosync/lab", "error"),
        ("02-corosync", "02-corosync/fencing", "warning"),
        ("03-pacemaker", "03-pacemaker/held-back/dc", "passed"),
    ]


def test_csv_has_points_attempts_seconds_and_whether_it_was_held_back(report: Report) -> None:
    columns = ("title", "points", "max_points", "attempts", "seconds", "held_back")
    found = [tuple(r[c] for c in columns) for r in rows(report)]
    assert found[0] == ("title of members", "2.0", "2.0", "3", "1.25", "False")
    assert found[1] == ("title of quorum", "0.67", "2.0", "2", "0.5", "False")
    assert found[-1] == ("A DC", "1.0", "1.0", "0", "2.0", "True")


def test_csv_has_the_labs_facts_and_versions_in_each_line(report: Report) -> None:
    facts = {
        "lab_name": "ha",
        "lab_engine": "lxc",
        "lab_release": "trixie",
        "lab_image_digest": "0123",
        "lab_instance": "cafe",
        "lab_start": "2026",
        "versions": "corosync=3.1.9 pacemaker=3.0.0",
    }
    assert [{k: r[k] for k in facts} for r in rows(report)] == [facts] * 6


@pytest.mark.parametrize("text", AWKWARD)
def test_csv_keeps_any_title(text: str) -> None:
    (row,) = rows(only(check("x", title=text)))
    assert row["title"] == (f"'{text}" if text.startswith("=") else text)
    assert row["versions"] == "corosync=3.1.9 pacemaker=3.0.0"


def test_csv_of_an_empty_report_is_its_header() -> None:
    text = export.as_csv(Report(schema=1, lab=LAB))
    assert text.count("\n") == 1
    assert text.startswith(
        "chapter,check,title,verdict,points,max_points,attempts,seconds,held_back,lab_name,"
    )


# -- JUnit -----------------------------------------------------------------------------------------


def junit(report: Report) -> ElementTree.Element:
    return ElementTree.fromstring(export.as_junit(report))


def properties(element: ElementTree.Element) -> dict[str, str]:
    return {
        p.get("name", ""): p.get("value", "") for p in element.iterfind("./properties/property")
    }


def cases(report: Report) -> dict[str, ElementTree.Element]:
    return {properties(case)["id"]: case for case in junit(report).iter("testcase")}


def test_junit_has_one_suite_per_chapter_with_the_right_counts(report: Report) -> None:
    suites = junit(report).findall("testsuite")
    assert [s.get("name") for s in suites] == ["02-corosync", "03-pacemaker"]
    assert [[s.get(k) for k in ("tests", "failures", "errors", "skipped")] for s in suites] == [
        ["5", "1", "1", "1"],
        ["1", "0", "0", "0"],
    ]
    for suite in suites:
        for count, element in (
            ("tests", "testcase"),
            ("failures", "testcase/failure"),
            ("errors", "testcase/error"),
        ):
            assert suite.get(count) == str(len(suite.findall(element)))
    assert [s.get("time") for s in suites] == ["1.750", "2.000"]


def test_junit_gives_each_verdict_its_element_and_a_warning_none(report: Report) -> None:
    found = {
        name: [e.tag for e in case if e.tag != "properties"] for name, case in cases(report).items()
    }
    assert found == {
        "02-corosync/members": [],
        "02-corosync/quorum": ["failure"],
        "02-corosync/resource": ["skipped"],
        "02-corosync/lab": ["error"],
        "02-corosync/fencing": [],
        "03-pacemaker/held-back/dc": [],
    }


def test_junit_has_the_first_line_as_message_and_all_lines_as_text(report: Report) -> None:
    failure = cases(report)["02-corosync/quorum"].find("failure")
    assert failure is not None
    assert failure.get("message") == "expected: quorum"
    assert failure.text == "expected: quorum\nobserved: none\nhint: start corosync"


def test_junit_uses_the_verdict_as_message_of_a_failure_without_one() -> None:
    failure = cases(only(check("x", "failed")))["02-corosync/x"].find("failure")
    assert failure is not None
    assert failure.get("message") == "failed"


def test_junit_has_id_points_and_attempts_of_a_case(report: Report) -> None:
    case = cases(report)["02-corosync/quorum"]
    assert properties(case) == {
        "id": "02-corosync/quorum",
        "points": "0.67",
        "max_points": "2",
        "attempts": "2",
    }
    assert (case.get("classname"), case.get("name"), case.get("time")) == (
        "02-corosync",
        "title of quorum",
        "0.500",
    )


def test_each_junit_suite_has_the_labs_facts_and_what_was_not_run(
    report: Report,
) -> None:
    first, second = map(properties, junit(report).findall("testsuite"))
    about = {
        "name": "ha",
        "engine": "lxc",
        "release": "trixie",
        "image_digest": "0123",
        "instance": "cafe",
        "start": "2026",
        **VERSIONS,
    }
    assert first == {**about, "not_run": "1"}
    assert second == {**about, "not_run": "0"}


@pytest.mark.parametrize("text", AWKWARD)
def test_junit_keeps_any_title_and_message(text: str) -> None:
    case = cases(only(check("x", "failed", title=text, message=text)))["02-corosync/x"]
    failure = case.find("failure")
    assert failure is not None
    assert (case.get("name"), failure.get("message"), failure.text) == (
        text,
        text.splitlines()[0],
        text,
    )


@pytest.mark.parametrize("code", [*range(9), 11, 12, 27, 31, 0xFFFE, 0xD800])
def test_junit_is_xml_whatever_a_command_said(code: int) -> None:
    found = cases(only(check("x", "failed", message=f"{chr(code)}[31mred\nend")))[
        "02-corosync/x"
    ].findtext("failure")
    assert found == "\ufffd[31mred\nend"


def test_junit_of_an_empty_report_has_no_suite() -> None:
    assert list(junit(Report(schema=1, lab=LAB))) == []


# -- JSON ------------------------------------------------------------------------------------------


def test_json_has_the_schema_that_is_committed_and_is_the_report(report: Report) -> None:
    text = export.as_json(report)
    jsonschema.validate(json.loads(text), json.loads(SCHEMA_FILE.read_text()))
    assert Report.model_validate_json(text) == report


# -- a gradebook -----------------------------------------------------------------------------------


class Gradebook:
    """Stands in for nbgrader's gradebook: records the calls in order.

    Like nbgrader, it gives a submission the cells that exist when the submission is made.
    """

    def __init__(self) -> None:
        self.calls: list[tuple] = []
        self.cells: dict[str, dict[str, SimpleNamespace]] = {}
        self.grades: dict[tuple[str, str], list[SimpleNamespace]] = {}
        self.db = SimpleNamespace(commit=lambda: self.calls.append(("commit",)), add=self.add)

    def add(self, grade: SimpleNamespace) -> None:
        grade.notebook.grades.append(grade)

    def update_or_create_student(self, student_id: str) -> None:
        self.calls.append(("student", student_id))

    def update_or_create_assignment(self, name: str) -> None:
        self.calls.append(("assignment", name))

    def update_or_create_notebook(self, name: str, assignment: str) -> None:
        self.calls.append(("notebook", name, assignment))

    def update_or_create_grade_cell(
        self, name: str, notebook: str, assignment: str, **facts: object
    ) -> None:
        self.calls.append(("cell", name, notebook, assignment, facts))
        self.cells.setdefault(assignment, {})[name] = SimpleNamespace(name=name, **facts)

    def update_or_create_submission(self, assignment: str, student: str) -> None:
        self.calls.append(("submission", assignment, student))
        new = [
            SimpleNamespace(cell=cell, manual_score=None, needs_manual_grade=True)
            for cell in self.cells[assignment].values()
        ]
        self.grades.setdefault((assignment, student), new)

    def find_submission_notebook(
        self, notebook: str, assignment: str, student: str
    ) -> SimpleNamespace:
        return SimpleNamespace(grades=self.grades[assignment, student])

    def find_notebook(self, name: str, assignment: str) -> SimpleNamespace:
        return SimpleNamespace(grade_cells=list(self.cells[assignment].values()))

    def find_grade(
        self, grade_cell: str, notebook: str, assignment: str, student: str
    ) -> SimpleNamespace:
        (grade,) = [g for g in self.grades[assignment, student] if g.cell.name == grade_cell]
        return grade

    def scores(self, student: str) -> dict[str, tuple[float | None, bool]]:
        found = [g for (_, who), grades in self.grades.items() if who == student for g in grades]
        return {g.cell.name: (g.manual_score, g.needs_manual_grade) for g in found}


def test_a_gradebook_gets_the_reports_points_and_needs_no_manual_grading(report: Report) -> None:
    gradebook = Gradebook()
    into_gradebook(report, gradebook, "ann")
    assert gradebook.scores("ann") == {
        "02-corosync/members": (2, False),
        "02-corosync/quorum": (0.67, False),
        "02-corosync/resource": (0, False),
        "02-corosync/lab": (0, False),
        "02-corosync/fencing": (1, False),
        "03-pacemaker/held-back/dc": (1, False),
    }


def test_points_entered_again_replace_the_old_points_of_that_student(report: Report) -> None:
    gradebook = Gradebook()
    for student in ("ann", "bob"):
        into_gradebook(report, gradebook, student)
    report.chapters[0].checks[1].points = 2
    into_gradebook(report, gradebook, "ann")
    assert [gradebook.scores(student)["02-corosync/quorum"] for student in ("ann", "bob")] == [
        (2, False),
        (0.67, False),
    ]


def test_a_held_back_check_that_is_run_later_is_added_to_the_submission(
    report: Report, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A new cell gets a `nbgrader.api.Grade`; the stand-in is a plain object."""
    monkeypatch.setattr("halab.grading.export.Grade", SimpleNamespace)
    gradebook = Gradebook()
    into_gradebook(report, gradebook, "ann")
    report.chapters[0].checks.append(check("held-back/secret", points=1, held_back=True))
    into_gradebook(report, gradebook, "ann")
    into_gradebook(report, gradebook, "ann")
    scores = gradebook.scores("ann")
    assert (len(scores), scores["02-corosync/held-back/secret"], scores["02-corosync/members"]) == (
        7,
        (1, False),
        (2, False),
    )


@pytest.mark.filterwarnings("error::sqlalchemy.exc.SAWarning")
def test_a_real_gradebook_takes_a_second_student_without_a_warning(report, monkeypatch):
    from nbgrader.api import Gradebook

    monkeypatch.setenv("PATH", f"{sys.prefix}/bin", prepend=":")  # nbgrader calls alembic by name
    with Gradebook("sqlite:///grades.db") as gradebook:
        for student in ("ann", "bob"):
            into_gradebook(report, gradebook, student)
            assert gradebook.find_student(student).score == sum(c.points for c in report.chapters)
