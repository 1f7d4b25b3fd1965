"""checks/README.md names every file of its folder, with the chapters that use it."""

import ast
import re

from halab.core.paths import CHECKS

TEXT = (CHECKS / "README.md").read_text()


def imports(name):
    """The files of the folder that this one imports."""
    modules = []
    for node in ast.walk(ast.parse((CHECKS / name).read_text())):
        if isinstance(node, ast.ImportFrom):
            modules.append(node.module)
        elif isinstance(node, ast.Import):
            modules += [one.name for one in node.names]
    return {f"{one}.py" for one in modules if (CHECKS / f"{one}.py").exists()}


def users():
    """Helper -> the numbers of the chapters that import it, directly or not."""
    found = {}
    for path in CHECKS.glob("*_[0-9][0-9]*.py"):
        seen, new = set(), imports(path.name)
        while new:
            seen |= new
            new = set().union(*map(imports, new)) - seen
        for name in seen:
            if not name.startswith(("chapter_", "test_")):
                found.setdefault(name, set()).add(int(path.stem.split("_")[1]))
    return found


def test_every_file_has_a_row_and_every_row_a_file():
    table = "\n".join(line for line in TEXT.splitlines() if line.startswith("|"))
    files = {path.name for path in CHECKS.glob("[!.]*") if path.is_file()} - {"README.md"}
    assert set(re.findall(r"`([\w-]+\.\w+)`", table)) == files


def test_each_helper_stands_with_the_chapters_that_import_it():
    said = {}
    for name, chapters in re.findall(r"(?m)^\| `(\w+\.py)` \| (\d[^|]*) \|", TEXT):
        said[name] = set()
        for first, last in re.findall(r"(\d+)(?: to (\d+))?", chapters):
            said[name].update(range(int(first), int(last or first) + 1))
    assert said == users()
