"""Find the files that Python code imports or names, without running it.

Patterns read the code, because cells with magics have no syntax tree. They also find an import in
a comment, and one file too many does no harm.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from halab.core.paths import CHECKS, PACKAGE
from halabctl.folders import APPLICATION

#: `from MODULE import NAMES` or `import NAMES`, also over several lines.
IMPORT = re.compile(r"(?:\bfrom\s+([\w.]+)\s+|\b)import\s+(\([^)]*\)|(?:\\\n|.)*)")
#: A program that a helper sends to the nodes, such as "at_boot.py".
FILE_NAME = re.compile(r"""["'/](\w+\.py)["']""")
#: The start of a qualified name -> its folder.
FOLDERS = {"halab._checks.": CHECKS, "halab.": PACKAGE, "halabctl.": APPLICATION}


def closure(roots: set[Path], among: set[Path]) -> set[Path]:
    """Return the roots, and those files of `among` that they use, directly or through others."""
    found, todo = set(roots), list(roots)
    while todo:
        path = todo.pop()
        with suppress(OSError):  # a chapter need not have code
            new = named_in(path.read_text(errors="replace"), path.parent, among) - found
            found |= new
            todo += new
    return found


def named_in(code: str, folder: Path, among: set[Path]) -> set[Path]:
    """Return those files of `among` that this code, which lies in `folder`, imports or names."""
    names = set(FILE_NAME.findall(code))
    found = {path for path in among if path.name in names} if names else set()
    for module in _modules(code):
        place = _place(module, folder)
        found.update(among & {place.with_name(f"{place.name}.py"), place / "__init__.py"})
    return found


def _modules(code: str) -> Iterator[str]:
    """The names in import statements. Each name after `from … import` may be a module."""
    for package, names in IMPORT.findall(code):
        if package.strip("."):
            yield package
            package += "."
        for name in re.findall(r"\w+(?:\.\w+)*", names):
            yield package + name


def _place(module: str, folder: Path) -> Path:
    """The path of a module, without its suffix."""
    for start, top in FOLDERS.items():
        if module.startswith(start):
            return top.joinpath(*module.removeprefix(start).split("."))
    name = module.lstrip(".")
    for _ in range(len(module) - len(name) - 1):
        folder = folder.parent
    return folder.joinpath(*name.split("."))
