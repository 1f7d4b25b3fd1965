"""The commands about the course: `halab lab`, `run`, `check`, `reset`, `restore` and `student`."""

import os
import stat
import subprocess
import sys
from collections.abc import Callable
from contextlib import nullcontext, suppress
from ipaddress import IPv4Address
from pathlib import Path

import click
from click.core import ParameterSource

from halab.core import manifests
from halab.core.command import build_python_command
from halab.core.errors import HalabError, UsageError
from halab.core.files import write_text
from halab.course import clusters, text_layout
from halab.desk.narration import narrate
from halab.drills.lab_lock import lock_lab
from halab.grading import checked_chapters
from halab.host import saved_clusters, student_side
from halab.lab.lab import get_current_lab
from halabctl import chapter_choice
from halabctl.cli import own_folders, snapshot_lab
from halabctl.cli.lab_host_entry import (
    as_owner,
    hold_lab,
    is_jupyterlab_open,
    make_printer,
    rerun_and_cache_snapshots,
    rerun_inside,
    run_inside,
    screen,
    start_host_for_run,
)
from halabctl.cli.refusals import LateRefusingCommand, refuse_wrong_use
from halabctl.root_side import container, lent_folders
from halabctl.run import exchange

# These imports are slow, and `halab --help` must be quick.
lazy from halab.course import chapters
lazy from halab.course.chapters import resolve_name, select_runnable
lazy from halab.course.variant import Variant
lazy from halab.grading import client
lazy from halab.lab.lab import Lab
lazy from halabctl.checker import export, runner
lazy from halabctl.classroom.hand_ins import roster as class_list
lazy from halabctl.classroom.records import results
lazy from halabctl.cli import run_command, run_folder, verdict_table
lazy from halabctl.editions import examination, repository, staging, student_edition
lazy from halabctl.jupyter import proxy
lazy from halabctl.run.reset import reset_to

#: The type of an option that names a file to write.
OUTPUT = click.Path(path_type=Path, dir_okay=False)
FOLDER = click.Path(path_type=Path, file_okay=False)


@click.command(name="lab")
@click.argument("folder", default="work", type=FOLDER)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    help="port on 127.0.0.1; by default 8888, or a free one",
)
@click.option(
    "--address",
    type=IPv4Address,
    metavar="ADDRESS",
    default="127.0.0.1",
    help="address to listen on: 0.0.0.0 in a container whose port is published",
)
@click.option(
    "--browser/--no-browser", default=True, help="open the page in a browser, if there is one"
)
@click.option("--solved", is_flag=True, help="open the complete chapters, with all solutions")
def jupyterlab(
    folder: Path, port: int | None, address: IPv4Address, browser: bool, solved: bool
) -> int:
    """Open JupyterLab with your own copies of the chapters.

    They are in FOLDER, by default `work`. Starts the lab host if it is not running, and resumes a
    stopped lab. Ctrl-C closes JupyterLab; the lab keeps running.

    Example: halab lab --port 9000 my-work
    """
    if get_current_lab().host.inside:
        raise UsageError(
            "halab lab cannot run inside the lab host", fix="run it in another terminal"
        )
    if not address.is_loopback and not container.is_inside():
        screen.print(
            f"warning: JupyterLab listens on {address}, so other machines can reach it. Anyone who "
            "learns the token in its address can run programs on this machine."
        )
    folder = lent_folders.resolve(folder)
    if click.get_current_context().get_parameter_source("folder") is ParameterSource.DEFAULT:
        own_folders.refuse_foreign(folder, "name this one: halab lab work")
    up = build_python_command("halab", "up", "--empty", "--work", str(folder))
    screen.print("starting the lab …")
    started = subprocess.run(up, check=False)
    if started.returncode:
        return started.returncode
    screen.print("starting JupyterLab …")
    return proxy.open_jupyterlab(
        folder,
        "solved" if solved else "student",
        port,
        get_current_lab().settings.paths.desk,
        make_printer(),
        address=str(address),
        browser=browser,
    )


@click.command(cls=LateRefusingCommand)
@click.option("--from", "first", help="first chapter: its name or number")
@click.option("--to", "last", help="last chapter: its name or number")
@click.option("--chapters", "listed", metavar="LIST", help="these chapters, such as 01-07,12")
@click.option(
    "--notebooks", type=FOLDER, help="run the copies of the chapters in this folder, with answers"
)
@click.option(
    "--results", type=FOLDER, help="write the results to this folder, not to `runs/latest`"
)
@click.option(
    "--json", "as_json", is_flag=True, help="print the report as JSON, and progress on stderr"
)
@click.option(
    "--markdown", "markdown_file", type=OUTPUT, help="write the report to this file, as Markdown"
)
@click.option(
    "--labs",
    type=click.IntRange(1),
    default=3,
    help="run branches in so many labs at most, by default 3; 1 runs them in turn",
)
@click.option("--part", hidden=True, help="what a run tells the process of one of its branches")
@click.option("--started", hidden=True, help="the folder in runs/ that this run has already made")
def run(
    first: str | None,
    last: str | None,
    notebooks: Path | None,
    results: Path | None,
    as_json: bool,
    markdown_file: Path | None,
    labs: int = 3,
    part: str | None = None,
    listed: str | None = None,
    started: str | None = None,
) -> int:
    """Execute the chapters in order, and grade each at its end.

    Chapters that do not build on each other run side by side, in labs of their own. After a chapter
    that does not pass, no other branch begins. The results go to `runs/latest/`: the page
    `index.html`, the executed notebooks, `report.json` and `junit.xml`.

    A run from chapter 01 replaces your cluster, and `halab restore` brings it back. A run from a
    later chapter goes on with your cluster. If the lab has no nodes, halab first brings it to the
    start of that chapter, except with --notebooks.

    Example: halab run --from 03 --to 05
    """
    screen.stderr = as_json
    results = lent_folders.resolve(results) if results else None
    names: list[str] = []
    is_lab_busy = False
    with suppress(HalabError, OSError):  # the run itself meets these errors, and records them
        names = chapter_choice.select_from_options(first, last, listed)
        is_lab_busy = saved_clusters.is_run_in_progress(get_current_lab().settings.paths)
    if results:  # before the run writes its page there
        run_command.refuse_own_copies(results, names, notebooks)
    # The process of one branch (`--part`) must leave the results of the running run alone. So must
    # a second run, which will be refused because the lab is busy.
    owns_folder = not (part or (is_lab_busy and results))
    folder_context = run_folder.prepare(results, started, names)
    with folder_context if owns_folder else nullcontext(run_folder.RunFolder(results)) as run:
        if markdown_file and not student_side.is_here():
            _remove_old_report(markdown_file)
        refuse_wrong_use()
        request = run_command.Request(
            asked=chapter_choice.select_from_options(first, last, listed),
            notebooks=lent_folders.resolve(notebooks) if notebooks else None,
            results=results,
            labs=labs,
            as_json=as_json,
            part=run_command.Part.model_validate_json(part) if part else None,
            folder=run.folder,
        )
        lab = get_current_lab()
        if markdown_file and not lab.host.inside:  # notebooks cannot write there
            _require_writable(markdown_file.absolute(), {})
        run.code, path = run_command.execute(lab, request)
        if markdown_file and path and path.exists():
            report = run_command.load_trusted_report(lab, path)
            with as_owner():
                _write_report(markdown_file, export.as_markdown(report))
    return run.code


@click.command()
@click.argument("chapters", nargs=-1)
@click.option("--json", "json_file", type=OUTPUT, help="write the report to this file, as JSON")
@click.option(
    "--junit", "junit_file", type=OUTPUT, help="write the report to this file, as JUnit XML"
)
@click.option(
    "--csv",
    "csv_file",
    type=OUTPUT,
    help="write the report to this file, as CSV, one line per check",
)
@click.option(
    "--markdown", "markdown_file", type=OUTPUT, help="write the report to this file, as Markdown"
)
@click.option("--checks", "more", type=FOLDER, help="also run the checks in this folder")
@click.option(
    "--evidence", type=OUTPUT, help="write the queries of the checks, and the answers, to this file"
)
@click.option("--verbose", is_flag=True, help="also print the output of pytest")
def check(
    chapters: tuple[str, ...],
    json_file: Path | None,
    junit_file: Path | None,
    csv_file: Path | None,
    markdown_file: Path | None,
    more: Path | None,
    evidence: Path | None,
    verbose: bool,
) -> int:
    """Grade the lab as it is now.

    Runs the checks of CHAPTERS (names or numbers), or of those that `halab run` executes.

    Example: halab check 02-corosync 03-pacemaker --json report.json
    """
    outputs: dict[Path, Callable] = {}
    for path, render in (
        (json_file, export.as_json),
        (junit_file, export.as_junit),
        (csv_file, export.as_csv),
        (markdown_file, export.as_markdown),
    ):
        if path:
            _require_writable(path.absolute(), outputs)
            outputs[path.absolute()] = render
    if evidence:
        _require_writable(evidence.absolute(), outputs)
    for stale in filter(None, [*outputs, evidence]):
        _remove_old_report(stale)
    checked = runner.list_chapters()
    names = [resolve_name(name, checked) for name in chapters]
    if more and not more.is_dir():
        raise UsageError(f"--checks: no such folder: {more}", fix="name an existing folder")
    if more and lent_folders.is_writable_by_notebooks(lent_folders.resolve(more / "test.py")):
        raise UsageError(
            f"--checks: notebooks can write to {more}, and root would run its code",
            fix="keep your checks in a folder that holds no notebooks or results",
        )
    lab = get_current_lab()
    names = names or select_runnable(
        [name for name in chapter_choice.select_range(None, None) if name in checked], lab.settings
    )
    if not lab.host.inside:
        if more or manifests.list_teacher_folders():
            examination.examine_teachers_checks(names, more)
        return rerun_inside(machine=lab.settings.capabilities.private_host)
    clusters.refuse_tour(lab)
    with (
        lock_lab(lab, "`halab check`", shared=not any(map(checked_chapters.breaks_cluster, names))),
        narrate("checking"),
        runner.temporary_folder() as folder,
    ):
        path, answers_file = folder / "report.json", folder / "answers"
        if student_side.is_here():
            _refuse_root_only_options(more, verbose, evidence)
            report = client.grade(names, path)
        else:
            keep = answers_file if evidence else None
            report = runner.run(names, path, more=more, verbose=verbose, keep=keep)
        answers = answers_file.read_text() if answers_file.exists() else ""
        with as_owner():
            for path, render in outputs.items():
                _write_report(path, render(report))
            if evidence:
                _write_report(evidence.absolute(), answers)
        verdict_table.show(report)
    lab.close()
    return report.exit_code


def _refuse_root_only_options(more: Path | None, verbose: bool, evidence: Path | None) -> None:
    """Raise UsageError for options that work only where this process can run the checks itself."""
    for option, given in (("--checks", more), ("--verbose", verbose), ("--evidence", evidence)):
        if given:
            raise UsageError(
                f"{option} does not work inside the lab host, where notebooks run",
                fix="run this command in a terminal of your machine",
            )


def _write_report(path: Path, text: str) -> None:
    """Write a file of the report. A link that a notebook put there is replaced, not followed."""
    if lent_folders.is_writable_by_notebooks(place := lent_folders.resolve(path)):
        with lent_folders.pin_folder(place.parent) as folder:
            write_text(folder / place.name, text)
    elif path.is_file() or not path.exists():
        write_text(path, text)
    else:
        path.write_text(text)  # such as /dev/stdout


def _remove_old_report(path: Path) -> None:
    """Remove the report of an earlier command, which would outlast a failure of this one."""
    place = lent_folders.resolve(path)
    with suppress(OSError), as_owner(), lent_folders.pin_folder(place.parent) as folder:
        if stat.S_ISREG((folder / place.name).lstat().st_mode):  # not /dev/stdout
            (folder / place.name).unlink()


def _require_writable(path: Path, taken: dict[Path, Callable]) -> None:
    """Raise UsageError if a report cannot be written to this path.

    `taken` has the paths that the report's other formats already use.
    """
    lent_folders.resolve(path)
    if path in taken:
        raise UsageError(f"two forms of the report cannot share {path}", fix="name another FILE")
    if not (path.parent.is_dir() and os.access(path.parent, os.W_OK)):
        raise UsageError(
            f"cannot write the report: {path.parent} is not a folder that you can write to",
            fix="name another FILE",
        )


@click.command()
@click.argument("chapter")
def reset(chapter: str) -> int:
    """Bring the lab to the start of a chapter.

    halab uses disks that an earlier run saved, or it runs the chapters before it. It keeps your
    own cluster, and `halab restore` brings that back.

    Example: halab reset 03-pacemaker
    """

    (name,) = chapter_choice.select_range(chapter, chapter)
    lab = get_current_lab()
    if lab.host.inside and saved_clusters.is_grading_lab(lab.settings.paths):
        # A hand-in cannot run our solutions, so a reset would leave it without a cluster.
        screen.print("halab resets nothing while it grades a hand-in")
        return 0
    chapter_choice.refuse_untrusted_working_directory()
    if not lab.host.inside:
        host = start_host_for_run()
        clusters.ask_at_limit(lab)
        snapshot_lab.fill_cache(host, name)
        return rerun_and_cache_snapshots(host)
    clusters.ask_at_limit(lab)  # before the lines of progress, which would cover the question
    with hold_lab(lab, "`halab reset`"), narrate("resetting"):
        reset_to(lab, name, make_printer())
    screen.print(f"the lab is at the start of {name}")
    _mention_kernels(lab)
    return 0


@click.command()
@click.argument("number", required=False, type=int)
@click.option("--copy", is_flag=True, hidden=True, help="how a chapter starts from a kept cluster")
def restore(number: int | None, copy: bool = False) -> int:
    """Bring back a cluster that a reset or a run has replaced.

    Without NUMBER, this is your cluster that was replaced last; if you have none, it is halab's
    last. `halab status` lists all of them. halab keeps the present cluster in the same way.

    Example: halab restore
    """
    lab = get_current_lab()
    number = (number or 0) if copy else exchange.choose(lab, number)
    if not lab.host.inside:
        return run_inside(start_host_for_run(), *sys.argv[1:])
    with hold_lab(lab, "`halab restore`"), narrate("waiting for the nodes to boot"):
        bring_back = exchange.start_from if copy else exchange.restore
        bring_back(lab, number, make_printer())
    screen.print("the copy has booted" if copy else f"cluster {number} is back")
    _mention_kernels(lab)
    return 0


def _mention_kernels(lab: Lab) -> None:
    """Remind the user to restart the notebooks' kernels, if JupyterLab is open."""
    if is_jupyterlab_open(lab):
        which = "other" if text_layout.FOR_CELL in os.environ else "open"
        screen.print(f"restart the kernels of your {which} notebooks: they know the old nodes")


@click.command()
@click.argument("folder", type=click.Path(path_type=Path))
@click.option(
    "--nbgrader",
    "course",
    is_flag=True,
    help="for teachers: write a course for nbgrader, with the solutions",
)
@click.option(
    "--roster",
    type=click.Path(path_type=Path, dir_okay=False),
    help="for teachers: write an edition for each student on this list, with other names and "
    "addresses for each cluster",
)
@click.option(
    "--github",
    metavar="OWNER/NAME[@REF]",
    help="for teachers: a GitHub repository that contains this course, so that GitHub can grade "
    "what students push; by default the repository that you cloned",
)
@click.option(
    "--pass-points",
    type=click.FloatRange(0),
    default=0,
    help="for teachers: on GitHub, a run with fewer points is red",
)
@click.option(
    "--chapters",
    "listed",
    metavar="LIST",
    help="for teachers: only these chapters, such as 01-07,12",
)
def student(
    folder: Path,
    course: bool,
    roster: Path | None,
    github: str | None,
    pass_points: float = 0,
    listed: str | None = None,
) -> int:
    """Write the student edition of the chapters, as a Git repository.

    FOLDER must be new or empty. With --roster, this applies to each student's FOLDER/ID. halab
    first examines the chapters, and writes nothing if it finds a mistake.

    Example: halab student ~/workbook
    """
    only = None if listed is None else chapter_choice.select_from_options(None, None, listed)
    github = github or repository.find_origin()
    if github and (roster or not course):
        repository.split_name_and_ref(github)  # before the examination, which takes long
    elif pass_points:
        click.echo("warning: --pass-points has an effect only in an edition for GitHub", err=True)
    examination.examine(only or chapters.names())
    if roster:
        if course:
            click.echo("warning: --nbgrader has no effect with --roster", err=True)
        count = _write_editions(folder, roster, github, pass_points, only)
        screen.print(f"{count} editions in {folder}", markup=False)
        return 0
    if course:
        written, first_file = student_edition.write_course(folder, only), "nbgrader_config.py"
    else:
        staging.require_empty(folder)
        with staging.stage_in(folder) as stage:
            written, first_file = student_edition.write_student(stage, only=only), "README.md"
            repository.make(stage, github, pass_points, only)
    screen.print(f"{len(written)} files in {folder}; begin with {first_file}", markup=False)
    _print_other_files(folder / "source" if course else folder)
    return 0


def _print_other_files(edition: Path) -> None:
    """Say what students get besides notebooks: a check may name a file that is secret."""
    paths = [path.relative_to(edition) for path in sorted(edition.rglob("*")) if path.is_file()]
    others = [str(path) for path in paths if path.suffix != ".ipynb" and ".git" not in path.parts]
    if others:
        click.echo("\n  ".join(["besides the notebooks, students get:", *others]))


def _write_editions(
    folder: Path, roster: Path, github: str | None, pass_points: float, only: list[str] | None
) -> int:
    """Write an edition for each student of a class. Returns how many students it has."""
    students = class_list.read(roster, lambda text: click.echo(f"note: {text}", err=True))
    ids_by_folder = {results.folder_name(entry.id): entry.id for entry in students}
    for name in ids_by_folder:
        staging.require_empty(folder / name)
    with staging.stage_in(folder) as stage:
        for name, student_id in ids_by_folder.items():
            student_edition.write_student(stage / name, Variant.for_student(student_id), only)
            repository.make(stage / name, github, pass_points, only)
    if ids_by_folder:  # all editions have the same files
        _print_other_files(folder / list(ids_by_folder)[-1])
    return len(students)


COMMANDS = (jupyterlab, run, check, reset, restore, student)
