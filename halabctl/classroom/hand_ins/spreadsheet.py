"""A table as a spreadsheet or a learning platform saves it: text with any separator, or xlsx."""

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
from halabctl.classroom.hand_ins import decoding

#: Bytes and lines of the largest table.
LARGEST, LONGEST = 20_000_000, 50_000
#: The header stands in one of the first lines, perhaps below a title.
TOP = 30
SAVE = "save it as CSV UTF-8, or as an Excel workbook (.xlsx)"
SHORTEN = "keep only the lines of your class, and remove empty lines at its end"
Rows = list[list[str]]


class TooLarge(ValueError):
    """A table is beyond `LARGEST` or `LONGEST`."""


@dataclass(frozen=True)
class Sheet:
    """`rows`: line number -> its cells, as many as the header has. Empty lines are left out.

    `raw` and `raw_header` have the same cells as the file has them, to write them back unchanged.
    `long` are the numbers of the lines that had cells beyond the header.
    """

    path: Path
    header: list[str]
    rows: dict[int, list[str]]
    separator: str = ","
    raw: dict[int, list[str]] = field(default_factory=dict)
    raw_header: list[str] = field(default_factory=list)
    long: list[int] = field(default_factory=list)


def read(
    path: Path, what: str, known: Callable[[str], object], prose: str = "", *, spare: bool = False
) -> Sheet:
    """Read a table. Its header is the line with the most cells that are `known`.

    `what` names the file in messages. A last column with the title `prose` may have separators
    without quotes. `spare`: cells beyond the header are ignored if there is a column `id`, unless
    a stray separator has visibly shifted it. Raises UsageError.
    """
    try:
        with path.open("rb") as file:
            data = file.read(LARGEST + 1)
        readings = _readings(data)
    except OSError as error:
        message = f"cannot read {what} {path}: {error.strerror}"
        raise UsageError(message, fix="check the name of the file") from None
    except (ValueError, csv.Error) as error:
        if _is_download(path):
            fix = "name the download without an option, and a list or a worksheet as the roster"
            raise UsageError(f"{path} looks like a download of hand-ins", fix=fix) from None
        fix = SHORTEN if isinstance(error, TooLarge) else SAVE
        raise UsageError(f"cannot read {what} {path}: {error}", fix=fix) from None
    best: tuple[int, int, str, Rows] = (-1, 0, ",", [[]])
    for separator, rows in readings:
        for number, row in enumerate(rows[:TOP]):
            score = sum(bool(known(_cell(cell))) for cell in row)
            if score > best[0]:
                best = (score, number, separator, rows)
            if row[:1] == ["id"] or ("id" in row and len(row) >= max(map(len, rows[:TOP]))):
                # Our own header. A later line could score higher: the name Sid is a title, too.
                break
    _, top, separator, rows = best
    header, body, raw = _trimmed(map(_cell, rows[top])), {}, {}
    long = []
    for number, written in enumerate(rows[top + 1 :], top + 2):
        if prose and header and decoding.plain(header[-1]) == prose:
            written = [*written[: len(header) - 1], separator.join(written[len(header) - 1 :])]
        row = _trimmed(map(_cell, written))
        if any(row[len(header) :]):
            if not (spare and "id" in header) or _is_shifted(written, header.index("id")):
                message = f"{path}, line {number}, has more cells than the header has names"
                raise UsageError(message, fix=f'put a value with "{separator}" in double quotes')
            long.append(number)
        if any(map(decoding.plain, row)) and row != header:
            body[number] = (row + [""] * len(header))[: len(header)]
            raw[number] = (written + [""] * len(header))[: len(header)]
    return Sheet(path, header, body, separator, raw, rows[top][: len(header)], long)


def _is_download(path: Path) -> bool:
    """True for a zip file with notebooks or archives in it. A workbook is a zip file, too."""
    try:
        with zipfile.ZipFile(path) as archive:
            return any(name.lower().endswith((".ipynb", ".zip")) for name in archive.namelist())
    except OSError, ValueError, NotImplementedError, zipfile.BadZipFile:
        return False


def _is_shifted(cells: list[str], column: int) -> bool:
    """True for `Berg, Anna,aberg`: a first name after a comma and a blank, before the id."""
    words = [one for one in cells[1 : column + 1] if re.fullmatch(r"( [^\W\d]+)+", one)]
    return any(map(str.istitle, words)) and not cells[column + 1].startswith(" ")


def _readings(data: bytes) -> list[tuple[str, Rows]]:
    """The rows for each separator, or for each sheet of a workbook. Raises ValueError."""
    if len(data) > LARGEST:
        raise TooLarge(f"it is larger than {LARGEST // 1_000_000} MB")
    if data.startswith(b"\xd0\xcf\x11\xe0"):
        raise ValueError("it is a workbook of Excel 2003, or it has a password")
    if data.startswith(b"PK\x03\x04"):
        return [(",", rows) for rows in _workbook(data)]
    text = data.decode(decoding.encoding(data), "replace").rstrip("\x1a\0")
    return [(separator, _separated(text, separator)) for separator in ",;\t|"]


def _separated(text: str, separator: str) -> Rows:
    """The rows of a text. A blank after a separator stays, unless it hides an opening quote."""
    typed = re.search(rf'[{separator}] +"(?!"|[{separator}\r\n]|$)', text) is not None
    file = io.StringIO(text, newline="")
    return _limited(csv.reader(file, delimiter=separator, skipinitialspace=typed))


def _workbook(data: bytes) -> list[Rows]:
    try:
        book = openpyxl.load_workbook(io.BytesIO(data), read_only=True, data_only=True)
        return [_limited(sheet.iter_rows(max_col=1000, values_only=True)) for sheet in book]
    except TooLarge:
        raise
    except Exception as error:  # openpyxl raises many kinds
        raise ValueError(f"it is no Excel workbook, or a damaged one ({error})") from None


def _limited(rows: Iterable[Iterable[object]]) -> Rows:
    """Rows of texts, without empty cells at their ends. Raises ValueError for too many."""
    found = [_trimmed(map(_written, row)) for row in islice(rows, LONGEST + 1)]
    if len(found) > LONGEST:
        raise TooLarge(f"it has more than {LONGEST} lines")
    return found


def _trimmed(row: Iterable[str]) -> list[str]:
    cells = list(row)
    while cells and not cells[-1]:
        cells.pop()
    return cells


def _written(value: object) -> str:
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    return "" if value is None else str(value)


def _cell(text: str) -> str:
    """What a cell means. `="007"` and `'007` are how people keep Excel from dropping zeros."""
    text = re.sub(r"\r\n?", "\n", text).replace("\xa0", " ").strip(" \t\n\0\ufeff\u200b")
    return re.sub(r"""^(?:="(.*)"|'(\d+))$""", lambda found: found[1] or found[2] or "", text)
