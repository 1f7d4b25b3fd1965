"""The commands about the course: JupyterLab, chapters, checks, drills, the student edition."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path
from typing import TYPE_CHECKING

import click
from rich.table import Table

from halab.cli import _reference_lab, _run_progress
from halab.cli.lab_host_entry import (
    INTERRUPTED,
    as_owner,
    as_root,
    jupyterlab_open,
    only_run,
    printer,
    rerun_inside,
    run_inside,
    screen,
    start_and_rerun_inside,
    started_host,
    touch,
)
from halab.core import _course, container
from halab.core.command import python
from halab.core.errors import LabError, UsageError
from halab.core.files import caller, full_path, make_folder, refuse_untrusted, write_text
from halab.core.locks import only_one
from halab.core.paths import RUNS
from halab.host import _ownership, student_side
from halab.lab import _reference
from halab.lab.lab import current

if TYPE_CHECKING:
    from halab.grading.report import Report
    from halab.host.lab_host import Host
    from halab.lab.lab import Lab

# Imports that take long stand in the functions: `halab --help` must be quick.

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
def desk(folder: Path, port: int | None, address: IPv4Address, browser: bool, solved: bool) -> int:
    """Open JupyterLab with your own copies of the chapters.

    They are in FOLDER, by default `work`. Starts the lab host if it is not running, and resumes a
    stopped lab. Ctrl-C closes JupyterLab; the lab keeps running.

    Example: halab lab --port 9000 my-work
    """
    from halab.desk.proxy import open_jupyterlab

    if current().host.inside:
        raise UsageError(
            "halab lab cannot run inside the lab host", fix="run it in another terminal"
        )
    if not address.is_loopback and not container.inside():
        screen.print(
            f"warning: JupyterLab listens on {address}, so other machines can reach it. Anyone who "
            "learns the token in its address can run programs on this machine."
        )
    folder = full_path(folder)
    up = python("halab", "up", "--empty", "--work", str(folder))
    started = subprocess.run(up, check=False)
    if started.returncode:
        return started.returncode
    return open_jupyterlab(
        folder,
        "solved" if solved else "student",
        port,
        current().settings.paths.desk,
        printer(),
        address=str(address),
        browser=browser,
    )


@click.command()
@click.option("--from", "first", help="first chapter: its name or number")
@click.option("--to", "last", help="last chapter: its name or number")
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
def run(
    first: str | None,
    last: str | None,
    notebooks: Path | None,
    results: Path | None,
    as_json: bool,
    markdown_file: Path | None,
) -> int:
    """Execute the chapters in order, and grade each at its end.

    Stops at the first chapter that does not pass. The results are the executed notebooks and
    `report.json`; they go to `runs/latest/`. A run from chapter 01 replaces your cluster, and
    `halab restore` brings it back.

    Example: halab run --from 03 --to 05
    """
    from halab.course import chapters

    screen.stderr = as_json
    notebooks = full_path(notebooks) if notebooks else None
    results = full_path(results) if results else None
    asked = chapters.pick(first, last)
    lab = current()
    if markdown_file and not lab.host.inside:  # notebooks cannot write there
        _refuse_output(markdown_file.absolute(), {})
    names = chapters.possible(asked, lab.settings)
    chapters.require_nodes(names, lab.settings.nodes)
    if notebooks and _ownership.taken(notebooks):
        as_root()
        _ownership.give_back(notebooks, caller().pw_uid, caller().pw_gid)
    chapters.refuse_strangers_folder()
    if notebooks:
        _require_notebooks(notebooks, names)
    if lab.host.inside:
        return _run_inside(lab, asked, names, notebooks, results, as_json=as_json)
    return _run_outside(lab, notebooks, results, markdown_file)


def _run_outside(
    lab: Lab, notebooks: Path | None, results: Path | None, markdown_file: Path | None
) -> int:
    """Run this command again inside the lab host; then write the report as Markdown."""
    from halab.grading import export
    from halab.grading.report import Report

    if results:
        _make_results_folder(results)
    before = _newest_run()
    folders, options = [], []
    for option, folder in (("--notebooks", notebooks), ("--results", results)):
        if folder:  # the lab host may not see our working directory
            folders.append(folder)
            options += [option, str(folder)]
    host = started_host(*folders)
    if notebooks:
        touch(host)
    code = _run_and_publish(host, *options)
    if markdown_file and (results or _newest_run() != before):
        path = results / "report.json" if results else _newest_run()
        report = _graded(lab, Report.load(path))
        with as_owner():
            _write(markdown_file, export.as_markdown(report))
    return code


def _run_and_publish(host: Host, *options: str) -> int:
    """Run this command again inside the lab host; then offer its kept disks to the cache."""
    code = run_inside(host, *sys.argv[1:], *options)
    if code != INTERRUPTED:
        with suppress(OSError, LabError):  # a cache that cannot be written changes no verdict
            _reference.publish(host)
    return code


def _make_results_folder(results: Path) -> None:
    """Make the folder for the results. Raises UsageError."""
    try:
        with as_owner():
            make_folder(results)
    except OSError as error:
        message = f"--results: cannot make {results}: {error.strerror}"
        raise UsageError(message, fix="name a folder that you can write to") from None


def _run_inside(
    lab: Lab,
    asked: list[str],
    names: list[str],
    notebooks: Path | None,
    results: Path | None,
    *,
    as_json: bool,
) -> int:
    """Run the chapters `names`, and print the verdicts. This lab can run only those of `asked`."""
    from halab.course import _resume, chain, chapters
    from halab.grading import export
    from halab.grading.report import summary

    left_out = [name for name in asked if name not in names]
    because: dict[str, list[str]] = {}
    for name in left_out:
        lacks = chapters._other_settings(name, lab.settings) or "hypervisor and network of its own"
        because.setdefault(lacks, []).append(name)
    for lacks, some in because.items():
        screen.print(f"left out, because this lab has no {lacks}: {', '.join(some)}")
    with only_run(lab):
        anew = asked[0] == chapters.names()[0] and lab.settings.capabilities.makes_nodes
        if anew:
            _resume.set_aside(lab, "halab run", printer())
            lab.down()
            if asked[0] in left_out:  # No chapter makes the nodes.
                lab.up(printer())
        else:
            _resume.resume(lab, printer())
        the_run = chain.Run(lab, names, folder=results, notebooks=notebooks)
        the_run.keeps_disks = anew
        the_run.on_branch = partial(_go_to, lab)
        code = _run_progress.execute(the_run)
    table = Table("chapter", "points", "verdict", title=str(the_run.folder))
    for row in summary(the_run.report.chapters):
        table.add_row(*row)
    screen.print(table)
    if as_json:
        click.echo(export.as_json(the_run.report))
    return code


def _go_to(lab: Lab, chapter: str) -> None:
    """Bring the lab to the start of a chapter, and keep its cluster for `halab restore`."""
    from halab.course import _resume
    from halab.course.reset import reset_to

    _resume.set_aside(lab, f"halab reset {chapter}", printer())
    reset_to(lab, chapter, printer())


def _graded(lab: Lab, copy: Report) -> Report:
    """The report that the machine's side keeps, where notebooks can write only to a copy."""
    if not lab.host.record.two_sides:
        return copy
    report = copy.load(lab.settings.paths.report)
    names = {chapter.name for chapter in copy.chapters}
    report.chapters = [chapter for chapter in report.chapters if chapter.name in names]
    return report


def _newest_run() -> Path:
    """The report of the newest run."""
    return (RUNS / "latest").resolve() / "report.json"


def _require_notebooks(folder: Path, names: list[str]) -> None:
    """Raise UsageError if a chapter is missing in this folder, or if others may write to it."""
    refuse_untrusted(folder, "notebooks")
    for name in names:
        if not (folder / f"{name}.ipynb").is_file():
            raise UsageError(
                f"{folder} has no {name}.ipynb",
                fix=f"run `halab lab {folder}`, which puts your copies there, or choose --to",
            )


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
    from halab.course.chapters import named, pick, possible
    from halab.grading import client, export, runner

    outputs: dict[Path, Callable] = {}
    for path, render in (
        (json_file, export.as_json),
        (junit_file, export.as_junit),
        (csv_file, export.as_csv),
        (markdown_file, export.as_markdown),
    ):
        if path:
            _refuse_output(path.absolute(), outputs)
            outputs[path.absolute()] = render
    if evidence:
        _refuse_output(evidence.absolute(), outputs)
    known = runner.chapters()
    names = [named(name, known) for name in chapters]
    if more and not more.is_dir():
        raise UsageError(f"--checks: no such folder: {more}", fix="name an existing folder")
    lab = current()
    if not lab.host.inside:
        return rerun_inside(machine=lab.settings.capabilities.private_host)
    names = names or possible([name for name in pick(None, None) if name in known], lab.settings)
    with runner.temporary_folder() as folder:
        path, kept = folder / "report.json", folder / "answers"
        if student_side.here():
            _refuse_own_checker(more, verbose, evidence)
            report = client.grade(names, path)
        else:
            keep = kept if evidence else None
            report = runner.run(names, path, more=more, verbose=verbose, keep=keep)
        answers = kept.read_text() if kept.exists() else ""
    with as_owner():
        for path, render in outputs.items():
            _write(path, render(report))
        if evidence:
            _write(evidence.absolute(), answers)
    click.echo(str(report))
    lab.close()
    return report.exit_code


def _refuse_own_checker(more: Path | None, verbose: bool, evidence: Path | None) -> None:
    """Raise UsageError for options that need the checks in this process's reach."""
    for option, given in (("--checks", more), ("--verbose", verbose), ("--evidence", evidence)):
        if given:
            raise UsageError(
                f"{option} does not work inside the lab host, where notebooks run",
                fix="run this command in a terminal of your machine",
            )


def _write(path: Path, text: str) -> None:
    """Write a file of the report. A link that a notebook put there is replaced, not followed."""
    if path.is_file() or not path.exists():
        write_text(path, text)
    else:
        path.write_text(text)  # such as /dev/stdout


def _refuse_output(path: Path, taken: dict[Path, Callable]) -> None:
    """Raise UsageError if this file cannot take the report.

    `taken`: the files of its other forms.
    """
    if path in taken:
        raise UsageError(f"two forms of the report cannot share {path}", fix="name another FILE")
    if not (path.parent.is_dir() and os.access(path.parent, os.W_OK)):
        raise UsageError(
            f"cannot write the report: {path.parent} is not a folder that you can write to",
            fix="name another FILE",
        )


@click.command()
@click.argument("fault", required=False)
@click.option("--fencing", is_flag=True, help="refuse to start if fencing is off")
@click.option("--json", "as_json", is_flag=True, help="print JSON")
@click.option(
    "--resource",
    "service",
    multiple=True,
    help="a resource of the service, in the order of their start; by default the course's",
)
def drill(fault: str | None, fencing: bool, as_json: bool, service: tuple[str, ...] = ()) -> int:
    """Break a node, measure the failover, and repair the node.

    Breaks the node that serves the page. FAULT says how. Without FAULT, the
    command lists the faults.

    Example: halab drill power-cut
    """
    from halab.course import chapters, prerequisites
    from halab.drills import drill as drills
    from halab.drills.measure import SERVICE

    if fault is None:
        _print_faults(as_json=as_json)
        return 0
    drills.find(fault)
    lab = current()
    if not lab.host.inside:
        return rerun_inside()
    if fencing and not drills.fencing_enabled(lab):
        raise UsageError(
            "fencing is off: stonith-enabled is false",
            fix="do chapter 07, or run the drill without --fencing",
        )
    with only_one(lab.settings.paths.drill_lock, "a drill"):
        reached = prerequisites.reached(lab)  # another drill would disturb this look
        if reached < len(chapters.up_to(_course.with_service().name)):
            raise UsageError(
                f"a drill needs {prerequisites.PREREQUISITES[reached].what}",
                fix="correct that, or run `halab reset 06`, which makes new nodes",
            )
        done = drills.run(lab, fault, service=service or SERVICE)
    click.echo(json.dumps(done.measurement.json, indent=1) if as_json else done.text)
    lab.close()
    return 0


def _print_faults(*, as_json: bool) -> None:
    """Print the name of each fault, and what it breaks."""
    from halab.drills.faults.catalogue import FAULTS

    faults = {name: fault.about for name, fault in FAULTS.items()}
    if as_json:
        click.echo(json.dumps(faults, indent=1))
        return
    for name, about in faults.items():
        screen.print(f"  {name:30}{about}", markup=False)


@click.command()
@click.argument("chapter")
def reset(chapter: str) -> int:
    """Bring the lab to the start of a chapter.

    halab uses disks that an earlier run saved, or it replays the chapters before it. It keeps your
    own cluster, and `halab restore` brings that back.

    Example: halab reset 03-pacemaker
    """
    from halab.course import chapters

    (name,) = chapters.pick(chapter, chapter)
    lab = current()
    chapters.refuse_strangers_folder()
    if not lab.host.inside:
        host = started_host()
        _reference_lab.fill_cache(host, name)
        return _run_and_publish(host)
    with only_run(lab):
        _go_to(lab, name)
    screen.print(f"the lab is at the start of {name}")
    _mention_kernels(lab)
    return 0


@click.command()
@click.argument("number", required=False, type=int)
def restore(number: int | None) -> int:
    """Bring back a cluster that a reset or a run has replaced.

    Without NUMBER, this is the one that was replaced last. `halab status` lists all of them. halab
    keeps the present cluster in the same way.

    Example: halab restore
    """
    from halab.course import _resume

    lab = current()
    number = _resume.choose(lab, number)
    if not lab.host.inside:
        return start_and_rerun_inside()
    with only_run(lab):
        _resume.restore(lab, number, printer())
    screen.print(f"cluster {number} is back")
    _mention_kernels(lab)
    return 0


def _mention_kernels(lab: Lab) -> None:
    if jupyterlab_open(lab):
        screen.print("restart the kernels of your open notebooks: they still know the old nodes")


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
def student(
    folder: Path, course: bool, roster: Path | None, github: str | None, pass_points: float = 0
) -> int:
    """Write the student edition of the chapters, as a Git repository.

    FOLDER must be new or empty.

    Example: halab student ~/workbook
    """
    from halab.course import repository
    from halab.course.student_edition import write_course, write_student

    github = github or repository.origin()
    if roster:
        count = _write_editions(folder, roster, github, pass_points)
        screen.print(f"{count} editions in {folder}", markup=False)
        return 0
    if course:
        written, start = write_course(folder), "nbgrader_config.py"
    else:
        written, start = write_student(folder), "README.md"
        repository.make(folder, github, pass_points)
    screen.print(f"{len(written)} files in {folder}; begin with {start}", markup=False)
    return 0


def _write_editions(folder: Path, roster: Path, github: str | None, pass_points: float) -> int:
    """Write an edition for each student of a class. Returns how many students it has."""
    from halab.classes import results
    from halab.classes import roster as class_list
    from halab.course import repository
    from halab.course.student_edition import write_student
    from halab.course.variant import Variant

    students = class_list.read(roster)
    for one in students:
        own = folder / results.folder_name(one.id)
        write_student(own, Variant.of(one.id))
        repository.make(own, github, pass_points)
    return len(students)


COMMANDS = (desk, run, check, drill, reset, restore, student)
