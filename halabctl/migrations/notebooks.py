"""What the merge (`halabctl.editions.merging`) must know about the notebooks of earlier releases.

`released-cells.json` has chapter -> release -> id -> digest of each code cell, in order. It stands
in for the stamp, which nbgrader's copies and those of halab 0.1 and 0.2 lack, and which some
editors remove. The exercises of 0.1 and 0.2 have no digest.
"""

import json
import re
import tomllib
from collections import Counter
from difflib import SequenceMatcher
from functools import cache
from pathlib import Path

from nbformat import NotebookNode
from nbformat.v4 import new_code_cell

from halab.course.chapters import MISSING
from halab.course.notebook_file import text_digest
from halab.course.variant import Variant, restore_default_names

#: The ids of our cells. Editors give a new cell hexadecimal digits, and the grader `-added-`.
OURS = re.compile(r"(?!.*-added-)([0-9]{2}-|check-|pcs-)")
#: The last release that can grade copies of every earlier edition.
GRADER_OF_EARLY_EDITIONS = "0.7"
#: The first line of an exercise's shell cell. The group is the exercise.
TRY = re.compile(r"\A\s*%%(?:nodes?|host|console) .*--exercise[ =]([\w-]+)")
#: What such a cell prints when it undoes the last try.
TAKEN_BACK = re.compile("Put back as before your last try|Stopped corosync on|from your last try")
#: A given cell -> the names for the first nodes that it defined up to 0.7, and their definition.
NODES = {
    "04-03": ({"home", "survivor"}, "home, survivor = lab.nodes[0], lab.nodes[1]"),
    "06-03": ({"first", "old"}, "first = old = lab.nodes[0]"),
}


@cache
def _read_released_cells() -> dict[str, dict[str, dict[str, str]]]:
    """Return chapter -> release -> a cell's id -> the digest of its code."""
    return json.loads(Path(__file__).with_name("released-cells.json").read_bytes())


@cache
def collect_released_digests(chapter: str) -> set[str]:
    """Return the digests of the code cells that any release had in a chapter."""
    return {
        digest
        for cells in _read_released_cells().get(chapter, {}).values()
        for digest in cells.values()
    }


@cache
def list_gone_names(chapter: str) -> set[str]:
    """Return the names that an older copy of our chapter could use, and that no longer work."""
    names = tomllib.loads(Path(__file__).with_name("gone-names.toml").read_text())
    return {*names["all"], *names.get(chapter, ())} if chapter in _read_released_cells() else set()


def name_release_that_grades(edition: object) -> str:
    """Return the release to use for a copy of this edition, such as "0.8", that we cannot grade."""
    releases = list(_read_released_cells()["01-environment"])  # this chapter was in each release
    later_releases = releases[releases.index(GRADER_OF_EARLY_EDITIONS) :]
    return f"{edition if edition in later_releases else GRADER_OF_EARLY_EDITIONS}.0"


def digest_code_cells(notebook: NotebookNode) -> dict[str, str]:
    """Return each code cell's id -> its digest, with the usual names for the nodes."""
    name = Variant.from_notebook(notebook).node_name
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    return {cell.id: text_digest(restore_default_names(cell.source, name)) for cell in code}


def find_closest_edition(copy: NotebookNode, fresh: NotebookNode, chapter: str) -> dict[str, str]:
    """Return a cell's id -> its digest, for the newest edition that is most like a copy.

    `fresh` is today's edition. The result is empty for a teacher's chapter.
    """
    if chapter not in _read_released_cells():
        return {}
    copy_digests = Counter(digest_code_cells(copy).values())
    editions = [digest_code_cells(fresh), *reversed(_read_released_cells()[chapter].values())]
    return max(editions, key=lambda cells: (copy_digests & Counter(cells.values())).total())


def reconstruct_stamp(copy: NotebookNode, fresh: NotebookNode, chapter: str) -> dict[str, str]:
    """Return a cell's id -> the digest of what halab wrote there, for a copy without a stamp.

    A cell whose digest we lack counts as untouched, unless it has an answer or a pasted picture.
    """
    given = find_closest_edition(copy, fresh, chapter)
    written, fresh_cells = dict(given), {cell.id: cell for cell in fresh.cells}
    node_name = Variant.from_notebook(copy).node_name
    for cell in [*fresh.cells, *copy.cells]:
        if given.get(cell.id) == text_digest(restore_default_names(cell.source, node_name)):
            written[cell.id] = text_digest(cell.source)
    for cell in copy.cells:
        if not given.get(cell.id) and (cell.id in fresh_cells or OURS.match(cell.id)):
            has_work = _has_work(cell, fresh_cells.get(cell.id) or NotebookNode(source=""))
            written[cell.id] = "" if has_work else text_digest(cell.source)
    return written


def _has_work(cell: NotebookNode, fresh_cell: NotebookNode) -> bool:
    """Tell whether a cell has a pasted picture, or is an exercise whose stub is gone or longer."""
    if cell.get("attachments", {}).keys() - fresh_cell.get("attachments", {}).keys():
        return True
    if not (MISSING in fresh_cell.source or cell.metadata.get("nbgrader", {}).get("solution")):
        return False
    has_more_lines = set(fresh_cell.source.splitlines()) < set(cell.source.splitlines())
    return MISSING not in cell.source or (has_more_lines and MISSING in fresh_cell.source)


def restore_ids(copy: NotebookNode, given: dict[str, str]) -> set[str]:
    """Give the code cells the ids of their edition, if an editor has replaced those.

    Returns the ids that may belong to any of several cells.
    """
    code = [cell for cell in copy.cells if cell.cell_type == "code"]
    if not given.keys().isdisjoint(cell.id for cell in code):
        return set()
    for number, cell in enumerate(code):
        cell.id = f"without-id-code-{number}"
    ids, unclear = list(given), set()
    matcher = SequenceMatcher(
        None, [*digest_code_cells(copy).values()], [*given.values()], autojunk=False
    )
    for kind, begin, end, given_begin, given_end in matcher.get_opcodes():
        if end - begin == given_end - given_begin:
            for cell, id in zip(code[begin:end], ids[given_begin:given_end], strict=True):
                if kind == "equal" or not id.startswith("check-"):  # a check's code never runs
                    cell.id = id
        elif kind == "replace":
            unclear.update(ids[given_begin:given_end])
    return unclear


def define_nodes(new: NotebookNode, lost: set[str]) -> set[str]:
    """Add a cell that defines those `lost` names that only stood for nodes. Returns the others."""
    for number, cell in enumerate(new.cells):
        names, definition = NODES.get(cell.id, (set(), ""))
        if lost & names:
            source = f"# halab has added this cell, because your cells use its names.\n{definition}"
            new.cells.insert(number + 1, new_code_cell(source, id=f"own-{text_digest(source)}"))
            return lost - names
    return lost


def keep_split_answers(old: NotebookNode, new: NotebookNode) -> None:
    """Add `--keep` to an exercise's further cells in `new`, if they built on each other in `old`.

    In older editions, a second cell of an exercise added to the first. Today it would undo it.
    """
    outputs = str([cell.get("outputs") for cell in old.cells])
    was_additive = _find_exercises_with(old, "exercise") and not _find_exercises_with(
        old, "changes"
    )
    if not was_additive or not _find_exercises_with(new, "changes") or TAKEN_BACK.search(outputs):
        return
    # In these exercises, each cell undid the one before it even in the old edition.
    always_undone = _find_exercises_with(old, "undo") - _find_exercises_with(new, "changes")
    begun: set[str] = set()
    for cell in new.cells:
        if cell.cell_type == "code" and (match := TRY.match(cell.source)):
            if match[1] in begun - always_undone:
                cell.source = f"{match[0]} --keep{cell.source[match.end() :]}"
            begun.add(match[1])


def _find_exercises_with(notebook: NotebookNode, key: str) -> set[str]:
    """Return the exercises whose metadata has this key."""
    metadata = [cell.metadata.get("halab") for cell in notebook.cells]
    return {
        str(entry.get("exercise")) for entry in metadata if isinstance(entry, dict) and key in entry
    }
