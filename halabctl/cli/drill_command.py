"""`halab drill`: break the cluster on purpose, and judge whether a service survives."""

import json
from contextlib import closing, suppress
from pathlib import Path

import click

from halab.core import manifests
from halab.core.errors import HalabError, StudentError, UsageError
from halab.desk.narration import narrate
from halab.drills.lab_lock import lock_lab
from halab.lab.lab import Lab, get_current_lab
from halabctl import chapter_choice
from halabctl.cli.lab_host_entry import rerun_inside, start_host_for_run
from halabctl.root_side import lent_folders
lazy from halab.cluster import redaction
lazy from halab.course import prerequisites
lazy from halab.drills import drill as drills
lazy from halab.drills import preflight
lazy from halab.drills.client import ClientOptions
lazy from halab.drills.faults import catalogue
lazy from halab.drills.rehearsal import Rehearsal
lazy from halab.drills.target import Target
lazy from halab.drills.verdict import SIGNS
lazy from halabctl.run import drill_report
lazy from halabctl.run.drill_report import DrillReport


@click.command()
@click.argument("faults", nargs=-1)
@click.option(
    "--resource",
    "resources",
    multiple=True,
    help="a group, or each resource in the order of their start; by default the course's",
)
@click.option(
    "--target",
    metavar="URL",
    help="what a client asks for: http://, https:// or tcp://ADDRESS:PORT",
)
@click.option("--expect", metavar="TEXT", help="a text that the page must contain")
@click.option("--command", metavar="SHELL", help="a command as the client, with a counter in $N")
@click.option("--verify", metavar="SHELL", help="a command that finds the acknowledged write $N")
@click.option(
    "--process",
    "processes",
    multiple=True,
    metavar="NAME",
    help="a program or a pid file of the service, if halab cannot tell its processes",
)
@click.option("--limit", type=float, metavar="SECONDS", help="the longest acceptable outage")
@click.option("--each-node", is_flag=True, help="repeat each fault with the service on each node")
@click.option("--fencing", is_flag=True, help="refuse to start if fencing is off")
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    help="write a page, JUnit XML and JSON into this folder",
)
@click.option("--json", "as_json", is_flag=True, help="print JSON")
def drill(
    faults: tuple[str, ...],
    resources: tuple[str, ...],
    target: str | None,
    expect: str | None,
    command: str | None,
    verify: str | None,
    processes: tuple[str, ...],
    limit: float | None,
    each_node: bool,
    fencing: bool,
    out: Path | None,
    as_json: bool,
) -> int:
    """Break a node, judge the failover, and repair the node.

    Each of FAULTS hits the node that has the service. `go-live` is a set of six
    faults, each on each node. Without FAULTS, the command lists them. It exits
    with 1 if the service fails a drill.

    Example: halab drill power-cut
    """
    if not faults:
        _list_faults(as_json=as_json)
        return 0
    if out:
        _remove_old_report(out)
    names = catalogue.expand(faults)
    preflight.require_valid_limit(limit)
    client, lab = ClientOptions(target, expect, command, verify), get_current_lab()
    if target:
        Target.parse(lab, target, expect or "")
    if not lab.host.inside:
        if out and lab.host.process:
            start_host_for_run(
                out.absolute()
            )  # the lab host sees only the folders that it was lent
        return rerun_inside()
    if out:
        _require_writable(out)
    if fencing and not drills.is_fencing_enabled(lab):
        raise UsageError(
            "fencing is off: stonith-enabled is false",
            fix="do chapter 07, or run the drill without --fencing",
        )
    with lock_lab(lab, "`halab drill`"), closing(lab):
        if client.is_default and not resources:
            _require_the_page(lab)
        service = preflight.prepare_service(lab, names, resources, client, processes)
        report = drill_report.start_report(lab, service, names, limit)
        rehearsal = Rehearsal(lab, service, limit)
        is_each_node = each_node or catalogue.GO_LIVE in faults
        rounds = rehearsal.drill_each_node(names) if is_each_node else rehearsal.drill_holder(names)
        try:
            with narrate("drilling", has_heartbeat=False):
                for finished in rounds:
                    report.rounds.append(finished)
        except BaseException as error:
            report.interruption = _describe_interruption(error)
            raise
        finally:  # the finished rounds count, whatever has ended the drill
            with suppress(OSError):  # the terminal may be closed
                click.echo(drill_report.format_json(report) if as_json else _format_text(report))
            if out:
                drill_report.write_files(report, out)
                click.echo(f"results: {out / drill_report.PAGE}", err=True)
    return 0 if report.passed else StudentError.exit_code


def _require_the_page(lab: Lab) -> None:
    """Raise UsageError if the cluster lacks the course's web site, which is drilled by default."""
    reached = prerequisites.count_finished_chapters(lab)
    if reached < len(chapter_choice.list_notebooks_up_to(manifests.find_first_with_service().name)):
        raise UsageError(
            f"a drill needs {prerequisites.PREREQUISITES[reached].what}",
            fix="name your own service with `--resource`, or take the course's with `halab tour`",
        )


def _remove_old_report(folder: Path) -> None:
    """Remove an earlier drill's files, so that they cannot outlast a failure of this one.

    Raises UsageError if files of these names are not a drill's, such as the page of a run.
    """
    place = lent_folders.resolve(folder.absolute() / drill_report.JSON).parent
    with suppress(FileNotFoundError, PermissionError), lent_folders.pin_folder(place) as pinned:
        present = [name for name in drill_report.FILES if (pinned / name).exists()]
        if present and drill_report.JSON not in present:
            raise UsageError(f"{folder / present[0]} is not a drill's", fix="name another folder")
        for name in present:
            (pinned / name).unlink()


def _require_writable(folder: Path) -> None:
    try:
        folder.mkdir(parents=True, exist_ok=True)
        (folder / drill_report.JSON).touch()
        (folder / drill_report.JSON).unlink()
    except OSError as error:
        message = f"cannot write into {folder}: {error.strerror}"
        raise UsageError(message, fix="name a folder such as runs/drill") from None


def _describe_interruption(error: BaseException) -> str:
    if isinstance(error, HalabError):
        return " ".join(redaction.redact_prose(error.one_line).split())
    return "halab itself has failed" if isinstance(error, Exception) else "it was interrupted"


def _format_text(report: DrillReport) -> str:
    """Return the verdict, and each round with its reasons. A single drill shows all its facts."""
    if len(report.rounds) == 1 and report.rounds[0].result and not report.interruption:
        return report.rounds[0].result.text
    lines = [report.headline]
    for entry in report.sort_rounds():
        verdict = entry.verdict
        title = f"{SIGNS[verdict.outcome]} {entry.fault} on {entry.node}"
        if verdict.outcome == "failed":
            lines += [f"{title} failed:", *(f"  - {reason}" for reason in verdict.reasons)]
        else:
            lines.append(f"{title} {verdict}")
    return "\n".join(lines)


def _list_faults(*, as_json: bool) -> None:
    """Print the name of each fault under what it breaks, and then the set."""
    if as_json:
        abouts = {name: fault.about for name, fault in catalogue.FAULTS.items()}
        click.echo(json.dumps(abouts, indent=1))
        return
    for breaks in catalogue.Breaks:
        click.echo(breaks)
        for name, fault in catalogue.FAULTS.items():
            if fault.breaks is breaks:
                click.echo(f"  {name:30}{fault.about}")
    click.echo("An acceptance test, on each node")
    click.echo(f"  {catalogue.GO_LIVE:30}{', '.join(catalogue.GO_LIVE_FAULTS)}")
