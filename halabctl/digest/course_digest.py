"""A digest of the files that decide what chapters do. Kept disks and grades carry one.

For a grade, whole folders count. For kept disks, only what can leave a trace on a node. Neither
the place of a file nor its time counts, so a checkout and a wheel agree, on any machine.
"""

import hashlib
import json
import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

from halab.core import _course
from halab.core.paths import CHECKS, NOTEBOOKS, PACKAGE
from halabctl.digest import imports
from halabctl.folders import PACKAGES

#: At the top of a folder: prose, what runs and students write, and where a wheel differs.
LEFT_OUT = re.compile(r".*\.md|runs|work|_data|ruff\.toml|tour\.ipynb")
TESTS = "test_*.py"
#: The parts of halab that only judge or show a cluster, by their names from `_named`. For kept
#: disks they count only if a chapter's code imports them.
BYSTANDERS = re.compile(
    r"0/(grading|desk)/|1/(classroom/|cli/class_|checker/|jupyter/)"
    r"|[01]/templates/.*\.(html|md|js|svg)"
)
#: How the names of the files in our two packages begin.
CODE = ("0/", "1/")
#: It runs the cells, so it counts with all that it imports.
EXTENSION = PACKAGE / "desk" / "_extension.py"
#: A cell gets the code of a chapter in this way.
TOOLS = re.compile(r"""tools\(\s*["']?(\d+)""")
#: The metadata that says how a code cell runs, and what it is worth.
METADATA = ("tags", "halab", "nbgrader")
NO_NOTEBOOK = (ValueError, LookupError, TypeError, AttributeError)


def of_course(*, checks: bool = True) -> str:
    """Twelve hexadecimal digits for halab and the whole course, with or without `test_*.py`."""
    named = _named(_course.own_folders())
    return _of({path: name for path, name in named.items() if checks or not path.match(TESTS)})


def of_chapters(notebooks: list[Path]) -> str:
    """The same for what these chapters leave on the nodes' disks. Raises UsageError.

    No check counts, and of our helpers only those that the chapters use. A teacher's chapter may
    load a file in any way, so with it all helpers count, ours and those in the teacher's folder.
    """
    parents = [path.parent for path in notebooks]
    own = [folder for folder in _course.own_folders() if folder in parents]
    named = _named(own)
    for path in _no_part_of(notebooks, named):
        named.pop(path, None)
    helpers = {
        path for path, name in named.items() if path.suffix == ".py" and name[:2] not in CODE
    }
    optional = helpers | {path for path, name in named.items() if BYSTANDERS.match(name)}
    used = {EXTENSION, *_called_by(notebooks, optional), *(helpers if own else ())}
    for path in optional - imports.closure(used, optional):
        del named[path]
    return _of(named | {path: path.name for path in notebooks})


def _no_part_of(notebooks: list[Path], present: Collection[Path]) -> list[Path]:
    """All checks, and the notebooks, records and data of the other chapters."""
    found = [path for path in present if path.match(TESTS)]
    found += [CHECKS / "held-back.toml", NOTEBOOKS / "measured.json"]
    for record in _course.records().values():
        if record.notebook not in notebooks:
            found += [record.notebook, record.notebook.with_suffix(".toml")]
            if record.folder == NOTEBOOKS:
                found += files(NOTEBOOKS / record.name[3:])  # such as `exam/` of `09-exam`
    return found


def _called_by(notebooks: list[Path], among: set[Path]) -> set[Path]:
    """The code of these chapters, and what else their cells ask for."""
    cells = "\n".join(source for path in notebooks for source in _sources(path))
    numbers = {number.zfill(2) for number in TOOLS.findall(cells)}
    found = imports.named_in(cells, NOTEBOOKS, among)
    for record in _course.records().values():
        if record.notebook in notebooks or record.name[:2] in numbers:
            found.add(record.code)
    return found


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


def _sources(notebook: Path) -> list[str]:
    """The text of each code cell; none if the notebook cannot be read."""
    with suppress(OSError, *NO_NOTEBOOK):
        return [cell[0] for cell in _code_cells(notebook)]
    return []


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
    digest = hashlib.sha256()  # `hashlib.file_digest` takes three times as long for small files
    with path.open("rb", buffering=0) as file:
        while block := file.read(65536):
            digest.update(block)
    return digest.hexdigest()
