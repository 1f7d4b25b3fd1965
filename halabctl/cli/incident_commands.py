"""`halab incident`: repair a cluster that was broken in a way that nobody tells you."""

import json
import os
import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import wraps
from itertools import groupby

import click

from halab.core import notebook_wording, progress_events
from halab.core.errors import StudentError, UsageError
from halab.course import clusters, text_layout
from halab.desk.narration import narrated
from halab.host import saved_clusters
from halab.host.broker import Client, read_answer
from halab.lab import incident_record as record
from halab.lab.lab import Lab, current
from halabctl import chapter_choice
from halabctl.cli import snapshot_lab
from halabctl.cli.lab_host_entry import (
    _run_and_publish,
    only_run,
    printer,
    rerun_inside,
    started_host,
)
from halabctl.run import exchange
lazy from halab.core import manifests
lazy from halab.course import chapters, incident_files
lazy from halabctl.run import booting, reset, snapshots

ADVICE = """Find the cause, and repair it. Then run `halab incident check`.

If you are stuck, run `halab incident hint`."""

stay = click.option("--stay", is_flag=True, help="keep the incident's cluster, not your own")


@click.group()
def incident() -> None:
    """Repair a cluster from a ticket that gives only the symptom.

    halab keeps your own cluster meanwhile, and brings it back afterwards.

    Example: halab incident start --level 1
    """


def inside(command: Callable[..., None]) -> Callable[..., int]:
    """Run a command in the lab host, and give it the lab."""

    @wraps(command)
    def run(**options: object) -> int:
        lab = current()
        if not lab.host.inside:
            return rerun_inside()
        _resume_practice(lab)
        command(lab, **options)
        return 0

    return run


def _resume_practice(lab: Lab) -> None:
    """Boot an incident's cluster, if the machine was rebooted meanwhile."""
    if clusters.in_practice(lab) and saved_clusters.stopped(lab.settings.paths).exists():
        booting.resume(lab, printer())


def _ask(lab: Lab, action: str, name: str = "", seed: int = 0) -> str:
    """Ask the machine's side (`halabctl.run.incident_service`)."""
    talk = Client(lab.settings.paths.broker).talk("incident", action=action, name=name, seed=seed)
    with talk as link, link.makefile("rb") as answers:
        return read_answer(answers, "incident")


@contextmanager
def _alone(lab: Lab, who: str = "`halab incident`") -> Iterator[None]:
    """Hold the lab, unless the run that executes this notebook holds it."""
    with only_run(lab, who, nests=True), clusters.one_command(), narrated():
        yield


def _show(text: text_layout.Text) -> None:
    """Print a text, or pass it to the cell that runs this command (`halab.course.begin`)."""
    for_cell = text_layout.FOR_CELL in os.environ
    click.echo(text_layout.MARK + json.dumps(text.blocks) if for_cell else f"\n{text.plain()}\n")


def _tell(text: str) -> None:
    """Print verdicts and what follows from them. A cell shows them formatted."""
    if text_layout.FOR_CELL in os.environ:
        _show(text_layout.verdicts(notebook_wording.with_functions(text)))
    else:
        click.echo(text)


@incident.command(name="list")
@click.option("--json", "as_json", is_flag=True, help="print JSON")
def list_(as_json: bool) -> int:
    """List the incidents, with their levels, their symptoms and your results in this lab."""
    states = {one.name: one.state for one in record.attempts(current().settings.paths)}
    rows = []
    for one in sorted(incident_files.catalogue().values(), key=lambda one: (one.after, one.level)):
        state = states.get(one.name, "")
        rows.append({"name": one.name, "level": one.level, "after": one.after, "state": state})
        rows[-1]["summary"] = one.summary
    lines = []
    for after, some in groupby(rows, key=lambda row: row["after"]):
        lines.append(f"on the cluster of {after}:")
        for row in some:
            state = f" ({row['state']})" if row["state"] else ""
            lines.append("  {name:9} level {level}  {summary}".format(**row).rstrip() + state)
    click.echo(json.dumps(rows, indent=1) if as_json else "\n".join(lines))
    return 0


@incident.command()
@click.argument("name", required=False)
@click.option("--level", type=click.IntRange(1, 3), help="1: plain; 2: hidden; 3: two causes")
@click.option("--seed", type=click.IntRange(0, 10**9), help="the same seed gives the same incident")
def start(name: str | None, level: int | None, seed: int | None) -> int:
    """Break a healthy cluster, and show the ticket.

    Without NAME, halab draws an incident that needs chapters 01 to 07 only. Without a seed, it
    prefers one that you have not tried.
    """
    lab, line = current(), printer()
    if name and level:
        raise UsageError("an incident has its level", fix="give either NAME or --level")
    name = name or _draw(lab, level, seed)
    seed = random.randrange(10_000) if seed is None else seed
    confined = lab.host.inside and saved_clusters.is_grading_lab(lab.settings.paths)
    after = _ask(lab, "after", name) if confined else incident_files.find(name).after
    chapter_choice.require_nodes(chapters.possible([after], lab.settings), lab.settings.nodes)
    chapter_choice.refuse_strangers_folder()
    way = chapter_choice.up_to(after)
    if not lab.host.inside:
        host = started_host()
        snapshot_lab.fill_cache_to_end(host, after)
        return _run_and_publish(host)
    with _alone(lab):
        _resume_practice(lab)
        if attempt := record.current(lab.settings.paths):
            fix = "`halab incident ticket` shows it, and `halab incident give-up` ends it"
            raise UsageError(f"the incident {attempt.name} is still open", fix=fix)
        if confined and snapshots.newest(lab, way) < len(way):
            snapshots.keep(lab, way, line)  # a hand-in cannot run our chapters
        clusters.begin_practice(lab, line)
        quick = snapshots.newest(lab, way) == len(way)
        line("building a healthy cluster" + ("" if quick else "; the first time takes minutes"))
        try:
            reset.to_end_of(lab, way, (lambda text: None) if quick else line)
            text = _ask(lab, "start", name, seed)
        except BaseException:
            line("the incident has not begun; `halab incident leave` brings your own cluster back")
            raise
    advice = (
        notebook_wording.with_functions(ADVICE) if text_layout.FOR_CELL in os.environ else ADVICE
    )
    _show(text_layout.titled(f"{text}\n\n{advice}"))
    return 0


def _draw(lab: Lab, level: int | None, seed: int | None) -> str:
    chapter_manifests = manifests.read_all()
    fit = [
        one
        for one in incident_files.catalogue().values()
        if not chapter_manifests[one.after].optional
    ]
    names = [one.name for one in fit if level in (None, one.level)]
    if seed is None:
        tried = [one.name for one in record.attempts(lab.settings.paths)]
        names = [name for name in names if name not in tried] or names
    return random.Random(seed).choice(names)


@incident.command()
@inside
def ticket(lab: Lab) -> None:
    """Show the ticket again."""
    _show(text_layout.titled(_ask(lab, "ticket")))


@incident.command()
@inside
def hint(lab: Lab) -> None:
    """Show one more of three hints."""
    _show(text_layout.prose(_ask(lab, "hint")))


@incident.command()
@click.option("--explain", is_flag=True, help="show the last result in full, even the cause")
@stay
@inside
def check(lab: Lab, explain: bool, stay: bool) -> None:
    """Test your repair. Unless the setup is wrong, this crashes each node, which takes minutes."""
    with _alone(lab):
        attempt = record.current(lab.settings.paths)
        if attempt and attempt.result and explain:
            _tell(f"Your last check said:\n{attempt.result.verdicts}\n")
            progress_events.say(
                "getting the details; nodes crash only if halab sees a change since then"
            )
        elif attempt:
            progress_events.say("checking; if all looks right, nodes crash, which takes minutes")
        found = record.attempts(lab.settings.paths)
        if found and found[-1].state == "solved" and clusters.in_practice(lab):
            _tell(f"{found[-1].name} is solved already. `halab incident debrief` explains it.")
        else:
            _tell(_verdicts(lab, explain))
        _leave_unless(lab, stay)


def _verdicts(lab: Lab, explain: bool) -> str:
    """Those of a solved incident. Others end the command, and a cell shows them formatted, too."""
    try:
        return _ask(lab, "explain" if explain else "check")
    except StudentError as error:
        if text_layout.FOR_CELL not in os.environ or error.seen:
            raise
        _tell(f"{notebook_wording.sentence(error.expected)}\nWhat to do: {error.fix}")
        raise click.exceptions.Exit(error.exit_code) from None


@incident.command(name="give-up")
@stay
@inside
def give_up(lab: Lab, stay: bool) -> None:
    """End the incident, and show its debriefing."""
    with _alone(lab):
        _show(text_layout.debriefing(_ask(lab, "give-up")))
        _leave_unless(lab, stay)


def _leave_unless(lab: Lab, stay: bool) -> None:
    if stay:
        _tell("`halab incident leave` brings your own cluster back.")
    else:
        exchange.end_practice(lab, printer())


@incident.command()
def debrief() -> int:
    """Show the cause, the log lines, a repair and the timeline of your last incident."""
    found = record.attempts(current().settings.paths)
    if not found or not found[-1].debriefing:
        fix = "solve an incident, or run `halab incident give-up`"
        raise UsageError("there is no debriefing yet", fix=fix)
    _show(text_layout.debriefing(found[-1].debriefing))
    return 0


@incident.command()
@inside
def leave(lab: Lab) -> None:
    """Bring your own cluster back, after --stay or an interruption. An open incident ends."""
    with _alone(lab):
        exchange.end_practice(lab, printer())
