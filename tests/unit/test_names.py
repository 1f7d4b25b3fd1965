"""Our promise: every name that the manual shows exists, and keeps its signature.

After a change that users can follow, `python -m tests.unit.test_names` writes the golden file.
"""

import ast
import inspect
import pkgutil
import re
from enum import Enum
from pathlib import Path
from types import ModuleType

import halab
from halab import our_checks
from halab.core.paths import CHECKS, ROOT

GOLDEN = Path(__file__).parent / "golden" / "names.txt"
NOTEBOOK = ("notebook-reference.md", "## The names in `halab`")
MEMBERS = ("notebook-reference.md", "## What these give you")
CHECK = ("check-reference.md", "## The names")
FILES = (".toml", ".sock", ".yaml", ".crt", ".key")
#: A name, or a call with its arguments.
CODE = re.compile(r"`(\w+)(\(.*?\))?`")


def rows(page, heading):
    """The cells of each row in the tables of one section, without the tables' heads."""
    text = (ROOT / "docs" / page).read_text().split(f"\n{heading}\n")[1].split("\n## ")[0]
    lines = [line for line in text.splitlines() if line.startswith("| ") and "`" in line]
    return [line.strip("| ").split(" | ") for line in lines]


def imported(module, name):
    if module == "halab":
        return getattr(halab, name)
    our_checks.add_import_folders(CHECKS)  # as for a teacher's code
    return getattr(__import__(module, fromlist=[name]), name)


def listed(*sections):
    """Yield (path, object, arguments) for each name, and for the calls shown of its members."""
    for cells in (row for section in sections for row in rows(*section)):
        module = cells[1].strip("`") if len(cells) == 3 else "halab"
        of_a_class = re.match(r"a (\w+)", cells[0])  # such as "a node: commands"
        first = f"`{of_a_class[1].title()}`" if of_a_class else cells[0]
        for name, arguments in CODE.findall(first):
            found = imported(module, name)
            yield f"{module}.{name}", found, arguments
            if of_a_class or isinstance(found, ModuleType):
                for member, arguments in CODE.findall(cells[-1]):
                    if arguments:
                        yield f"{module}.{name}.{member}", getattr(found, member), arguments


def signature(found):
    """Without annotations, and without what Python's versions print differently."""
    if isinstance(found, ModuleType):
        return ": a module"
    if isinstance(found, type) and issubclass(found, Enum):
        return ": " + ", ".join(found.__members__)
    if not found.__module__.startswith(("halab", "trouble")):
        return f": {found.__module__}.{found.__name__}"
    parameters = inspect.signature(found).parameters.values()
    bare = [one.replace(annotation=one.empty) for one in parameters]
    return re.sub(r"<class '(?:\w+\.)*(\w+)'>", r"\1", str(inspect.Signature(bare)))


def pinned():
    lines = []
    for title, sections in {"notebooks": (NOTEBOOK, MEMBERS), "checks": (CHECK,)}.items():
        lines.append(f"# for {title}")
        lines += sorted({path + signature(found) for path, found, _ in listed(*sections)})
    return lines


def test_the_pages_have_exactly_the_pinned_names_and_these_keep_their_signatures():
    assert pinned() == GOLDEN.read_text().splitlines()


def test_every_path_that_the_manual_shows_imports():
    pages = [ROOT / "README.md", *ROOT.glob("docs/*.md")]
    text = "\n".join(page.read_text() for page in pages)
    paths = set(re.findall(r"(?<![\w/.-])halab(?:\.\w+)+", text))
    for module, names in re.findall(r"from (halab[\w.]*) import ([\w, ]+)", text):
        paths |= {f"{module}.{name.strip()}" for name in names.split(",")}
    paths = {path for path in paths if not path.endswith(FILES)}
    assert {"halab.desk.hub_spawner.LabSpawner", "halab.classes.dask_worker"} < paths
    for path in paths:
        assert pkgutil.resolve_name(path)


def test_the_page_for_notebooks_has_exactly_the_names_of_the_package():
    names = [name for cells in rows(*NOTEBOOK) for name, _ in CODE.findall(cells[0])]
    assert sorted(names) == sorted(halab.__all__)


def test_the_pages_show_only_keywords_that_exist():
    for path, found, arguments in listed(NOTEBOOK, MEMBERS, CHECK):
        if arguments and "**" not in signature(found):
            shown = re.findall(r"(\w+)=", arguments)
            assert set(shown) <= set(inspect.signature(found).parameters), path


def test_the_page_for_checks_is_short_and_covers_most_imports_of_our_checks():
    names = {path for path, _, _ in listed(CHECK)}
    covered = []
    for path in set(CHECKS.rglob("*.py")) - set(CHECKS.rglob("experiments.py")):  # no check's code
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("halab"):
                if node.module.startswith(("halab.audit", "halab.cluster.fence_device")):
                    continue  # the chapters' own code, which they share with `halab audit`
                covered += [f"{node.module}.{one.name}" in names for one in node.names]
    assert sum(covered) > len(covered) * 2 / 3
    assert len(rows(*CHECK)) <= 32


if __name__ == "__main__":
    GOLDEN.write_text("\n".join(pinned()) + "\n")
