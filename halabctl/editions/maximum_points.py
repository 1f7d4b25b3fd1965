"""Which checks a chapter has, and what they are worth. pytest collects them, without a lab."""

import json
import sys
from functools import cache
from pathlib import Path
from typing import Any

from halab import our_checks
from halab.core import manifests
from halab.core.errors import HalabError, UsageError
from halab.core.paths import NOTEBOOKS
from halab.course import chapters
from halabctl.checker import runner
from halabctl.checker.slips import FIX, Listing

#: The id of a check -> the arguments of its marker.
Checks = dict[str, dict[str, Any]]


def compute_for_chapter(name: str) -> float:
    """Return what a chapter is worth. If its checks do not load, warn, and trust its notebook."""
    manifest = chapters.all_manifests().get(name)
    # Our own chapters state their points, which saves the start of pytest.
    if manifest and not (manifest.folder == NOTEBOOKS and chapters.read_stated_points(name)):
        try:
            return sum(marker.get("points", 1) for marker in collect_checks([name]).values())
        except HalabError as error:  # the results of a class must still open
            warn_once(f"the maximum may lack the points of {name}: {error.one_line}")
    return chapters.read_stated_points(name)


@cache
def warn_once(text: str) -> None:
    """Print a warning, unless this process has printed the same one before."""
    print(f"warning: {text}", file=sys.stderr)


def collect_checks(names: list[str]) -> Checks:
    """Return the checks of these chapters. Raises UsageError if they do not load or add up."""
    listing = list_checks([runner.find_module(name) for name in names])
    if not all(
        isinstance(marker.get("points", 1), int | float) for marker in listing.checks.values()
    ):
        raise UsageError("\n".join(listing.slips), fix=FIX)
    return dict(listing.checks)


def list_checks(modules: list[Path]) -> Listing:
    """Return the checks of these modules, with their slips. Raises UsageError if one won't load."""
    files = tuple(file for file in modules if file.exists())
    if not files:
        return Listing({}, [], {})
    for file in files:
        runner.refuse_package(file.parent)
    code_files = [path for file in files for path in file.parent.glob("*.py") if path.is_file()]
    listing = _run_listing(files, hash(tuple(path.read_bytes() for path in code_files)))
    for file in files:
        if reason := listing.errors.get(file.name):
            lines = [f"{file} does not load: {reason}", *listing.slips]
            raise UsageError("\n".join(lines), fix="correct it")
    return listing


def is_held_back(module: Path) -> bool:
    """Tell whether a module of checks lies outside the course and the teacher's chapters."""
    return our_checks.get_import_root(module) not in (
        runner.CHECKS,
        *manifests.list_teacher_folders(),
    )


@cache
def _run_listing(files: tuple[Path, ...], version: int) -> Listing:
    """Let pytest list the checks of these modules (`halabctl.checker.listing`).

    `version` changes with their code, so that the cache does not return an outdated listing.
    """
    with runner.temporary_folder() as folder:
        path = folder / "checks.json"
        held_back = files[-1].parent if is_held_back(files[-1]) else None
        argv = runner.pytest_command(list(files), folder / "report.json", held_back, ())
        argv.append(f"--halab-list={path}")
        _, output = runner.run_pytest(argv, runner.DEADLINE, verbose=False)
        if path.exists():
            return Listing(*json.loads(path.read_text()))
    return Listing({}, [], {files[-1].name: output.strip().rpartition("\n")[2] or "ended"})
