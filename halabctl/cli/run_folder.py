"""Prepare the folder of `halab run`, so that it never shows an earlier run's result as new."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from halab.core.errors import HalabError
from halab.core.files import read_text
from halab.core.paths import RUNS
from halab.grading.report import Report
from halabctl.cli import own_folders
from halabctl.cli.lab_host_entry import as_owner
from halabctl.root_side import lent_folders
from halabctl.run import folders, page

UNFINISHED = "the run is still in progress, or it was killed"


@dataclass
class RunFolder:
    """A run's folder, if it could be made, and its exit code."""

    folder: Path | None
    code: int = 0


@contextmanager
def prepare(results: Path | None, started: str | None, names: list[str]) -> Iterator[RunFolder]:
    """Prepare a run's folder for the block, and write the error there if the run leaves no page.

    The command repeats itself through sudo and in the lab host. `started` is then the name of the
    folder that it has made in `runs/`.
    """
    run = RunFolder(results)
    if started and not results:
        run.folder = RUNS / started
    argv = sys.argv
    # If this fails, the run meets the same obstacle later, and then says what it is.
    with suppress(OSError, HalabError), as_owner():
        if not run.folder:
            run.folder = _make_folder()
            sys.argv = [*argv, "--started", run.folder.name]
        if not started:
            with lent_folders.pin_folder(_resolve_folder(run.folder, results), make=True) as pinned:
                _remove_old_results(pinned, names)
            folders.point_latest(run.folder, RUNS)
    failure = ""
    try:
        yield run
        failure = f"the run ended with exit status {run.code}" if run.code else ""
    except KeyboardInterrupt:
        failure = "the run was interrupted"
        raise
    except Exception as error:
        failure = error.one_line if isinstance(error, HalabError) else repr(error)
        raise
    finally:
        sys.argv = argv
        with suppress(OSError), as_owner():
            if run.folder:  # a second run, though refused, may have moved `runs/latest`
                folders.point_latest(run.folder, RUNS)
        if run.folder and failure:
            with (
                suppress(OSError, ValueError, HalabError),
                as_owner(),
                lent_folders.pin_folder(_resolve_folder(run.folder, results)) as pinned,
            ):
                _write_error(pinned, names, failure)


def _resolve_folder(folder: Path, results: Path | None) -> Path:
    """Return a run's folder without links. `runs/` may be one, which no notebook can replace."""
    return results or Path(os.path.realpath(RUNS), folder.name)


def _make_folder() -> Path:
    """Make a new folder in `runs/`. Raises OSError, or UsageError if `runs/` is not halab's."""
    own_folders.refuse_foreign(RUNS, "name another one with --results")
    if not os.path.lexists(RUNS):
        RUNS.mkdir(0o755)
        with suppress(OSError):  # not every file system has such attributes
            os.setxattr(RUNS, own_folders.MADE_ATTRIBUTE, b"")
    return folders.create(RUNS)


def _remove_old_results(folder: Path, names: list[str]) -> None:
    """Remove an earlier run's results for these chapters; without any names, for all."""
    page.write_error(folder, names, UNFINISHED)
    for name in names:
        for suffix in ("error", "html"):
            (folder / f"{name}.{suffix}").unlink(missing_ok=True)
    path = folder / "report.json"
    with suppress(OSError, ValueError):
        report = Report.model_validate_json(read_text(path))
        report.chapters = [chapter for chapter in report.chapters if chapter.name not in names]
        if names and report.chapters:
            report.save(path)
            return
    path.unlink(missing_ok=True)


def _write_error(folder: Path, names: list[str], failure: str) -> None:
    """Write a page with the failure, unless a process that knew more has written one already."""
    if UNFINISHED in read_text(folder / page.INDEX):
        page.write_error(folder, names, failure)
    if not os.path.lexists(folder / "report.json"):
        page.make_empty_report().save(folder / "report.json")
