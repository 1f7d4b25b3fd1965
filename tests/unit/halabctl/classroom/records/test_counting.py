"""A grade depends on what the student handed in, and not on the order of the teacher's commands."""

import itertools
import json
import os
import random
import shutil
import zipfile

import pytest

from halabctl.classroom import job
from halabctl.classroom.hand_ins import copies, layouts
from halabctl.classroom.records import counting, term_results
from halabctl.classroom.records.counting import Attempt
from halabctl.classroom.records.results import Results
from halabctl.migrations import downloads
from halabctl.migrations import results as migration
from tests.downloads import ONE, TWO, answered, untouched, zipped
from tests.lengthy import lengthy_except
from tests.released import unpack
from tests.unit.halabctl.classroom.hand_ins.test_choosing import edited
from tests.unit.halabctl.classroom.recorded_term import RecordedTerm
from tests.unit.halabctl.classroom.records import test_term_results
from tests.unit.halabctl.classroom.records.test_term_results import PEOPLE, ROSTER, THREE, export

pytestmark = pytest.mark.usefixtures(
    "forked_checker", "notebooks_are_read_once", "small_class_page"
)

term = test_term_results.term
TITLES = "Identifier,Full name,Username,Group,Grade,Maximum Grade,Last modified (submission)\n"


# -- the rule --------------------------------------------------------------------------------------


def seen(*attempts):
    known = []
    for one in attempts:
        known = counting.add_attempt(known, one)
    return known


def a(work, when="", packed="", **more):
    return Attempt(work=work, when=when, packed=packed, **more)


@pytest.mark.parametrize(
    ("attempts", "counts"),
    [
        ([a("new", "2", "1"), a("old", "1", "9")], "new"),
        ([a("new", packed="2"), a("old", packed="1")], "new"),
        ([a("new", "5", "2"), a("old", packed="1")], "new"),
        ([a("new", "5", "2"), a("old", "5", "1")], "new"),
        ([a("first", when="9"), a("second", packed="1")], "second"),
        ([a("first", packed="9"), a("second", when="1")], "second"),
        ([a("x"), a("y"), a("x")], "y"),
        ([a("x", "1"), a("y", "2"), a("x")], "y"),
        ([a("x", "1"), a("y", "2"), a("x", "3")], "x"),
        ([a("x", "1"), a("y"), a("x", "3")], "x"),
        ([a("x", "1", "1"), a("y", "2"), a("z", packed="0")], "y"),
        ([a("x", "1", "3"), a("y", "2", "1"), a("z", packed="2")], "y"),
        ([a("x", "1"), a("blank", "2", answered=False)], "x"),
        ([a("x", "1"), a("y", "2", guessed=True)], "x"),
        ([a("x", "1"), a("y", "2"), a("x", "3", guessed=True)], "y"),
        ([a("x", guessed=True), a("blank", answered=False)], "x"),
        ([a("x", "1"), a("y", "2"), a("x", "3", aside=True)], "y"),
        ([a("draft", aside=True), a("final"), a("draft")], "final"),
        ([a("x"), a("y", aside=True), a("y")], "y"),
    ],
)
def test_which_attempt_counts(attempts, counts):
    assert counting.find_counting(seen(*attempts)).work == counts


@pytest.mark.parametrize(
    ("new", "words"),
    [
        (a("y", "3"), ""),
        (a("y", "1"), "is an earlier attempt than week1"),
        (a("y"), f"counts, because halab first saw it after week1; {counting.NO_TIME}"),
        (a("y", "3", aside=True), "does not count, because --only leaves its chapter out"),
        (a("y", "3", guessed=True), "has this student's name only inside it, so week1 counts"),
        (a("y", "3", answered=False), "has no answer of the student's, so week1 counts"),
    ],
)
def test_the_teacher_reads_why_a_file_counts_or_does_not(new, words):
    assert counting.explain_counting(seen(a("x", "2", place="week1"), new), new) == words


def test_a_repetition_changes_nothing_and_with_times_neither_does_the_order():
    draw = random.Random(1)
    for _ in range(300):
        clocks = draw.choice([("when",), ("packed",), ("when", "packed"), None])
        attempts = []
        for day in "1234":
            times = clocks or draw.sample(["when", "packed"], draw.randint(0, 2))
            times = {clock: day if clocks else draw.choice("123") for clock in times}
            work = draw.choice(["x", "y", "z", "blank"])
            marks = {"guessed": draw.random() < 0.2, "aside": draw.random() < 0.2}
            attempts.append(a(work, answered=work != "blank", **marks, **times))
        right = counting.find_counting(seen(*attempts))
        orders = list(itertools.permutations(attempts)) if clocks else []
        for end in range(1, 5):
            orders.append([*attempts[:end], draw.choice(attempts[:end]), *attempts[end:]])
        for order in orders:
            found = counting.find_counting(seen(*order))
            assert (found and found.work) == (right and right.work), order


@pytest.mark.parametrize(
    ("text", "time"),
    [
        ("Tuesday, 3 November 2026, 11:41 PM", "2026-11-03 23:41:00"),
        ("Tuesday, November 3, 2026, 9:05 AM", "2026-11-03 09:05:00"),
        ("2026-11-03 23:41:00", "2026-11-03 23:41:00"),
        ("Dienstag, 3. März 2026, 23:41", "2026-03-03 23:41:00"),
        ("Sonntag, 1. November 2026, 09:05", "2026-11-01 09:05:00"),
        *[(text, "") for text in ("", "3 May, 9:15", "03/11/2026 23:41", "mardi 3 mars 2026")],
    ],
)
def test_a_time_in_a_worksheet_is_read_right_or_not_at_all(text, time):
    assert layouts.parse_worksheet_time(text) == time


# -- terms -----------------------------------------------------------------------------------------


def notebook(mark, chapter):
    return mark if len(str(mark)) > 99 else answered(mark, chapter)


def moodle(term, week, uploads, *, packed=True, timed=False, teams=""):
    """A download and its worksheet. `uploads`: login or team -> chapter -> mark."""
    files, lines = {}, []
    folders = {f"Team {team}": f"Team {team}_{ord(team)}" for team in teams}
    for k, (login, name) in enumerate(PEOPLE.items()):
        folders[login], team = f"{name}_{week}{k}", f"Team {teams[k]}" if teams else ""
        time = f'"Monday, {week} November 2026, 9:00 AM"' if timed else "-"
        lines.append(f"Participant {week}{k},{name},{login},{team},,100.00,{time}\n")
    for who, marks in uploads.items():
        folder = f"{folders[who]}_assignsubmission_file"
        own = {f"{name}.ipynb": notebook(mark, name) for name, mark in marks.items()}
        manifest = json.dumps({"student": who, "written": f"2026-11-0{week} 08:00:00+00:00"})
        own = {"work.zip": zipped(own | {"halab-submission.json": manifest})} if packed else own
        files |= {f"{folder}/{name}": content for name, content in own.items()}
    sheet = term.write(f"w{week}.csv", TITLES + "".join(lines))
    return term.write(f"week{week}.zip", zipped(files)), "--roster", sheet


def grade(term, *argv, status=0):
    return term.run(*argv, roster=None, status=status)


def filled(term, ending):
    return [
        row["Grade"] for row in term.table(f"moodle-worksheet{ending}.csv", "Username").values()
    ]


@pytest.mark.parametrize("seed", lengthy_except(range(4), 0))
def test_a_drawn_term_has_one_result_in_any_order_and_with_any_repetition(term, seed):
    draw, commands, right = random.Random(seed), [], {login: {} for login in PEOPLE}
    packed, timed = [(True, False), (False, True), (True, True), (False, False)][seed % 4]
    option = "--only" if seed % 3 == 2 else "--chapters"
    for week, due in enumerate([ONE, TWO], 1):
        teams = draw.choice(["", "AAB", "ABB"]) if seed % 2 == week % 2 else ""
        members = dict(zip(PEOPLE, [f"Team {team}" for team in teams] or PEOPLE, strict=True))
        uploads = {}
        for who in sorted(set(members.values())):
            # The other chapter is a draft or a correction. Without a time, all content is new.
            names = draw.choice([[due], [ONE, TWO], [ONE, TWO], [ONE], [TWO]])
            marks = [1, 2, 14] if packed or timed else [week, week + 4]
            uploads[who] = {name: draw.choice([*marks, untouched(name)][:4]) for name in names}
        for login, who in members.items():
            for name, mark in uploads[who].items():
                if option == "--chapters" or name == due:
                    blank = right[login].get(name, 9)  # the stand-in gives it 9 points
                    right[login][name] = blank if mark == untouched(name) else mark
        download = moodle(term, week, uploads, packed=packed, timed=timed, teams=teams)
        commands.append((*download, option, due))
    for order in [commands, commands[::-1]] if packed or timed else [commands]:
        shutil.rmtree(term.out, ignore_errors=True)
        for done, command in enumerate(order, 1):
            grade(term, *command)
            before = [term.column(title) for title in ("points", "submitted", "unanswered")]
            grade(term, *draw.choice(order[:done]))
            assert [term.column(title) for title in ("points", "submitted", "unanswered")] == before
            assert not term.labs
        for name in (ONE, TWO):
            assert term.column(name) == [str(right[login].get(name, "")) for login in PEOPLE]


def test_a_draft_never_replaces_the_final_work_and_two_numbers_are_one_student(term):
    first = moodle(term, 1, {"ada": {ONE: 16, TWO: 3}}, packed=False)
    second = moodle(term, 2, {"ada": {TWO: 24}}, packed=False)
    grade(term, *first, "--chapters", "01")
    said = grade(term, *second, "--chapters", "02")
    assert "counts, because halab first saw it after week1/" in said and "no time tells" in said
    assert "is an earlier attempt" in grade(term, *first, "--chapters", "01")
    term.run(first[0], second[0])
    assert not term.labs and term.column("points") == ["40", "", ""]


@pytest.mark.parametrize("listed", [True, False])
def test_two_unknown_numbers_with_one_name_ask_for_the_worksheets(term, listed):
    paths = [moodle(term, week, {"ada": {ONE: week}}, packed=False)[0] for week in (1, 2)]
    said = term.run(*paths, "--dry-run") if listed else grade(term, *paths, "--dry-run")
    assert "grade each download with its own worksheet" in said


def test_the_same_id_in_halab_submit_makes_two_numbers_one_student(term):
    recorded = RecordedTerm()
    paths = [moodle(term, week, {"ada": {ONE: week}})[0] for week in (2, 1)]
    recorded.add(term.write("roster.csv", ROSTER), *paths)
    assert [entry.student for entry in recorded.record.entries] == list(PEOPLE)
    assert [recorded.points(login) for login in PEOPLE] == [{ONE: 2}, {}, {}]


def test_a_worksheet_of_another_day_gives_no_upload_a_wrong_time(term):
    def run(mark, day):
        path, _, sheet = moodle(term, 1, {"ada": {ONE: mark}}, packed=False, timed=True)
        text = (term.folder / sheet).read_text().replace("1 November", f"{day} November")
        recorded.add(term.write("roster.csv", text), path)
        return recorded.points("ada")[ONE]

    recorded = RecordedTerm()
    assert [run(1, 1), run(2, 2), run(1, 5), run(3, 1), run(1, 6)] == [1, 2, 2, 3, 3]


def test_an_old_download_with_new_file_times_gets_no_time_from_its_worksheet(term):
    first = moodle(term, 1, {"ada": {ONE: 16, TWO: 3}}, packed=False, timed=True)
    second = moodle(term, 2, {"ada": {TWO: 24}}, packed=False)
    term.run(first[0], "--chapters", "01")
    term.run(second[0], "--chapters", "02")
    shutil.unpack_archive(first[0], term.folder / "again")
    for path in (term.folder / "again").rglob("*"):
        os.utime(path, (2e9, 2e9))
    grade(term, str(term.folder / "again"), *first[1:])
    assert not term.labs and term.column("points")[0] == "40"


def test_a_draft_counts_once_its_chapter_does_but_only_a_download_starts_labs(term):
    term.week("01", ada={ONE: 16, TWO: 3})
    assert "ada has no total (02: handed in, but not graded" in term.run("--chapters", "01-02")
    assert not term.labs
    term.week("02", ben={TWO: 5})
    assert term.labs == [("ada", "02"), ("ben", "02")] and term.column("points") == ["19", "5", ""]


def test_a_lost_notebook_is_named_and_its_download_brings_it_back(term):
    first = term.download(ada={ONE: 16, TWO: 3})
    term.run(first, "--chapters", "01")
    for path in (term.out / "attempts").iterdir():
        path.write_bytes(path.read_bytes()[:50])
    assert "the results lack the notebook of 02" in term.week("02", ben={TWO: 5}, status=3)
    term.run(first)
    assert term.column("points") == ["19", "5", ""]


def test_a_corrected_roster_takes_a_newer_file_from_its_wrong_owner(term):
    stem = "Lab_{}_attempt_2026-01-0{}-10-00-00_{}.ipynb"
    files = {stem.format("north", 1, ONE): answered(16), stem.format("south", 2, ONE): answered(1)}
    path = term.write("a.zip", zipped(files | {stem.format("south", 2, TWO): answered(2, TWO)}))
    term.run(path, "--to", "02", roster="id,login\nada,south\nben,north\n")
    term.run(path, "--to", "02", roster="id,login\nada,north\nben,south\n")
    assert term.column("points") == ["16", "3"]


# -- what ran decides ------------------------------------------------------------------------------


def test_a_correction_in_a_duplicated_check_is_a_new_attempt(term):
    recorded = RecordedTerm()
    for mark in (3, 16):
        text = edited(ONE, "hosts", "below the check, in its duplicate", f"!echo mark {mark}")
        recorded.add(term.write("roster.csv", ROSTER), term.download(ada={ONE: text}))
    assert recorded.points("ada") == {ONE: 16}


def test_the_work_is_the_code_that_the_grader_runs():
    def work(text):
        return job.digest_work(copies.make_copy(text.encode()))

    once = edited(ONE, "hosts", "added below", "!date")
    twice = json.loads(once)
    twice["cells"].append({"cell_type": "code", "id": "2", "metadata": {}, "source": "!date"})
    texts = [untouched(), once, json.dumps(twice), edited(ONE, "hosts", "at the end", "!date")]
    assert len(set(map(work, texts))) == 4
    assert work(edited(ONE, "hosts", "in the check", "!date")) == work(untouched())


def test_an_update_of_the_course_makes_no_old_download_new(term, monkeypatch):
    first = term.download(ada={ONE: 5})
    term.run(first, "--to", "01")
    term.week("01", ada={ONE: 16})
    monkeypatch.setattr(job, "digest_work", lambda copy: "with a further cell of ours")
    term.run(first)
    assert not term.labs and term.column("points")[0] == "16"


def test_a_correction_regrades_the_chapters_that_build_on_it(term):
    marks = {"ada": {TWO: 3, THREE: 14}, "ben": {TWO: 24, THREE: 1}}
    term.week("01-03", **{who: {ONE: 16} | own for who, own in marks.items()}, cy={ONE: 16})
    term.week("02", cy={TWO: 3})  # on a cluster that our solutions built
    second = term.download(**{who: {ONE: "016"} for who in PEOPLE})
    term.run(second)
    assert term.labs == [("ada", "01", "02", "03"), ("ben", "01", "02", "03"), ("cy", "01", "02")]
    term.run(second)
    assert not term.labs


def test_a_correction_whose_lab_failed_regrades_nothing_until_it_runs(term):
    first = term.download(ada={ONE: 16, TWO: 3})
    term.run(first, "--to", "02")
    second, term.down = term.download(ada={ONE: "016"}), True
    term.run(second, status=3)
    term.down = False
    term.week("02", ben={TWO: 5})
    assert term.labs == [("ben", "02")]
    term.run(second)
    assert term.labs == [("ada", "01", "02")]


@pytest.mark.parametrize(
    ("source", "runs"),
    [
        ('# Parameters\nlab_name = "mine"\nnodes = 3\n', False),
        ('# Parameters\nverbose = True\nlab_name = "mine"\n', False),
        ("# Parameters\nnodes = lab.nodes", True),
        ("# Parameters\nnodes = 3\ntoken = 5000", True),
    ],
)
def test_without_tags_only_papermills_parameters_are_left_out(source, runs):
    copy = copies.make_copy(edited(ONE, "hosts", "added below", source).encode())
    assert (source.strip() in copy.code_texts) == runs


def test_the_preview_of_again_knows_the_new_checks(term):
    path = term.download(ada={ONE: 16})
    term.run(path, "--to", "01")
    term.write("own/test_01_own.py", "")
    argv = (path, "--to", "01", "--again", "--checks", str(term.folder / "own"))
    assert "(to grade)" in term.run(*argv, "--dry-run")
    term.run(*argv)
    assert term.labs == [("ada", "01")]


# -- one week --------------------------------------------------------------------------------------


def test_two_weeks_end_in_two_worksheets_and_the_preview_tells_what_gets_a_lab(term):
    first = moodle(term, 1, {"ada": {ONE: 16}, "ben": {ONE: 8}, "cy": {ONE: 4, TWO: 3}})
    second = moodle(term, 2, {"ada": {ONE: 16, TWO: 24}, "ben": {ONE: 16, TWO: 12}})

    def preview(*argv):
        rows = map(json.loads, grade(term, *argv, "--dry-run", "--json").splitlines())
        return [(r["student"], *(n[:2] for n in r["to_grade"])) for r in rows if r["to_grade"]]

    grade(term, *first, "--only", "01")
    record = (term.out / "class.json").read_bytes()
    assert preview(*second, "--chapters", "02") == [("ada", "02"), ("ben", "01", "02")]
    expected = preview(*second, "--only", "02")
    assert (term.out / "class.json").read_bytes() == record
    said = grade(term, *second, "--only", "02")
    assert term.labs == expected == [("ada", "02"), ("ben", "02")]
    assert "does not count, because --only" in said and "moodle-worksheet-02.csv to Moodle" in said
    assert filled(term, "-01") == ["100.00", "50.00", "25.00"]
    grade(term, *first, "--only", "01")
    assert not term.labs and term.column("points") == ["40", "20", "4"]
    assert filled(term, "-01") == ["100.00", "50.00", "25.00"]
    assert filled(term, "-02") == ["100.00", "50.00", ""]
    grade(term, "--only", "02", "--fill", second[2])
    assert filled(term, "-02") == ["100.00", "50.00", ""]
    with zipfile.ZipFile(term.out / "moodle-feedback-02.zip") as archive:
        page = archive.read("Ben South_21_assignsubmission_file/feedback.html").decode()
    assert "Total: 12 of 24" in page and ONE not in page
    term.run(second[0], "--only", "01")  # the teacher accepts the correction
    assert term.column("points")[1] == "28" and not (term.out / "moodle-worksheet-01.csv").exists()
    assert (term.out / "moodle-worksheet-02.csv").exists()


def test_a_week_has_only_its_own_overrides_and_errors(term):
    term.override("ada,01,1,late", "ada,02,18,oral", "ben,,40,ill")
    term.week("02", ada={TWO: 24}, ben={TWO: 6}, cy={TWO: 12}, status=2)
    term.week("01", cy={ONE: "fail"}, status=3)
    said = term.fill(export(cy="1"), "--only", "02", "--pass-points", "7", status=1)
    rows = term.table("canvas-gradebook-02.csv", "SIS Login ID").values()
    assert [row["HA workbook 02"] for row in rows] == ["24", "18.00", "6.00", "12.00"]
    assert "total that you set for ben" in said and "fewer than 7 points: ben" in said
    assert term.column("of")[0] == "40"


@pytest.mark.parametrize("other", [["--chapters", "01"], ["--to", "01"], ["--regrade"]])
def test_only_excludes_another_choice(term, other):
    assert "--only excludes" in term.run("x", "--only", "01", *other, status=2)


@pytest.fixture
def weeks(term):
    """Two downloads with their worksheets. The first is graded."""
    first = moodle(term, 1, {"ada": {ONE: 16, TWO: 3}, "ben": {ONE: 8}})
    grade(term, *first, "--only", "01")
    return first, moodle(term, 2, {"ada": {ONE: 16, TWO: 24}, "ben": {ONE: 12, TWO: 12}})


def test_a_slip_is_refused_with_its_cause_and_changes_nothing(term, weeks):
    def files():
        return {path: path.read_bytes() for path in term.out.rglob("*") if path.is_file()}

    (_, _, w1), (second, _, w2) = weeks
    grade(term, *weeks[1], "--only", "02")
    before = files()
    for argv, why in [
        (("--only", "02", "--fill", w1), "belongs to another assignment"),
        (("--only", "02", "--roster", w1), "belongs to another assignment"),
        (("--only", "01", "--fill", w2), "belongs to another assignment"),
        ((*weeks[1], "--only", "02", "--fill", w1, "--dry-run"), "belongs to another assignment"),
        ((second, "--roster", w1, "--only", "02"), "other participant numbers"),
        ((second, "--roster", w1, "--only", "02", "--dry-run"), "other participant numbers"),
        (("--only", "03", "--fill", w2), "the results have no chapter 03"),
        (("--only", "02-03", "--fill", w2), "the results have no chapter 03"),
        ((*weeks[1], "--only", "03"), "the download has no chapter 03"),
        (("--only", "01", "--fill", w1, "--dry-run"), "previews only a download"),
        ((w2, "--roster", second, "--only", "02"), "looks like a download"),
    ]:
        assert why in grade(term, *argv, status=2), argv
        assert not term.labs and files() == before


def test_the_second_week_says_what_is_missing_and_what_its_worksheet_holds(term, weeks):
    (_, _, w1), second = weeks
    said = grade(term, *second, "--dry-run")
    assert "not assigned: 02; add --only 02" in said and "--chapters 01,02 " in said
    assert "ben: 02: 12 of 24" in grade(term, second[0], "--only", "02")  # by the last roster
    said = grade(term, second[0], "--roster", w1, "--chapters", "02", "--dry-run")
    assert "warning: " in said and "other participant numbers" in said
    said = grade(term, *second, "--only", "02")
    assert "40 points in the whole term" in said and "points of chapter 02, out of 24" in said


def test_a_correction_goes_only_into_the_worksheet_of_its_own_week(term, weeks):
    (_, _, w1), second = weeks
    grade(term, *second, "--only", "02")
    said = grade(term, *second, "--only", "01")
    assert "does not fill it in" in said and not (term.out / "moodle-worksheet-01.csv").exists()
    grade(term, "--only", "01", "--fill", second[2], status=2)
    grade(term, *second, "--only", "01", "--fill", w1)
    grade(term, "--only", "02", "--fill", second[2])
    assert filled(term, "-01") == ["100.00", "75.00", ""]
    assert filled(term, "-02") == ["100.00", "50.00", ""]


def test_namesakes_whose_numbers_change_keep_their_own_points(term):
    def week(chapter, numbers, marks):
        people = [("Al Lee", "al1"), ("Al Lee", "al2"), ("Cy East", "cy")]
        files, sheet = {}, TITLES
        for (name, login), number, mark in zip(people, numbers, marks, strict=True):
            files[f"{name}_{number}_assignsubmission_file/x.ipynb"] = answered(mark, chapter)
            sheet += f"Participant {number},{name},{login},,,100.00,-\n"
        sheet = term.write(f"{chapter}.csv", sheet)
        return term.write(f"{chapter}.zip", zipped(files)), "--roster", sheet

    first, second = week(ONE, "123", (16, 8, 4)), week(TWO, "214", (6, 24, 12))
    grade(term, *first, "--only", "01")
    grade(term, second[0], *first[1:], "--only", "02", status=2)
    said = grade(term, second[0], *first[1:], "--chapters", "02", "--dry-run")
    assert "Al Lee_1 matches 2 students" in said
    grade(term, *second, "--only", "02")
    grade(term, "--only", "01", "--fill", first[2])
    assert filled(term, "-01") == ["100.00", "50.00", "25.00"]


# -- results that halab 0.4 wrote ------------------------------------------------------------------


@pytest.fixture
def old(term):
    """Week -> its download and worksheet. `term.out` has their results."""
    unpack("class-3b76499", term.folder)
    (term.folder / "results").rename(term.out)
    return {
        k: (str(term.folder / f"week{k}.zip"), "--roster", str(term.folder / f"w{k}.csv"))
        for k in (1, 2)
    }


@pytest.mark.parametrize("order", lengthy_except([[1, 2], [2, 1]], [2, 1]))
def test_old_downloads_start_no_lab_and_change_no_grade(term, old, order):
    before = term.table()
    assert term.column("points") == ["40", "36"]
    for week in order:
        assert "(to grade)" not in grade(term, *old[week], "--dry-run")
        grade(term, *old[week], "--chapters", f"0{week}")
        assert not term.labs and term.table() == before


@pytest.mark.lengthy
def test_a_draft_that_old_results_left_out_counts_only_if_the_teacher_says_so(term, old):
    ada, path, kept = "ada@example.org", term.out / "class.json", Results(term.out)
    kept.append(
        term_results.drop_chapters(kept.outcomes[ada], [TWO])
    )  # she handed in nothing in week 2
    record = json.loads(path.read_text())
    del record["attempts"][ada][TWO]
    path.write_text(json.dumps(record))
    for _ in range(2):
        assert "--only 02 accepts it" in grade(term, *old[1], "--chapters", "01")
        assert not term.labs and term.column("points") == ["16", "36"]
    grade(term, *old[1], "--only", "02")
    assert term.labs == [(ada, "02")] and term.column("points") == ["25", "36"]


@pytest.mark.lengthy
def test_old_results_go_on_and_a_renamed_download_brings_no_draft_back(term, old):
    renamed = shutil.copy(old[1][0], term.folder / "renamed.zip")
    grade(term, str(renamed), *old[1][1:])
    assert not term.labs
    files = {f"Ben South_22_assignsubmission_file/{ONE}.ipynb": answered(7)}
    grade(term, term.write("late.zip", zipped(files)), *old[2][1:])
    assert term.labs == [("ben@example.org", "01")] and term.column("points") == ["40", "27"]
    grade(term, "--again")
    assert term.labs == [("ada@example.org", "01", "02"), ("ben@example.org", "02")]


@pytest.mark.parametrize("packed", [True, False])
def test_a_known_file_of_old_results_is_not_new_in_a_download_of_another_name(packed):
    old = [Attempt(work=work, place=f"{work}/ada/01.ipynb", changed=1) for work in ("x", "y")]
    known = migration.convert_attempts(old, ONE, None)
    new = a("x", place="renamed/ada/01.ipynb", changed=1, packed="1" * packed)
    earlier = downloads.is_older_than_graded(new, known, set())
    assert counting.find_counting(counting.add_attempt(known, new, seen_before=earlier)).work == "y"
