"""The command for whole classes: `halab grade`."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

import click

from halab.cli import _jobs, _preview, _submit, doctor
from halab.cli.class_progress import Display
from halab.cli.lab_host_entry import as_owner, as_root, screen
from halab.core.errors import LabError, StudentError, UsageError
from halab.core.locks import only_one
from halab.core.paths import IN_CHECKOUT
from halab.core.settings import load
from halab.host import student_mounts

if TYPE_CHECKING:
    from halab.classes._entries import Planned
    from halab.classes._gradebooks import Gradebook
    from halab.classes._grades import Grade
    from halab.classes.job import Job
    from halab.classes.pool import Graded, Submit
    from halab.classes.results import Results

OUTDATED = "these points are from an earlier grading, because the last lab failed"


@click.command()
@click.argument("hand_ins", nargs=-1, type=click.Path(path_type=Path))
@click.option(
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    help="folder for the results; the same command continues there after an interruption",
)
@click.option("--from", "first", help="first chapter: its name or number")
@click.option("--to", "last", help="last chapter: its name or number")
@click.option(
    "--chapters", "listed", metavar="LIST", help="the chapters that you assign, such as 01-07,12"
)
@click.option(
    "--roster",
    type=click.Path(path_type=Path, dir_okay=False),
    help="the list of the class: CSV or xlsx with a column `id`, or a platform's export",
)
@click.option(
    "--student",
    "pattern",
    metavar="REGEX",
    help="expression whose first group finds the student's name in a notebook's path",
)
@click.option(
    "--checks",
    type=click.Path(path_type=Path, file_okay=False),
    help="also run the checks in this folder",
)
@click.option(
    "--scheduler", metavar="ADDRESS", help="use the workers of this Dask scheduler: tls://HOST:PORT"
)
@click.option(
    "--labs",
    type=click.IntRange(1),
    help="how many labs run side by side; by default as many as this machine can hold",
)
@click.option(
    "--gradebook",
    type=click.Path(path_type=Path, dir_okay=False),
    help="also enter the points into this nbgrader gradebook, such as gradebook.db",
)
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="print a line of JSON when a student's chapter begins, and when a student is graded",
)
@click.option(
    "--regrade",
    is_flag=True,
    help="after you change a check: grade the students in --out again, from their evidence",
)
@click.option(
    "--again",
    is_flag=True,
    help="after an update: grade in new labs what another halab, check or incident has graded",
)
@click.option(
    "--dry-run", is_flag=True, help="only show who is who, and which files count; needs no lab"
)
@click.option(
    "--fill",
    type=click.Path(path_type=Path, dir_okay=False),
    help="a Moodle worksheet or a Canvas export to fill in; by default the roster, if it is one",
)
@click.option("--assignment", metavar="TITLE", help="the column of a Canvas export to fill in")
@click.option(
    "--pass-points",
    type=click.FloatRange(0),
    help="end with exit code 1 if a student has fewer points",
)
def grade(
    hand_ins: tuple[Path, ...],
    out: Path | None,
    first: str | None,
    last: str | None,
    roster: Path | None,
    pattern: str | None,
    checks: Path | None,
    scheduler: str | None,
    labs: int | None,
    gradebook: Path | None,
    as_json: bool,
    regrade: bool,
    dry_run: bool = False,
    fill: Path | None = None,
    assignment: str | None = None,
    pass_points: float | None = None,
    listed: str | None = None,
    again: bool = False,
) -> int:
    """Grade a class: run each student's notebooks in a separate lab, and check the cluster.

    HAND_INS are downloads from a learning platform, folders, archives or notebooks. Begin with
    --dry-run, which shows what halab makes of them. Each download adds its chapters to the results.
    Without HAND_INS, halab writes the tables and pages again, and --chapters says what counts.

    Example: halab grade hand-ins --to 05 --out results
    """
    from halab.classes import results
    from halab.classes._grades import Grade
    from halab.classes.regrade import _changed_points, differences
    from halab.course import chapters

    has_results = out is not None and (out / "results.jsonl").exists()
    if not (hand_ins or ((regrade or has_results) and not dry_run)):
        raise UsageError("there is nothing to grade", fix="name the folder of the hand-ins")
    if regrade and again:
        raise UsageError("--regrade excludes --again", fix="use --again, which repeats everything")
    if listed is not None and (regrade or (again and not hand_ins)):
        raise UsageError("--regrade and --again repeat all chapters", fix="leave out --chapters")
    if (first or last) and not (hand_ins or regrade):
        raise UsageError("--from and --to need hand-ins", fix="say what counts with --chapters")
    names = chapters._chosen(first, last, listed)
    if out and has_results and hand_ins:
        names = _with_earlier(names, results.Results(out), named=bool(first or last or listed))
    book = _gradebook(fill, roster, assignment)
    if hand_ins and fill and fill != roster and book and any(one.team for one in book.students):
        click.echo(f"note: if teams hand in together, name {fill} as --roster", err=True)
    if dry_run:
        planned = _planned(hand_ins, pattern, roster, names)
        known = results.Results(out).known() if out and has_results else {}
        for entry in (one.entry for one in planned if one.hand_in and one.entry.student in known):
            entry.problems = Grade(known[entry.student], entry).problems  # earlier weeks count
        _preview.show(planned, as_json=as_json)
        return 0
    if out is None:
        raise UsageError("the results have no folder", fix="add --out FOLDER, or --dry-run")
    _refuse_in_sight(*hand_ins, out, *([checks] if checks else []))
    if gradebook:
        _refuse_without_nbgrader()
    planned = _planned(hand_ins, pattern, roster, names) if hand_ins and not regrade else []
    as_root()
    more = _files(checks) if checks else None
    kept, say = results.Results(out), partial(click.echo, err=as_json)
    with only_one(out / "lock", "grading"):
        kept._upgrade()
        _refuse_others(kept, planned)
        if planned or listed:
            entries = [one.entry for one in planned]
            listing = bool(planned and roster)
            for line in kept._enter(entries, names, listed=bool(listed), roster=listing):
                click.echo(line, err=True)
        before = kept.known()
        for line in kept._sorted_out(before)[1] if hand_ins else ():  # while the labs still run
            click.echo(f"error: {line}", err=True)
        if more or (planned and not kept.checks()):
            kept.keep_checks(more or {})
        elif planned:
            say(f"your own checks count, as before; {out / 'held-back.json'} has them")
        jobs, failed = _jobs.plan(planned, kept, say, regrade=regrade, again=again)
        failed += _grade(jobs, kept, scheduler, labs, as_json=as_json)
        after = kept.known()
        grades, said = kept._finish(book)
        wrong = kept._sorted_out(after)[1]
        said = [*_jobs.what_is_outdated(kept), *_jobs.what_counts(grades), *said]
    if regrade or again:
        say("\n".join(differences(before, after)) or "no verdict has changed")
    for line in _changed_points(before, after):
        say(line)
    if gradebook:
        with as_owner():
            _enter(grades, gradebook)
    for line in [f"the points are in {out / 'class.html'} and class.csv", *said]:
        say(_preview._printable(line))
    if wrong:
        raise UsageError(
            "\n".join(wrong), fix=f"correct {out / 'overrides.csv'}, and run this again"
        )
    if failed:
        return LabError.exit_code
    short = [one.entry.student for one in grades if (one.total or 0) < (pass_points or 0)]
    if short:
        click.echo(f"fewer than {pass_points:g} points: {', '.join(short)}", err=True)
    return StudentError.exit_code if short else 0


def _with_earlier(names: list[str], kept: Results, *, named: bool) -> list[str]:
    """The chapters that count, in a folder with results. `named`: an option has named `names`."""
    if not kept._class().listed:
        return sorted({*names, *kept._graded()})
    return sorted({*kept._assigned(), *(names if named else ())})


def _gradebook(fill: Path | None, roster: Path | None, assignment: str | None) -> Gradebook | None:
    """The export of a platform that gets the grades, if the teacher named one."""
    from halab.classes import _gradebooks
    from halab.classes.roster import read

    path = fill or roster
    try:
        book = _gradebooks.read(path, assignment) if path else None
    except UsageError as error:
        if fill or assignment or not roster:
            raise
        read(roster)  # it may still be a good roster
        click.echo(f"warning: {error.expected}; you get no file to upload", err=True)
        return None
    if (fill or assignment) and not book:
        message = f"{path or '--assignment'} is no Moodle worksheet and no Canvas export"
        raise UsageError(message, fix="name the file that the platform gave you with --fill")
    return book


def _planned(
    paths: tuple[Path, ...], pattern: str | None, roster: Path | None, chapters: list[str]
) -> list[Planned]:
    """Who is in the class, and what each student handed in."""
    from halab.classes import _entries, hand_ins
    from halab.classes.roster import read

    students = read(roster, lambda text: click.echo(f"note: {text}", err=True)) if roster else None
    found = hand_ins.find(paths, pattern)
    if len(paths) == 1:
        hand_ins._refuse_damaged(paths[0], found)
    return _entries.plan(found, students, chapters)


def _grade(
    jobs: list[Job], results: Results, scheduler: str | None, labs: int | None, *, as_json: bool
) -> int:
    """Grade these students, each in a lab; save and show the results. Returns how many labs failed.

    `scheduler` and `labs` are the options of `halab grade`.
    """
    from halab.classes import pool
    from halab.course import chapters

    with Display(screen, as_json=as_json) as display:
        teams = _jobs.by_upload(jobs)
        display.expect(len(jobs))
        names = {name for job in jobs for name in job.notebooks}
        for name in filter(chapters._on_machines, () if scheduler else names):
            doctor.require(load(**chapters._demanded(name)))  # or a student's other chapters fail
            labs = labs or 1  # emulated machines miss their deadlines beside other work
        try:
            with _labs(scheduler, labs, display) as submit:
                graded = pool.grade_all([team[0] for team in teams.values()], submit)
                return _keep(_jobs.for_each_member(graded, teams), results, display)
        except KeyboardInterrupt:
            click.echo("run the same command again, and it goes on from here", err=True)
            raise


@contextmanager
def _labs(scheduler: str | None, labs: int | None, display: Display) -> Iterator[Submit]:
    """Yield the function that submits jobs to this machine, or to the workers of a Dask cluster."""
    from halab.classes import leftovers, pool

    if not scheduler:
        leftovers.remove()
        with pool.this_machine(labs or pool.labs_here(), display.began) as submit:
            yield submit
        return
    if not find_spec("distributed"):
        install = "make setup" if IN_CHECKOUT else "pip install 'halab[cluster]'"
        raise UsageError("Dask is not installed", fix=install)
    from halab.classes import dask_cluster

    with dask_cluster.connected(scheduler) as client:
        for sentence in dask_cluster.advice(client):
            click.echo(f"warning: {sentence}", err=True)
        yield dask_cluster.workers(client, display.began)


def _refuse_in_sight(*paths: Path) -> None:
    """Raise UsageError for a path that notebooks can read, such as one in the checkout."""
    for path in paths:
        if student_mounts.visible(path):
            raise UsageError(
                f"notebooks could read {path}, because they can read the course and the system",
                fix="use a folder in your home, outside the checkout",
            )


def _refuse_others(kept: Results, planned: list[Planned]) -> None:
    """Raise UsageError when the folder of results is about another class."""
    before = kept.known()
    old = {*before, *(source for entry in kept._class().entries for source in entry.sources)}
    old |= {entry.student for entry in kept._class().entries}
    new = {name for one in planned for name in (one.entry.student, *one.entry.sources)}
    if before and new and old.isdisjoint(new):
        raise UsageError(
            "--out has results of other students",
            fix="name another folder; for the same class, name the earlier downloads, too",
        )


def _files(folder: Path) -> dict[str, str]:
    """Read the held-back checks in a folder: file -> text. Raises UsageError if there are none."""
    files = {path.name: path.read_text() for path in sorted(folder.glob("*.py"))}
    if not files:
        raise UsageError(f"{folder} has no checks", fix="name a folder with test_NN_*.py in it")
    return files


def _keep(graded: Iterable[Graded], results: Results, display: Display) -> int:
    """Save and show each result as soon as it arrives. Returns how many labs failed."""
    failed = 0
    for one in graded:
        failed += bool(one.outcome.error)
        results.add(one)
        display.graded(one.outcome)
    return failed


def _refuse_without_nbgrader() -> None:
    if not find_spec("nbgrader"):
        install = "make setup" if IN_CHECKOUT else "pip install nbgrader"
        raise UsageError("nbgrader is not installed", fix=install)


def _enter(grades: list[Grade], path: Path) -> None:
    """Enter the points of a class into nbgrader's gradebook."""
    # A new gradebook is made with `alembic`, which is beside our Python.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    from nbgrader.api import Gradebook

    from halab.classes import _gradebooks

    with Gradebook(f"sqlite:///{path}") as gradebook:
        for one in grades:
            entered = _gradebooks._into_nbgrader(one, gradebook)
            if not entered and (one.outcome.digest or one.decided):
                note = f"{one.entry.student} has no grade there; any older points stay in nbgrader"
                click.echo(f"note: {note}", err=True)


COMMANDS = (_submit.submit, grade)
