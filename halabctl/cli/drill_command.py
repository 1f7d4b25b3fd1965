"""`halab drill`: one measured fault, or the same fault with the service on each node."""

import json
from contextlib import closing

import click
from rich.table import Table

from halab.core import manifests
from halab.core.errors import UsageError
from halab.core.plain_values import listed
from halab.desk.narration import narrated
from halab.drills.lab_lock import lock_lab
from halab.lab.lab import Lab, current
from halabctl import chapter_choice
from halabctl.cli.lab_host_entry import rerun_inside, screen
lazy from halab.course import prerequisites
lazy from halab.drills import drill as drills
lazy from halab.drills.drill import DrillResult
lazy from halab.drills.faults.catalogue import FAULTS


@click.command()
@click.argument("fault", required=False)
@click.option("--fencing", is_flag=True, help="refuse to start if fencing is off")
@click.option("--json", "as_json", is_flag=True, help="print JSON")
@click.option(
    "--resource",
    "service",
    multiple=True,
    help="a group, or each resource in the order of their start; by default the course's",
)
@click.option(
    "--target", metavar="URL", help="what a client asks for: http://ADDRESS/ or tcp://ADDRESS:PORT"
)
@click.option(
    "--each-node",
    is_flag=True,
    help="repeat it on each node; exit with 1 unless the service survives",
)
def drill(
    fault: str | None,
    fencing: bool,
    as_json: bool,
    service: tuple[str, ...],
    target: str | None,
    each_node: bool,
) -> int:
    """Break a node, measure the failover, and repair the node.

    Breaks the node that has the service. FAULT says how. Without FAULT, the
    command lists the faults.

    Example: halab drill power-cut
    """
    if fault is None:
        _print_faults(as_json=as_json)
        return 0
    drills.find(fault)
    lab = current()
    if not lab.host.inside:
        return rerun_inside()
    if fencing and not drills.is_fencing_enabled(lab):
        raise UsageError(
            "fencing is off: stonith-enabled is false",
            fix="do chapter 07, or run the drill without --fencing",
        )
    with lock_lab(lab, "`halab drill`"), closing(lab):
        if not (service or target):
            _require_the_page(lab)
        if each_node:
            with narrated("drilling"):
                results = drills.on_each_node(lab, fault, service=service, target=target)
            return _print_table(fault, results, as_json=as_json)
        done = drills.run(lab, fault, service=service, target=target)
    click.echo(json.dumps(done.measurement.json, indent=1) if as_json else done.text)
    return 0


def _require_the_page(lab: Lab) -> None:
    reached = prerequisites.reached(lab)
    if reached < len(chapter_choice.up_to(manifests.with_service().name)):
        raise UsageError(
            f"a drill needs {prerequisites.PREREQUISITES[reached].what}",
            fix="correct that, or run `halab reset 06`, which makes new nodes",
        )


def _print_table(fault: str, results: dict[str, DrillResult | None], *, as_json: bool) -> int:
    """Say whether the service has survived, then how. Returns the exit status."""
    done = {name: one for name, one in results.items() if one}
    lost = [name for name, one in done.items() if not one.came_back or one.measurement.double]
    survived = bool(done) and not lost
    if as_json:
        drills = {name: one and one.measurement.json for name, one in results.items()}
        click.echo(json.dumps({"survived": survived, "drills": drills}, indent=1))
        return int(not survived)
    verb = "survived" if survived else "did not survive"
    click.echo(f"The service {verb} {fault} on {listed(lost or list(done or results))}.")
    table = Table("broken node", "outage", "two holders")
    for name, one in results.items():
        if one:
            outage = f"{one.measurement.gap:.1f} s" if one.came_back else "until the repair"
            double = one.measurement.double
            table.add_row(name, outage, f"{double:.1f} s" if double else "never")
        else:
            table.add_row(name, "the service does not move there", "")
    screen.print(table)
    return int(not survived)


def _print_faults(*, as_json: bool) -> None:
    """Print the name of each fault, and what it breaks."""
    faults = {name: fault.about for name, fault in FAULTS.items()}
    if as_json:
        click.echo(json.dumps(faults, indent=1))
        return
    for name, about in faults.items():
        screen.print(f"  {name:30}{about}", markup=False)
