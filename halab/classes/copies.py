"""Put a student's answers into the released chapter, so that the notebook can be graded.

The *release* is the chapter as it is in the student edition. Students edit notebooks in other
programs, which lose the ids of cells, rename files and keep old outputs. So halab takes only the
code from the student, and the text from the release. It leaves out locked cells: they only check,
and the checks run afterwards, where no notebook can change them.

A notebook from another version of the course does not fit the release. Its own code runs instead.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass
from difflib import SequenceMatcher
from functools import cache

import nbformat
from nbformat import NotebookNode
from nbformat.v4 import new_code_cell

from halab.classes import _text
from halab.core.errors import StudentError
from halab.course import _split_answers, chapters, student_edition
from halab.course._merge import Stamp, _as_stamped
from halab.course.variant import Variant

#: A notebook belongs to a chapter when at least this share of the chapter's cells is in it.
SHARE = 0.2
#: A cell that only checks, and its chapter.
CHECK = re.compile(r'halab\.(?:check|points)\("([\w-]+)"(?:, only="[\w-]+")?\)')
UNREADABLE = "Jupyter cannot open the file as a notebook"
#: The tags of the cells that papermill adds, and its parameters in a file that has lost its tags.
_PAPERMILL = ("injected-parameters", "papermill-error-cell-tag")
_PARAMETERS = re.compile(
    r'# Parameters(\n(engine = ".*"|nodes = \d+))+\s*'
    r'|# Parameters(?=(\n.*)*\nlab_name = ")(\n\w+ = .*)+\s*'
)


@dataclass(frozen=True)
class Copy:
    """A chapter with a student's code. `notes` name the missing exercises."""

    chapter: str
    variant: Variant
    notebook: NotebookNode
    notes: tuple[str, ...]

    @property
    def _code(self) -> list[str]:
        """What the grader runs."""
        cells = [cell for cell in self.notebook.cells if cell.cell_type == "code"]
        return [cell.source.strip() for cell in cells if cell.source.strip()]


def copy_of(data: bytes) -> Copy:
    """Find out which chapter this notebook is, and return that chapter with the student's code.

    Every cell will run, even after one that fails (nbclient, "raises-exception").

    Raises StudentError when `data` is not a notebook, or not a chapter of this course.
    """
    handed_in = _read(data)
    variant = Variant.in_notebook(handed_in)
    chapter = _chapter(handed_in, variant.node_name)
    release = _release(chapter, variant.node_name)
    if _is_other_version(handed_in, release):
        return Copy(chapter, variant, _own_code(handed_in, release), ())
    cells = _of_one_edition(handed_in, release)
    own, added = _matched(handed_in.cells, cells)
    made = deepcopy(release)
    made.cells = []
    for original in cells:
        cell = deepcopy(original)
        if cell.cell_type == "code":
            cell.source = own.get(cell.id, cell.source)
        if not _locked(cell):
            made.cells.append(cell)
        for number, source in enumerate(added[cell.id], 1):
            made.cells.append(new_code_cell(source, id=f"{cell.id}-added-{number}"))
    _split_answers.keep(handed_in, made)
    return Copy(chapter, variant, _going_on(made), tuple(_notes(release.cells, own)))


def _of_one_edition(handed_in: NotebookNode, release: NotebookNode) -> list[NotebookNode]:
    """The release's cells without the given ones that we added after the student got the chapter.

    Given cells of two editions may not work together. So if a deleted cell comes back with a newer
    text, all new cells stay, and the hand-in's unedited ones get their newer text, too.
    """
    stamp = Stamp.on(handed_in) if isinstance(handed_in.metadata.get("halab"), dict) else None
    if not stamp:
        return release.cells
    given = {c.id: c for c in release.cells if c.cell_type == "code" and not _is_exercise(c)}
    absent = given.keys() - {cell.id for cell in handed_in.cells}
    if all(_as_stamped(given[name], stamp) for name in absent & stamp.cells.keys()):
        return [cell for cell in release.cells if cell.id not in absent - stamp.cells.keys()]
    for cell in handed_in.cells:
        if cell.id in given and _as_stamped(cell, stamp):
            cell.source = given[cell.id].source
    return release.cells


def _going_on(notebook: NotebookNode) -> NotebookNode:
    """Let every cell of a notebook run, even after one that fails."""
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.metadata["tags"] = [*cell.metadata.get("tags", []), "raises-exception"]
    return notebook


def _is_other_version(notebook: NotebookNode, release: NotebookNode) -> bool:
    """True if the notebook has a whole chapter's code, and most of ours is not in it."""
    ours, theirs = _given_code(release), _given_code(notebook)
    return 2 * len(ours & theirs) < len(ours) < 3 * len(theirs - ours)


def _given_code(notebook: NotebookNode) -> set[str]:
    """The texts of the code cells that are neither exercises nor checks."""
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    return {cell.source.strip() for cell in code if not (_is_exercise(cell) or _checks(cell))}


def _checks(cell: NotebookNode) -> bool:
    return CHECK.fullmatch(cell.source.strip()) is not None


def _own_code(notebook: NotebookNode, release: NotebookNode) -> NotebookNode:
    """A notebook with the code of this one, without the cells that check."""
    made = deepcopy(release)
    made.cells = [cell for cell in made.cells if "parameters" in cell.metadata.get("tags", [])]
    for number, cell in enumerate(notebook.cells):
        if cell.cell_type == "code" and not _checks(cell):
            made.cells.append(new_code_cell(cell.source, id=f"own-{number}"))
    return _going_on(made)


def _read(data: bytes) -> NotebookNode:
    """Parse a notebook, without papermill's cells: their parameters name the student's own lab."""
    notebook = _parsed(data)
    notebook.cells = [cell for cell in notebook.cells if not _is_injected(cell)]
    return notebook


def _is_injected(cell: NotebookNode) -> bool:
    tags = cell["metadata"].get("tags")
    tagged = isinstance(tags, list) and any(tag in _PAPERMILL for tag in tags)
    return tagged or _PARAMETERS.fullmatch(cell["source"]) is not None


def _parsed(data: bytes) -> NotebookNode:
    """Parse a notebook of any version of the format, as the newest one."""
    try:
        # Without validation: it takes ten times as long, and nbformat only logs what it finds.
        notebook = nbformat.convert(nbformat.reader.reads(data.decode(_text.encoding(data))), 4)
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
        raise StudentError(f"{UNREADABLE} ({why})") from None
    return notebook


def _refuse_malformed(cell: NotebookNode) -> None:
    """Raise TypeError if a cell lacks a field that we read. nbformat only logs this."""
    for field, kind in (("cell_type", str), ("id", str), ("metadata", dict)):
        if not isinstance(cell.get(field), kind):
            raise TypeError(field)


def _chapter(notebook: NotebookNode, node_name: str) -> str:
    """Return the chapter with the most cells in common. Raises StudentError when there is none."""
    usual = Variant().node_name
    texts = {cell.source.strip().replace(node_name, usual) for cell in notebook.cells}
    names = {_name(cell) for cell in notebook.cells if _name(cell)}
    shares = {}
    for chapter in chapters.names():
        cells = _marks(chapter)
        shares[chapter] = sum(text in texts or name in names for text, name in cells) / len(cells)
    best = max(shares, key=shares.__getitem__)
    if shares[best] >= SHARE:
        return best
    for cell in reversed(notebook.cells):  # another version ends with the same checks
        found = CHECK.fullmatch(cell.source.strip())
        if found and found[1] in shares:
            return found[1]
    raise StudentError("the notebook is not a chapter of this course")


@cache
def _marks(chapter: str) -> list[tuple[str, str]]:
    """The text and the name of each cell of a chapter."""
    cells = _release(chapter, Variant().node_name).cells
    return [(cell.source.strip(), _name(cell)) for cell in cells]


@cache
def _release(chapter: str, node_name: str) -> NotebookNode:
    """The student's edition of a chapter, as it was given out."""
    return student_edition.student_chapter(student_edition.read(chapter, node_name), chapter)


def _matched(
    handed_in: list[NotebookNode], release: list[NotebookNode]
) -> tuple[dict[str, str], dict[str, list[str]]]:
    """Return the student's text of each cell of the release, and the cells that were added.

    Both have the ids of the release's cells as keys. An added cell belongs to the cell before it.
    A cell's name, id or text identifies it. If none of them is known, the cell takes the place of
    the release's next cell, provided that the student's notebook lacks that one.
    """
    texts = Counter(cell.source.strip() for cell in release)
    known: dict[str, int] = {}
    for number, cell in enumerate(release):
        known |= {key: number for key in _keys(cell) if texts[key] < 2}  # others tell nothing
    places = [_first(known, cell) for cell in handed_in]
    for number, (cell, place) in enumerate(zip(handed_in, places, strict=True)):
        copied = place is not None and _locked(release[place]) and places.count(place) > 1
        if copied and cell.cell_type == "code" and not _checks(cell):
            places[number] = None  # a duplicate of a check, with other code in it
    in_order = _in_order(places, len(release))
    stayed = {places[k] for k in in_order if not _is_exercise(release[places[k] or 0])}
    missing = set(range(len(release))) - set(places)
    own: dict[str, str] = {}
    added: dict[str, list[str]] = defaultdict(list)
    last = 0
    for number, (cell, place) in enumerate(zip(handed_in, places, strict=True)):
        free = place is None and last + 1 in missing and _replaces(cell, release[last + 1])
        below = [one.source for one in handed_in[number + 1 : number + 2]]
        if free and (below != [release[last + 1].source] or below == [cell.source]):
            place = last = last + 1
            missing.remove(place)
        is_copy = place in stayed and number not in in_order  # it runs where the student put it
        if place is not None and release[place].id not in own and not is_copy:
            own[release[place].id] = cell.source
        elif cell.cell_type == "code" and (place is None or not _locked(release[place])):
            added[release[last].id].append(cell.source)
        if place is not None and number in in_order:
            last = place
    return own, added


def _in_order(places: list[int | None], count: int) -> set[int]:
    """The numbers of the cells that kept their order. The others were moved or copied."""
    blocks = SequenceMatcher(None, places, range(count), autojunk=False).get_matching_blocks()
    return {number for block in blocks for number in range(block.a, block.a + block.size)}


def _replaces(cell: NotebookNode, original: NotebookNode) -> bool:
    """True when an unknown cell can be the student's version of this cell of the release."""
    same_kind = cell.cell_type == original.cell_type or _is_exercise(original)
    return same_kind and not _locked(original)


def _keys(cell: NotebookNode) -> list[str]:
    """What identifies a cell, the most reliable key first."""
    return [key for key in (_name(cell), cell.id, cell.source.strip()) if key]


def _first(known: dict[str, int], cell: NotebookNode) -> int | None:
    """Look up a cell by its keys, in order. Returns None if none is known."""
    return next((known[key] for key in _keys(cell) if key in known), None)


def _notes(release: list[NotebookNode], own: dict[str, str]) -> Iterator[str]:
    """Say which exercises are missing."""
    for cell in release:
        if _is_exercise(cell) and cell.id not in own:
            yield f"the cell of the exercise {_name(cell)} is missing"


def _name(cell: NotebookNode) -> str:
    """The name that nbgrader gave a cell; empty without one."""
    return str(_nbgrader(cell).get("grade_id", ""))


def _is_exercise(cell: NotebookNode) -> bool:
    return bool(_nbgrader(cell).get("solution"))


def _locked(cell: NotebookNode) -> bool:
    return bool(_nbgrader(cell).get("locked"))


def _nbgrader(cell: NotebookNode) -> dict:
    """nbgrader's metadata of a cell; students can write anything there."""
    found = cell.metadata.get("nbgrader")
    return found if isinstance(found, dict) else {}
