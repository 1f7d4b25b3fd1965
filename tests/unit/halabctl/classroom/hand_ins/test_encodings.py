"""A roster gives the right names, or a message about its encoding."""

from pathlib import Path

import pytest

from halab.core.errors import UsageError
from halabctl.classroom.hand_ins import roster

NAMES = {
    "german": ["Jörn Käse", "Jürgen Müller", "Anna Größe", "Özlem Bär"],
    "french": ["Zoé Brûlé", "François Lefèvre", "Hélène Noël", "Anaïs Bœuf"],
    "polish": ["Łukasz Wałęsa", "Michał Żak", "Małgorzata Dąbrowska", "Jan Świątek"],
    "turkish": ["Ayşe Yılmaz", "Çağrı Öztürk", "İbrahim Şahin", "Gül Doğan"],
    "russian": ["Иван Петров", "Анна Смирнова", "Ян Ли", "Юрий Попов"],
    "chinese": ["小林", "王 林", "李 明", "田 中"],
}
UNICODE = ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-le"]
CODE_PAGES = [
    ("cp1250", "polish"),
    ("cp1250", "german"),
    ("cp1251", "russian"),
    ("cp1254", "turkish"),
    ("cp1254", "french"),
    ("mac-roman", "german"),
    ("mac-roman", "french"),
    ("gbk", "chinese"),
    ("gbk", "russian"),
    ("shift-jis", "chinese"),
    ("shift-jis", "russian"),
]


def list_classes(language: str) -> list[list[str]]:
    """Return classes of one student, a long one, and a long one with a single foreign name."""
    names = NAMES[language]
    return [*([name] for name in names), names * 15, ["Anna Berg"] * 60 + [names[0]]]


def read(folder: Path, names: list[str], encoding: str) -> tuple[list[str], list[str]]:
    """Return the names that halab reads from such a roster, and its notes."""
    lines = [f"s{number},{name}\r\n" for number, name in enumerate(names)]
    (folder / "roster.csv").write_bytes("".join(["id,name\r\n", *lines]).encode(encoding))
    notes: list[str] = []
    return [student.name for student in roster.read(folder / "roster.csv", notes.append)], notes


@pytest.mark.parametrize("encoding", UNICODE)
def test_unicode_gives_the_names_without_a_note(tmp_path: Path, encoding: str) -> None:
    for language in NAMES:
        for names in list_classes(language):
            assert read(tmp_path, names, encoding) == (names, [])


@pytest.mark.parametrize("language", ["german", "french"])
def test_windows_1252_gives_the_names(tmp_path: Path, language: str) -> None:
    for names in list_classes(language):
        assert read(tmp_path, names, "cp1252")[0] == names


@pytest.mark.parametrize(("encoding", "language"), CODE_PAGES)
def test_another_code_page_gets_a_message(tmp_path: Path, encoding: str, language: str) -> None:
    for names in list_classes(language):
        try:
            _, (message,) = read(tmp_path, names, encoding)
        except UsageError as error:
            message = str(error)
        assert "encoding" in message and "save it as CSV UTF-8" in message


def test_the_note_shows_the_names_in_doubt(tmp_path: Path) -> None:
    _, (note,) = read(tmp_path, ["Anna Berg", "Ayşe Yılmaz"], "cp1254")
    assert "(Ayþe, Yýlmaz)" in note


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("title", ["姓名", "Имя"])
def test_unmarked_utf_16_with_a_foreign_first_title_is_refused(
    tmp_path: Path, encoding: str, title: str
) -> None:
    (tmp_path / "roster.csv").write_bytes(f"{title},id\nAnna,s1\n".encode(encoding))
    with pytest.raises(UsageError, match="its encoding is"):
        roster.read(tmp_path / "roster.csv")
