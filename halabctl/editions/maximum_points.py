"""Which checks a chapter has, and what they are worth. pytest collects them, without a lab."""

import json
import sys
from functools import cache
from pathlib import Path
from typing import Any

from halab.core.errors import HalabError, UsageError
from halab.core.paths import NOTEBOOKS
from halab.course import chapters
from halabctl.checker import runner

#: The id of a check -> the arguments of its marker.
Checks = dict[str, dict[str, Any]]


def points(name: str) -> float:
    """What a chapter is worth. If its checks do not load, warn, and take what its notebook says."""
    record = chapters._records().get(name)
    # Our own chapters state their points, which saves the start of pytest.
    if record and not (record.folder == NOTEBOOKS and chapters._points(name)):
        try:
            return sum(mark.get("points", 1) for mark in checks([name]).values())
        except HalabError as error:  # the results of a class must still open
            warn_once(f"the maximum may lack the points of {name}: {error.one_line}")
    return chapters._points(name)


@cache
def warn_once(text: str) -> None:
    """Each table of a class asks for the maximum, and each edition examines its chapters."""
    print(f"warning: {text}", file=sys.stderr)


def checks(names: list[str]) -> Checks:
    """The checks of these chapters. Raises UsageError if they do not load."""
    files = tuple(file for file in map(runner._module, names) if file.exists())
    if not files:
        return {}
    for file in files:
        runner._refuse_package(file.parent)
    code = [path for file in files for path in file.parent.glob("*.py") if path.is_file()]
    listed = collected(files, hash(tuple(path.read_bytes() for path in code)))
    for file in files:
        if why := listed["errors"].get(file.name):
            raise UsageError(f"{file} does not load: {why}", fix="correct it")
    found: Checks = {}
    for check, mark in listed["checks"]:
        file = runner._module(check.partition("/")[0])
        worth = mark.get("points", 1)
        if check in found:
            raise UsageError(f"{file}: two checks have the name {check}", fix="rename one")
        if not (isinstance(worth, (int, float)) and worth >= 0):
            raise UsageError(f"{file}: {check} has points={worth!r}", fix="give a number from 0 on")
        found[check] = mark
    return found


@cache
def collected(files: tuple[Path, ...], version: int) -> dict[str, Any]:
    """What `halabctl.checker.listing` says about these modules. `version` is for the cache."""
    with runner.temporary_folder() as folder:
        path = folder / "checks.json"
        argv = runner._command(list(files), folder / "report.json", None, ())
        argv.append(f"--halab-list={path}")
        _, output = runner._pytest(argv, runner.DEADLINE, verbose=False)
        if path.exists():
            return json.loads(path.read_text())
    return {"checks": [], "errors": {files[-1].name: output.strip().rpartition("\n")[2] or "ended"}}
