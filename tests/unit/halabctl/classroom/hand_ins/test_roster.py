"""Which student a hand-in belongs to, by the list of the class."""

from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halab.core.errors import UsageError
from halabctl.classroom.hand_ins import roster, roster_file
from halabctl.classroom.hand_ins.hand_in import HandIn, HandInFile
from tests.damage import PROPERTY, damaged_bytes

LIST = """id,first_name,last_name,email
a1,Alice,van Dam,alice@example.org
b2,Bob,O'Neil,bob@example.org
c3,Carol,Ng,
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "roster.csv"


def hand_in(name: str) -> HandIn:
    return HandIn(name, [HandInFile(Path(name), bytes)])


def test_names_addresses_and_ids_find_the_student(path: Path) -> None:
    path.write_text("\ufeff" + LIST)
    given = [hand_in(name) for name in ("Alice van Dam", "bob@example.org", "C3", "van Dam_Alice")]
    found, notes = roster.identify(given, roster.read(path))
    assert {one.student: len(one.notebooks) for one in found} == {"a1": 2, "b2": 1, "c3": 1}
    assert notes == {}


def test_strangers_are_named(path: Path) -> None:
    path.write_text(LIST)
    found, notes = roster.identify([hand_in("Zoe"), hand_in("a1")], roster.read(path))
    assert [one.student for one in found] == ["Zoe", "a1"]
    assert notes == {"Zoe": "Zoe matches no students on the roster"}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("name\nAlice\n", "a line without an id"),
        ("id,name\na1,Alice\na1,Bob\n", "has a1 twice"),
    ],
)
def test_a_list_without_ids_is_refused(path: Path, text: str, message: str) -> None:
    path.write_text(text)
    with pytest.raises(UsageError, match=message):
        roster.read(path)


def test_a_missing_list_is_refused(path: Path) -> None:
    with pytest.raises(UsageError, match="cannot read the roster"):
        roster.read(path)


@PROPERTY
@given(data=st.data())
def test_any_file_is_a_roster_or_wrong_use(
    tmp_path_factory: pytest.TempPathFactory, data: st.DataObject
) -> None:
    path = tmp_path_factory.getbasetemp() / "roster.csv"
    path.write_bytes(data.draw(damaged_bytes(b"id,first_name,last_name\nal,Alice,Ames\nbo,Bo,\n")))
    with suppress(UsageError):
        roster.read(path)


CLASSROOM = (
    "identifier,{},github_id,name\naberg,weichen,1001,Chen Weiming\nbcole,wc99,1002,Wei Chen\n"
)


@pytest.mark.parametrize("title", ["github_username", "username", "Codeberg handle"])
@pytest.mark.parametrize("folder", ["weichen", "WeiChen", "ha-workbook-weichen", "weichen_v2"])
def test_an_exact_value_beats_a_name_and_gets_a_note(path: Path, title: str, folder: str) -> None:
    path.write_text(CLASSROOM.format(title).replace("identifier", "id"))
    students = roster.read(path)
    found, doubts = roster.identify([hand_in(folder)], students)
    assert ([upload.student for upload in found], doubts) == (["aberg"], {})
    (note,) = roster.find_conflicts(found, students)["aberg"]
    assert "counts for aberg" in note and note.endswith("also fits bcole")


@pytest.mark.parametrize(
    ("folder", "owner"), [("weichen", "aberg"), ("wc99", "bcole"), ("Wei Chen", "bcole")]
)
def test_a_roster_of_github_classroom_finds_each_student(path: Path, folder, owner) -> None:
    path.write_text(CLASSROOM.format("github_username"))
    students = roster.read(path)
    found, doubts = roster.identify([hand_in(folder)], students)
    assert ([upload.student for upload in found], doubts) == ([owner], {})
    assert bool(roster.find_conflicts(found, students)) == (folder == "weichen")


def test_a_login_that_is_another_students_id_goes_to_neither(path: Path) -> None:
    path.write_text("identifier,github_username,name\nada,ben,Ada North\nben,bs1,Ben South\n")
    _, doubts = roster.identify([hand_in("ben")], roster.read(path))
    assert list(doubts.values()) == ["ben matches 2 students on the roster: ada, ben"]


def test_a_partner_or_a_remark_identifies_nobody(path: Path) -> None:
    rows = ["id,name,partner,remark", "ada,A N,ben,resit", "ben,B S,ada,", "cy,C E,,"]
    path.write_text("\n".join(rows))
    aliases = [student.aliases for student in roster.read(path)]
    assert "resit" not in aliases[0] and "ben" not in aliases[0]


@pytest.mark.parametrize("id", ["max", "Min", "sum", "count", "total"])
@pytest.mark.parametrize("folder", ["{}", "lab-{}", "ada"])
def test_a_line_of_totals_is_a_student_if_a_hand_in_has_its_id(path: Path, id, folder) -> None:
    path.write_text(f"id,name\nada,Ada North\n{id},\nAverage,12\n")
    lines = roster_file.parse_lines(roster_file.read_table(path))
    students = roster.drop_footers(lines, [hand_in(folder.format(id))])
    assert [student.id for student in students] == (["ada"] if folder == "ada" else ["ada", id])
