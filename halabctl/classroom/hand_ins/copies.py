"""Put a student's answers into the released chapter, so that the notebook can be graded.

The *release* is the chapter as it is in the student edition. Students edit notebooks in other
programs, which lose the ids of cells, rename files and keep old outputs. So halab takes only the
code from the student, and the text from the release. It leaves out locked cells: they only check,
and the checks run afterwards, where no notebook can change them.

A copy of an older edition first goes through the merge of `halab lab`, so none of our old given
cells runs. A teacher's chapter is not merged: a copy keeps the code that it was made with.
"""

import re
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import cache
from itertools import islice

import nbformat
from nbformat import NotebookNode
from nbformat.v4 import new_code_cell

from halab.core.errors import StudentError
from halab.core.paths import NOTEBOOKS
from halab.core.unicode_files import decode_unicode
from halab.course import chapters
from halab.course.variant import Variant
from halabctl.editions import student_edition
from halabctl.editions.cell_matching import (
    ADDED_INFIX,
    CHECK_CELL,
    MIN_SHARE,
    get_grade_id,
    is_exercise,
    is_locked,
    list_keys,
    look_up,
    make_released_copy,
    match_cells,
    measure_shares,
)
from halabctl.editions.merging import Stamp, is_unchanged, merge
from halabctl.migrations import notebooks

UNREADABLE = "Jupyter cannot open the file as a notebook"
#: The most lines that a notebook may have.
#: A line or a value of JSON costs about 100 bytes of memory, however short it is in the file.
_MOST_LINES = 2_000_000
TOO_LONG = f"the notebook has more than {_MOST_LINES:,} lines; clear its outputs and pasted logs"
#: JSON up to the next comma or opening bracket outside a string, or to the end.
_VALUE = re.compile(rb'(?s)(?:[^",\[{]++|"(?:[^"\\]++|\\.)*+"?)*+.?')
#: The tags of the cells that papermill adds, and its parameters in a file that has lost its tags.
_PAPERMILL = ("injected-parameters", "papermill-error-cell-tag")
_PARAMETERS = re.compile(
    r'# Parameters(\n(engine = ".*"|nodes = \d+))+\s*'
    r'|# Parameters(?=(\n.*)*\nlab_name = ")(\n\w+ = .*+)+\s*'
)


class UnreadableNotebook(StudentError):
    """A file is damaged or too long, so halab cannot read it as a notebook."""


@dataclass(frozen=True)
class Copy:
    """A chapter with a student's code.

    `notes` name the missing exercises. `withheld` says why it must get no grade, if so.
    """

    chapter: str
    variant: Variant
    notebook: NotebookNode
    notes: tuple[str, ...] = ()
    withheld: str = ""

    @property
    def code_texts(self) -> list[str]:
        """What the grader runs."""
        cells = [cell for cell in self.notebook.cells if cell.cell_type == "code"]
        return [cell.source.strip() for cell in cells if cell.source.strip()]


def make_copy(data: bytes) -> Copy:
    """Find out which chapter a notebook is, and return that chapter with the student's code.

    Every cell will run, even after one that fails (nbclient, "raises-exception").

    Raises StudentError when `data` is not a notebook, or not a chapter of this course.
    """
    handed_in = read_copy(data)
    variant = Variant.from_notebook(handed_in)
    return _fit_into_release(handed_in, identify_chapter(handed_in, variant.node_name), variant)


def make_copy_from_results(text: str, chapter: str, variant: Variant) -> Copy:
    """Return a chapter with the student's code, from a notebook in stored results.

    Such a notebook may no longer say which chapter and edition it is, so the caller does.
    """
    graded = read_copy(text.encode())
    graded.metadata["halab"] = graded.metadata.get("halab", {}) | variant.model_dump()
    return _fit_into_release(graded, chapter, variant)


def _fit_into_release(handed_in: NotebookNode, chapter: str, variant: Variant) -> Copy:
    """Put the code of a handed-in notebook into the release of its chapter."""
    release = make_released_copy(chapter, variant.node_name)
    copy = upgrade_old_edition(handed_in, chapter, variant)
    result = deepcopy(release)
    if not _is_ours(chapter) and _has_other_code(handed_in, release.cells):
        _rearrange(result.cells, like=handed_in.cells)
    student_code, added = match_cells(copy.notebook.cells, result.cells)
    newer_ids = (
        set() if _is_ours(chapter) else _find_newer_cells(handed_in, release.cells, student_code)
    )
    result.cells = [
        cell
        for cell in _insert_student_code(result.cells, student_code, added)
        if cell.id not in newer_ids
    ]
    notes = (*copy.notes, *_describe_missing_exercises(result.cells, student_code))
    notebooks.keep_split_answers(copy.notebook, result)
    return replace(copy, notebook=_allow_errors(result), notes=notes)


def upgrade_old_edition(handed_in: NotebookNode, chapter: str, variant: Variant) -> Copy:
    """Merge a copy of an older edition of our chapter. Any other notebook stays as it is."""
    unchanged = Copy(chapter, variant, handed_in)
    if not _is_ours(chapter):
        return unchanged
    release, stamp = make_released_copy(chapter, variant.node_name), Stamp.read_from(handed_in)
    metadata = handed_in.metadata.get("halab")
    version = metadata.get("version") if isinstance(metadata, dict) else None
    may_be_current_edition = version in (None, student_edition.SERIES)
    if may_be_current_edition and stamp and stamp == Stamp.compute(release):
        return unchanged
    edition_code = notebooks.find_closest_edition(handed_in, release, chapter)
    todays_code = _digest_todays_code(chapter, variant.node_name)
    if may_be_current_edition and not stamp and edition_code == todays_code:
        return unchanged
    old = _sanitize(handed_in, stamp)
    unclear_ids = notebooks.restore_ids(old, edition_code)
    merged = merge(old, release, _read_solutions(chapter, variant.node_name), chapter)
    if any(edition_code[name] != todays_code.get(name) for name in unclear_ids):
        merged.problems.append("its cells have lost their ids")
    if merged.problems:
        problems = "; ".join(merged.problems)
        why = f"this copy of an older edition cannot be graded, because {problems}"
        grader = notebooks.name_release_that_grades(version)
        return replace(unchanged, withheld=f"{why}; halab {grader} can grade it")
    removed_note = f"the removed cells {', '.join(merged.left)} did not run; they give no points"
    return Copy(chapter, variant, merged.notebook, (removed_note,) if merged.left else ())


def _is_ours(chapter: str) -> bool:
    """Tell whether a chapter comes with halab, and not from a teacher."""
    return chapters.all_manifests()[chapter].folder == NOTEBOOKS


@cache
def _digest_todays_code(chapter: str, node_name: str) -> dict[str, str]:
    return notebooks.digest_code_cells(make_released_copy(chapter, node_name))


@cache
def _read_solutions(chapter: str, node_name: str) -> dict[str, str]:
    return student_edition.find_solutions(student_edition.read(chapter, node_name))


def _sanitize(notebook: NotebookNode, stamp: Stamp | None) -> NotebookNode:
    """Return a notebook with only the fields that the merge reads, in the types that it expects.

    A student's metadata can be anything.
    """
    cells = []
    for cell in notebook.cells:
        about = cell.metadata.get("halab")
        about = about.items() if isinstance(about, dict) else ()
        marks = {
            "solution": is_exercise(cell),
            "locked": is_locked(cell),
            "grade_id": get_grade_id(cell),
        }
        metadata = {"nbgrader": marks, "halab": {key: value and str(value) for key, value in about}}
        kind = "code" if is_exercise(cell) else cell.cell_type
        fields = {"id": cell.id, "cell_type": kind, "source": cell.source, "metadata": metadata}
        cells.append(fields | {"outputs": str(cell.get("outputs"))})
    about = Variant.from_notebook(notebook).model_dump() | {"stamp": stamp and stamp.model_dump()}
    return nbformat.from_dict({"cells": cells, "metadata": {"halab": about}})


def _has_other_code(notebook: NotebookNode, release: list[NotebookNode]) -> bool:
    """Tell whether a teacher has changed the chapter's code since this copy was made."""
    code = [cell for cell in release if cell.cell_type == "code" and not is_locked(cell)]
    if stamp := Stamp.read_from(notebook):
        removed = stamp.cells.keys() - {cell.id for cell in release}
        return bool(removed) or not all(is_unchanged(cell, stamp) for cell in code)
    texts = {cell.source.strip() for cell in notebook.cells}
    return any(cell.source.strip() not in texts for cell in code if not is_exercise(cell))


def _rearrange(cells: list[NotebookNode], like: list[NotebookNode]) -> None:
    """Sort a release's cells into the order of a student's copy. Cells that it lacks stay put."""
    order: dict = {}  # what identifies a cell -> its first position in the copy
    for position, cell in reversed(list(enumerate(like))):
        order |= dict.fromkeys(list_keys(cell), position)
    places = [place for place, cell in enumerate(cells) if look_up(order, cell) is not None]
    ordered = sorted((cells[place] for place in places), key=lambda cell: look_up(order, cell) or 0)
    for place, cell in zip(places, ordered, strict=True):
        cells[place] = cell


def _find_newer_cells(
    notebook: NotebookNode, release: list[NotebookNode], student_code: dict[str, str]
) -> set[str]:
    """Return the ids of the cells that a teacher has added or changed, and that a copy lacks.

    They must not run, whereas a cell that the student has deleted does run. The copy's stamp, which
    records the cells that it was made with, tells the two apart. Without a stamp, all absent cells
    count as newer if any given cell differs from the release.

    `student_code` has the id of each cell that the copy has -> its text.
    """
    code = [cell for cell in release if cell.cell_type == "code" and not is_locked(cell)]
    absent = [cell for cell in code if cell.id not in student_code]
    if stamp := Stamp.read_from(notebook):
        return {cell.id for cell in absent if not is_unchanged(cell, stamp)}
    given = [cell for cell in code if cell.id in student_code and not is_exercise(cell)]
    is_older_copy = any(student_code[cell.id].strip() != cell.source.strip() for cell in given)
    return {cell.id for cell in absent if is_older_copy}


def _insert_student_code(
    release: list[NotebookNode], student_code: dict[str, str], added: dict[str, list[str]]
) -> list[NotebookNode]:
    """Return the release's cells with the student's code, and without the locked ones.

    `student_code` has a cell's id -> the student's text, and `added` a cell's id -> the texts of
    the cells that the student added below it.
    """
    cells = []
    for cell in release:
        if cell.cell_type == "code":
            cell.source = student_code.get(cell.id, cell.source)
        if not is_locked(cell):
            cells.append(cell)
        for number, source in enumerate(added[cell.id], 1):
            cells.append(new_code_cell(source, id=f"{cell.id}{ADDED_INFIX}{number}"))
    return cells


def _allow_errors(notebook: NotebookNode) -> NotebookNode:
    """Let every cell of a notebook run, even after one that fails."""
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.metadata["tags"] = [*cell.metadata.get("tags", []), "raises-exception"]
    return notebook


def read_copy(data: bytes) -> NotebookNode:
    """Parse a notebook, without papermill's cells: their parameters name the student's own lab."""
    notebook = parse_notebook(data)
    notebook.cells = [cell for cell in notebook.cells if not _is_injected(cell)]
    return notebook


def _is_injected(cell: NotebookNode) -> bool:
    """Tell whether papermill has added this cell."""
    tags = cell["metadata"].get("tags")
    tagged = isinstance(tags, list) and any(tag in _PAPERMILL for tag in tags)
    return tagged or _PARAMETERS.fullmatch(cell["source"]) is not None


def parse_notebook(data: bytes) -> NotebookNode:
    """Parse a notebook of any version of the format, as the newest one."""
    if _has_too_many_values(data):
        raise UnreadableNotebook(TOO_LONG)
    try:
        # Without validation: it takes ten times as long, and nbformat only logs what it finds.
        notebook = nbformat.convert(nbformat.reader.reads(_decode(data)), 4)
        for number, cell in enumerate(notebook.cells):
            cell.setdefault("id", f"without-id-{number}")
            text = cell.source.replace("\r\n", "\n").replace("\r", "\n")
            cell.source = text.encode(errors="replace").decode()  # half of a character
            _refuse_malformed(cell)
        if not isinstance(notebook.metadata, dict):
            raise TypeError("metadata")
    except Exception as error:  # nbformat raises many kinds
        why = type(error).__name__
        if conflict := re.search(rb"(?m)^<{7} ", data):
            line = data.count(b"\n", 0, conflict.start()) + 1
            why = f"line {line} begins a Git merge conflict; keep one side, and remove the marks"
        raise UnreadableNotebook(f"{UNREADABLE} ({why})") from None
    if sum(cell.source.count("\n") for cell in notebook.cells) > _MOST_LINES:
        raise UnreadableNotebook(TOO_LONG)  # some editors write a cell as one string
    return notebook


def _decode(data: bytes) -> str:
    """Decode a notebook. An editor that has saved it in a code page must not cost the grade."""
    try:
        return decode_unicode(data)
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace")


def _has_too_many_values(data: bytes) -> bool:
    """Tell whether a JSON text has too many values to parse. Jupyter writes one for each line."""
    if sum(map(data.count, b",[{")) <= _MOST_LINES:
        return False
    return any(islice(_VALUE.finditer(data), _MOST_LINES, None))


def _refuse_malformed(cell: NotebookNode) -> None:
    """Raise TypeError if a cell lacks a field that we read. nbformat only logs this."""
    for field, kind in (("cell_type", str), ("id", str), ("metadata", dict)):
        if not isinstance(cell.get(field), kind):
            raise TypeError(field)


def identify_chapter(notebook: NotebookNode, node_name: str) -> str:
    """Return the chapter with the most cells in common. Raises StudentError when there is none."""
    shares = measure_shares(notebook, node_name, chapters.names())
    best = max(shares, key=shares.__getitem__)
    if shares[best] >= MIN_SHARE:
        return best
    for cell in reversed(notebook.cells):  # another version ends with the same checks
        match = CHECK_CELL.fullmatch(cell.source.strip())
        if match and match[1] in shares:
            return match[1]
    raise StudentError("the notebook is not a chapter of this course")


def _describe_missing_exercises(
    release: list[NotebookNode], student_code: dict[str, str]
) -> Iterator[str]:
    """Yield a sentence for each exercise whose cell the student's copy lacks."""
    for cell in release:
        is_practice = cell.metadata.get("halab", {}).get("kind") == "practice"
        if is_exercise(cell) and cell.id not in student_code and not is_practice:
            yield f"the cell of the exercise {get_grade_id(cell)} is missing"
