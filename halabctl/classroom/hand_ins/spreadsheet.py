"""Read a table as a spreadsheet or a learning platform saves it: text with any separator, or xlsx.

Rosters, the exports of Moodle and Canvas, and `overrides.csv` all go through `read`.
"""

import csv
import io
import re
import zipfile
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

lazy import openpyxl

from halab.core.errors import UsageError
from halab.core.unicode_files import decode_unicode
from halabctl.classroom.hand_ins.names import normalize

#: Bytes and lines of the largest table.
LARGEST, LONGEST = 20_000_000, 50_000
#: The header stands in one of so many first lines, perhaps below a title.
TOP = 30
SAVE = "save it as CSV UTF-8, or as an Excel workbook (.xlsx)"
SHORTEN = "keep only the lines of your class, and remove empty lines at its end"
#: The first bytes of a workbook in Excel's old format, and of one in xlsx, which is a zip file.
XLS_START, XLSX_START = b"\xd0\xcf\x11\xe0", b"PK\x03\x04"
#: A word without any ASCII letter. Russian or Chinese look like this when read as Windows-1252.
OTHER_SCRIPT = re.compile(rb"(?<![A-Za-z])[\xa1-\xff]{4,}(?![A-Za-z])")
#: `="007"` and `'007` are how people keep Excel from dropping zeros.
PROTECTED_NUMBER = re.compile(r"""^(?:="(.*)"|'(\d+))$""")
Rows = list[list[str]]


class TooLarge(ValueError):
    """A table is beyond `LARGEST` or `LONGEST`."""


@dataclass(frozen=True)
class Sheet:
    """A table with its header. Empty lines are left out.

    Attributes:
        rows: line number -> its cells, as many as the header has.
        raw, raw_header: the same cells as the file has them, to write them back unchanged.
        overlong_lines: the numbers of the lines that had cells beyond the header.
        encoding_note: a sentence for the teacher, if the file's encoding is in doubt.
    """

    path: Path
    header: list[str]
    rows: dict[int, list[str]]
    separator: str = ","
    raw: dict[int, list[str]] = field(default_factory=dict)
    raw_header: list[str] = field(default_factory=list)
    overlong_lines: list[int] = field(default_factory=list)
    encoding_note: str = ""


@dataclass(frozen=True)
class _Reading:
    """One way to split a file into cells: by one separator, or as one sheet of a workbook."""

    separator: str
    rows: Rows
    encoding_note: str = ""


def read(
    path: Path,
    description: str,
    is_title: Callable[[str], object],
    prose_column: str = "",
    *,
    allow_spare_cells: bool = False,
) -> Sheet:
    """Read a table. Its header is the line in which `is_title` accepts the most cells.

    `description` names the file in messages. A last column with the title `prose_column` may have
    separators without quotes. `allow_spare_cells` ignores cells beyond the header if there is a
    column `id`, unless a stray separator has visibly shifted it. Raises UsageError.
    """
    reading, header_index = _find_header(_read_file(path, description), is_title)
    separator, raw_header = reading.separator, reading.rows[header_index]
    header = _trim_row(map(_clean_cell, raw_header))
    width = len(header)
    rows, raw_rows, overlong_lines = {}, {}, []
    for number, raw_row in enumerate(reading.rows[header_index + 1 :], header_index + 2):
        if prose_column and header and normalize(header[-1]) == prose_column:
            raw_row = [*raw_row[: width - 1], separator.join(raw_row[width - 1 :])]
        row = _trim_row(map(_clean_cell, raw_row))
        if any(row[width:]):
            may_be_long = allow_spare_cells and "id" in header
            if not may_be_long or _is_shifted(raw_row, header.index("id")):
                message = f"{path}, line {number}, has more cells than the header has names"
                raise UsageError(message, fix=f'put a value with "{separator}" in double quotes')
            overlong_lines.append(number)
        if any(map(normalize, row)) and row != header:
            rows[number] = (row + [""] * width)[:width]
            raw_rows[number] = (raw_row + [""] * width)[:width]
    note = reading.encoding_note
    return Sheet(path, header, rows, separator, raw_rows, raw_header[:width], overlong_lines, note)


def _read_file(path: Path, description: str) -> list[_Reading]:
    """Return the rows for each separator, or for each sheet of a workbook. Raises UsageError."""
    try:
        with path.open("rb") as file:
            data = file.read(LARGEST + 1)
        if len(data) > LARGEST:
            raise TooLarge(f"it is larger than {LARGEST // 1_000_000} MB")
        if data.startswith(XLS_START):
            raise ValueError("it is a workbook of Excel 2003, or it has a password")
        if data.startswith(XLSX_START):
            return [_Reading(",", rows) for rows in _parse_workbook(data)]
        text, note = _decode(data, path)
        return [_Reading(separator, _parse_csv(text, separator), note) for separator in ",;\t|"]
    except OSError as error:
        message = f"cannot read {description} {path}: {error.strerror}"
        raise UsageError(message, fix="check the name of the file") from None
    except (ValueError, csv.Error) as error:
        if _is_download(path):
            fix = "name the download without an option, and a list or a worksheet as the roster"
            raise UsageError(f"{path} looks like a download of hand-ins", fix=fix) from None
        fix = SHORTEN if isinstance(error, TooLarge) else SAVE
        raise UsageError(f"cannot read {description} {path}: {error}", fix=fix) from None


def _decode(data: bytes, path: Path) -> tuple[str, str]:
    """Return the text of a table, and a note unless it is Unicode. Raises ValueError.

    A few names cannot tell Windows-1252 from other code pages, so the teacher gets to see them.
    """
    try:
        text, note = decode_unicode(data), ""
    except UnicodeDecodeError:
        text = data.decode("cp1252", "replace")
        if OTHER_SCRIPT.search(data) or "\N{REPLACEMENT CHARACTER}" in text:
            raise ValueError("its encoding is neither Unicode nor Windows-1252") from None
        doubtful = [word for word in re.split(r'[\x00- ,;|"]+', text) if not word.isascii()]
        examples = ", ".join(list(dict.fromkeys(doubtful))[:8])[:200]
        note = (
            f"{path} is not UTF-8, so halab reads it in the encoding Windows-1252; "
            f"if that garbles a word ({examples}), {SAVE}"
        )
    text = text.rstrip("\x1a\0")  # old programs mark or pad the end of a file
    if "\0" in text:
        raise ValueError("it is no text, or its encoding is UTF-16 without a byte order mark")
    return text, note


def _find_header(
    readings: list[_Reading], is_title: Callable[[str], object]
) -> tuple[_Reading, int]:
    """Return the reading that has the row with the most titles, and the index of that row."""
    best_reading, best_index, most_titles = _Reading(",", [[]]), 0, -1
    for reading in readings:
        top_rows = reading.rows[:TOP]
        for index, row in enumerate(top_rows):
            titles = sum(1 for cell in row if is_title(_clean_cell(cell)))
            if titles > most_titles:
                best_reading, best_index, most_titles = reading, index, titles
            if "id" in row and (row[0] == "id" or len(row) >= max(map(len, top_rows))):
                # Our own header. A later line could score higher: the name Sid is a title, too.
                break
    return best_reading, best_index


def _is_download(path: Path) -> bool:
    """Tell whether a zip file has notebooks or archives in it. A workbook is a zip file, too."""
    try:
        with zipfile.ZipFile(path) as archive:
            return any(name.lower().endswith((".ipynb", ".zip")) for name in archive.namelist())
    except OSError, ValueError, NotImplementedError, zipfile.BadZipFile:
        return False


def _is_shifted(cells: list[str], id_column: int) -> bool:
    """Tell whether a comma in a name has moved the id to the right, as in `Berg, Anna,aberg`."""
    names = [cell for cell in cells[1 : id_column + 1] if re.fullmatch(r"( [^\W\d]+)+", cell)]
    return any(map(str.istitle, names)) and not cells[id_column + 1].startswith(" ")


def _parse_csv(text: str, separator: str) -> Rows:
    """Split a text into rows. A blank after a separator stays, unless it hides an opening quote."""
    has_blank_before_quote = bool(re.search(rf'[{separator}] +"(?!"|[{separator}\r\n]|$)', text))
    file = io.StringIO(text, newline="")
    reader = csv.reader(file, delimiter=separator, skipinitialspace=has_blank_before_quote)
    return _collect_rows(reader)


def _parse_workbook(data: bytes) -> list[Rows]:
    """Return the rows of each sheet of an xlsx file. Raises ValueError."""
    try:
        book = openpyxl.load_workbook(io.BytesIO(data), read_only=True, data_only=True)
        return [_collect_rows(sheet.iter_rows(max_col=1000, values_only=True)) for sheet in book]
    except TooLarge:
        raise
    except Exception as error:  # openpyxl raises many kinds
        raise ValueError(f"it is no Excel workbook, or a damaged one ({error})") from None


def _collect_rows(values: Iterable[Iterable[object]]) -> Rows:
    """Turn rows of any values into rows of texts. Raises TooLarge for too many."""
    rows = [_trim_row(map(_format_value, row)) for row in islice(values, LONGEST + 1)]
    if len(rows) > LONGEST:
        raise TooLarge(f"it has more than {LONGEST} lines")
    return rows


def _trim_row(row: Iterable[str]) -> list[str]:
    """Remove the empty cells at the end of a row."""
    cells = list(row)
    while cells and not cells[-1]:
        cells.pop()
    return cells


def _format_value(value: object) -> str:
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    return "" if value is None else str(value)


def _clean_cell(text: str) -> str:
    """Return a cell's value, without invisible characters and the marks that protect a number."""
    text = re.sub(r"\r\n?", "\n", text).replace("\xa0", " ").strip(" \t\n\0\ufeff\u200b")
    return PROTECTED_NUMBER.sub(lambda match: match[1] or match[2] or "", text)
