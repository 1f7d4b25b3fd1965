"""A digest of the files that decide what chapters do.

Grades and the snapshots for resets carry one, so halab notices when they are out of date.
Neither the place of a file nor its time counts, so a checkout and a wheel agree, on any machine.
"""

import hashlib
import json
import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

from halab.core import manifests
from halab.core.paths import CHECKS, NOTEBOOKS
from halabctl.code_folders import PACKAGES

#: These do not count at the top of a folder: prose, the output of runs, the students' copies, and
#: the files in which an installed wheel differs from a checkout.
LEFT_OUT = re.compile(r".*\.md|runs|work|_data|ruff\.toml|tour\.ipynb")
TESTS = "test_*.py"
#: Our chapters that depend on a teacher's folder: the checks of one accept the `resources` of any
#: manifest, and the other one can start a teacher's incident.
ACCEPTS_RESOURCES = "05"
DRAWS_INCIDENTS = "08"
#: The metadata that says how a code cell runs, and what it is worth.
METADATA = ("tags", "halab", "nbgrader")
#: What `_read_code_cells` raises for a file that is no notebook.
NOTEBOOK_ERRORS = (ValueError, LookupError, TypeError, AttributeError)


def digest_course(*, with_checks: bool = True) -> str:
    """Return twelve hexadecimal digits for halab and our course, with or without `test_*.py`."""
    named = _name_files([])
    return _digest_files(
        {path: name for path, name in named.items() if with_checks or not path.match(TESTS)}
    )


def digest_teacher_files(*, with_checks: bool = True) -> dict[str, str]:
    """Map each chapter to a digest of the files in a teacher's folder that can affect its grade.

    A chapter without such files is left out. `with_checks` says whether `test_*.py` counts.
    """
    chapter_manifests, digests = manifests.read_all(), {}
    teacher_manifests = [
        manifest for manifest in chapter_manifests.values() if manifest.folder != NOTEBOOKS
    ]
    for folder in manifests.list_teacher_folders():
        paths = {str(path.relative_to(folder)): path for path in walk_files(folder)}
        code = {name: _read_code(path) for name, path in paths.items()}
        for chapter in chapter_manifests:
            names = _select_teacher_files(code, chapter)
            names = {name for name in names if with_checks or not paths[name].match(TESTS)}
            digest = _digest_files({paths[name]: name for name in names}) if names else ""
            if with_checks and ACCEPTS_RESOURCES in _collect_numbers_up_to(chapter):
                resources = {name for manifest in teacher_manifests for name in manifest.resources}
                digest += ",".join(sorted(resources))
            if digest:
                digests[chapter] = digest
    return digests


def select_held_back(held_back: dict[str, str], chapter: str) -> dict[str, str]:
    """Return those of the held-back files (name -> text) that can affect a chapter's grade."""
    if not held_back:
        return {}
    numbers = _collect_numbers_up_to(chapter)
    if not any(_parse_chapter_number(name) in numbers for name in held_back):
        return {}
    return {name: held_back[name] for name in _select_used(held_back, numbers)}


def _select_teacher_files(code: dict[str, str], chapter: str) -> set[str]:
    """Return the files of a teacher's folder that a chapter can use. `code`: file -> its code."""
    numbers = _collect_numbers_up_to(chapter)
    names = _select_used(code, numbers)
    has_teacher_code = any(_parse_chapter_number(name) in numbers for name in code)
    if chapter in manifests.read(NOTEBOOKS) and not has_teacher_code:
        # None of the teacher's code runs in such a chapter.
        names = {name for name in names if name.startswith("incidents/")}
        return names if DRAWS_INCIDENTS in numbers else set()
    return names


def _select_used(code: dict[str, str], numbers: set[str]) -> set[str]:
    """Return the files of the chapters with these numbers, and those that all chapters share.

    Another chapter's file counts only if one of these names it. `code`: file -> its Python code.
    """
    used = [name for name in code if _parse_chapter_number(name) in {"", *numbers}]
    others = code.keys() - set(used)
    for used_file in used:  # the list grows, so we also follow what the named files name
        named = {name for name in others if Path(name).stem in code[used_file]}
        used += named
        others -= named
    return set(used)


def _collect_numbers_up_to(chapter: str) -> set[str]:
    """Return the numbers of a chapter and of those that it builds on."""
    chapter_manifests, numbers = manifests.read_all(), {chapter[:2]}
    while chapter in chapter_manifests and (previous := chapter_manifests[chapter].after):
        chapter = previous
        numbers.add(chapter[:2])
    return numbers


def _parse_chapter_number(name: str) -> str:
    """Return `50` for `50-motd.toml`, `chapter_50.py` or `test_50_motd.py`; "" for other files."""
    match = re.fullmatch(
        r"(\d\d)-[^/]*\.(?:ipynb|toml)|(?:chapter|test)_(\d\d)(?:_[^/]*)?\.py", name
    )
    return (match[1] or match[2]) if match else ""


def _read_code(path: Path) -> str:
    """Return the code of a module or a notebook; empty for any other or unreadable file."""
    if path.suffix in (".py", ".ipynb"):
        with suppress(OSError, *NOTEBOOK_ERRORS):
            return path.read_text() if path.suffix == ".py" else str(_read_code_cells(path))
    return ""


def digest_snapshot_inputs(notebooks: list[Path]) -> str:
    """Return a digest of the files that decide what these chapters leave on the nodes' disks.

    Checks leave no trace there, so they do not count. A teacher's folder counts only if it has one
    of these chapters.
    """
    parents = [path.parent for path in notebooks]
    named = _name_files(
        [folder for folder in manifests.list_teacher_folders() if folder in parents]
    )
    named = {path: name for path, name in named.items() if not path.match(TESTS)}
    return _digest_files(named | {path: path.name for path in notebooks})


def walk_files(folder: Path) -> Iterator[Path]:
    """Yield the files that count for a digest, in a folder and below it."""
    for path in _list_entries(folder):
        if not LEFT_OUT.fullmatch(path.name):
            yield from _walk(path, [os.path.realpath(folder)])


def _name_files(teacher_folders: list[Path]) -> dict[Path, str]:
    """Map the files of halab, our course and these folders to names that are the same anywhere."""
    named = {}
    for number, folder in enumerate([*PACKAGES, CHECKS, NOTEBOOKS, *teacher_folders]):
        for path in walk_files(folder):
            named[path] = f"{number}{str(path).removeprefix(str(folder))}"
    return named


def _digest_files(named: dict[Path, str]) -> str:
    """Return the digest of these files (path -> name), in which each counts with its name."""
    parts = []
    for path, name in named.items():
        with suppress(OSError):  # a chapter cannot read such a file either
            parts.append((name, _digest_file(path)))
    return hashlib.sha256(json.dumps(sorted(parts)).encode()).hexdigest()[:12]


def _walk(path: Path, above: Collection[str]) -> Iterator[Path]:
    """Yield a file, or the files below a folder. Links back to a folder `above` are skipped."""
    if os.path.isfile(path):
        yield path
    elif (real := os.path.realpath(path)) not in above:
        for entry in _list_entries(path):
            yield from _walk(entry, [*above, real])


def _list_entries(folder: Path) -> Iterator[Path]:
    """Yield what is in a folder, without what Python and editors leave there."""
    with suppress(OSError):
        for name in os.listdir(folder):
            if not name.startswith((".", "__pycache__")) and not name.endswith("~"):
                yield folder / name


def _read_code_cells(notebook: Path) -> list[list]:
    """Return the text and the `METADATA` of each code cell."""
    code = []
    for cell in json.loads(notebook.read_bytes())["cells"]:
        if cell["cell_type"] == "code":
            code.append(["".join(cell["source"]), *map(cell["metadata"].get, METADATA)])
    return code


def _digest_file(path: Path) -> str:
    """Return the digest of a file; of a notebook, only the code cells count. Raises OSError."""
    if path.suffix == ".ipynb":
        with suppress(*NOTEBOOK_ERRORS):
            code = _read_code_cells(path)
            return hashlib.sha256(json.dumps(code, sort_keys=True).encode()).hexdigest()
    return hashlib.sha256(path.read_bytes()).hexdigest()
