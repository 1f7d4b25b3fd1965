"""Find the cells of the *release*, the student edition of a chapter, in a student's notebook."""

import re
from collections import Counter, defaultdict
from difflib import SequenceMatcher
from functools import cache

from nbformat import NotebookNode

from halab.course.variant import Variant
from halabctl.editions import student_edition

#: A notebook belongs to a chapter when at least this share of the chapter's cells is in it.
MIN_SHARE = 0.2
#: The id of a cell that a student has added: the id of the cell above it, this, and a number.
ADDED_INFIX = "-added-"
#: A cell that only checks, and its chapter.
CHECK_CELL = re.compile(r'halab\.(?:check|points)\("([\w-]+)"(?:, only="[\w-]+")?\)')


def measure_shares(notebook: NotebookNode, node_name: str, chapters: list[str]) -> dict[str, float]:
    """Return each of these chapters -> the share of its cells that the notebook has (0 to 1)."""
    usual_name = Variant().node_name
    texts = {cell.source.strip().replace(node_name, usual_name) for cell in notebook.cells}
    grade_ids = {get_grade_id(cell) for cell in notebook.cells if get_grade_id(cell)}
    shares = {}
    for chapter in chapters:
        cells = list_texts_and_grade_ids(chapter)
        shares[chapter] = sum(text in texts or name in grade_ids for text, name in cells) / len(
            cells
        )
    return shares


def is_check_cell(cell: NotebookNode) -> bool:
    return CHECK_CELL.fullmatch(cell.source.strip()) is not None


@cache
def list_texts_and_grade_ids(chapter: str) -> list[tuple[str, str]]:
    """Return (text, nbgrader's name) for each cell of a chapter's student edition."""
    cells = make_released_copy(chapter, Variant().node_name).cells
    return [(cell.source.strip(), get_grade_id(cell)) for cell in cells]


@cache
def make_released_copy(chapter: str, node_name: str) -> NotebookNode:
    """Return the student's edition of a chapter, as it was given out."""
    return student_edition.make_student_chapter(student_edition.read(chapter, node_name), chapter)


def match_cells(
    handed_in: list[NotebookNode], release: list[NotebookNode]
) -> tuple[dict[str, str], dict[str, list[str]]]:
    """Return the student's text of each cell of the release, and the cells that were added.

    Both have the ids of the release's cells as keys. An added cell belongs to the cell before it.
    A cell's name, id or text identifies it. If none of them is known, the cell takes the place of
    the release's next cell, provided that the student's notebook lacks that one.
    """
    # A *place* is an index in the release, and an *index* one in the student's notebook.
    places = _find_places(handed_in, release)
    indexes_in_order = _find_cells_in_order(places, len(release))
    # The given cells that are still where they were. A second cell like one of them is a copy.
    unmoved = {
        places[index] for index in indexes_in_order if not is_exercise(release[places[index] or 0])
    }
    missing_places = set(range(len(release))) - set(places)
    texts: dict[str, str] = {}
    added: dict[str, list[str]] = defaultdict(list)
    last_place = 0
    for index, (cell, place) in enumerate(zip(handed_in, places, strict=True)):
        if place is None and is_locked(cell) and is_check_cell(cell):
            continue  # a check that only an earlier release had
        if place is None and last_place + 1 in missing_places:
            original = release[last_place + 1]
            next_source = handed_in[index + 1].source if index + 1 < len(handed_in) else None
            # If the cell below has the original's text, this one was inserted above it.
            is_inserted = next_source == original.source and next_source != cell.source
            if _can_replace(cell, original) and not is_inserted:
                place = last_place = last_place + 1
                missing_places.remove(place)
        is_copy = (
            place in unmoved and index not in indexes_in_order
        )  # it runs where the student put it
        if place is not None and release[place].id not in texts and not is_copy:
            texts[release[place].id] = cell.source
        elif cell.cell_type == "code" and (place is None or not is_locked(release[place])):
            added[release[last_place].id].append(cell.source)
        if place is not None and index in indexes_in_order:
            last_place = place
    return texts, added


def _find_places(handed_in: list[NotebookNode], release: list[NotebookNode]) -> list[int | None]:
    """Return, for each of the student's cells, its index in the release; None if it is unknown."""
    text_counts = Counter(cell.source.strip() for cell in release)
    index_by_key: dict[str, int] = {}
    for index, cell in enumerate(release):
        for key in list_keys(cell):
            if text_counts[key] < 2:  # a text that several cells have identifies none
                index_by_key[key] = index
    places = [look_up(index_by_key, cell) for cell in handed_in]
    place_counts = Counter(places)
    for index, (cell, place) in enumerate(zip(handed_in, places, strict=True)):
        is_duplicate = place is not None and is_locked(release[place]) and place_counts[place] > 1
        if is_duplicate and cell.cell_type == "code" and not is_check_cell(cell):
            places[index] = None  # a duplicate of a check, with other code in it
    return places


def _find_cells_in_order(places: list[int | None], count: int) -> set[int]:
    """Return the indexes of the cells that kept their order. The others were moved or copied."""
    blocks = SequenceMatcher(None, places, range(count), autojunk=False).get_matching_blocks()
    return {index for block in blocks for index in range(block.a, block.a + block.size)}


def _can_replace(cell: NotebookNode, original: NotebookNode) -> bool:
    """Tell whether an unknown cell can be the student's version of this cell of the release."""
    same_kind = cell.cell_type == original.cell_type or is_exercise(original)
    return same_kind and not is_locked(original)


def list_keys(cell: NotebookNode) -> list[str]:
    """Return what identifies a cell, the most reliable key first."""
    return [key for key in (get_grade_id(cell), cell.id, cell.source.strip()) if key]


def look_up(index_by_key: dict[str, int], cell: NotebookNode) -> int | None:
    """Look up a cell by its keys, in order. Returns None if none is known."""
    return next((index_by_key[key] for key in list_keys(cell) if key in index_by_key), None)


def get_grade_id(cell: NotebookNode) -> str:
    """Return the name that nbgrader gave a cell; empty without one."""
    return str(_get_nbgrader_metadata(cell).get("grade_id", ""))


def is_exercise(cell: NotebookNode) -> bool:
    return bool(_get_nbgrader_metadata(cell).get("solution"))


def is_locked(cell: NotebookNode) -> bool:
    return bool(_get_nbgrader_metadata(cell).get("locked"))


def _get_nbgrader_metadata(cell: NotebookNode) -> dict:
    """Return nbgrader's metadata of a cell; empty if a student has put something else there."""
    metadata = cell.metadata.get("nbgrader")
    return metadata if isinstance(metadata, dict) else {}
