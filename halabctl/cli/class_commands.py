"""The command for whole classes: `halab grade`."""

from functools import partial
from pathlib import Path
from typing import Any

import click

from halabctl.cli import preview, submit_command
from halabctl.cli.class_progress import Display
from halabctl.cli.lab_host_entry import as_owner, become_root, screen
from halabctl.machine import doctor
lazy from halabctl.classroom import grading
lazy from halabctl.classroom.request import Request, Terminal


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
    "--only",
    metavar="LIST",
    help="one week: grade only these chapters, and fill in the worksheet with only their points",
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
    help="also enter the points into this nbgrader gradebook, now and in later commands",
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
    "--dry-run", is_flag=True, help="only show what the same command would grade; needs no lab"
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
def grade(*, as_json: bool = False, **options: Any) -> int:
    """Grade a class: run each student's notebooks in a separate lab, and check the cluster.

    HAND_INS are downloads from a learning platform, folders, archives or notebooks. Begin with
    --dry-run, which shows what halab makes of them. Each download adds its chapters to the results.
    Without HAND_INS, halab writes the tables and pages again, and --chapters says what counts.

    Example: halab grade hand-ins --chapters 01-05 --out results
    """
    terminal = Terminal(
        say=lambda text: click.echo(preview.mask_control_characters(text), err=as_json),
        warn=lambda text: click.echo(preview.mask_control_characters(text), err=True),
        preview=partial(preview.show, as_json=as_json),
        progress=partial(Display, screen, as_json=as_json),
        as_root=become_root,
        as_owner=as_owner,
        require=doctor.require,
    )
    return grading.grade(Request(**options), terminal)


COMMANDS = (submit_command.submit, grade)
