"""Parse a roster into students, in our own form or as an export of a learning platform."""

import re
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from halab.core.errors import UsageError
from halabctl.classroom.hand_ins import spreadsheet
from halabctl.classroom.hand_ins.names import normalize
from halabctl.classroom.hand_ins.spreadsheet import Sheet

FIX = "write a CSV file whose first line names its columns, one of them `id`"
#: What a column means -> the titles that it may have, in normalized form.
COLUMNS = {
    "id": "id",
    "login": "username login loginid sisloginid userid netid benutzername anmeldename 用户名",
    "number": "studentid studentnumber studentno idnumber orgdefinedid sisuserid sid "
    "matrikelnummer idnummer 学号",
    "email": "email emailaddress mail emailadresse adressedecourriel correo 邮箱 电子邮件地址",
    "account": "githubusername githublogin githubaccount github gitlabusername gitlab",
    "first": "firstname first givenname vorname prenom nombre 名",
    "last": "lastname last surname familyname nachname nom apellido apellidos 姓",
    "name": "name fullname student studentname vollstandigername nomcomplet nombrecompleto 姓名",
    "participant": "identifier identifiant identificador",
    "submitted": "lastmodifiedsubmission zuletztgeandertabgabe",
    "status": "status",
    "team": "group team gruppe groupe grupo 小组",
}
#: A normalized title -> what its column means.
MEANINGS = {name: meaning for meaning, names in COLUMNS.items() for name in names.split()}
#: The columns that identify a student in any download.
LOGIN_COLUMNS = ("id", "login", "number", "email", "identifier", "account")
#: The first of these that a line has is the student's id.
ID_COLUMNS = (*LOGIN_COLUMNS, "participant", "canvas")
#: Moodle's worksheet writes `Participant 3101`, in the teacher's language.
PARTICIPANT = re.compile(r"\D+(\d+)")
#: The titles of the column with the grades in Moodle's worksheet.
GRADE_TITLES = {"grade", "bewertung", "note", "nota", "calificacion", "成绩"}
#: Titles that only the German worksheet has. It calls the participant's column `ID`.
GERMAN_TITLES = {"vollstandigername", "bestwertung", "skala", "zuletztgeandertbewertung"}
#: Moodle's own word marks a worksheet whose titles halab does not know.
MOODLES_WORD = re.compile(r"(Participante?|Partecipante|Deelnemer|Teilnehmer/in) ?\d+")
#: What tells a remark from a name such as `Sum Li`: a colon, a number, or its first words.
REMARK = re.compile(r"(?i):$|:\s|\s\d|^(end of|exported|generated)\s")
#: How a remark below the last student may begin.
FOOTER = re.compile(r"(?i)(total|sum|count|end of|exported|generated|source|notes?)\b|# ")
#: What a spreadsheet or a person writes in place of an id, below the last student.
SUMMARY = re.compile(
    r"(?i)((class|grand|overall|sub)[ -]?)?(totals?|totale|sum|summe|suma|somme|count|average|avg"
    r"|mean|median|min(imum)?|max(imum)?|gesamt\w*|insgesamt|anzahl|ergebnis|durchschnitt"
    r"|mittelwert|moyenne|promedio|合计|总计|平均)( (students|points|général|general))?\W*( \d+)?"
    r"|\d+ (students?|participants?|rows?|records?|entries)"
)


@dataclass(frozen=True)
class Student:
    """A line of a roster.

    Attributes:
        id: names the student in the results.
        names: the names that a hand-in of this student may have (normalized).
        name: the name for people to read.
        logins: the id, logins, student numbers and the address, as the roster writes them.
        platform, number: the platform that exported the roster, and its number of the student.
        submitted, late: when the student handed in, if the export tells it.
        line: the line of the file.
        team: the group, which may hand in together.
        cells: all that the line says, such as the last name alone.
        aliases: the values of further columns that identify a student, whatever their titles are.
        is_footer: the line looks like a total or a remark, so it is a student only with a hand-in.
    """

    id: str
    names: frozenset[str]
    name: str = ""
    logins: tuple[str, ...] = ()
    platform: str = ""
    number: str = ""
    submitted: str = ""
    late: bool = False
    line: int = 0
    team: str = ""
    cells: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()
    is_footer: bool = False

    @property
    def skip_note(self) -> str:
        """What a teacher reads about a footer, after the name of the roster."""
        return f"line {self.line}, is no student, and was skipped: {' '.join(self.cells)}"


def read_table(path: Path) -> Sheet:
    """Read the table of a roster. Raises UsageError."""
    return spreadsheet.read(
        path, "the roster", lambda title: MEANINGS.get(normalize(title)), allow_spare_cells=True
    )


def _find_columns(table: Sheet) -> dict[str, int]:
    """Return what each column means -> its index.

    Raises UsageError if none identifies a student.
    """
    indexes: dict[str, int] = {}
    for index, title in enumerate(table.header):
        if meaning := MEANINGS.get(normalize(title)):
            indexes.setdefault(meaning, index)
    titles = set(map(normalize, table.header))
    first_column = [row[0] for row in table.rows.values()]
    has_participants = any(map(MOODLES_WORD.fullmatch, first_column))
    # A column `ID` means something else in our own form, in Canvas, and in Moodle in German.
    is_our_form = "id" in table.header and "Points Possible" not in first_column
    is_canvas = "section" in titles and titles & {"student", "sisloginid", "sisuserid"}
    is_german_worksheet = "bewertung" in titles and titles & GERMAN_TITLES
    if is_our_form:
        indexes["id"] = table.header.index("id")
    elif "id" in indexes and is_canvas:
        indexes["canvas"] = indexes.pop("id")
    elif indexes.get("id") == 0 and (has_participants or is_german_worksheet):
        indexes["participant"] = indexes.pop("id")
    is_worksheet = has_participants or titles & {*GRADE_TITLES, "maximumgrade"}
    if "participant" in indexes and ("id" in indexes or not is_worksheet):
        indexes.setdefault("identifier", indexes.pop("participant"))
    if not indexes.keys() & set(ID_COLUMNS):
        title_list = ", ".join(table.header)[:200]
        raise UsageError(
            f"{table.path} has a line without an id: its columns are {title_list}", fix=FIX
        )
    return indexes


def parse_students(table: Sheet, say: Callable[[str], object] = str) -> list[Student]:
    """Return the students of a roster. `say` gets a sentence for each thing that is in doubt.

    Raises UsageError for a line without an id, and for an id twice.
    """
    student_lines = []
    for line in parse_lines(table, say):
        if line.is_footer:
            say(f"{table.path}, {line.skip_note}")
        else:
            student_lines.append(line)
    return student_lines


def parse_lines(table: Sheet, say: Callable[[str], object] = str) -> list[Student]:
    """Return the students of a roster, and then its footers.

    `say` gets a sentence for each thing that is in doubt. Raises UsageError for a line without an
    id, and for an id twice.
    """
    if table.encoding_note:
        say(table.encoding_note)
    indexes, aliases = _find_columns(table), _find_aliases(table)
    students_by_id: dict[str, Student] = {}
    footers = []
    # Brightspace writes `#` before ids, so that Excel keeps their zeros. It has no column `id`.
    id_prefix = "" if "id" in table.header else "#"
    for number, row in table.rows.items():
        line = {meaning: row[index].removeprefix(id_prefix) for meaning, index in indexes.items()}
        name = line.get("name") or f"{line.get('last')}, {line.get('first')}"
        if "canvas" in line and (not line["canvas"] or name == "Student, Test"):
            continue  # its lines about the assignments, and its test student
        filled = [cell for cell in row if cell]
        where = f"{table.path}, line {number},"
        if _is_footer(line, filled, students_by_id):
            footer = Student("", frozenset(), line=number)
            with suppress(UsageError):  # a remark needs no id
                footer = _parse_student(line, filled, number, where)
            footers.append(replace(footer, cells=tuple(filled), is_footer=True))
            continue
        student = _parse_student(line, filled, number, where)
        student = replace(student, aliases=tuple(cell for cell in filled if cell in aliases))
        # A platform ignores capitals. In the teacher's own column `id`, they may tell two apart.
        key = student.id if "id" in table.header else student.id.casefold()
        if other := students_by_id.get(key):
            message = f"{table.path} has {student.id} twice, in lines {other.line} and {number}"
            raise UsageError(message, fix="give every student an id of their own")
        students_by_id[key] = student
        # A stray separator cannot shift an id in the first column.
        if number in table.overlong_lines and indexes.get("id", 0) > 0:
            say(f"{table.path}, line {number}, has more cells than titles; is {student.id} the id?")
    if not students_by_id:
        raise UsageError(f"{table.path} has no student", fix="write one line for each student")
    return [*students_by_id.values(), *footers]


def _find_aliases(table: Sheet) -> set[str]:
    """Return the values that identify one student each, from columns without names or teams.

    Most lines have a value in such a column, which is a single word that no other line has.
    """
    rows = list(table.rows.values())
    lines_with = Counter(value for row in rows for value in {cell.casefold() for cell in row})
    aliases: set[str] = set()
    for column, title in enumerate(table.header):
        if MEANINGS.get(normalize(title), "login") not in LOGIN_COLUMNS:
            continue
        words = [row[column] for row in rows if re.fullmatch(r"\S+", row[column])]
        unique = [word for word in words if lines_with[word.casefold()] == 1]
        if 2 * len(unique) >= len(rows):
            # A number may be a grade, and a single letter a section.
            aliases.update(word for word in unique if len(word) > 1 and any(map(str.isalpha, word)))
    return aliases


def _is_footer(line: dict[str, str], filled: list[str], above: dict[str, Student]) -> bool:
    """Tell whether a line is a count, a sum or a remark, and no student.

    `line` has meaning -> cell, `filled` the cells that are not empty, and `above` the students so
    far, by id. The first word alone proves nothing, because a student may be called Sum.
    """
    id = next((line[meaning] for meaning in ID_COLUMNS if meaning in line), "")
    return (
        id.startswith("=")  # a formula
        or _is_count(filled, above)
        or _is_summary(id, filled, above)
        or _is_remark(id, line, filled, above)
    )


def _is_count(filled: list[str], above: dict[str, Student]) -> bool:
    """Tell whether a line has only the number of the students. Among numeric ids, it may be one."""
    have_names = bool(above) and all(student.name for student in above.values())
    return have_names and filled == [str(len(above))] and not any(map(str.isdigit, above))


def _is_summary(id: str, filled: list[str], above: dict[str, Student]) -> bool:
    """Tell whether a line has a word such as `Average` as its id, and no name or address."""
    has_name_or_address = any(re.match(r"[^\W\d]|.*@", cell) for cell in filled if cell != id)
    if has_name_or_address or not SUMMARY.fullmatch(id):
        return False
    if "total" in id.lower() or any(student.name for student in above.values()):
        return True
    # In a list without names, `max` may be a login like `ada`, and `Max` one like `Ada`.
    is_like_a_login = any(other.isalpha() and other.islower() == id.islower() for other in above)
    return bool(above) and not is_like_a_login


def _is_remark(id: str, line: dict[str, str], filled: list[str], above: dict[str, Student]) -> bool:
    """Tell whether a line is a short remark, such as `Exported: 3 May` or `# a comment`."""
    if not FOOTER.match(filled[0]) or len(filled) > 2 or any("@" in cell for cell in filled):
        return False
    if re.fullmatch(r"# \w*\d", id):  # a student number, and no comment
        return False
    names = [line[key] for key in ("first", "last", "name", "email") if line.get(key)]
    if not id or filled[0].startswith("# ") or any(name[0].isdigit() for name in names):
        return True
    if FOOTER.fullmatch(filled[0]) and filled[1:] == [str(len(above))]:  # `Count,23`
        return True
    are_ids_single_words = bool(above) and not any(" " in other for other in above)
    return are_ids_single_words and not names and REMARK.search(id) is not None


def _parse_student(line: dict[str, str], filled: list[str], number: int, where: str) -> Student:
    """Make a student of a line. Raises UsageError if it has no usable id.

    `line` has meaning -> cell, and `filled` all cells that are not empty. `number` is the line's
    number, and `where` names the line in messages.
    """
    if participant := PARTICIPANT.fullmatch(line.get("participant", "")):
        line["participant"] = participant[1]
    ids = [line[meaning] for meaning in ID_COLUMNS if line.get(meaning)]
    if not ids or line.get("id") == "":
        raise UsageError(f"{where} is a line without an id", fix="give every student an id")
    if re.fullmatch(r"\d[.,]\d+E\+\d+", ids[0]):
        message = f"{where} has the id {ids[0]}: a spreadsheet has rounded a long number"
        raise UsageError(message, fix="export the list again, or format that column as text")
    first, last, name = (line.get(meaning, "") for meaning in ("first", "last", "name"))
    cells = (*filled, first + last, last + first)
    if first and not last:  # `Name, Vorname`
        last, name = name, ""
    if "," in name:
        last, first = (part.strip() for part in name.split(",", 1))
    elif name and not last:
        first, _, last = name.rpartition(" ")
    logins = tuple(line[meaning] for meaning in LOGIN_COLUMNS if line.get(meaning))
    platform = ""
    if participant:
        platform = "Moodle"
    elif "canvas" in line:
        platform = "Canvas"
    names = frozenset(filter(None, map(normalize, (name, first + last, last + first, *logins))))
    return Student(
        id=ids[0],
        names=names,
        name=f"{first} {last}".strip(),
        logins=logins,
        platform=platform,
        number=line.get("participant") or line.get("canvas", ""),
        submitted=line.get("submitted", "").strip("-"),
        late=re.search(r"(?i)\blate\b|zu spät", line.get("status", "")) is not None,
        line=number,
        team=line.get("team", ""),
        cells=cells,
    )
