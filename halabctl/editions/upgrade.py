"""Bring a student's copy of a chapter up to date, with the student's work in it.

The content decides whether a copy is old (`halabctl.editions.merging`). halab keeps each copy that
it replaces, unless nobody has touched it. If some work has no place in the new chapter, the copy
stays, and the new chapter goes beside it.
"""

import json
import re
import warnings
from itertools import count
from pathlib import Path

import nbformat
from nbformat import NotebookNode

from halab.core.errors import UsageError
from halab.core.files import write_bytes
from halabctl.editions import picture_files
from halabctl.editions.merging import Merged, Stamp, merge
from halabctl.editions.student_edition import SERIES, find_solutions
from halabctl.file_trees import make_folder

#: The version of a copy that names none.
FIRST_VERSION = "0.1"
#: The form of a version. Old copies move into a folder of this name, so it must not be a path.
VERSION = re.compile(r"[0-9]{1,9}\.[0-9]{1,9}")


def upgrade(copy: Path, fresh: NotebookNode, complete: NotebookNode) -> str:
    """Replace an old copy by `fresh` with the student's work, and say in Markdown what happened.

    `complete` is the chapter with its solutions. The old copy moves into a folder that is named
    after its version. Raises UsageError if the copy is from a newer halab.
    """
    if reason := complete.metadata.get("unreadable"):
        return f"`{copy.name}` stays as it is, because {reason}."
    picture_files.put_beside(fresh, copy)
    old = read_copy(copy)
    if old is None:
        return f"halab cannot read `{copy.name}`. Rename it to get a new copy."
    version = old.metadata.get("halab", {}).get("version", FIRST_VERSION)
    if _parse_version(version) > _parse_version(SERIES):
        raise UsageError(
            f"{copy.name} is from halab {version}, but this is halab {SERIES}",
            fix="update halab: `make image` for the container, else `make setup`",
        )
    if Stamp.read_from(old) == Stamp.compute(fresh):
        return ""
    solutions = find_solutions(complete)
    # The stem of `CHAPTER-new` names no chapter, so it is not tested for names that are gone.
    merged = merge(old, fresh, solutions, copy.stem)
    merged.notebook.metadata["halab"] = (
        old.metadata.get("halab", {}) | merged.notebook.metadata.halab
    )
    try:
        if merged.problems:
            is_current = not Stamp.read_from(old) and _has_every_cell(old, fresh, solutions)
            return "" if is_current else _put_new_chapter_beside(copy, merged, fresh, complete)
        if _list_sources(merged.notebook) == _list_sources(old):
            write_copy(merged.notebook, copy)  # only the stamp is new
            return ""
        if _is_untouched(old):
            write_copy(merged.notebook, copy)
            return f"{_make_link(copy)} was updated."
        kept = _back_up(copy, version)
        write_copy(merged.notebook, copy)
    except OSError as error:
        return f"halab could not update `{copy.name}`: {error.strerror}."
    work = ", with your answers and your own cells in it" if merged.carried else ""
    note = (
        f"{_make_link(copy)} was updated{work}. Your old copy is `{kept.relative_to(copy.parent)}`."
    )
    if merged.left:
        note += f" Only that has your answers in the removed cells {', '.join(merged.left)}."
    return note


def _put_new_chapter_beside(
    copy: Path, merged: Merged, fresh: NotebookNode, complete: NotebookNode
) -> str:
    """Write the new chapter beside the copy, as `NAME-new`, and return the note about it.

    If that file exists, the student may have worked in it, so it is upgraded instead.
    """
    if copy.stem.endswith("-new"):
        return ""
    beside = copy.with_stem(f"{copy.stem}-new")
    if beside.exists():
        upgrade(beside, fresh, complete)
    else:
        write_copy(merged.notebook, beside)
    return (
        f"{_make_link(copy)} stays as it is, because {'; '.join(merged.problems)}. "
        f"The new chapter is {_make_link(beside)}. Your copy may no longer run or get a grade, so "
        "finish the new one. Then move your copy out of this folder, and give its name to the new "
        "one."
    )


def read_copy(copy: Path) -> NotebookNode | None:
    """Return a student's copy; None unless it is a valid notebook with a valid version of halab."""
    try:
        content = json.loads(copy.read_text(encoding="utf-8-sig"))
        with warnings.catch_warnings(action="ignore"):  # about ids, which `merge` judges
            nbformat.validate(content, version=4)
        old = nbformat.v4.to_notebook(content)
        for number, cell in enumerate(old.cells):
            cell.setdefault("id", f"without-id-{number}")
        version = old.metadata.get("halab", {}).get("version", FIRST_VERSION)
        return old if VERSION.fullmatch(version) else None
    except OSError, ValueError, TypeError, AttributeError, LookupError, RecursionError:
        return None
    except nbformat.ValidationError, AssertionError:  # nbformat asserts that versions are numbers
        return None


def _is_untouched(old: NotebookNode) -> bool:
    """Tell whether a copy has just the cells that halab wrote into it, and none of them has run."""
    stamp = Stamp.read_from(old)
    if not stamp or any(cell.get("outputs") or cell.get("execution_count") for cell in old.cells):
        return False
    return len(old.cells) == len(stamp.cells) and Stamp.compute(old).cells == stamp.cells


def _has_every_cell(old: NotebookNode, fresh: NotebookNode, solutions: dict[str, str]) -> bool:
    """Tell whether the copy has the text of every new cell that is not an exercise."""
    return {cell.source for cell in fresh.cells if cell.id not in solutions} <= set(
        _list_sources(old)
    )


def _list_sources(notebook: NotebookNode) -> list[str]:
    return [cell.source for cell in notebook.cells]


def _back_up(copy: Path, version: str) -> Path:
    """Copy a file into the folder of its version, under a name that is free there."""
    folder = copy.parent / version
    make_folder(folder)
    content = copy.read_bytes()
    for number in count(1):
        backup = folder / (copy.name if number == 1 else f"{copy.stem}.{number}.ipynb")
        if not backup.exists():
            write_bytes(backup, content)
        # An earlier update that failed afterwards may have kept the same content already.
        if backup.is_file() and backup.read_bytes() == content:
            break
    return backup


def write_copy(notebook: NotebookNode, path: Path) -> None:
    """Write a student's copy of a chapter. A new one also gets its pictures."""
    if not path.exists():  # a later copy has the student's text, which may name any picture
        picture_files.put_beside(notebook, path)
    # Half of a character has no form in UTF-8, but it has an escape in JSON.
    write_bytes(path, f"{nbformat.writes(notebook)}\n".encode(errors="backslashreplace"))


def _make_link(path: Path) -> str:
    return f"[{path.stem}]({path.name})"


def _parse_version(version: str) -> list[int]:
    """Return a version as numbers, so that `0.10` is greater than `0.9`."""
    return [int(number) for number in version.split(".")]
