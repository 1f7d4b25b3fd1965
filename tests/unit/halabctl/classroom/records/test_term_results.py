"""A term of gradings into one folder. The labs are stand-ins that write real evidence."""

import csv
import io
import json
import os
import random
import re
import shutil
import tarfile
import zipfile
from pathlib import Path

import nbformat
import pytest
from nbgrader.api import Base, Gradebook, create_engine

from halab.core.errors import UsageError
from halab.core.paths import CHECKS
from halab.course import chapters
from halab.grading.report import Chapter, Check, Report
from halabctl import chapter_choice
from halabctl.checker import runner
from halabctl.classroom import assigned_chapters, job
from halabctl.classroom.gradebooks import overriding, pages, platforms, tables
from halabctl.classroom.gradebooks.overriding import Grade, Override
from halabctl.classroom.graders import pool
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.hand_ins import roster_file
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.results import Results
from halabctl.classroom.request import Request
from halabctl.cli import class_commands
from tests.downloads import ONE, TWO, answered, ours, untouched, zipped
from tests.lengthy import lengthy_except
from tests.released import unpack
from tests.unit.halabctl.classroom.facts import FACTS
from tests.unit.halabctl.classroom.recorded_term import RecordedTerm, outcome_with
from tests.unit.halabctl.cli.invoke import halab
from tools import term_plan

pytestmark = pytest.mark.usefixtures(
    "forked_checker", "notebooks_are_read_once", "small_class_page"
)

THREE = "03-pacemaker"
WORTH = {ONE: 16, TWO: 24, THREE: 14}
PEOPLE = {"ada": "Ada North", "ben": "Ben South", "cy": "Cy East"}
ROSTER = "id,name\n" + "".join(f"{login},{name}\n" for login, name in PEOPLE.items())
MOODLE = (
    "Identifier,Full name,Username,Grade,Maximum Grade,Grade can be changed,Feedback comments\n"
)
CANVAS = "Student,ID,SIS User ID,SIS Login ID,Section,Lab (8)\n    Points Possible,,,,,{}\n"


def worksheet(**cells):
    """`cells`: login -> the last four cells of that student's line."""
    rest = dict.fromkeys(PEOPLE, ",100.00,Yes,") | cells
    lines = [f"Participant {k},{PEOPLE[one]},{one},{rest[one]}\n" for k, one in enumerate(rest, 1)]
    return MOODLE + "".join(lines)


def export(possible="100.00", **cells):
    lines = [f"X,{k},,{one},S,{cells.get(one, '')}\n" for k, one in enumerate(PEOPLE, 1)]
    return CANVAS.format(possible) + "".join(lines)


def only_answers(text):
    """A notebook without our text and code, which would take most of the time of a test."""
    notebook = json.loads(text)
    cells = []
    for cell in notebook["cells"]:
        if cell.get("outputs") or "echo mark" in "".join(cell["source"]):
            cells.append(cell)
    return json.dumps(notebook | {"cells": cells})


class Term:
    """A notebook's mark is its points. `fail` and `cheat` make the lab give none."""

    def __init__(self, folder):
        self.folder, self.out = folder, folder / "out"
        self.labs, self.downloads, self.penalty, self.down = [], 0, 0, False

    def grade_all(self, jobs, submit):
        for one in jobs:
            self.labs.append((one.student, *(name[:2] for name in one.notebooks)))
            self.passed = sorted(one.passed)
            marks = {
                k: re.findall(r"echo mark (\w+)", v) or ["9"] for k, v in one.notebooks.items()
            }
            outcome = Outcome(student=one.student, digest=one.digest, notes=one.notes)
            if self.down or "fail" in [mark[0] for mark in marks.values()]:
                yield Graded(outcome.model_copy(update={"error": "no memory"}), b"")
                continue
            outcome.seconds = 9
            if "cheat" in [mark[0] for mark in marks.values()]:
                outcome.error = "the student changed crm_mon"
            elif marks:
                graded = [self.chapter(name, int(mark[0])) for name, mark in marks.items()]
                outcome.report = Report(schema=1, lab=FACTS, chapters=graded)
            yield Graded(outcome, self.evidence(one, outcome))

    def chapter(self, name, points):
        points = max(points - self.penalty, 0)
        check = Check(
            id=f"{name}/x", title="x", verdict="failed", points=points, max_points=WORTH[name]
        )
        return Chapter(name=name, checks=[check])

    def evidence(self, one, outcome):
        notebooks = {name: only_answers(text) for name, text in one.notebooks.items()}
        files = {"job.json": one.model_copy(update={"notebooks": notebooks}).model_dump_json()}
        files["outcome.json"] = outcome.model_dump_json(by_alias=True)
        for name, text in notebooks.items():
            files |= {f"executed/{name}.ipynb": text, f"{name}.answers": f"{name}\n"}
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w:gz", compresslevel=1) as archive:
            for name, text in files.items():
                member = tarfile.TarInfo(f"./{name}")
                member.size = len(text.encode())
                archive.addfile(member, io.BytesIO(text.encode()))
        return packed.getvalue()

    def write(self, name, content):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return str(path)

    def download(self, **students):
        """Each student: chapter -> its mark, or its whole notebook."""
        files = {}
        for student, marks in students.items():
            for name, mark in marks.items():
                text = mark if len(str(mark)) > 99 else answered(mark, name)
                files[f"{student}/{name}.ipynb"] = text
        self.downloads += 1
        return self.write(f"week{self.downloads}.zip", zipped(files))

    def run(self, *argv, status=0, roster=ROSTER):
        self.labs.clear()
        listed = ["--roster", self.write("roster.csv", roster)] if roster else []
        done = halab("grade", *argv, *listed, "--out", str(self.out))
        assert status is None or done.exit_code == status, done.output
        return done.output

    def week(self, listed, *argv, status=0, **students):
        return self.run(self.download(**students), "--chapters", listed, *argv, status=status)

    def override(self, *lines):
        self.write("out/overrides.csv", "\n".join(["id,chapter,points,comment", *lines]))

    def table(self, name="class.csv", key="id"):
        with (self.out / name).open(newline="") as file:
            return {row[key]: row for row in csv.DictReader(file)}

    def column(self, title):
        return [row[title] for row in self.table().values()]

    def fill(self, text, *argv, status=0):
        return self.run("--fill", self.write("export.csv", text), *argv, status=status)

    def kept(self, student, name="evidence.tar.xz"):
        with tarfile.open(self.out / "students" / student / name) as archive:
            return {one.name[2:]: archive.extractfile(one).read().decode() for one in archive}


@pytest.fixture
def term(tmp_path, monkeypatch):
    made = Term(tmp_path)
    monkeypatch.setattr(pool, "grade_all", made.grade_all)
    monkeypatch.setattr(class_commands, "become_root", lambda: None)
    monkeypatch.setattr(job, "digest_course", lambda: "first")
    monkeypatch.setattr(job, "_digest_conditions", lambda: "first")
    return made


@pytest.fixture
def roster_path(term):
    """The path of the usual roster."""
    return term.write("roster.csv", ROSTER)


def test_the_stand_ins_have_the_points_of_the_course():
    assert {name: chapters.read_stated_points(name) for name in WORTH} == WORTH


# -- each chapter has its own result ---------------------------------------------------------------


@pytest.mark.parametrize("second", ["02", "01-02"])
def test_a_second_week_adds_its_chapter_and_keeps_the_first(term, second):
    term.week("01", ada={ONE: 16}, ben={ONE: 10})
    said = term.week(second, ada={TWO: 20}, cy={TWO: 5})
    assert term.labs == [("ada", "02"), ("cy", "02")]
    assert (term.column("points"), term.column("of")) == (["36", "10", "5"], ["40"] * 3)
    assert term.column("notes") == ["", "not handed in: 02", "not handed in: 01"]
    assert "chapters that count: 01,02; maximum: 40 points" in said and "->" not in said
    kept = term.kept("ada")
    assert "mark 16" in kept[f"executed/{ONE}.ipynb"] and f"{ONE}.answers" in kept
    report = Report.load(term.out / "students/ada/report.json")
    assert [one.points for one in report.chapters] == [16, 20]


def test_a_new_attempt_replaces_its_chapter_and_the_old_result_stays_readable(term):
    term.week("01-02", ada={ONE: 10, TWO: 24})
    said = term.week("01-02", ada={ONE: 12, TWO: 24})
    assert term.labs == [("ada", "01", "02")] and term.column("points")[0] == "36"
    assert f"ada: {ONE}: 10 of 16 points -> 12 of 16 points" in said
    assert "10 of 16" in (term.out / "students/ada/earlier/1/feedback.html").read_text()
    assert "mark 10" in term.kept("ada", "earlier/1/evidence.tar.xz")[f"executed/{ONE}.ipynb"]
    assert "mark 12" in term.kept("ada")[f"executed/{ONE}.ipynb"]


@pytest.mark.parametrize(("mark", "passed"), [(16, [ONE]), (15, [])])
def test_full_points_of_an_earlier_command_decide_where_a_chapter_begins(term, mark, passed):
    term.run(term.download(ada={ONE: mark}), "--only", "01")
    term.run(term.download(ada={ONE: 3, TWO: 24}), "--only", "02")
    assert (term.labs, term.passed) == ([("ada", "02")], passed)
    assert term.table()["ada"]["points"] == str(mark + 24)


def test_a_late_chapter_repeats_those_that_build_on_it(term):
    term.run(term.download(ada={TWO: 24, THREE: 14}), "--only", "02-03")
    term.run(term.download(ada={ONE: 16}), "--only", "01")
    assert term.labs == [("ada", "01", "02", "03")]


def test_other_outputs_other_text_and_more_chapters_need_no_lab(term):
    term.run(term.download(ada={ONE: 10}), "--to", "01")
    saved = json.loads(answered(10))
    saved["cells"][0]["source"] += "\nMy notes."
    for cell in saved["cells"]:
        cell.update({"execution_count": 7} if cell["cell_type"] == "code" else {})
    term.run(term.download(ada={ONE: json.dumps(saved)}), "--to", "03")
    assert term.labs == [] and (term.column("points")[0], term.column("of")[0]) == ("10", "54")


def test_an_unreadable_file_is_named_and_replaces_nothing(term):
    term.week("01", ada={ONE: 10})
    term.week("01", ada={ONE: "{" * 100})
    assert term.column("points")[0] == "10" and "was refused" in term.column("notes")[0]
    term.week("01", ada={ONE: 10})
    assert term.column("notes")[0] == ""


@pytest.mark.parametrize(
    ("changed", "option"), [("digest_course", "--regrade"), ("_digest_conditions", "--again")]
)
def test_an_update_changes_no_grade_until_the_teacher_asks(term, monkeypatch, changed, option):
    term.week("01", ada={ONE: 10})
    monkeypatch.setattr(job, changed, lambda: "second")
    term.penalty = 1
    said = term.week("01-02", ada={ONE: 10, TWO: 20})
    assert term.labs == [("ada", "02")] and term.column("points")[0] == "29"
    assert f"changed since 1 of the grades; they stay until you add {option}" in said
    said = term.run("--again")
    assert term.labs == [("ada", "01", "02")] and "changed since" not in said
    assert f"ada: {ONE}: 10 of 16 points -> 9 of 16 points" in said


@pytest.mark.lengthy
def test_each_chapter_is_graded_again_for_the_edition_that_it_was_made_for(term, monkeypatch):
    term.week("01", ada={ONE: 10})
    term.week("02", ada={TWO: answered(20, TWO, "ada")})
    monkeypatch.setattr(job, "_digest_conditions", lambda: "second")
    term.run("--again")
    assert term.labs == [("ada", "01"), ("ada", "02")] and term.column("points")[0] == "30"


def test_a_regrade_gets_the_answers_of_every_week(term, monkeypatch):
    def same_verdicts(names, report, answers, more):
        asked.append((names, answers.read_text().split()))
        return Report.load(report)

    asked = []
    monkeypatch.setattr(runner, "regrade", same_verdicts)
    term.week("01", ada={ONE: 10})
    term.week("02", ada={TWO: 20})
    assert "new labs needed: 0" in term.run("--regrade")
    assert asked == [([ONE, TWO], [ONE, TWO])] and term.column("points")[0] == "30"


@pytest.mark.lengthy
@pytest.mark.parametrize(("mark", "shown"), [("fail", "20"), ("cheat", "")])
def test_a_chapter_without_a_grade_holds_back_the_total_until_it_has_one(term, mark, shown):
    term.week("01-02", ada={ONE: 10, TWO: 20})
    term.week("02", ada={TWO: mark}, status=3)
    ada = term.table()["ada"]
    assert (ada[ONE], ada[TWO], ada["points"], ada["error"][:3]) == ("10", shown, "", "02:")
    assert ("an earlier grading" in ada["notes"]) == bool(shown)
    term.override("ada,01,12,")
    assert "ada has no total (02: " in term.week("03", ada={THREE: 5})
    term.override("ada,02,1,")
    term.run()
    assert term.column("points")[0] == "16"
    term.override()
    term.week("02", ada={TWO: 21})
    assert [term.table()["ada"][title] for title in ("points", "error", "notes")] == ["36", "", ""]


def test_a_lab_that_fails_to_repeat_a_grading_leaves_the_grade(term, monkeypatch):
    term.week("01", ada={ONE: 10})
    monkeypatch.setattr(job, "_digest_conditions", lambda: "second")
    term.down = True
    assert "changed since 1" in term.run("--again", status=3)
    assert term.column("points")[0] == "10" and "an earlier grading" in term.column("notes")[0]


def test_a_corrected_id_takes_the_earlier_weeks_along(term):
    wrong = ROSTER.replace("ada,", "aad,")
    term.run(term.download(**{"Ada North": {ONE: 10}}), "--chapters", "01", roster=wrong)
    term.week("02", **{"Ada North": {TWO: 20}})
    assert term.labs == [("ada", "02")]
    assert (list(term.table()), term.column("points")[0]) == (list(PEOPLE), "30")
    assert f"executed/{ONE}.ipynb" in term.kept("ada")


def test_an_older_download_does_not_bring_its_attempt_back(term):
    first = term.download(ada={ONE: 5})
    term.run(first, "--chapters", "01")
    term.week("01", ada={ONE: 16})
    assert "is an earlier attempt" in term.run(first)
    assert term.column("points")[0] == "16" and not term.labs
    assert "no time tells their order" in term.week("01", ada={ONE: 5})
    assert term.column("points")[0] == "16"


@pytest.mark.parametrize("packed", [False, True])
def test_a_file_that_is_replaced_counts_if_its_content_is_new(term, roster_path, packed):
    recorded = RecordedTerm()
    for points, counts in ((16, 16), (5, 5), (16, 5)):
        name, text = f"ada/{ONE}.ipynb", answered(points)
        term.write(*(("in/all.zip", zipped({name: text})) if packed else (f"in/{name}", text)))
        recorded.add(roster_path, term.folder / "in")
        assert recorded.points("ada") == {ONE: counts}


def test_the_platforms_time_decides_between_downloads(term, roster_path):
    recorded = RecordedTerm()
    for day, points in (("09", 16), ("01", 5)):
        name = f"Lab_ada_attempt_2026-01-{day}-10-00-00_{ONE}.ipynb"
        recorded.add(roster_path, term.write(f"{day}.zip", zipped({name: answered(points)})))
    assert recorded.points("ada") == {ONE: 16}


@pytest.mark.parametrize("notebook", [untouched, ours])
def test_a_notebook_without_own_answers_replaces_nothing(term, notebook):
    term.week("01", ada={ONE: 16})
    assert "has no answer" in term.week("01-02", ada={ONE: notebook(), TWO: 20})
    assert term.labs == [("ada", "02")] and term.column("points")[0] == "36"


def test_a_late_chapter_of_an_earlier_week_counts(term):
    term.week("01", ada={ONE: 16})
    term.week("02", ben={ONE: 1, TWO: 2})
    assert term.column("points") == ["16", "3", ""]


@pytest.mark.lengthy
@pytest.mark.parametrize("chapter", [ONE, TWO])
def test_work_that_an_interruption_left_ungraded_gives_no_total(term, monkeypatch, chapter):
    def interrupted(jobs, submit):
        yield next(term.grade_all(jobs, submit))
        raise KeyboardInterrupt

    term.week("01", ada={ONE: 16}, ben={ONE: 16})
    second = term.download(ada={chapter: 1}, ben={chapter: 2})
    with monkeypatch.context() as patch:
        patch.setattr(pool, "grade_all", interrupted)
        term.run(second, "--chapters", "01-02", status=None)
    assert "ben has no total" in term.fill(worksheet()) and term.column("points")[1] == ""
    term.run(second)
    assert term.labs == [("ben", chapter[:2])] and term.column("points")[1]


def test_a_name_that_two_uploads_share_moves_no_result(term, roster_path):
    recorded = RecordedTerm()
    for name, chapter in (("ada", ONE), ("cy", TWO)):
        files = {f"submission/{name}_{chapter}.ipynb": answered(9, chapter)}
        recorded.add(roster_path, term.write(f"{name}-week.zip", zipped(files)))
    assert [recorded.points(login) for login in PEOPLE] == [{ONE: 9}, {}, {TWO: 9}]


@pytest.mark.lengthy
def test_ids_that_were_swapped_are_named_and_can_be_corrected(term):
    swapped = "id,name\nada,Ben South\nben,Ada North\n"
    first = term.download(**{"Ada North": {ONE: 16}, "Ben South": {ONE: 1}})
    term.run(first, "--chapters", "01", roster=swapped)
    said = term.week("02", **{"Ada North": {TWO: 24}, "Ben South": {TWO: 2}})
    assert "ada: the name of an earlier upload now stands for ben" in said
    term.run(first)
    assert term.column("points") == ["40", "3", ""]


def test_a_team_shares_one_lab_and_a_member_who_leaves_keeps_the_points(term):
    head = "Identifier,Full name,Username,Group,Grade,Maximum Grade\n"
    for week, (chapter, teams) in enumerate([(ONE, "AAB"), (TWO, "ABB")], 1):
        rows = zip(PEOPLE.items(), teams, strict=True)
        lines = [
            f"Participant {week}{k},{name},{login},Team {team},,40.00\n"
            for k, ((login, name), team) in enumerate(rows)
        ]
        files = {f"Team A_1_assignsubmission_file/{chapter}.ipynb": answered(10, chapter)}
        path = term.write(f"{week}.zip", zipped(files))
        term.run(path, "--chapters", "01-02", roster=head + "".join(lines))
        assert term.labs == [("ada", chapter[:2])]
    filled = term.table("moodle-worksheet.csv", "Username").values()
    assert [row["Grade"] for row in filled] == ["20.00", "10.00", ""]


def team_download(term, week, teams, **uploads):
    """A worksheet and a download. `teams` has a letter for each of PEOPLE, `uploads` the marks."""
    roster = "Identifier,Full name,Username,Group,Grade,Maximum Grade\n"
    for number, ((login, name), team) in enumerate(zip(PEOPLE.items(), teams, strict=True)):
        roster += f"Participant {week}{number},{name},{login},Team {team},,40.00\n"
    files = {}
    for team, marks in uploads.items():
        for chapter, mark in marks.items():
            folder = f"Team {team}_{ord(team)}_assignsubmission_file"
            files[f"{folder}/{chapter}.ipynb"] = answered(mark, chapter)
    return term.write("roster.csv", roster), term.write(f"{week}.zip", zipped(files))


def team_week(term, week, teams, **uploads):
    """Grade such a week of Moodle."""
    roster, download = team_download(term, week, teams, **uploads)
    return term.run(download, "--chapters", "01-02", "--roster", roster, roster=None)


@pytest.mark.parametrize(
    ("teams", "uploads", "points"),
    [
        ("ABB", {"B": {ONE: 5, TWO: 20}}, [16, 16, 5]),  # Ben's new team packs its old work
        ("ABB", {"B": {ONE: 7, TWO: 20}}, [16, 16, 7]),  # or a correction of it
        ("ABB", {"B": {ONE: 16, TWO: 20}}, [16, 16, 5]),  # Ben brings his own along
        ("AAA", {"A": {ONE: 12, TWO: 20}}, [12, 12, 5]),  # Cy joins, and the team corrects
        ("ACB", {"C": {ONE: 12, TWO: 20}}, [16, 12, 5]),  # Ben goes on alone
        ("AAB", {"A": {ONE: 12, TWO: 20}}, [12, 12, 5]),  # nobody moves
    ],
)
def test_a_team_replaces_nothing_that_a_member_earned_in_another(term, teams, uploads, points):
    recorded = RecordedTerm()
    recorded.add(*team_download(term, 1, "AAB", A={ONE: 16}, B={ONE: 5}))
    for _ in range(2):
        recorded.add(*team_download(term, 2, teams, **uploads))
        counts = [recorded.points(login) for login in PEOPLE]
        assert [own[ONE] for own in counts] == points
        assert [own.get(TWO) for own in counts] == [20 if t in uploads else None for t in teams]


def test_a_new_team_may_hand_in_what_gave_a_member_no_points(term):
    team_week(term, 1, "AAB", A={ONE: 0}, B={ONE: 5})
    assert "in another team" not in team_week(term, 2, "ABB", B={ONE: 5})
    assert term.column(ONE) == ["0", "5", "5"]


def test_the_teacher_hears_of_a_chapter_that_a_team_does_not_replace(term):
    team_week(term, 1, "AAB", A={ONE: 16}, B={ONE: 5})
    said = team_week(term, 2, "ABB", B={ONE: 5, TWO: 20})
    assert re.search("note: ben: .* in another team", said)
    team_week(term, 2, "ABB", B={ONE: 5, TWO: 20})
    assert (term.column(ONE), term.column(TWO)) == (["16", "16", "5"], ["", "20", "20"])
    assert term.labs == []


def test_a_corrected_list_of_teams_applies_to_the_same_download(term):
    recorded = RecordedTerm()
    for teams in ("AAB", "ABB"):
        recorded.add(*team_download(term, 1, teams, A={ONE: 16}, B={ONE: 5}))
    assert [recorded.points(login)[ONE] for login in PEOPLE] == [16, 5, 5]


def test_a_student_whose_line_looks_like_a_total_is_found_in_any_week(term):
    roster = ROSTER + "max,\n"
    said = term.run(term.download(ada={ONE: 1}), "--chapters", "01", roster=roster)
    assert "is no student" in said
    said = term.run(term.download(max={ONE: 10}), roster=None)
    said += term.run(term.download(ben={ONE: 2}), roster=roster)
    assert "is no student" not in said and "matches no" not in said
    assert term.table()["max"]["points"] == "10"


@pytest.mark.lengthy
def test_a_late_hand_in_reaches_the_gradebook_of_an_earlier_command(term):
    path = term.folder / "grades.db"
    term.week("01", "--gradebook", str(path), ada={ONE: 10})
    term.week("01", ada={ONE: 16})
    with Gradebook(f"sqlite:///{path}") as book:
        assert book.find_student("ada").score == 16
    path.unlink()
    assert "lacks these grades, because it is missing" in term.run()
    assert not path.exists()


@pytest.mark.lengthy
def test_a_teachers_new_chapter_outdates_no_grade_of_ours(term, monkeypatch):
    term.week("01-02", ada={ONE: 10, TWO: 20})
    folder = shutil.copytree(CHECKS.parent / "tests/toy", term.folder / "own")
    folder.chmod(0o755)
    monkeypatch.setenv("HALAB_COURSE", str(folder))
    assert "changed since" not in term.run()
    (folder / "test_02_corosync.py").write_text("def test_members(): assert False")
    assert "changed since 1 of the grades; they stay until you add --regrade" in term.run()


def test_who_joins_a_team_does_not_inherit_from_who_left_the_course(term):
    for chapter, second in ((ONE, "Ben South,ben"), (TWO, "Cy East,cy")):
        roster = "Identifier,Full name,Username,Group,Grade,Maximum Grade\n"
        roster += f"Participant 1,Ada North,ada,A,,40\nParticipant 2,{second},A,,40\n"
        files = {f"A_7_assignsubmission_file/{chapter}.ipynb": answered(10, chapter)}
        path = term.write(f"{chapter}.zip", zipped(files))
        said = term.run(path, "--chapters", "01-02", roster=roster)
    assert (term.column(ONE), term.column(TWO)) == (["10", "10", ""], ["10", "", "10"])
    assert "now stands for" not in said


@pytest.mark.parametrize(("first", "points"), [("ada", 16), ("upload-7", 2)])
def test_a_name_inside_an_upload_does_not_replace_the_students_own(
    term, roster_path, first, points
):
    recorded = RecordedTerm()
    for folder, mark in ((first, 16), ("Zed", 2)):
        files = {f"{folder}/ada_{ONE}.ipynb": answered(mark), f"ben/{ONE}.ipynb": answered(1)}
        recorded.add(roster_path, term.write(f"{mark}.zip", zipped(files)))
    assert recorded.points("ada") == {ONE: points}


def test_a_forgotten_roster_loses_nobody(term):
    term.override("cy,,12,ill")
    term.week("01", **{"Ada North": {ONE: 16}})
    second = term.download(**{"Ada North": {TWO: 24}})
    term.run(second, roster=None)
    assert {name: row["points"] for name, row in term.table().items()}["ada"] == "16"
    term.run(second, "--chapters", "02")
    assert (list(term.table()), term.column("points")) == (list(PEOPLE), ["40", "", "12"])


def test_held_back_checks_stay_and_lower_no_classmate(term, monkeypatch):
    term.week("01", ada={ONE: 16})
    term.write("own/test_01_more.py", "")
    monkeypatch.setitem(WORTH, ONE, 20)
    said = term.week("01", "--checks", str(term.folder / "own"), ben={ONE: 20})
    assert term.column("points") == ["", "20", ""] and "fewer checks" in said
    assert "your own checks count" in term.week("01", cy={ONE: 1})
    assert list(json.loads(term.kept("cy")["job.json"])["checks"]) == ["test_01_more.py"]


def test_a_regrade_leaves_a_chapter_whose_evidence_is_lost_or_whose_lab_failed(term, monkeypatch):
    monkeypatch.setattr(runner, "regrade", lambda names, report, *_, **__: Report.load(report))
    term.week("01", ada={ONE: 10})
    (term.out / "students/ada/evidence.tar.xz").unlink()
    term.week("02", ada={TWO: 20})
    term.week("03", ada={THREE: "fail"}, status=3)
    monkeypatch.setattr(job, "digest_course", lambda: "second")
    monkeypatch.setattr("halabctl.classroom.graders.regrade.present_course", job.digest_course)
    assert "changed since 1 of" in term.run("--regrade")
    ada = term.table()["ada"]
    assert (ada[ONE], ada[TWO], ada["error"]) == ("10", "20", "03: no memory")


def test_no_file_keeps_a_grade_that_has_changed(term):
    term.override("cy,,12,ill")
    term.week("01", ada={ONE: 16})
    term.fill(worksheet())
    term.run()
    assert (term.out / "moodle-worksheet.csv").exists()
    term.override()
    term.run()
    assert not (term.out / "moodle-worksheet.csv").exists()
    assert "Total" not in (term.out / "students/cy/feedback.html").read_text()
    assert "adjustment" in (term.out / "canvas.csv").read_text()


@pytest.mark.parametrize("released", lengthy_except(["class-0.2", "class-797b6cf"], "class-0.2"))
def test_results_of_a_released_halab_go_on(term, released):
    old = unpack(released, term.folder / "old")
    shutil.copytree(old / "results", term.out)
    roster = (old / "roster.csv").read_text() if (old / "roster.csv").exists() else None
    before = Results(term.out).outcomes["ada"].report
    said = term.run(str(old / "hand-ins"), "--to", "01", roster=roster)
    assert term.labs == [] and "they stay until you add --again" in said
    term.run(term.download(ada={TWO: 20}), "--to", "02", roster=roster)
    assert Results(term.out).outcomes["ada"].chapters[0] == before.chapters[0]
    assert (term.table()["ada"]["points"], term.table()["ada"]["of"]) == ("36", "40")
    assert f"{ONE}.answers" in term.kept("ada") and (term.out / f"students/ada/{ONE}.html").exists()


# -- the assigned chapters -------------------------------------------------------------------------


def test_the_folder_remembers_a_list_and_the_teacher_can_shorten_it(term):
    term.week("01,03", ada={ONE: 10, TWO: 20, THREE: 5})
    term.run(term.download(ben={ONE: 1, TWO: 2, THREE: 3}))
    assert (term.column("points"), term.column("of")[0]) == (["15", "4", ""], "30")
    term.run("--chapters", "03")
    assert (term.column("points"), term.column("of")[0]) == (["5", "3", ""], "14")
    term.run("--chapters", "01,03")
    assert term.column("points") == ["15", "4", ""] and term.labs == []


def find_passed_over(had, **options):
    """The chapters that these options name, but that results with the list `had` do not take on."""
    request = Request(**options)
    named = request.week or chapter_choice.select_from_options(
        request.first, request.last, request.listed
    )
    return assigned_chapters._find_added_by_update(
        named, chapter_choice.select_from_options(None, None, had), request
    )


@pytest.mark.parametrize(
    ("had", "same"),
    [
        ("01-16,50", {"last": "50"}),
        ("01-16,50", {"listed": "01-50"}),
        ("01-16,50", {"only": "01,16-50"}),
        ("01-14,16,50", {"listed": "01-14,16-50"}),
    ],
)
def test_a_chapter_that_an_update_adds_to_a_range_is_passed_over(tmp_path, monkeypatch, had, same):
    monkeypatch.setenv("HALAB_COURSE", str(unpack("course-797b6cf", tmp_path / "course")))
    assert find_passed_over(had, **same) == ["17-monitoring"]
    assert find_passed_over(had, listed=f"{had},17") == []


@pytest.mark.lengthy
@pytest.mark.parametrize("same", [("--to", "50"), ("--only", "01,16-50")])
def test_such_a_chapter_leaves_the_maximum_alone(term, monkeypatch, same):
    monkeypatch.setenv("HALAB_COURSE", str(unpack("course-797b6cf", term.folder / "course")))
    term.week("01-16,50", ada={ONE: 10})
    before = float(term.column("of")[0])
    said = term.run(term.download(ben={ONE: 1}), *same)
    assert float(term.column("of")[0]) == before and ",16,17,50 would" in said
    term.run("--chapters", "01-16,50,17")
    assert float(term.column("of")[0]) == before + 26


def test_a_number_in_the_name_of_a_chapter_names_no_other_chapter(term, monkeypatch):
    course = unpack("course-797b6cf", term.folder / "course")
    old, new = next(course.glob("50-*.ipynb")).stem, "50-postgresql-17"
    for file in list(course.glob(f"{old}.*")):
        file.write_text(file.read_text().replace(old, new))
        file.rename(file.with_stem(new))
    (course / "test_50_banner.py").rename(course / "test_50_postgresql_17.py")
    monkeypatch.setenv("HALAB_COURSE", str(course))
    assert find_passed_over("01-16,50", last=new) == ["17-monitoring"]


def test_a_roster_without_its_option_gets_a_note(term):
    roster = term.folder / "ids.csv"
    roster.write_text("id\nada\nben\n")
    done = halab("grade", term.download(ada={ONE: 1}), str(roster), "--dry-run")
    assert done.exit_code == 0 and f"write --roster {roster}" in done.output


@pytest.mark.lengthy
def test_a_range_that_the_teacher_widens_takes_on_all_its_chapters(term, monkeypatch):
    monkeypatch.setenv("HALAB_COURSE", str(unpack("course-797b6cf", term.folder / "course")))
    term.week("01-07,50", ada={ONE: 10})
    assert "keep their chapters" not in term.run("--chapters", "01-50")
    assert {"16-placement", "17-monitoring"} <= set(Results(term.out).record.assigned)


@pytest.mark.parametrize(
    ("listed", "numbers"),
    [("01-03,12", "01 02 03 12"), (" 12, 1 – 2,2", "01 02 12"), ("05-apache,3", "03 05")],
)
def test_a_list_of_chapters(listed, numbers):
    assert [
        name[:2] for name in chapter_choice.select_from_options(None, None, listed)
    ] == numbers.split()


@pytest.mark.parametrize("listed", ["", "03-01", "01,,02", "01-99", "one"])
def test_a_wrong_list_is_refused(listed):
    with pytest.raises(UsageError, match="chapter"):
        chapter_choice.select_from_options(None, None, listed)


@pytest.mark.parametrize("command", [["grade", "x"], ["run"], ["student", "x"]])
@pytest.mark.parametrize("listed", ["", "03-01"])
def test_each_command_refuses_a_wrong_list(command, listed):
    done = halab(*command, "--chapters", listed)
    assert done.exit_code == 2 and "chapter" in done.output


def test_a_file_that_is_refused_in_a_later_week_is_named(term):
    term.week("01", ada={ONE: 16})
    said = term.week("01-02", ada={TWO: "no notebook " * 10})
    assert re.search(f"note: ada: .*{TWO}.ipynb", said) and "not handed in" not in said


def test_a_list_excludes_a_range():
    assert "excludes" in halab("run", "--chapters", "01", "--to", "02").output


def test_an_edition_names_the_options_that_it_ignores(tmp_path, monkeypatch):
    monkeypatch.setattr("halabctl.editions.repository.find_origin", lambda: None)
    roster = tmp_path / "roster.csv"
    roster.write_text("id,name\nada,Ada\n")
    command = ["student", "--chapters", "3", "--roster", str(roster)]
    assert "warning" not in halab(*command, str(tmp_path / "plain")).output
    said = halab(*command, str(tmp_path / "other"), "--pass-points", "5", "--nbgrader").output
    assert "warning: --pass-points" in said and "warning: --nbgrader" in said


def test_an_edition_has_only_the_chosen_chapters(tmp_path):
    folder = tmp_path / "edition"
    assert halab("student", str(folder), "--github", "https://github.com/a/b").exit_code == 2
    assert not halab("student", str(folder), "--chapters", "3,12", "--github", "a/b").exit_code
    assert sorted(path.stem[:2] for path in folder.glob("*.ipynb")) == ["03", "12"]
    assert f"({THREE}.ipynb)" in (folder / "README.md").read_text()
    assert 'chapters: "03,12"' in (folder / ".github/workflows/grade.yml").read_text()


# -- overrides -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "line",
    [
        "ada,12,5,bonus",
        "ada,01,140,",
        "ada,,99,",
        "ada,99,1,",
        "ada,,many,",
        "ada,,-1,",
        "ada,1,2,",
        "ada,,12,5",
        "ada,,+3,",
    ],
)
def test_an_override_that_halab_cannot_apply_is_named_with_its_student(term, line):
    term.override("ada,01,3,", line)
    overrides = overriding.read_overrides(term.out / "overrides.csv", PEOPLE, {ONE: 16})
    (line_at_fault,) = overrides.wrong
    right, student, why = overrides.valid, line_at_fault.student, line_at_fault.reason
    assert right == [Override("ada", ONE, 3, "")]
    assert student == "ada" and why.startswith("overrides.csv, line 3: ")


def test_such_an_override_costs_only_that_student_the_grade(term):
    term.override("ada,01,3,", "ada,12,5,bonus")
    sheet = term.write("export.csv", worksheet())
    said = term.week("01", "--fill", sheet, ada={ONE: 16}, ben={ONE: 8}, status=2)
    assert said.startswith("error: overrides.csv, line 3: ") and "ada gets no grade" in said
    assert (term.column("points"), term.column("of")[1]) == (["", "8", ""], "16")
    filled = term.table("moodle-worksheet.csv", "Username")
    assert [row["Grade"] for row in filled.values()] == ["", "50.00", ""]


def test_an_override_for_nobody_is_named(term):
    term.override("zoe,,1,")
    assert 'line 2: "zoe" is not the id' in term.week("01", ada={ONE: 16}, status=2)
    assert term.column("points")[0] == "16"


def test_the_feedback_has_the_total_and_the_points_that_count(term):
    term.override("ada,01,18,bonus, well done", "cy,,12,ill")
    term.week("01-02", ada={ONE: 10, TWO: 20})
    page = (term.out / "students/ada/feedback.html").read_text()
    assert "Total: 38 of 40" in page and f"{ONE}: 18 of 16" in page and "checks gave 10" in page
    assert "bonus, well done" in page
    assert "Total: 12 of 40" in (term.out / "students/cy/feedback.html").read_text()


# -- what goes back --------------------------------------------------------------------------------


def graded(student, points, *overrides, name=""):
    """The row of a student with these points in chapter 01."""
    entry = Entry(student=student, name=name or PEOPLE[student])
    return Grade(outcome_with(student, {ONE: points}), entry, list(overrides))


def read_export(term, text, assignment=None):
    table = roster_file.read_table(Path(term.write("export.csv", text)))
    return platforms.parse_export(table, roster_file.parse_students(table), assignment)


def rows_by(key, text):
    return {row[key]: row for row in csv.DictReader(io.StringIO(text))}


def test_the_teachers_entries_in_a_worksheet_stay_or_are_named(term):
    term.override("ada,01,20,bonus")
    term.week("01", ada={ONE: 16}, ben={ONE: 8}, cy={ONE: 4})
    cells = {"ada": "70.00,100.00,Yes,well done", "ben": ',100.00,Yes," - please\xa0resubmit"'}
    said = term.fill(worksheet(**cells, cy="10.00,100.00,No,=1"))
    rows = term.table("moodle-worksheet.csv", "Username").values()
    assert [(row["Grade"], row["Feedback comments"]) for row in rows] == [
        ("100.00", f"well done<br>{ONE} set to 20: bonus"),
        ("50.00", " - please\xa0resubmit"),
        ("10.00", "=1"),
    ]
    assert "2 of 3 grades written" in said
    assert "Ada North: 100.00 replaces 70.00" in said and "Cy East keeps 10.00" in said
    filled = (term.out / "moodle-worksheet.csv").read_text()
    assert "replaces" not in term.fill(filled)
    assert (term.out / "moodle-worksheet.csv").read_text() == filled


def test_a_corrected_override_replaces_its_own_comment(term):
    text = worksheet(ada=",100.00,Yes,good<br><br>work")
    for overrides, own in [
        ([Override("ada", ONE, 19, "a")], ["19: a"]),
        ([Override("ada", ONE, 17, "b")], ["17: b"]),
        ([], []),
    ]:
        text = read_export(term, text).fill_in([graded("ada", 16, *overrides)], 16).text
        comment = rows_by("Username", text)["ada"]["Feedback comments"]
        assert comment.split(f"<br>{ONE} set to ") == ["good<br><br>work", *own]


def test_the_feedback_has_the_numbers_of_the_worksheet_that_is_filled(term):
    files = {f"Ada North_77_assignsubmission_file/{ONE}.ipynb": answered(8)}
    term.override("cy,,12,ill")
    term.run(term.write("a.zip", zipped(files)), "--to", "01")
    term.fill(worksheet())
    with zipfile.ZipFile(term.out / "moodle-feedback.zip") as archive:
        assert [name.split("_")[1] for name in archive.namelist()] == ["1", "3"]


def test_the_preview_misses_no_chapter_of_an_earlier_week(term):
    term.week("01", ada={ONE: 16})
    said = term.week("02", "--dry-run", ada={TWO: 1}, ben={TWO: 1})
    assert said.count("not handed in: 01") == 1


def test_canvas_keeps_an_excused_student(term):
    book = read_export(term, export(ada="EX"), "Lab")
    text, count, notes = book.fill_in([graded("ada", 16), graded("ben", 8)], 16)
    assert list(rows_by("SIS Login ID", text)) == ["", "ben"] and count == 1
    assert "keeps EX" in notes[0] and notes[1:] == ["no grade for X"]


SCALES = [
    (worksheet().replace("Maximum Grade", "Scale").replace("100.00", '"Fail\nPass"'), None),
    (export(ada="B+"), "Lab"),
    (export(ada="complete"), "Lab"),
    (export("0.00"), "Lab"),
]


@pytest.mark.parametrize(("text", "assignment"), SCALES, ids=["Moodle", "B+", "complete", "0"])
def test_a_scale_is_refused(term, text, assignment):
    with pytest.raises(UsageError, match="cannot fill"):
        read_export(term, text, assignment)


@pytest.mark.parametrize(("scale", "options"), [(0, ()), (1, ("--assignment", "Lab"))])
def test_a_scale_is_refused_before_any_lab_starts(term, scale, options):
    sheet = term.write("export.csv", SCALES[scale][0])
    said = term.week("01", "--fill", sheet, *options, ada={ONE: 16}, status=2)
    assert "cannot fill" in said and not term.labs


def test_a_worksheet_with_a_scale_is_still_a_roster(term):
    said = term.run(term.download(ada={ONE: 16}), "--to", "01", roster=SCALES[0][0])
    assert "warning: halab cannot fill" in said and "upload /" not in said
    assert term.column("points")[0] == "16" and not (term.out / "moodle-worksheet.csv").exists()


@pytest.mark.parametrize("mark", ["B+", "complete", "0.00", "EX"])
def test_halab_takes_the_only_assignment_of_canvas_only_if_it_is_empty(term, mark):
    text = read_export(term, export(cy=mark)).fill_in([graded("ada", 16)], 16).text
    assert rows_by("SIS Login ID", text)["ada"]["HA workbook"] == "16.00"


def test_a_worksheet_that_fits_nobody_says_so(term):
    term.week("01", ada={ONE: 16})
    said = term.fill(MOODLE + "Participant 9,Di West,di,,100.00,Yes,\n")
    assert "0 of 1 grades written" in said and "has no line for ada" in said
    assert "no grade for Di West" in said and "upload" not in said


def test_the_number_of_another_assignment_gives_no_stranger_a_grade(term):
    path = term.write(
        "a.zip", zipped({f"Ada North_2_assignsubmission_file/{ONE}.ipynb": answered(8)})
    )
    term.run(path, "--to", "01", roster=None)
    assert "0 of 1 grades written" in term.run(
        "--fill", term.write("w.csv", worksheet()), roster=""
    )


def make_empty_gradebook(path):
    """nbgrader would start alembic for a new file, which takes seconds."""
    engine = create_engine(f"sqlite:///{path}")
    Base.metadata.create_all(engine)
    engine.dispose()


@pytest.mark.parametrize("seed", lengthy_except(range(3), 0))
def test_all_files_agree_on_each_total(term, seed):
    draw, points, failed = random.Random(seed), {one: {} for one in PEOPLE}, set()
    for _ in range(3):
        week = {}
        for one in draw.sample(list(PEOPLE), draw.randint(1, 3)):
            marks = {name: draw.randint(0, 14) for name in draw.sample(list(WORTH), 1)}
            (name,) = marks
            if draw.random() < 0.15:
                marks[name] = "fail"
                failed.add((one, name))
            else:
                points[one] |= marks
                failed.discard((one, name))
            week[one] = marks
        term.week("01-03", status=None, **week)
    lines, totals = [], {}
    for one in PEOPLE:
        for name in draw.sample(list(WORTH), draw.randint(0, 2)):
            points[one][name] = draw.randint(0, 56) / 2
            failed.discard((one, name))
            lines.append(f"{one},{name},{points[one][name]},")
        if draw.random() < 0.3:
            totals[one] = draw.randint(0, 70)
            lines.append(f"{one},,{totals[one]},")
        elif points[one] and one not in {student for student, _ in failed}:
            totals[one] = sum(points[one].values())
    term.override(*lines)
    term.fill(worksheet())
    make_empty_gradebook(term.folder / "grades.db")
    term.fill(export(), "--gradebook", str(term.folder / "grades.db"))
    moodle = term.table("moodle-worksheet.csv", "Username")
    canvas, columns = (term.table(f"canvas{n}.csv", "SIS Login ID") for n in ("-gradebook", ""))
    page = (term.out / "class.html").read_text()
    for one in PEOPLE:
        own = term.out / "students" / one
        if one not in totals:
            assert term.table()[one]["points"] == moodle[one]["Grade"] == ""
            assert (
                one not in canvas and one not in columns and not (own / "gradescope.json").exists()
            )
            continue
        total, capped = totals[one], min(totals[one], 54)
        assert float(term.table()[one]["points"]) == total and f">{total:g} of 54<" in page
        assert f"Total: {total:g} of 54" in (own / "feedback.html").read_text()
        assert moodle[one]["Grade"] == canvas[one]["Lab (8)"] == f"{100 * capped / 54:.2f}"
        assert sum(float(cell or 0) for cell in list(columns[one].values())[5:]) == capped
        if (own / "report.json").exists():
            assert json.loads((own / "gradescope.json").read_text())["score"] == capped
            with Gradebook(f"sqlite:///{term.folder / 'grades.db'}") as book:
                assert book.find_student(one).score == pytest.approx(total)


# -- pages -----------------------------------------------------------------------------------------


def test_the_class_page_links_to_an_executed_notebook_that_is_inert(term):
    notebook = json.loads(answered(10))
    cell = next(one for one in notebook["cells"] if one["cell_type"] == "code")
    attack = '"><script>alert(1)</script>'
    cell["source"] += f"\n# {attack}"
    shown = {"text/html": attack, "text/plain": attack, "image/png": f"AAAA{attack}"}
    cell["outputs"] = [
        {"output_type": "stream", "name": "stdout", "text": f"\x1b[31mred {attack}"},
        {"output_type": "display_data", "metadata": {}, "data": shown},
        {"output_type": "error", "ename": "E", "evalue": "", "traceback": ["first", attack]},
    ]
    term.week("01", ada={ONE: json.dumps(notebook)})
    assert f'href="students/ada/{ONE}.html">10 of 16' in (term.out / "class.html").read_text()
    page = pages.render_notebook("ada", json.dumps(notebook).encode())
    assert "<script" not in page and page.count("&lt;script&gt;") == 4 and ">red " in page
    assert "default-src 'none'" in page


@pytest.mark.parametrize("outputs", [7, [7], [{"data": 7}], [{"text": 7}], [{"traceback": [7]}]])
def test_a_notebook_with_any_outputs_gets_a_page(outputs):
    notebook = json.loads(answered(10))
    next(one for one in notebook["cells"] if one["cell_type"] == "code")["outputs"] = outputs
    assert "cannot read this notebook" in pages.render_notebook(
        "ada", json.dumps(notebook).encode()
    )


def test_the_plan_of_a_term_is_that_of_the_records():
    assert term_plan.TABLE.findall(term_plan.PAGE.read_text()) == [term_plan.table()]
    assert all(record.hours for record in chapters.all_manifests().values())


def test_the_exam_takes_as_long_as_its_record_says():
    first = nbformat.read(chapters.path("09-exam"), as_version=4).cells[1].source
    hours, minutes = divmod(round(60 * chapters.all_manifests()["09-exam"].hours), 60)
    assert f"About {hours} hours {minutes} minutes." in first


def table(term, name="class.csv"):
    return list(csv.reader(io.StringIO((term.out / name).read_text())))


@pytest.mark.parametrize(
    ("first", "second", "counting"),
    [
        ("--to 02", "", [ONE, TWO]),
        ("--from 02 --to 02", "", [TWO]),
        ("--from 02 --to 02", "--to 03", [TWO, THREE]),
        ("--to 03", "--from 02", [ONE, TWO, THREE]),
    ],
)
def test_a_range_is_remembered(term, first, second, counting):
    term.run(term.download(ada={TWO: 24}), *first.split())
    term.run(term.download(ben={TWO: 24}), *second.split())
    header = table(term)[0]
    assert header[1 : header.index("points")] == counting


def test_the_roster_and_the_pattern_are_remembered(term):
    first = term.write("1.zip", zipped({"x/1-ada-1.ipynb": answered(5, ONE)}))
    second = term.write("2.zip", zipped({"x/2-Ben South-2.ipynb": answered(7, ONE)}))
    term.run(first, "--to", "01", "--student", r"\d-(.*)-\d")
    term.run(second, roster=None)
    term.run(term.download(cy={ONE: 3}), roster=None)  # the pattern does not fit this one
    assert [row[:2] for row in table(term)[1:]] == [["ada", "5"], ["ben", "7"], ["cy", "3"]]


def test_the_assignment_is_remembered(term):
    path = term.write("export.csv", export(ada="1.00"))
    term.week("01", "--fill", path, "--assignment", "Lab", ada={ONE: 8})
    term.run("--fill", path)
    assert table(term, "canvas-gradebook.csv")[0][-1] == "Lab (8)"


def test_a_roster_without_hand_ins_is_applied(term):
    download = term.download(**{"ada": {ONE: 5}, "Ben South": {ONE: 7}})
    term.run(download, "--to", "01", roster="id,name\nada,Ada Typo\nleft,Lee Left\n")
    for _ in range(2):
        term.run()
        rows = [(row[0], row[1], row[6]) for row in table(term)[1:]]
        assert rows == [("ada", "5", "Ada North"), ("ben", "7", "Ben South"), ("cy", "", "Cy East")]
        assert not term.labs and "roster" not in str(table(term))


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"regrade": True, "last": "01"}, "--from and --to need hand-ins"),
        ({"regrade": True, "hand_ins": (Path("week1.zip"),)}, "--regrade reads no download"),
        ({"pattern": "(.*)"}, "--student needs hand-ins"),
        ({"labs": 2, "scheduler": "tls://127.0.0.1:1"}, "--scheduler excludes --labs"),
    ],
)
def test_an_option_without_an_effect_is_refused(term, options, why):
    term.write("out/results.jsonl", "")
    with pytest.raises(UsageError, match=why):
        Request(out=term.out, **options).refuse_wrong_use()


def test_an_assignment_is_refused_for_a_worksheet_of_moodle(term):
    term.write("out/results.jsonl", "")
    assert "is for Canvas" in term.fill(worksheet(), "--assignment", "Lab", status=2)


def exports_with(name):
    quoted = '"' + name.replace('"', '""') + '"'
    return worksheet().replace("Ada North", quoted), export().replace("X", quoted)


def find_formulas(text):
    """The cells that a spreadsheet would run, with any of the usual separators."""
    cells = []
    for separator in ",;\t":
        for row in csv.reader(io.StringIO(text), delimiter=separator):
            cells += [cell for cell in row if cell.lstrip(' "').startswith(("=", "@"))]
    return cells


@pytest.mark.parametrize("name", ["a;=1+1", "a\t=1+1", 'a;"=1+1', "a\n=1+1", "a; @x"])
def test_a_name_stays_text_wherever_a_spreadsheet_splits(term, name):
    grades = [graded("ada", 5, name=name)]
    texts = [read_export(term, sheet).fill_in(grades, 16).text for sheet in exports_with(name)]
    for text in [*texts, tables.format_class_csv(grades), tables.format_canvas_csv(grades)]:
        assert name[-2:] in text and not find_formulas(text)


def test_no_table_of_the_results_has_a_name_as_a_formula(term):
    for sheet in exports_with("a;=1+1"):
        term.run(term.download(ada={ONE: 5}), "--to", "01", roster=sheet)
        for path in term.out.glob("*.csv"):
            assert not find_formulas(path.read_text()), path


def test_a_command_reads_its_roster_and_its_stored_results_once(term, monkeypatch):
    term.week("01", ada={ONE: 16})
    download, reads, path_open = term.download(ben={ONE: 10}, cy={ONE: 5}), [], io.open

    def counting_open(file, mode="r", *arguments, **options):
        if "r" in mode and not isinstance(file, int):
            reads.append(Path(file).name)
        return path_open(file, mode, *arguments, **options)

    def counting_os_open(path, flags, *arguments, os_open=os.open, **options):
        if flags & os.O_ACCMODE == os.O_RDONLY:
            reads.append(Path(path).name)
        return os_open(path, flags, *arguments, **options)

    monkeypatch.setattr(io, "open", counting_open)
    monkeypatch.setattr(os, "open", counting_os_open)
    assert "3 of 3 grades written" in term.run(download, "--only", "01", roster=worksheet())
    for name in ("roster.csv", "results.jsonl", "class.json", "held-back.json"):
        assert reads.count(name) == 1, name


def test_an_export_and_overrides_that_are_not_unicode_get_a_note(term):
    term.week("01", ada={ONE: 16})
    term.write("out/overrides.csv", "id,points,comment\nada,,schön\n".encode("cp1252"))
    said = term.fill(worksheet(ben=",100.00,Yes,früh").encode("cp1252"))
    assert "overrides.csv is not UTF-8" in said and "export.csv is not UTF-8" in said
