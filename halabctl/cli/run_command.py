"""`halab run`: on the machine it prepares, and inside a lab host it executes the chapters."""

import os
import subprocess
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
from rich.table import Table

from halab.core.command import build_python_command
from halab.core.errors import HalabError, StudentError, UsageError
from halab.core.files import get_calling_user, read_text, refuse_untrusted
from halab.core.locks import lock_or_refuse
from halab.core.paths import RUNS
from halab.core.timeouts import seconds
from halab.course import chapters, clusters
from halab.drills import lab_lock
from halab.grading.report import Report, summarize
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halabctl import chapter_choice
from halabctl.checker import export
from halabctl.cli import run_progress, verdict_table
from halabctl.cli.lab_host_entry import (
    INTERRUPTED,
    as_owner,
    become_root,
    hold_lab,
    make_printer,
    mark_as_used,
    refuse_if_lab_is_held,
    remove_lab,
    rerun_and_cache_snapshots,
    screen,
    show_spinner,
    start_host_for_run,
)
from halabctl.cli.side_by_side import CellProgress, Part, SideBySide
from halabctl.migrations import taken_folders
from halabctl.root_side import lent_folders
from halabctl.root_side.broker import snapshot_cache
from halabctl.run import branching, folders, other_labs, outcomes, page

# These imports are slow, and the process of each branch loads this module twice.
lazy from halab.lab.lab import Lab
lazy from halabctl.run import booting, chain, reset, snapshots
lazy from halabctl.run.chain import Run

#: Seconds in which a run's page must be written.
PAGE_DEADLINE = 300


@dataclass
class Request:
    """What the command line asks for. The folders have full paths."""

    #: The names of the chapters.
    asked: list[str]
    notebooks: Path | None
    results: Path | None
    labs: int
    as_json: bool
    #: Set if this process runs one branch for another `halab run`.
    part: Part | None
    #: Where the results go: `results`, or the folder that this run has made in `runs/`.
    folder: Path | None = None


def execute(lab: Lab, request: Request) -> tuple[int, Path | None]:
    """Run the chapters. Returns the exit code and, on the machine, the new report's path."""
    names = _select_runnable(lab, request.asked)
    chapter_choice.require_nodes(names, lab.settings.nodes)
    notebooks = request.notebooks
    if notebooks and taken_folders.is_taken(notebooks):
        become_root()
        taken_folders.give_back(notebooks, get_calling_user().pw_uid, get_calling_user().pw_gid)
    chapter_choice.refuse_untrusted_working_directory()
    if notebooks:
        _require_notebooks(notebooks, names)
    if lab.host.inside:
        return _run_in_lab_host(lab, request, names), None
    if request.part and request.part.beside:
        return _run_branch_in_new_lab(lab, request, request.part.beside), None
    code = _run_from_machine(lab, request, names)
    return code, (request.folder or (RUNS / "latest").resolve()) / "report.json"


def load_trusted_report(lab: Lab, path: Path) -> Report:
    """Return the run's report with the verdicts from the machine's side.

    The file at `path` is only a copy, which notebooks could have changed.
    """
    copy = Report.load(path)
    if not (copy.chapters and lab.host.record.has_two_sides):
        return copy
    report = Report.load(lab.settings.paths.report)
    names = {chapter.name for chapter in copy.chapters}
    kept = [chapter for chapter in report.chapters if chapter.name in names]
    report.chapters = sorted(kept, key=lambda chapter: chapter.name)
    return report


def _select_runnable(lab: Lab, asked: list[str]) -> list[str]:
    """Return the chapters that will run. Outside the lab host, those include other labs' ones."""
    settings, for_other_labs = lab.settings, []
    if not lab.host.inside and settings.capabilities.private_host:
        for_other_labs = [name for name in asked if chapters.find_lacking_settings(name, settings)]
    fitting = chapters.select_runnable(
        [name for name in asked if name not in for_other_labs], settings
    )
    return sorted([*fitting, *for_other_labs])


def _require_notebooks(folder: Path, names: list[str]) -> None:
    """Raise UsageError if a chapter is missing in this folder, or if others may write to it."""
    refuse_untrusted(folder, "notebooks")
    if not folder.is_dir():
        fix = "check its name; `make lab` keeps your copies in work/"
        raise UsageError(f"--notebooks: the folder {folder} does not exist", fix=fix)
    for name in names:
        if not (folder / f"{name}.ipynb").is_file():
            raise UsageError(
                f"{folder} has no {name}.ipynb",
                fix=f"run `halab lab {folder}`, which puts your copies there, or choose --to",
            )


def refuse_own_copies(results: Path, names: list[str], notebooks: Path | None) -> None:
    """Raise UsageError if an executed chapter would replace a notebook that no run has written."""
    for name in names:
        path = results / f"{name}.ipynb"
        with suppress(OSError):
            text = read_text(path)
            is_input = notebooks and results.resolve() == notebooks.resolve()
            if is_input or (text and '"papermill": {' not in text):
                raise UsageError(f"--results would overwrite {path}", fix="name another folder")


# -- on the machine --------------------------------------------------------------------------------


def _run_from_machine(lab: Lab, request: Request, names: list[str]) -> int:
    """Run this command again inside the lab host, or its branches side by side."""
    host, options = _start_host(request)
    labs = min(request.labs, other_labs.count_possible_labs(host.settings))
    if not host.settings.capabilities.private_host:  # two such labs would have the same addresses
        labs = 1
    schedule = branching.Schedule(branching.split(names, host.settings, host.record.accel), labs)
    if request.asked[0] == chapters.names()[0] or schedule.needs_other_labs:
        clusters.ask_at_limit(lab)  # a branch has no terminal
    if not schedule.needs_other_labs:
        return rerun_and_cache_snapshots(host, *options)
    refuse_if_lab_is_held(host.paths)
    _print_left_out(lab, request.asked, names)
    with lock_or_refuse(saved_clusters.branches_lock(host.paths), "a run"):
        folder = lent_folders.resolve(request.folder or _make_run_folder())
        run = SideBySide(host, schedule, folder, request.notebooks)
        return _execute_and_report(run, host, as_json=request.as_json)


def _run_branch_in_new_lab(lab: Lab, request: Request, users_lab_name: str) -> int:
    """Run a branch in a new lab, and remove that lab if the main run is killed or interrupted.

    `users_lab_name` names the lab whose snapshots the new one may borrow.
    """
    code, main_run_pid = INTERRUPTED, os.getppid()
    try:
        host, options = _start_host(request)
        if earlier_notebooks := chapter_choice.list_notebooks_up_to(request.asked[0])[:-1]:
            users_host = Host(lab.settings.model_copy(update={"name": users_lab_name}))
            snapshot_cache.borrow(host, users_host, snapshots.make_name(earlier_notebooks))
        code = rerun_and_cache_snapshots(host, *options)
    finally:
        # If the run was killed, a broken pipe may end us before a signal does.
        if code == INTERRUPTED or os.getppid() != main_run_pid:
            remove_lab(lab.host)
    return code


def _start_host(request: Request) -> tuple[Host, list[str]]:
    """Start the lab host with the folders of a run. Returns it, and the options that name them."""
    if request.results:
        _make_results_folder(request.results)
    lent, options = [], []
    for option, folder in (("--notebooks", request.notebooks), ("--results", request.results)):
        if folder:  # the lab host may not see our working directory
            lent.append(folder)
            options += [option, str(folder)]
    host = start_host_for_run(*lent)
    if request.notebooks:
        mark_as_used(host)
    return host, options


def _make_results_folder(results: Path) -> None:
    """Make the folder for the results. Raises UsageError."""
    try:
        with as_owner(), lent_folders.open_folder(results, make=True):
            pass
    except OSError as error:
        message = f"--results: cannot make {results}: {error.strerror}"
        raise UsageError(message, fix="name a folder that you can write to, and no link") from None


def _make_run_folder() -> Path:
    """Make the folder of a run in `runs/`, as the latest. Raises UsageError."""
    try:
        with as_owner():
            folder = folders.create(RUNS)
            folders.point_latest(folder, RUNS)
    except OSError as error:
        message = f"cannot make a folder in {RUNS}: {error.strerror}"
        raise UsageError(message, fix="name a folder of your own with --results") from None
    return folder


# -- in the lab host -------------------------------------------------------------------------------


def _run_in_lab_host(lab: Lab, request: Request, names: list[str]) -> int:
    """Run the chapters `names` in turn, and print the verdicts."""
    part, print_line = request.part, make_printer()
    _print_left_out(lab, request.asked, names)
    lab_lock_context = (
        lab_lock.lock_lab(lab, lab_lock.BRANCH, reentrant=False) if part else hold_lab(lab)
    )
    with lab_lock_context, clusters.act_as_command(part.command if part else ""):
        first = request.asked[0]
        starts_from_scratch = first == chapters.names()[0] and lab.settings.capabilities.makes_nodes
        with show_spinner("preparing the lab"):
            if starts_from_scratch:
                clusters.make_room(lab, "halab run", print_line)
                if first not in names:  # No chapter makes the nodes.
                    lab.up(print_line)
            elif part and part.reset:
                reset.reset_to(lab, first, print_line)
            else:
                booting.resume(lab, print_line)
                # A student's notebooks never get our solutions: `halab grade` confines that lab.
                if not request.notebooks and clusters.is_empty(lab):
                    reset.reset_to(lab, names[0], print_line)
        run = chain.Run(lab, names, folder=request.folder, notebooks=request.notebooks)
        run.keeps_disks = part.keeps_disks if part else starts_from_scratch
        run.on_branch = lambda chapter: reset.reset_to(lab, chapter, print_line)
        if part:
            run.on_cell = partial(_report_cell_to_main_run, run)
            return run.execute(print_line)
        return _execute_and_report(run, lab.host, as_json=request.as_json)


def _report_cell_to_main_run(run: Run, chapter: str, done: int, cells: int) -> None:
    """Print a branch's progress as a line of JSON, which the main run reads."""
    cell = CellProgress(
        chapter=chapter, done=done, cells=cells, section=run.sections.get(chapter, "")
    )
    click.echo(cell.model_dump_json())


def _print_left_out(lab: Lab, asked: list[str], names: list[str]) -> None:
    """Print the chapters that were asked for but do not run, grouped by what the lab lacks."""
    names_by_lack: dict[str, list[str]] = {}
    for name in asked:
        if name not in names:
            lacks = chapters.describe_lacking_settings(name, lab.settings)
            names_by_lack.setdefault(lacks or "hypervisor and network of its own", []).append(name)
    for lacks, left_out in names_by_lack.items():
        screen.print(f"left out, because this lab has no {lacks}: {', '.join(left_out)}")


# -- the results ----------------------------------------------------------------------------------


def _execute_and_report(run: Run | SideBySide, host: Host, *, as_json: bool) -> int:
    """Execute a run, print its verdicts, and leave its page. Returns its exit code."""
    try:
        code = run_progress.execute(run)
    except HalabError as error:
        _write_page(host, run.folder, run.names, error.one_line)
        raise
    _print_report(run.report, run.folder, as_json=as_json)
    screen.print(f"total: {outcomes.describe_total(run.report, run.names)}")
    failure = f"the run ended with exit status {code}, and its log says why" if code else ""
    _write_page(host, run.folder, run.names, failure)
    return code


def _write_page(host: Host, folder: Path, names: list[str], failure: str) -> None:
    """Write the page in the lab host, so that root opens nothing that a notebook has left."""
    if saved_clusters.is_grading_lab(host.paths):  # `halab grade` writes pages of its own
        return
    print_line = make_printer()
    with show_spinner("writing the page of results"):
        if host.inside:
            page.write(folder, names, print_line, failure)
            return
        try:
            writer = build_python_command("halabctl.run.page", str(folder), failure, *names)
            command = host.build_command_inside(*writer)
            with other_labs.run_in_background(command, print_line) as process:
                process.wait(seconds(PAGE_DEADLINE))
        except (HalabError, OSError, subprocess.TimeoutExpired) as error:
            print_line(f"could not write {folder / page.INDEX}: {error}")


def _print_report(report: Report, folder: Path, *, as_json: bool) -> None:
    if screen.is_terminal and not as_json:
        failed_chapters = [
            chapter for chapter in report.chapters if chapter.exit_code == StudentError.exit_code
        ]
        if failed_chapters:
            verdict_table.show(report.model_copy(update={"chapters": failed_chapters}))
    table = Table("chapter", "points", "verdict", title=str(folder))
    for row in summarize(report.chapters):
        table.add_row(*row)
    screen.print(table)
    if as_json:
        click.echo(export.as_json(report))
