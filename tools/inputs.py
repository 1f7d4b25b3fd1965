"""The files that decide a recorded result, and whether they have changed since a commit.

Only what can change a result counts: no text cell, output or hint, and no comment in a module.
"""

import ast
import json
import subprocess
import tomllib
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from halab.core.paths import ROOT
from halab.course import chapters
from halab.course._incident_files import Incident
from halab.grading.code import DOCUMENTED

#: Is added to a commit if the product differed from it.
DIRTY = "-dirty"
#: Ends the page of a run that failed. Such a page proves nothing.
FAILED = "\n**This run failed.**\n"
PRODUCT = ("halab", "checks", "notebooks")
#: The fields of a chapter's record and of an incident that are only text.
PROSE = ("hours", "result", "pcs", "pcs_names", "ticket", "hints", "debriefing")
#: Pages, and a record that lies among the chapters.
NO_INPUTS = (".md", ".md.j2", ".html.j2", "/measured.json")


def _git(root: Path, *words: str) -> bytes:
    """Raises CalledProcessError."""
    return subprocess.run(["git", *words], cwd=root, check=True, capture_output=True).stdout


def commit(root: Path = ROOT) -> str:
    """The commit to write into a record; empty outside a checkout."""
    if not (root / ".git").exists():
        return ""
    head = _git(root, "rev-parse", "--short", "HEAD").decode().strip()
    return head + DIRTY if first_change(head, PRODUCT, root) else head


def first_change(since: str, inputs: Iterable[str], root: Path = ROOT) -> str:
    """A file among these files and folders that acts otherwise than at a commit; empty if none.

    Raises CalledProcessError for a commit that this clone lacks.
    """
    paths = sorted(inputs)
    listed = _git(root, "diff", "--name-only", "--no-renames", "-z", since, "--", *paths)
    listed += _git(root, "ls-files", "--others", "--exclude-standard", "-z", "--", *paths)
    for name in sorted(set(listed.decode().split("\0")[:-1])):
        if name.endswith(NO_INPUTS):
            continue
        file = root / name
        now = essence(name, file.read_bytes()) if file.exists() else None
        if now != _essence_at(since, name, root):
            return name
    return ""


@cache
def _essence_at(since: str, name: str, root: Path) -> object:
    try:
        return essence(name, _git(root, "show", f"{since}:{name}"))
    except subprocess.CalledProcessError:  # the file is newer
        return None


@cache
def essence(name: str, content: bytes) -> object:
    """What a file does, in a form that can be compared."""
    try:
        if name.endswith(".py"):
            return _code(content)
        if name.endswith(".ipynb"):
            cells = [one for one in json.loads(content)["cells"] if one["cell_type"] == "code"]
            return [("".join(one["source"]), one["metadata"].get("halab")) for one in cells]
        if name.endswith(".toml"):
            return {k: v for k, v in tomllib.loads(content.decode()).items() if k not in PROSE}
    except (SyntaxError, ValueError):  # a damaged file differs from each whole one
        pass
    return content


def _code(content: bytes) -> str:
    tree = ast.parse(content)
    for node in ast.walk(tree):
        if isinstance(node, DOCUMENTED) and ast.get_docstring(node) is not None:
            del node.body[0]
        for decorator in getattr(node, "decorator_list", ()):
            _without_hints(decorator)
    return ast.dump(tree)


def _without_hints(marker: ast.expr) -> None:
    """A check's marker has two forms. Its points, and the checks that it needs, count."""
    if isinstance(marker, ast.Call) and ast.unparse(marker.func) in ("check", "pytest.mark.check"):
        del marker.args[1:4]
        marker.keywords = [k for k in marker.keywords if k.arg not in ("hint", "more", "read")]


def of_packages(*names: str) -> set[str]:
    """Packages of halab."""
    return {f"halab/{name}" for name in names}


@cache
def of_checks(name: str) -> frozenset[str]:
    """A module of `checks/`, and those that it imports from there, directly or not."""
    found: set[str] = set()
    todo = [name]
    while todo:
        path = f"checks/{todo.pop()}.py"
        if path not in found and (ROOT / path).exists():
            found.add(path)
            for node in ast.walk(ast.parse((ROOT / path).read_bytes())):
                if isinstance(node, ast.Import):
                    todo += [alias.name for alias in node.names]
                elif isinstance(node, ast.ImportFrom) and node.module:
                    todo.append(node.module)
    return frozenset(found)


def of_chapters(last: str, *, checks: bool = True) -> set[str]:
    """A chapter and those that lead to it, with their own code."""
    found: set[str] = set()
    for record in chapters._way_to(chapters.named(last)):
        found |= {f"notebooks/{record.name}.ipynb", f"notebooks/{record.name}.toml"}
        found |= of_checks(record.code.stem)
        if record.name == "09-exam":
            found.add("notebooks/exam")
        if checks:
            found |= of_checks(f"test_{record.name.replace('-', '_')}")
    return found


def of_incident(incident: Incident) -> set[str]:
    """An incident, the chapters that make its cluster, and what judges its repair."""
    found = {f"notebooks/incidents/{one}.toml" for one in (incident.name, *incident.causes)}
    found |= {"notebooks/incidents/common.sh"}
    return found | of_checks("outcome") | of_chapters(incident.after)
