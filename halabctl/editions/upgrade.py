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
from halabctl.editions.student_edition import SERIES, solutions_in
from halabctl.file_trees import make_folder

#: The version of a copy that names none.
FIRST = "0.1"
#: The form of a version. Old copies move into a folder of this name, so it must not be a path.
VERSION = re.compile(r"[0-9]{1,9}\.[0-9]{1,9}")


def upgrade(copy: Path, fresh: NotebookNode, complete: NotebookNode) -> str:
    """Replace an old copy by `fresh` with the student's work, and say in Markdown what happened.

    `complete` is the chapter with its solutions. The old copy moves into a folder that is named
    after its version. Raises UsageError if the copy is from a newer halab.
    """
    if why := complete.metadata.get("unreadable"):
        return f"`{copy.name}` stays as it is, because {why}."
    picture_files.put_beside(fresh, copy)
    old = _read(copy)
    if old is None:
        return f"halab cannot read `{copy.name}`. Rename it to get a new copy."
    version = old.metadata.get("halab", {}).get("version", FIRST)
    if _numbers(version) > _numbers(SERIES):
        raise UsageError(
            f"{copy.name} is from halab {version}, but this is halab {SERIES}",
            fix="update halab: `make image` for the container, else `make setup`",
        )
    if Stamp.on(old) == Stamp.of(fresh):
        return ""
    solutions = solutions_in(complete)
    # The stem of `CHAPTER-new` names no chapter, so it is not tested for names that are gone.
    merged = merge(old, fresh, solutions, copy.stem)
    merged.notebook.metadata["halab"] = (
        old.metadata.get("halab", {}) | merged.notebook.metadata.halab
    )
    try:
        if merged.problems:
            current = not Stamp.on(old) and _has_every_cell(old, fresh, solutions)
            return "" if current else _offer(copy, merged, fresh, complete)
        if _sources(merged.notebook) == _sources(old):
            _write(merged.notebook, copy)  # only the stamp is new
            return ""
        if _is_untouched(old):
            _write(merged.notebook, copy)
            return f"{_link(copy)} was updated."
        kept = _keep(copy, version)
        _write(merged.notebook, copy)
    except OSError as error:
        return f"halab could not update `{copy.name}`: {error.strerror}."
    work = ", with your answers and your own cells in it" if merged.carried else ""
    note = f"{_link(copy)} was updated{work}. Your old copy is `{kept.relative_to(copy.parent)}`."
    if merged.left:
        note += f" Only that has your answers in the removed cells {', '.join(merged.left)}."
    return note


def _offer(copy: Path, merged: Merged, fresh: NotebookNode, complete: NotebookNode) -> str:
    """Put the new chapter beside the copy. The student may have worked in an earlier offer."""
    if copy.stem.endswith("-new"):
        return ""
    beside = copy.with_stem(f"{copy.stem}-new")
    if beside.exists():
        upgrade(beside, fresh, complete)
    else:
        _write(merged.notebook, beside)
    return (
        f"{_link(copy)} stays as it is, because {'; '.join(merged.problems)}. The new chapter is "
        f"{_link(beside)}. Your copy may no longer run or get a grade, so finish the new one. Then "
        "move your copy out of this folder, and give its name to the new one."
    )


def _read(copy: Path) -> NotebookNode | None:
    """A valid notebook with a version of halab; else None."""
    try:
        found = json.loads(copy.read_text(encoding="utf-8-sig"))
        with warnings.catch_warnings(action="ignore"):  # about ids, which `merge` judges
            nbformat.validate(found, version=4)
        old = nbformat.v4.to_notebook(found)
        for number, cell in enumerate(old.cells):
            cell.setdefault("id", f"without-id-{number}")
        version = old.metadata.get("halab", {}).get("version", FIRST)
        return old if VERSION.fullmatch(version) else None
    except OSError, ValueError, TypeError, AttributeError, LookupError, RecursionError:
        return None
    except nbformat.ValidationError, AssertionError:  # nbformat asserts that versions are numbers
        return None


def _is_untouched(old: NotebookNode) -> bool:
    """Whether a copy has just the cells that halab wrote into it, and none of them has run."""
    stamp = Stamp.on(old)
    if not stamp or any(cell.get("outputs") or cell.get("execution_count") for cell in old.cells):
        return False
    return len(old.cells) == len(stamp.cells) and Stamp.of(old).cells == stamp.cells


def _has_every_cell(old: NotebookNode, fresh: NotebookNode, solutions: dict[str, str]) -> bool:
    """True if the copy has the text of every new cell that is not an exercise."""
    return {cell.source for cell in fresh.cells if cell.id not in solutions} <= set(_sources(old))


def _sources(notebook: NotebookNode) -> list[str]:
    return [cell.source for cell in notebook.cells]


def _keep(copy: Path, version: str) -> Path:
    """Copy a file into the folder of its version, under a name that is free there."""
    folder = copy.parent / version
    make_folder(folder)
    content = copy.read_bytes()
    for number in count(1):
        kept = folder / (copy.name if number == 1 else f"{copy.stem}.{number}.ipynb")
        if not kept.exists():
            write_bytes(kept, content)
        # An earlier update that failed afterwards may have kept the same content already.
        if kept.is_file() and kept.read_bytes() == content:
            break
    return kept


def _write(notebook: NotebookNode, path: Path) -> None:
    if not path.exists():  # a later copy has the student's text, which may name any picture
        picture_files.put_beside(notebook, path)
    # Half of a character has no form in UTF-8, but it has an escape in JSON.
    write_bytes(path, f"{nbformat.writes(notebook)}\n".encode(errors="backslashreplace"))


def _link(path: Path) -> str:
    return f"[{path.stem}]({path.name})"


def _numbers(version: str) -> list[int]:
    """`0.10` -> [0, 10], which is more than [0, 9]."""
    return [int(number) for number in version.split(".")]
