"""From a platform's download and a roster to the rows of class.csv. No lab is started."""

import csv
import io
import json
import re
import tarfile
import unicodedata
import zipfile
from pathlib import Path

import openpyxl
import pytest

from halab.core.errors import UsageError
from halabctl.classroom import job
from halabctl.classroom.gradebooks import tables
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.graders import pool
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.hand_ins import archives, matching, search
from halabctl.classroom.hand_ins.roster import read as read_roster
from halabctl.classroom.job import Outcome
from halabctl.cli import class_commands
from tests.downloads import (
    CANVAS,
    MOODLE,
    ONE,
    PEOPLE,
    ROSTER,
    TWO,
    answered,
    download,
    ours,
    untouched,
    zipped,
)
from tests.unit.halabctl.classroom.records.test_results import outcome
from tests.unit.halabctl.cli.invoke import halab

pytestmark = pytest.mark.usefixtures("notebooks_are_read_once", "small_class_page")

RIGHT = {login: login for login, *_ in PEOPLE}
FOLDER = "Eva Frey_503_assignsubmission_file"
WORKSHEET = (
    "\ufeffIdentifier,Full name,Email address,Status,Grade,Maximum grade,"
    "Last modified (submission),Last modified (grade),Feedback comments\n"
    'Participant 501,Anna Berg,aberg@example.org,Submitted - 2 h late,,100.00,"3 May, 9:15",-,\n'
    "Participant 502,Carl Dunn,cdunn@example.org,Submitted,,100.00,-,-,\n"
    "Participant 503,Eva Frey,efrey@example.org,Submitted,,100.00,-,-,\n"
    "Participant 504,Eva Frey,efrey2@example.org,No submission,,100.00,-,-,\n"
)
EXPORT = (
    "Student,ID,SIS User ID,SIS Login ID,Section,Quiz (7),Lab 1 (8),Current Score\n"
    ",,,,,,Manual Posting,\n    Points Possible,,,,,5.00,34.00,(read only)\n"
    '"Berg, Anna",501,0041,aberg,S1,4,,\n"Dunn, Carl",502,0042,cdunn,S1,3,,\n'
    '"Frey, Eva",503,0043,efrey,S1,2,,\n"Frey, Eva",504,0044,efrey2,S1,,,\n'
    '"Student, Test",9,,x,S1,,,\n'
)


class Teacher:
    """Matches a download, or runs `halab grade` with a pool that starts no lab.

    `marks`: student -> whose marks the notebooks have that count.
    """

    def __init__(self, folder):
        self.folder, self.out = folder, folder / "out"
        self.marks, self.jobs = {}, []

    def grade_all(self, jobs, submit):
        for one in jobs:
            self.jobs.append(one.student)
            found = re.findall(r"echo mark (\w+)", " ".join(one.notebooks.values()))
            self.marks[one.student] = " ".join(sorted(set(found)))
            done = (
                outcome(one.student) if one.notebooks else Outcome(student=one.student, digest="")
            )
            yield Graded(done.model_copy(update={"digest": one.digest, "notes": one.notes}), b"")

    def write(self, name, content):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        content = zipped(content) if isinstance(content, dict) else content
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return str(path)

    def match(self, files, roster=ROSTER):
        """Return the rows of class.csv for a download, without grading it or writing results."""
        paths = files if isinstance(files, list) else [self.write("class.zip", files)]
        students = read_roster(Path(self.write("roster.csv", roster))) if roster else None
        grades = []
        for plan in matching.plan_class(
            search.find_hand_ins(map(Path, paths)), students, [ONE, TWO]
        ):
            student, places = plan.entry.student, plan.entry.files.values()
            counted = [
                seen.file.read() for seen, attempt in plan.candidates if attempt.place in places
            ]
            if plan.hand_in:
                found = re.findall(r"echo mark (\w+)", b" ".join(counted).decode())
                self.marks[student] = " ".join(sorted(set(found)))
            done = outcome(student) if counted else Outcome(student=student, digest="")
            grades.append(Grade(done, plan.entry))
        return {
            row["id"]: row for row in csv.DictReader(io.StringIO(tables.format_class_csv(grades)))
        }

    def run(self, files, roster=ROSTER, *more):
        listed = ["--roster", self.write("roster.csv", roster)] if roster else []
        paths = files if isinstance(files, list) else [self.write("class.zip", files)]
        return halab("grade", *paths, *listed, "--to", "02", "--out", str(self.out), *more)

    def grade(self, *arguments):
        done = self.run(*arguments)
        assert done.exit_code == 0, done.output
        return {row["id"]: row for row in self.table("class.csv")}

    def table(self, name):
        return list(csv.DictReader(io.StringIO((self.out / name).read_text())))


@pytest.fixture
def teacher(tmp_path, monkeypatch):
    made = Teacher(tmp_path)
    monkeypatch.setattr(pool, "grade_all", made.grade_all)
    monkeypatch.setattr(class_commands, "become_root", lambda: None)
    monkeypatch.setattr(job, "digest_course", lambda: "")
    return made


LAYOUTS = {
    "moodle": MOODLE,
    "moodle before 4.1": MOODLE.replace("file/", "file_/"),
    "moodle, flat": MOODLE.replace("file/", "file_"),
    "moodle, packed again": "HA-Lab 1-47/" + MOODLE,
    "moodle, with groups": "Group A-" + MOODLE,
    "canvas": CANVAS,
    "canvas, late and again": "{canvas}_LATE_{number}_{file}_{chapter}-1.ipynb",
    "canvas, renamed": "{canvas}_{number}_{file}_homework.ipynb",
    "blackboard": "Lab_1_{login}_attempt_2026-05-03-23-41-07_{chapter}.ipynb",
    "brightspace": "{number}-521 - {first} {last} - May 3, 2026 1141 PM/{chapter}.ipynb",
    "ilias": "Lab 1/Abgaben/{last}_{first}_{login}_{number}/{chapter}.ipynb",
    "ilias, teams": "Lab 1/Submissions/Team 4/{last}_{first}_{login}_{number}/{chapter}.ipynb",
    "nbgrader": "course/submitted/{login}/{chapter}/{chapter}.ipynb",
    "folders": "{login}/{chapter}.ipynb",
    "folders in folders": "term/Lab 1/{login}/work/{chapter}.ipynb",
    "folders of windows": "{login}\\work\\{chapter}.ipynb",
    "id and name": "{login} {first} {last}/{chapter}.ipynb",
    "last name first": "{last}, {first} (1)/{chapter}.ipynb.json",
    "login before": "{login}_{chapter}.ipynb",
    "login after": "mail/{chapter}_{login}.ipynb",
}


@pytest.mark.parametrize("layout", LAYOUTS.values(), ids=LAYOUTS)
def test_with_a_roster_each_student_gets_their_own_notebooks(teacher, layout):
    rows = teacher.match(download(layout))
    assert teacher.marks == RIGHT
    assert [(row["name"], row["notes"]) for row in rows.values()] == [
        (f"{first} {last}", "") for _, first, last, _ in PEOPLE
    ]


@pytest.mark.parametrize("roster", [ROSTER, None], ids=["roster", "none"])
def test_the_command_gives_each_students_notebooks_to_a_lab_of_their_own(teacher, roster):
    rows = teacher.grade(download(LAYOUTS["folders"]), roster)
    assert teacher.marks == RIGHT and list(rows) == teacher.jobs == list(RIGHT)
    assert [row["notes"] for row in rows.values()] == [""] * 3


@pytest.mark.parametrize("layout", LAYOUTS.values(), ids=LAYOUTS)
def test_without_a_roster_and_saved_in_a_folder_each_student_has_one_row(teacher, layout):
    teacher.write("hand-ins/download.zip", download(layout))
    rows = teacher.match([str(teacher.folder / "hand-ins")], None)
    assert sorted(teacher.marks.values()) == sorted(RIGHT) and len(rows) == 3


def test_the_other_folders_of_an_nbgrader_course_are_no_students(teacher):
    files = download(LAYOUTS["nbgrader"]) | {f"course/source/{ONE}/{ONE}.ipynb": ours()}
    files[f"course/submitted/aberg/{ONE}/timestamp.txt"] = "2026-05-03 09:15:00.123 UTC"
    rows = teacher.match(files, None)
    assert list(rows) == list(RIGHT) and rows["aberg"]["submitted"] == "2026-05-03 09:15:00"


@pytest.mark.parametrize("roster", [ROSTER, None])
def test_gradescope_names_its_students_in_a_file(teacher, roster):
    files = download("assignment_4_export/submission_{number}/{chapter}.ipynb")
    files["assignment_4_export/submission_metadata.yml"] = "".join(
        f"submission_{number}:\n  :submitters:\n  - :name: {first} {last}\n"
        f"    :email: {login}@example.org\n  :created_at: 2026-05-03 09:15:00.1 Z\n"
        for login, first, last, number in PEOPLE
    )
    rows = teacher.match(files, roster)
    assert [teacher.marks[name] for name in rows] == list(RIGHT)
    assert {row["submitted"] for row in rows.values()} == {"2026-05-03 09:15:00"}


@pytest.mark.parametrize(
    ("layout", "earlier", "options"),
    [
        ("blackboard", ("05-03-23", "04-30-23"), ()),
        ("blackboard", ("05-03-23", "04-30-23"), ("--student", "Lab_1_(.+)_attempt")),
        ("brightspace", ("1141 PM", "926 PM"), ()),
    ],
)
def test_the_newest_attempt_counts(teacher, layout, earlier, options):
    files = download(LAYOUTS[layout])
    old = {
        name.replace(*earlier): text.replace("mark ", "mark old") for name, text in files.items()
    }
    rows = teacher.grade(files | old, ROSTER, *options) if options else teacher.match(files | old)
    assert teacher.marks == RIGHT
    assert rows["aberg"]["submitted"].startswith("2026-05-03 23:41")
    assert "earlier attempt" in rows["aberg"]["notes"]


def test_without_a_platform_the_time_of_halab_submit_decides(teacher):
    files = {}
    for name, day, mark in (("a", 2, "new"), ("b", 1, "old"), ("c", 1, "older")):
        manifest = json.dumps({"student": "aberg", "written": f"2026-05-0{day}"})
        inner = {"halab-submission.json": manifest, f"{ONE}.ipynb": answered(mark)}
        files[f"aberg/{name}.zip"] = zipped(inner)
    rows = teacher.match(files)
    assert teacher.marks == {"aberg": "new"}
    assert "earlier attempt" in rows["aberg"]["notes"]


@pytest.mark.parametrize("kept", [0, 0.7])
def test_a_download_that_was_cut_off_is_refused(teacher, kept):
    whole = io.BytesIO()
    with zipfile.ZipFile(whole, "w", zipfile.ZIP_STORED) as archive:
        for login in ("aberg", "cdunn"):
            archive.writestr(f"{login}/work.zip", zipped({f"{ONE}.ipynb": answered(login)}))
    cut = whole.getvalue()[: int(kept * whole.tell())]
    done = teacher.run([teacher.write("class.zip", cut)])
    assert done.exit_code == 2
    assert "class.zip is damaged" in done.output


def tarred(files, mode):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode=mode) as archive:
        for name, text in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text.encode())
            archive.addfile(entry, io.BytesIO(text.encode()))
    return data.getvalue()


MINE = {f"work/{chapter}.ipynb": answered("efrey", chapter) for chapter in (ONE, TWO)}
UPLOADS = {
    "a zip": {"work.zip": zipped(MINE)},
    "the checkout": {"all.zip": zipped({f"notebooks/{ONE}.ipynb": ours()} | MINE)},
    "the checkout with the data of its tests": {
        "all.zip": zipped(
            {"ha/halab/__init__.py": "", f"ha/tests/data/{TWO}.ipynb": answered("ada", TWO)}
            | {f"ha/work/{ONE}.ipynb": answered("efrey")}
        )
    },
    "the original and a copy": {f"{ONE}.ipynb": untouched(), "a-Copy1.ipynb": answered("efrey")},
    "a browser's ending": {f"{ONE}.ipynb.json": answered("efrey")},
    "tar": {"work.tar": tarred(MINE, "w")},
    "tar.gz": {"work.tar.gz": tarred({f"./{k}": v for k, v in MINE.items()}, "w:gz")},
    "tar.xz": {"work.tar.xz": tarred(MINE, "w:xz")},
    "another's folder": {
        "x.zip": zipped({f"Anna Berg_501_assignsubmission_file/{ONE}.ipynb": answered("efrey")})
    },
}


@pytest.mark.parametrize("upload", UPLOADS.values(), ids=UPLOADS)
def test_the_answered_notebook_counts_however_it_is_packed(teacher, upload):
    files = download(MOODLE, PEOPLE[:2]) | {f"{FOLDER}/{k}": v for k, v in upload.items()}
    teacher.match(files)
    assert teacher.marks == RIGHT


@pytest.mark.parametrize("name", [f"{FOLDER}/work.rar", "efrey/work.rar", "efrey.rar"])
def test_an_upload_that_halab_cannot_read_has_a_row_that_names_it(teacher, name):
    layout = MOODLE if FOLDER in name else LAYOUTS["folders"]
    rows = teacher.grade(download(layout, PEOPLE[:2]) | {name: "Rar!"})
    assert ".rar" in rows["efrey"]["notes"] and rows["efrey"]["points"] == ""


@pytest.mark.parametrize(
    ("first", "last", "encoding"),
    [
        ("小岚", "林", "gbk"),
        ("太郎", "山田", "cp932"),
        ("Иван", "Петров", "cp866"),
        ("Jörn", "Käse", "utf-8"),
        ("Jörn", "Käse", "cp850"),
        ("Zoé", "Brûl", "NFD"),
    ],
)
def test_names_in_a_zip_may_have_any_usual_encoding(teacher, first, last, encoding):
    files = download("{last} {first}/{chapter}.ipynb", [("s1", first, last, 1), PEOPLE[0]])
    if encoding == "NFD":
        packed = zipped({unicodedata.normalize("NFD", name): text for name, text in files.items()})
    else:
        packed = zipped(files, encoding)
    teacher.match(packed, f"{ROSTER}s1,{first},{last},\n")
    assert teacher.marks == {"s1": "s1", "aberg": "aberg"}


# -- never guess between people -------------------------------------------------------------------

NAMESAKE = ("efrey2", "Eva", "Frey", 504)


@pytest.mark.parametrize("layout", [MOODLE, CANVAS])
def test_two_people_with_one_name_on_the_roster_stay_two_rows(teacher, layout):
    rows = teacher.match(download(layout, [*PEOPLE, NAMESAKE]))
    assert sorted(teacher.marks.values()) == ["aberg", "cdunn", "efrey", "efrey2"]
    assert "efrey" not in teacher.marks and rows["efrey"]["points"] == ""
    assert sum("are two people" in row["notes"] for row in rows.values()) == 2


def test_a_name_that_two_students_have_is_reported(teacher):
    rows = teacher.match(download(MOODLE), f"{ROSTER}efrey2,Eva,Frey,\n")
    assert "matches 2 students on the roster: efrey, efrey2" in rows["Eva Frey_503"]["notes"]


@pytest.mark.parametrize("folder", ["Anna Berg Smith", "aberg Carl Dunn", "Ann", "Lab 1"])
def test_a_name_that_only_resembles_a_students_is_nobodys(teacher, folder):
    teacher.match({f"{folder}/{ONE}.ipynb": answered("x")}, f"{ROSTER}1,Ida,Jung,\n")
    assert list(teacher.marks) == [folder]


def test_a_students_own_zip_cannot_pose_as_a_download(teacher):
    posing = zipped({f"Anna Berg_501_assignsubmission_file/{ONE}.ipynb": answered("efrey")})
    teacher.match(download(LAYOUTS["folders"], PEOPLE[:2]) | {"efrey.zip": posing})
    assert teacher.marks == RIGHT


def test_folders_of_groups_are_no_students(teacher):
    teacher.match(
        download("a/{login}/{chapter}.ipynb", PEOPLE[:2])
        | download("b/{login}/{chapter}.ipynb", PEOPLE[2:]),
        None,
    )
    assert sorted(teacher.marks.values()) == sorted(RIGHT)


# -- rosters --------------------------------------------------------------------------------------


def workbook(text):
    book, data = openpyxl.Workbook(), io.BytesIO()
    for row in [["Class of 2026"], [], *csv.reader(text.splitlines())]:
        book.active.append(row)
    book.save(data)
    return data.getvalue()


def with_header(header, line):
    return header + "".join(line.format(*person) for person in PEOPLE)


ROSTERS = {
    "semicolons": ROSTER.replace(",", ";"),
    "a hint for Excel": "sep=;\n" + ROSTER.replace(",", ";"),
    "unicode text": ROSTER.replace(",", "\t").encode("utf-16"),
    "xlsx": workbook(ROSTER),
    "capitals": ROSTER.replace("id,first_name,last_name", "ID,First name,Last Name"),
    "blanks": ROSTER.replace(",", ", "),
    "empty rows": "\n" + ROSTER.replace("\n", "\r\n,,,\r\n"),
    "a title and a total": f"Linux HA, spring\n\n{ROSTER}Total,3\n",
    "partners": with_header("id,first_name,last_name,partner\n", "{0},{1},{2},Anna Berg\n"),
    "blackboard": with_header(
        '"Last Name"\t"First Name"\t"Username"\t"Student ID"\n', '"{2}"\t"{1}"\t"{0}"\t"0{3}"\n'
    ).encode("utf-16"),
    "brightspace": with_header(
        "OrgDefinedId,Username,Last Name,First Name,End-of-Line Indicator\n",
        "#0{3},#{0},{2},{1},#\n",
    ),
    "german": with_header("Name;Vorname;Benutzername\n", "{2};{1};{0}\n"),
}


@pytest.mark.parametrize("roster", ROSTERS.values(), ids=ROSTERS)
def test_a_roster_is_read_as_it_is_saved(teacher, roster):
    rows = teacher.match(download(MOODLE), roster)
    assert teacher.marks == RIGHT
    assert [row["name"] for row in rows.values()] == ["Anna Berg", "Carl Dunn", "Eva Frey"]


@pytest.mark.parametrize(
    ("first", "last", "encoding"),
    [("Jörn", "Käse", "cp1252"), ("小岚", "林", "utf-16"), ("Иван", "Петров", "utf-8-sig")],
)
def test_a_roster_may_have_the_encoding_of_its_windows(teacher, first, last, encoding):
    roster = f"{ROSTER}s1,{first},{last},\n".encode(encoding)
    rows = teacher.match(download(MOODLE, [("s1", first, last, 1)]), roster)
    assert teacher.marks == {"s1": "s1"} and rows["s1"]["name"] == f"{first} {last}"


def test_moodles_gradebook_has_only_addresses(teacher):
    roster = with_header(
        "First name,Last name,ID number,Email address\n", "{1},{2},,{0}@example.org\n"
    )
    teacher.match(download(MOODLE), roster)
    assert teacher.marks == {f"{login}@example.org": login for login in RIGHT}


def test_ids_that_have_lost_their_zeros_still_match_and_keep_their_edition(teacher):
    files = {f"004211/{ONE}.ipynb": answered("a", edition="004211")}
    rows = teacher.grade(files, "id,name\n4211,Anna Berg\n")
    assert rows["4211"]["notes"] == "not handed in: 02"
    assert "Anna Berg" in (teacher.out / "class.html").read_text()


@pytest.mark.parametrize(
    ("roster", "cause"),
    [
        ("id,name\n2.02611E+11,A\n", "rounded a long number"),
        ("name,id\nBerg, Anna,a\n", "line 2, has more cells"),
        ("login,name\na,A\nA,B\n", "twice, in lines 2 and 3"),
        ("id,name\na,A\n,B\n", "line 3, is a line without an id"),
        (b"\xd0\xcf\x11\xe0", "Excel 2003"),
        pytest.param("id\n" + "a\n" * 50_000, "keep only the lines of your class", id="too long"),
    ],
)
def test_a_roster_that_cannot_be_trusted_is_refused_with_the_cause(teacher, roster, cause):
    with pytest.raises(UsageError) as refused:
        read_roster(Path(teacher.write("roster.csv", roster)))
    assert cause in str(refused.value)


def test_such_a_roster_stops_the_command_before_any_lab(teacher):
    done = teacher.run(download(MOODLE), "id,name\na,A\n,B\n")
    assert done.exit_code == 2 and "without an id" in done.output and not teacher.jobs


# -- the preview, and a term ----------------------------------------------------------------------


def test_the_preview_needs_no_root_writes_nothing_and_names_everybody(teacher, monkeypatch):
    monkeypatch.setattr(class_commands, "become_root", None)
    files = download(LAYOUTS["canvas, late and again"], PEOPLE[:2])
    lines = teacher.run(files, ROSTER, "--dry-run", "--json").stdout.splitlines()
    anna, _, eva = map(json.loads, lines)
    assert (anna["student"], anna["late"], list(anna["files"])) == ("aberg", True, [ONE, TWO])
    assert (eva["name"], eva["problems"]) == ("Eva Frey", ["handed in nothing"])
    assert "handed in nothing: 1" in teacher.run(files, ROSTER, "--dry-run").stdout
    assert not teacher.out.exists() and not teacher.jobs


@pytest.mark.parametrize("with_the_first", [True, False])
def test_a_latecomer_changes_one_row(teacher, with_the_first):
    first = teacher.write("class.zip", download(MOODLE, PEOPLE[:2]))
    before = teacher.grade([first])
    assert (before["efrey"]["notes"], before["efrey"]["points"]) == ("handed in nothing", "")
    assert "Eva Frey" in (teacher.out / "class.html").read_text()
    late = teacher.write("late.zip", download(MOODLE, PEOPLE[2:]))
    after = teacher.grade([first, late] if with_the_first else [late])
    assert teacher.jobs == list(RIGHT) and teacher.marks == RIGHT
    assert [name for name in after if after[name] != before[name]] == ["efrey"]


def test_a_corrected_id_and_a_new_student_change_their_rows(teacher):
    files = download(MOODLE)
    before = teacher.grade(files, ROSTER.replace("cdunn,", "cdun,").replace("Eva", "Eve"))
    assert set(before) == {"aberg", "cdun", "efrey", "Eva Frey_503"}
    after = teacher.grade(files, f"{ROSTER}gh,Gil,Hart,\n")
    assert list(after) == [*RIGHT, "gh"] and after["aberg"] == before["aberg"]
    assert teacher.jobs.count("aberg") == 1


def test_an_override_survives_another_grading_and_is_visible(teacher):
    files = download(MOODLE, PEOPLE[:2])
    teacher.grade(files)
    lines = "ID;Chapter;Points;Comment\naberg;1;1,5;<b>=oral exam\nefrey;;30;ill\n"
    (teacher.out / "overrides.csv").write_text(lines)
    rows = teacher.grade({name: text.replace("mark ", "mark new") for name, text in files.items()})
    assert (rows["aberg"][ONE], rows["aberg"]["points"]) == ("1.5", "1.5")
    assert rows["aberg"]["override"] == "01-environment set to 1.5: <b>=oral exam"
    assert (rows["efrey"]["points"], rows["cdunn"]["override"]) == ("30", "")
    for page in ("class.html", "students/aberg/feedback.html"):
        assert "&lt;b&gt;=oral exam" in (teacher.out / page).read_text()


@pytest.mark.parametrize(("least", "code"), [("1", 0), ("1.5", 1)])
def test_too_few_points_can_end_the_command_with_a_failure(teacher, least, code):
    assert teacher.run(download(MOODLE), ROSTER, "--pass-points", least).exit_code == code


# -- grades go back -------------------------------------------------------------------------------


def names_in(path):
    with zipfile.ZipFile(path) as archive:
        return archive.namelist()


@pytest.mark.parametrize("as_roster", [True, False])
def test_moodles_worksheet_is_filled_in_on_its_own_scale(teacher, as_roster):
    sheet = teacher.write("worksheet.csv", WORKSHEET)
    options = (WORKSHEET,) if as_roster else (ROSTER, "--fill", sheet)
    rows = teacher.grade(download(MOODLE), *options)
    anna = next(iter(rows.values()))
    filled = teacher.table("moodle-worksheet.csv")
    share = f"{100 * float(anna['points']) / float(anna['of']):.2f}"
    assert [row["Grade"] for row in filled] == [share, share, share, ""]
    assert (filled[0]["Identifier"], filled[0]["Last modified (grade)"]) == ("Participant 501", "-")
    assert anna["submitted"] == ("3 May, 9:15 (late)" if as_roster else "")
    assert names_in(teacher.out / "moodle-feedback.zip")[2] == f"{FOLDER}/feedback.html"


def test_the_worksheet_tells_namesakes_apart(teacher):
    teacher.match(download(MOODLE, [*PEOPLE, NAMESAKE]), WORKSHEET)
    assert teacher.marks == {f"{login}@example.org": login for login in [*RIGHT, "efrey2"]}


@pytest.mark.parametrize(
    ("options", "column"), [((), "HA workbook"), (("--assignment", "Lab 1"), "Lab 1 (8)")]
)
def test_the_export_of_canvas_gets_one_column_and_no_other_assignment(teacher, options, column):
    teacher.grade(download(CANVAS, [*PEOPLE, NAMESAKE]), EXPORT, *options)
    assert teacher.marks == RIGHT | {"efrey2": "efrey2"}
    possible, *filled = teacher.table("canvas-gradebook.csv")
    assert list(possible) == ["Student", "ID", "SIS User ID", "SIS Login ID", "Section", column]
    assert [row["ID"] for row in filled if float(row[column])] == ["501", "502", "503", "504"]
    assert [row["Student"] for row in teacher.table("canvas.csv")][1:3] == [
        "Anna Berg",
        "Carl Dunn",
    ]
    assert names_in(teacher.out / "canvas-feedback.zip")[0] == "berganna_501_91003_feedback.html"


def test_a_name_is_no_formula_and_no_markup(teacher):
    rows = teacher.grade(download(MOODLE), WORKSHEET.replace("Carl Dunn", "=1+<i>"))
    assert (
        rows["cdunn@example.org"]["name"]
        == teacher.table("moodle-worksheet.csv")[1]["Full name"]
        == "'=1+<i>"
    )
    assert "=1+&lt;i&gt;" in (teacher.out / "class.html").read_text()


# -- honest points --------------------------------------------------------------------------------


def with_cell(text, source):
    notebook = json.loads(text)
    notebook["cells"].append({"cell_type": "code", "id": "own", "metadata": {}, "source": source})
    return json.dumps(notebook)


@pytest.mark.parametrize(
    ("notebook", "note"),
    [
        (with_cell(untouched(), "lab.down(); lab.up()"), "lets halab do the work: lab.up"),
        (with_cell(untouched(), "node.make_disk(configured=True); x"), "work: configured=True"),
        (ours(), "the course's own notebook"),
        (answered("x", edition="aberg"), "from the edition of aberg"),
        (answered("x", edition="gone"), "an id that this roster does not have"),
        (answered("aberg", edition="aberg"), "the same file as that of aberg"),
    ],
    ids=["up", "disk", "ours", "edition", "stranger", "file"],
)
def test_the_teacher_learns_of_borrowed_work(teacher, notebook, note):
    own = answered("aberg", edition="aberg")
    rows = teacher.match({f"aberg/{ONE}.ipynb": own, f"cdunn/{ONE}.ipynb": notebook})
    assert note in rows["cdunn"]["notes"]
    assert rows["aberg"]["notes"] == "not handed in: 02"


def test_the_teacher_sees_every_unanswered_exercise_but_no_optional_one(teacher):
    rows = teacher.match({f"aberg/{name}.ipynb": untouched(name) for name in (ONE, TWO)})
    expected = "01: interfaces, hosts, nat, resolver; 02: config, members, consensus, key"
    assert rows["aberg"]["unanswered"] == expected


# -- limits, and the student's side ---------------------------------------------------------------


def test_a_student_with_too_many_files_costs_nobody_else_a_grade(teacher, monkeypatch):
    monkeypatch.setattr(archives, "MOST_INNER_FILES", 5)
    many = zipped(dict.fromkeys((f"{k}.ipynb" for k in range(9)), ""))
    rows = teacher.match(download(MOODLE, PEOPLE[:2]) | {f"{FOLDER}/all.zip": many})
    assert "more than 5 files" in rows["efrey"]["notes"] and teacher.marks["aberg"] == "aberg"


def test_a_folder_with_too_many_files_is_refused(teacher, monkeypatch):
    monkeypatch.setattr(archives, "MOST_FILES", 5)
    for name, text in download(MOODLE).items():
        teacher.write(f"in/{name}", text)
    assert "more than 5 files" in teacher.run([str(teacher.folder / "in")]).output


def test_submit_packs_the_answered_copies_and_says_whose_they_are(teacher):
    half = untouched(TWO, "aberg").replace("your_answer_is_missing", "echo mark aberg", 2)
    teacher.write(f"work/{ONE}.ipynb", untouched(ONE, "aberg"))
    teacher.write(f"work/{ONE}-Copy1.ipynb", answered("aberg", ONE, "aberg"))
    teacher.write(f"work/{TWO}.ipynb", half)
    renamed = teacher.folder / "in" / "homework.zip"
    renamed.parent.mkdir()
    options = ("--student", "aberg", "--out", str(renamed), "--no-replay")
    done = halab("submit", str(teacher.folder / "work"), *options)
    assert done.exit_code == 0 and "no answer to members, consensus, key" in done.output
    assert names_in(renamed) == ["halab-submission.json", f"{ONE}.ipynb", f"{TWO}.ipynb"]
    notes = teacher.grade([str(renamed.parent)])["aberg"]["notes"]
    assert notes == "homework counts for aberg only by a name inside it"
    assert teacher.marks == {"aberg": "aberg"}


def test_submit_refuses_a_folder_without_an_answer(teacher):
    teacher.write(f"work/{ONE}.ipynb", untouched())
    done = halab("submit", str(teacher.folder / "work"), "--student", "aberg")
    assert done.exit_code == 2 and "no chapter with an answer" in done.output


def test_submit_names_the_chosen_chapters_that_lack_an_answer(teacher):
    teacher.write(f"work/{ONE}.ipynb", untouched())
    done = halab("submit", str(teacher.folder / "work"), "--student", "aberg", "--chapters", "04")
    assert done.exit_code == 2 and "no answer to 04-virtual-ip" in done.output
    assert "correct --chapters" in done.output
