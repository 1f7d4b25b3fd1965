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
#: What `_code_cells` raises for a file that is no notebook.
NO_NOTEBOOK = (ValueError, LookupError, TypeError, AttributeError)


def of_course(*, checks: bool = True) -> str:
    """Twelve hexadecimal digits for halab and our course, with or without `test_*.py`."""
    named = _named([])
    return _of({path: name for path, name in named.items() if checks or not path.match(TESTS)})


def of_own_files(*, checks: bool = True) -> dict[str, str]:
    """Chapter -> a digest of the files in a teacher's folder that can affect its grade, if any can.

    `checks`: whether `test_*.py` counts.
    """
    chapter_manifests, digests = manifests.read_all(), {}
    own_manifests = [
        manifest for manifest in chapter_manifests.values() if manifest.folder != NOTEBOOKS
    ]
    for folder in manifests.list_teacher_folders():
        paths = {str(path.relative_to(folder)): path for path in files(folder)}
        code = {name: _read_code(path) for name, path in paths.items()}
        for chapter in chapter_manifests:
            names = _select_own_files(code, chapter)
            names = {name for name in names if checks or not paths[name].match(TESTS)}
            digest = _of({paths[name]: name for name in names}) if names else ""
            if checks and ACCEPTS_RESOURCES in _numbers_up_to(chapter):
                resources = {name for manifest in own_manifests for name in manifest.resources}
                digest += ",".join(sorted(resources))
            if digest:
                digests[chapter] = digest
    return digests


def select_held_back(checks: dict[str, str], chapter: str) -> dict[str, str]:
    """Those of the held-back files (name -> text) that can affect the grade of a chapter."""
    numbers = _numbers_up_to(chapter)
    if not any(_number_of(name) in numbers for name in checks):
        return {}
    return {name: checks[name] for name in _select_used(checks, numbers)}


def _select_own_files(code: dict[str, str], chapter: str) -> set[str]:
    """The files of a teacher's folder that a chapter can use. `code`: file -> its Python code."""
    numbers = _numbers_up_to(chapter)
    names = _select_used(code, numbers)
    has_teacher_code = any(_number_of(name) in numbers for name in code)
    if chapter in manifests.read(NOTEBOOKS) and not has_teacher_code:
        # None of the teacher's code runs in such a chapter.
        names = {name for name in names if name.startswith("incidents/")}
        return names if DRAWS_INCIDENTS in numbers else set()
    return names


def _select_used(code: dict[str, str], numbers: set[str]) -> set[str]:
    """The files of the chapters with these numbers, and those that all chapters share.

    Another chapter's file counts only if one of these names it. `code`: file -> its Python code.
    """
    used = [name for name in code if _number_of(name) in {"", *numbers}]
    others = code.keys() - set(used)
    for user in used:  # the list grows, so we also follow what the named files name
        named = {name for name in others if Path(name).stem in code[user]}
        used += named
        others -= named
    return set(used)


def _numbers_up_to(chapter: str) -> set[str]:
    """The numbers of a chapter and of those that it builds on."""
    chapter_manifests, numbers = manifests.read_all(), {chapter[:2]}
    while chapter in chapter_manifests and (previous := chapter_manifests[chapter].after):
        chapter = previous
        numbers.add(chapter[:2])
    return numbers


def _number_of(name: str) -> str:
    """`50` for `50-motd.toml`, `chapter_50.py` and `test_50_motd.py`; empty for a shared file."""
    found = re.fullmatch(
        r"(\d\d)-[^/]*\.(?:ipynb|toml)|(?:chapter|test)_(\d\d)(?:_[^/]*)?\.py", name
    )
    return (found[1] or found[2]) if found else ""


def _read_code(path: Path) -> str:
    """The text of a module or a notebook; empty for any other file, or if it cannot be read."""
    if path.suffix in (".py", ".ipynb"):
        with suppress(OSError, *NO_NOTEBOOK):
            return path.read_text() if path.suffix == ".py" else str(_code_cells(path))
    return ""


def of_chapters(notebooks: list[Path]) -> str:
    """The same for the disks at the end of these chapters, on which no check leaves a trace.

    A teacher's folder counts only if it has one of them.
    """
    parents = [path.parent for path in notebooks]
    named = _named([folder for folder in manifests.list_teacher_folders() if folder in parents])
    named = {path: name for path, name in named.items() if not path.match(TESTS)}
    return _of(named | {path: path.name for path in notebooks})


def files(folder: Path) -> Iterator[Path]:
    """The files that count, in a folder and below it."""
    for path in _entries(folder):
        if not LEFT_OUT.fullmatch(path.name):
            yield from _below(path, [os.path.realpath(folder)])


def _named(own: list[Path]) -> dict[Path, str]:
    """File -> a name that is the same anywhere, for halab, our course and these folders."""
    named = {}
    for number, folder in enumerate([*PACKAGES, CHECKS, NOTEBOOKS, *own]):
        for path in files(folder):
            named[path] = f"{number}{str(path).removeprefix(str(folder))}"
    return named


def _of(named: dict[Path, str]) -> str:
    """The digest of these files, each under its name."""
    parts = []
    for path, name in named.items():
        with suppress(OSError):  # a chapter cannot read such a file either
            parts.append((name, _of_file(path)))
    return hashlib.sha256(json.dumps(sorted(parts)).encode()).hexdigest()[:12]


def _below(path: Path, above: Collection[str]) -> Iterator[Path]:
    """A file, or the files below a folder. A link may lead back to one of the folders `above`."""
    if os.path.isfile(path):
        yield path
    elif (real := os.path.realpath(path)) not in above:
        for entry in _entries(path):
            yield from _below(entry, [*above, real])


def _entries(folder: Path) -> Iterator[Path]:
    """What is in a folder, without what Python and editors leave there."""
    with suppress(OSError):
        for name in os.listdir(folder):
            if not name.startswith((".", "__pycache__")) and not name.endswith("~"):
                yield folder / name


def _code_cells(notebook: Path) -> list[list]:
    """The text and the `METADATA` of each code cell."""
    code = []
    for cell in json.loads(notebook.read_bytes())["cells"]:
        if cell["cell_type"] == "code":
            code.append(["".join(cell["source"]), *map(cell["metadata"].get, METADATA)])
    return code


def _of_file(path: Path) -> str:
    """Of a notebook only the code cells count. Raises OSError."""
    if path.suffix == ".ipynb":
        with suppress(*NO_NOTEBOOK):
            code = _code_cells(path)
            return hashlib.sha256(json.dumps(code, sort_keys=True).encode()).hexdigest()
    return hashlib.sha256(path.read_bytes()).hexdigest()
