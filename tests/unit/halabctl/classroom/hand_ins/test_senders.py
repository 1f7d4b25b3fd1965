"""An upload belongs to whoever sent it, and nobody whom a released version found is lost."""

import csv
import io
import json
import os
import random
import re
import zipfile

import pytest

from halab.course.variant import Variant
from halabctl.classroom.hand_ins import matching, roster, search
from tests.downloads import CANVAS, MOODLE, ONE, PEOPLE, ROSTER, TWO, answered, download, zipped

pytestmark = pytest.mark.usefixtures("notebooks_are_read_once")

FILE, BOTH = f"{ONE}.ipynb", (ONE, TWO)
TITLES = "Identifier,Full name,Email address,Status,Group,Grade\n"
RIGHT = {login: login for login, *_ in PEOPLE}


def worksheet(groups=("", "", ""), numbers=(501, 502, 503)):
    lines = [TITLES.replace("Email address", "Username")]
    for (login, first, last, _), group, number in zip(PEOPLE, groups, numbers, strict=True):
        lines.append(f'Participant {number},{first} {last},{login},Submitted,"{group}",\n')
    return "".join(lines)


@pytest.fixture
def plan(tmp_path):
    """Student -> the plan for these files. `each`: the teacher names `in/*`."""

    def planned(files, listed=ROSTER, each=False):
        for name, content in files.items():
            path = tmp_path / "in" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content if isinstance(content, bytes) else content.encode())
        (tmp_path / "roster.csv").write_text(listed or "")
        students = roster.read(tmp_path / "roster.csv") if listed else None
        paths = sorted((tmp_path / "in").iterdir()) if each else [tmp_path / "in"]
        found = matching.plan_class(search.find_hand_ins(paths), students, [ONE, TWO])
        return {one.entry.student: one for one in found}

    return planned


def marks(planned):
    """Student -> whose marks the notebooks have that count."""
    found = {}
    for student, one in planned.items():
        for file in one.hand_in.notebooks if one.hand_in else ():
            if str(file.place) in one.entry.files.values():
                found.setdefault(student, set()).update(re.findall(rb"mark (\w+)", file.read()))
    return {student: b" ".join(sorted(seen)).decode() for student, seen in found.items()}


# -- no name inside an upload moves it ------------------------------------------------------------

POSING = [
    f"hw_aberg_attempt_2030-01-01-00-00-00_{FILE}",
    f"Anna Berg_501_assignsubmission_file/{FILE}",
    f"Anna Berg_501_assignsubmission_file_{FILE}",
    f"berganna_501_99999_{FILE}",
    f"501-7 - Anna Berg - May 3, 2030 1141 PM/{FILE}",
    f"Abgaben/Berg_Anna_aberg_501/{FILE}",
    f"submitted/aberg/hw/{FILE}",
    f"aberg/{FILE}",
    f"aberg_{FILE}",
]


@pytest.mark.parametrize("listed", [ROSTER, None], ids=["roster", "none"])
@pytest.mark.parametrize("name", POSING)
@pytest.mark.parametrize("each", [False, True])
def test_a_name_in_a_plain_folder_moves_nothing(plan, name, listed, each):
    files = {f"aberg/{FILE}": answered("aberg"), f"cdunn/{name}": answered("cdunn")}
    files[f"cdunn/{TWO}.ipynb"] = answered("cdunn", TWO)
    planned = plan(files, listed, each)
    assert marks(planned) == {"aberg": "aberg", "cdunn": "cdunn"}
    assert list(planned["cdunn"].entry.files) == [ONE, TWO]
    assert planned["cdunn"].entry.submitted == planned["cdunn"].entry.number == ""


@pytest.mark.parametrize("name", POSING)
@pytest.mark.parametrize(("folder", "row"), [("Dunn", "cdunn"), ("Charlie", "Charlie")])
def test_nor_does_it_if_the_folder_has_half_a_name_or_an_unknown_one(plan, name, folder, row):
    files = {f"aberg/{FILE}": answered("aberg"), f"{folder}/{name}": answered("cdunn")}
    assert marks(plan(files)) == {"aberg": "aberg", row: "cdunn"}


@pytest.mark.parametrize("name", [name for name in POSING if "/" not in name])
@pytest.mark.parametrize(
    "layout",
    [CANVAS, MOODLE.replace("/", "_"), "hw_{login}_attempt_2026-05-03-23-41-07_{chapter}.ipynb"],
)
def test_nor_does_the_name_of_a_file_in_a_flat_download(plan, layout, name):
    files = download(layout)
    own = next(path for path in files if path.endswith(FILE) and "dunn" in path.lower())
    files[own.replace(FILE, name)] = files.pop(own)
    assert marks(plan(files)) == RIGHT


@pytest.mark.parametrize("name", [f"aberg/{FILE}", f"aberg_{FILE}"])
@pytest.mark.parametrize("folder", ["s99", "10299"])
def test_an_id_that_the_roster_lacks_is_no_folder_of_the_teachers(plan, folder, name):
    files = {f"aberg/{FILE}": answered("aberg"), f"{folder}/{name}": answered("x")}
    assert marks(plan(files)) == {"aberg": "aberg", folder: "x"}


def test_nor_does_the_id_that_a_student_gave_to_submit(plan):
    inner = {"halab-submission.json": json.dumps({"student": "aberg"}), FILE: answered("x")}
    planned = plan({f"aberg/{FILE}": answered("aberg"), "Charlie.zip": zipped(inner)})
    assert marks(planned) == {"aberg": "aberg", "Charlie": "x"}
    assert "only a name inside it fits aberg" in planned["Charlie"].entry.notes[0]


@pytest.mark.parametrize("each", [False, True])
@pytest.mark.parametrize("outer", ["Charlie", "hw1"])
def test_an_upload_that_only_submit_names_is_matched_with_a_note(plan, outer, each):
    inner = {"halab-submission.json": json.dumps({"student": "aberg"}), FILE: answered("x")}
    planned = plan({f"cdunn/{FILE}": answered("c"), f"{outer}.zip": zipped(inner)}, each=each)
    assert planned["aberg"].entry.notes == [f"{outer} counts for aberg only by a name inside it"]
    assert planned["aberg"].candidates[0].attempt.guessed


@pytest.mark.parametrize("name", [POSING[0], POSING[2]])
def test_the_only_file_from_canvas_cannot_imitate_another_platform(plan, name):
    planned = plan({f"dunncarl_502_9001_{name}": answered("cdunn")})
    assert marks(planned) == {"cdunn": "cdunn"} and planned["cdunn"].entry.platform == "Canvas"


@pytest.mark.parametrize("listed", [True, False])
@pytest.mark.parametrize(
    ("layout", "ids"),
    [("{}/", ["bob", "bob_"]), ("{}/", ["Ab", "ab"]), ("{}_", ["cs_101_7", "cs_101_8"])],
)
def test_similar_ids_are_two_people(plan, layout, ids, listed):
    files = {layout.format(id) + FILE: answered(id) for id in ids}
    planned = plan(files, "\n".join(["id", *ids]) if listed else None)
    assert marks(planned) == {id: id for id in ids}


@pytest.mark.parametrize("listed", [True, False])
@pytest.mark.parametrize("names", [[ONE], [ONE, TWO]])
@pytest.mark.parametrize("more", [[], ["ee_101_1009"]])
def test_ids_with_long_numbers_are_no_files_of_canvas(plan, listed, names, more):
    ids = ["cs_101_1007", "cs_101_1008", *more]
    files = {f"{id}_{name}.ipynb": answered(id, name) for id in ids for name in names}
    assert marks(plan(files, "\n".join(["id", *ids]) if listed else None)) == {id: id for id in ids}


def test_a_user_of_canvas_may_have_two_files_and_a_copy(plan):
    files = {f"cs_101_{1007 + k}_{name}.ipynb": answered("x", name) for k, name in enumerate(BOTH)}
    files[f"cs_101_1007_Copy of {FILE}"] = answered("x")
    assert marks(plan(files, None)) == {"cs_101": "x"}


@pytest.mark.parametrize(("group", "row"), [("Red Pandas", "aberg"), ("", "redpandas_501")])
def test_a_group_of_canvas_counts_for_the_member_whom_the_roster_puts_in_it(plan, group, row):
    listed = f'Student,ID,SIS Login ID,Section,Group\n"Berg, Anna",501,aberg,S1,{group}\n'
    assert marks(plan({f"redpandas_501_9001_{FILE}": answered("x")}, listed)) == {row: "x"}


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("id,name\naberg,Berg, Anna\n", False),
        ("name,id\nAnna Berg,aberg,repeats\n", True),
        ("name,id\nAnna Berg, aberg, repeats\n", True),
        ("name,id\nAnna Berg, aberg,repeats\n", True),
        ("name,id,note\nAnna Berg,aberg,ill, and late\n", True),
    ],
)
def test_cells_beyond_the_titles_lose_no_student(tmp_path, text, named):
    (tmp_path / "roster.csv").write_text(text)
    said = []
    assert [one.id for one in roster.read(tmp_path / "roster.csv", said.append)] == ["aberg"]
    assert ["is aberg the id?" in sentence for sentence in said] == [True] * named


def test_the_end_of_a_login_in_blackboard_is_not_another_student(plan):
    stems = ["hw_a_berg", "hw_cdunn", "hw_2_efrey", "hw_2_gil"]  # two assignments
    files = {f"{stem}_attempt_2026-05-03-23-41-07_{FILE}": answered(stem) for stem in stems}
    planned = plan(files, "id\nberg\ncdunn\nefrey\ngil\n")
    assert marks(planned) == dict(zip(["a_berg", "cdunn", "efrey", "gil"], stems, strict=True))


def test_an_upload_without_a_name_of_its_own_is_matched_with_a_note(plan):
    planned = plan({f"upload-7/aberg_{FILE}": answered("aberg"), f"cdunn/{FILE}": answered("c")})
    assert planned["aberg"].entry.notes == ["upload-7 counts for aberg only by a name inside it"]


def test_a_download_beside_a_latecomers_folder_stays_a_download(plan):
    files = {"class.zip": zipped(download(MOODLE, PEOPLE[:2])), f"efrey/{FILE}": answered("efrey")}
    assert sorted(marks(plan(files, None))) == ["Anna Berg_501", "Carl Dunn_502", "efrey"]


def test_a_latecomers_download_beside_folders_keeps_its_sender(plan):
    files = download("{login}/{chapter}.ipynb", PEOPLE[:2])
    planned = plan(files | {"HA-47.zip": zipped(download(MOODLE, PEOPLE[2:]))})
    assert marks(planned) == RIGHT and planned["efrey"].entry.number == "503"


def test_a_folder_beside_nbgraders_is_not_left_out(plan):
    files = download("submitted/{login}/hw/{chapter}.ipynb", PEOPLE[:2])
    assert marks(plan(files | {f"efrey/{FILE}": answered("efrey")})) == RIGHT


# -- numbers --------------------------------------------------------------------------------------


def test_the_worksheet_of_another_assignment_matches_by_name(plan):
    planned = plan(download(MOODLE), worksheet(numbers=(502, 503, 504)))
    assert marks(planned) == RIGHT
    assert [one.entry.number for one in planned.values()] == ["502", "503", "504"]


@pytest.mark.parametrize(
    "name", [("Zoe", "Young"), ("Tom", "Berg"), ("Hanna", "Berger"), ("Michał", "Nowak")]
)
@pytest.mark.parametrize(
    ("layout", "listed"),
    [
        (MOODLE, worksheet()),
        (CANVAS, 'Student,ID,SIS Login ID,Section\n"Berg, Anna",501,aberg,S1\n'),
        ("L/Abgaben/{last}_{first}_10234_7/{chapter}.ipynb", "id,name\n10234,Anna Berg\n"),
        ("{first} {last}/10234_{chapter}.ipynb", "id,name\n10234,Anna Berg\n"),
    ],
    ids=["moodle", "canvas", "ilias", "folder"],
)
def test_a_number_does_not_match_a_person_with_another_name(plan, layout, listed, name):
    planned = plan(download(layout, [("x", *name, 501)]), listed)
    (entry,) = [one.entry for one in planned.values() if one.hand_in]
    assert "matches no students" in entry.notes[0]
    # These would lead the grade into Anna's line.
    assert entry.number != "501" and not entry.logins and not entry.upload


@pytest.mark.parametrize("name", ["Participant", "Anna Maria Berg", "Berg Anna", "A-Anna Berg"])
def test_a_number_matches_if_the_name_is_hidden_or_written_differently(plan, name):
    files = {f"{name}_501_assignsubmission_file/{FILE}": answered("aberg")}
    assert marks(plan(files, worksheet())) == {"aberg": "aberg"}


@pytest.mark.parametrize("name", ["Joerg Mueller", "Jrg Mller", "M_ller J_rg", "约尔格"])
def test_a_number_matches_a_name_in_other_letters(plan, name):
    files = {f"{name}_501_assignsubmission_file/{FILE}": answered("x")}
    assert marks(plan(files, worksheet().replace("Anna Berg", "Jörg Müller"))) == {"aberg": "x"}


def test_two_assignments_with_the_same_chapters_are_not_taken_for_namesakes(plan):
    later = [(login, first, last, number + 100) for login, first, last, number in PEOPLE]
    files = {"a.zip": zipped(download(MOODLE)), "b.zip": zipped(download(MOODLE, later))}
    planned = plan(files, worksheet(numbers=(601, 602, 603)))
    assert marks(planned) == RIGHT
    assert planned["aberg"].entry.upload == "Anna Berg_601_assignsubmission_file"


# -- teams ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("group", "folder"),
    [
        ("Team A", "Team A_1"),
        ("Team A", "Team A_503"),  # the number of the group is that of a participant, too
        ("R&D: one_two", "Ramp;D one two_1"),
        ("Default group", "Default group"),
        ("Team 11", "Team 11_1"),
    ],
)
def test_each_member_gets_the_files_of_the_team(plan, group, folder):
    files = {
        f"{folder}_assignsubmission_file/{FILE}": answered("a", edition="cdunn"),
        f"Team 1.1_2_assignsubmission_file/{FILE}": answered("b"),
    }
    planned = plan(files, worksheet([group, group, "Team 1.1"]))
    assert marks(planned) == {"aberg": "a", "cdunn": "a", "efrey": "b"}
    entries = [one.entry for one in planned.values()]
    assert [(one.number, one.notes) for one in entries] == [("501", []), ("502", []), ("503", [])]
    assert entries[0].upload == "Anna Berg_501_assignsubmission_file"
    attempts = [planned[id].candidates[0].attempt for id in ("aberg", "cdunn")]
    assert [(one.variant, one.problems) for one in attempts] == [
        (Variant.for_student("cdunn"), [])
    ] * 2


def test_a_teachers_own_roster_may_name_the_teams(plan):
    files = {f"A_7_assignsubmission_file/{FILE}": answered("a")}
    planned = plan(files, "id,group\naberg,A\ncdunn,A\n")
    assert marks(planned) == {"aberg": "a", "cdunn": "a"}
    assert {(one.entry.number, one.entry.upload) for one in planned.values()} == {("", "")}


def test_equal_files_accuse_only_across_teams(plan):
    files = {f"A-{name}": answered("x") for name in download(MOODLE) if FILE in name}
    planned = plan(files, worksheet(["A", "A", "B"]))
    assert planned["aberg"].entry.notes == [f"{ONE} is the same file as that of efrey"]


def test_team_1_1_is_not_team_11(plan):
    files = {f"Team 1 1_1_assignsubmission_file/{FILE}": answered("a")}
    assert marks(plan(files, worksheet(["Team 1_1", "Team 11", "B"]))) == {"aberg": "a"}


def test_a_team_of_ilias_is_not_accused_of_its_own_file(plan):
    layout = "L/Abgaben/Team {}/{}/" + FILE
    folders = [(1, "Berg_Anna_aberg_1"), (1, "Dunn_Carl_cdunn_2"), (2, "Frey_Eva_efrey_3")]
    planned = plan({layout.format(*one): answered("x", edition="aberg") for one in folders})
    assert [bool(one.entry.notes) for one in planned.values()] == [False, False, True]


def test_two_groups_with_one_name_are_not_merged(plan):
    files = {f"A_{number}_assignsubmission_file/{FILE}": answered(number) for number in (1, 2)}
    assert marks(plan(files, worksheet(["A", "A", "B"]))) == {"A_1": "1", "A_2": "2"}


# -- drafts ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("listed", [ROSTER, None], ids=["roster", "none"])
@pytest.mark.parametrize("drafts", [["old"], ["old", "v2"], ["a/b"]])
def test_a_newer_and_fuller_draft_in_a_subfolder_does_not_count(plan, drafts, listed):
    final = answered("aberg").replace("echo mark aberg", "# later", 2)
    files = {f"aberg/{FILE}": final, f"cdunn/{FILE}": answered("cdunn")}
    files |= {f"aberg/{folder}/{FILE}": answered("draft") for folder in drafts}
    assert marks(plan(files, listed)) == {"aberg": "aberg", "cdunn": "cdunn"}


@pytest.mark.parametrize(("changed", "counts"), [(1e9, "packed"), (4e9, "loose")])
def test_the_zip_of_submit_is_no_draft_of_a_notebook_beside_it(plan, tmp_path, changed, counts):
    manifest = json.dumps({"student": "aberg", "written": "2026-05-03 10:00:00+00:00"})
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w") as archive:
        archive.writestr("halab-submission.json", manifest)
        archive.writestr(FILE, answered("packed"))
    plan({f"aberg/{FILE}": answered("loose"), "aberg/aberg.zip": data.getvalue()})
    os.utime(tmp_path / "in" / "aberg" / FILE, (changed, changed))
    assert marks(plan({})) == {"aberg": counts}


# -- rosters --------------------------------------------------------------------------------------

IDS = [
    "CS/{}",
    "CS {}",
    "00{}",
    "#{}",
    "note-{}",
    "sum.{}",
    "a_{}_7",
    "Teilnehmer {}",
    "u+{}@x.org",
]
HEADERS = [
    "id,first_name,last_name",
    "first_name,last_name,id,github",
    "id,student,section,email",
    "id,name,status,bewertung",
    "id,identifier,name",
    "id,last_name",
    "id,first_name,role",
    "id",
]


@pytest.mark.lengthy
def test_every_roster_of_the_first_form_is_read_and_any_cell_finds_its_student(tmp_path):
    """Version 0.2 took the column `id` as it is, and matched a folder with any cell of a line."""
    draw = random.Random(1)
    for _ in range(300):
        form, header = draw.choice(IDS), draw.choice(HEADERS).split(",")
        firsts = draw.sample(["Sum", "Sid", "Total", "José", "Jose", "Count", "小岚"], 3)
        lasts = draw.sample(["North", "Source", "van Dam", "Late", "Name", "O'Neil"], 3)
        ending = draw.choice(["/", "_", "_12{}_assignsubmission_file/", "/old/"])
        lines, folders = [], {}
        for k, (first, last) in enumerate(zip(firsts, lasts, strict=True)):
            line = dict(id=form.format(10230 + k), first_name=first, last_name=last)
            line |= dict(name=f"{first} {last}", student=f"{last}, {first}", github=f"octo{k}x")
            line |= dict(email=f"m{k}@example.org", identifier=f"AB{k}")
            own = draw.choice([line[title] for title in header if title in line])
            folders[own.replace("/", "_") + ending.format(k) + FILE] = line["id"]
            lines.append([line.get(title, "student") for title in header])
        text = io.StringIO()
        csv.writer(text).writerows([header, *lines])
        (tmp_path / "roster.csv").write_text(text.getvalue())
        (tmp_path / "class.zip").write_bytes(zipped(folders))
        students = roster.read(tmp_path / "roster.csv")
        assert [(one.id, one.platform) for one in students] == [(id, "") for id in folders.values()]
        found, notes = roster.identify(search.find_hand_ins([tmp_path / "class.zip"]), students)
        assert not notes, (text.getvalue(), folders)
        assert all(one.notebooks[0].read().decode() == one.student for one in found)


def test_the_test_student_of_canvas_is_left_out_if_the_names_are_split(tmp_path):
    text = "LastName,FirstName,ID,SIS Login ID,Section\nBerg,Anna,5,aberg,S\nStudent,Test,9,x,S\n"
    (tmp_path / "roster.csv").write_text(text)
    assert [one.id for one in roster.read(tmp_path / "roster.csv")] == ["aberg"]


def test_a_login_in_ilias_may_have_underscores(plan):
    files = {f"L/Abgaben/Berg_Anna_a_berg_7/{FILE}": answered("x")}
    assert marks(plan(files, "id\nberg\na_berg\n")) == {"a_berg": "x"}


def test_half_a_name_that_two_students_have_is_nobodys(plan):
    planned = plan({f"Berg/{FILE}": answered("x")}, f"{ROSTER}tberg,Tom,Berg,\n")
    assert "matches 2 students on the roster: aberg, tberg" in planned["Berg"].entry.notes[0]


@pytest.mark.parametrize(
    ("text", "first"),
    [
        (
            "ID,Vollständiger Name,Status,Bewertung\nTeilnehmer/in7,A B,,\nTotal,1\n",
            ("7", "Moodle"),
        ),
        ("ID,Name,Status,Bewertung\nCS/1001,A B,,\n", ("CS/1001", "")),
        ("Identifier,Name\ns01,A B\n", ("s01", "")),
        ("Identifier,Full name,Status,Mark\nParticipant 7,A B,,\n", ("7", "Moodle")),
        ("ID,Volledige naam,Status,Cijfer\nDeelnemer 7,A B,,\n", ("7", "Moodle")),
        ("id,student,section,sis_user_id\ns01,A B,1,77\n", ("s01", "")),
        ("student,id,section,sis_user_id\nPoints Possible\nA B,5,1,77\n", ("77", "Canvas")),
    ],
)
def test_a_worksheet_is_known_by_its_titles(tmp_path, text, first):
    (tmp_path / "roster.csv").write_text(text)
    assert [(one.id, one.platform) for one in roster.read(tmp_path / "roster.csv")] == [first]


@pytest.mark.parametrize(
    ("line", "is_footer"),
    [
        *[(line, True) for line in ("Total,1", "Total,1 student", "Exported on 3 May", "# a, b")],
        *[(line, True) for line in ("Source: the office", "End of list", ",Total")],
        *[(line, True) for line in ("1,", "=COUNTA(A2:A2),")],
        *[(line, True) for line in ("Total,,,", "count", "Summe:,", "Average,,7.5", "1 student")],
        *[(line, False) for line in ("sum,Sum Li", "note-7,", "total,Tom Otal")],
        *[(line, False) for line in ("# 12", "# 12,Tom Otal", "Sum Li", "s2,Sid,Name,repeats")],
    ],
)
def test_a_footer_is_named_and_a_student_is_no_footer(tmp_path, line, is_footer):
    (tmp_path / "roster.csv").write_text(f"id,name\naberg,Anna Berg\n{line}\n")
    said = []
    assert len(roster.read(tmp_path / "roster.csv", said.append)) == 2 - is_footer
    assert ["line 3, is no student" in sentence for sentence in said] == [True] * is_footer
