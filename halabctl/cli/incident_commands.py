"""`halab incident`: repair a cluster that was broken in a way that nobody tells you."""

import json
import os
import random
import textwrap
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from functools import wraps
from itertools import groupby
from typing import Any

import click

from halab.core import notebook_wording, progress_events
from halab.core.errors import StudentError, UsageError
from halab.course import clusters, text_layout
from halab.desk.narration import narrate
from halab.host import saved_clusters
from halab.host.broker import Client, read_answer
from halab.lab import incident_record as record
from halab.lab.incident_results import CheckResult, Criterion
from halab.lab.lab import Lab, get_current_lab
from halabctl import chapter_choice
from halabctl.cli import own_cluster, snapshot_lab
from halabctl.cli.lab_host_entry import (
    hold_lab,
    make_printer,
    rerun_and_cache_snapshots,
    rerun_inside,
    start_host_for_run,
)
from halabctl.run import exchange
lazy from halab.core import manifests
lazy from halab.course import chapters, incident_files
lazy from halabctl.migrations import debriefings
lazy from halabctl.run import booting, reset, snapshots

ADVICE = """Find the cause, and repair it. Then run `halab incident check`.

If you are stuck, run `halab incident hint`."""

RETURN_NOTICE = """You can start the next incident at once. Any other command that works in the lab
first brings your own cluster back, and so does `halab incident leave`."""

stay = click.option("--stay", is_flag=True, help="keep the incident's cluster, not your own")


@click.group()
def incident() -> None:
    """Repair a cluster from a ticket that gives only the symptom.

    halab keeps your own cluster meanwhile. Afterwards, any other command brings it back.

    Example: halab incident start --level 1
    """


def run_in_lab_host(command: Callable[..., None]) -> Callable[..., int]:
    """Decorate a command so that it runs in the lab host, and gets the lab as its argument."""

    @wraps(command)
    def run(**options: object) -> int:
        lab = get_current_lab()
        if not lab.host.inside:
            return rerun_inside()
        _resume_practice(lab)
        command(lab, **options)
        return 0

    return run


def _resume_practice(lab: Lab) -> None:
    """Boot the cluster of an unfinished incident, if the machine was rebooted meanwhile."""
    if (
        clusters.is_practice_cluster(lab)
        and saved_clusters.stopped_mark(lab.settings.paths).exists()
        and not saved_clusters.is_own_cluster_due(lab.settings.paths)
    ):
        booting.resume(lab, make_printer())


def _ask_service(lab: Lab, action: str, name: str = "", seed: int = 0) -> Any:
    """Ask `halabctl.run.incident_service` on the machine's side, and return its answer."""
    talk = Client(lab.settings.paths.broker).talk("incident", action=action, name=name, seed=seed)
    with talk as link, link.makefile("rb") as answers:
        return read_answer(answers, "incident")


@contextmanager
def _lock_lab(lab: Lab, who: str = "`halab incident`") -> Iterator[None]:
    """Lock the lab for this command, unless the run that executes this notebook has locked it."""
    with hold_lab(lab, who, reentrant=True), clusters.act_as_command(), narrate():
        yield


def _is_for_cell() -> bool:
    """Tell whether a notebook's cell has started this command."""
    return text_layout.FOR_CELL in os.environ


def _show(text: text_layout.Text) -> None:
    """Print a text, or pass it to the cell that runs this command (`halab.course.begin`)."""
    click.echo(text_layout.MARK + text.as_json() if _is_for_cell() else f"\n{text.plain()}\n")


@dataclass
class _Message:
    """What `halab incident check` says. The parts are shown in this order, if they are there."""

    opening: str = ""
    criteria: list[Criterion] = field(default_factory=list)
    conclusion: str = ""
    details: str = ""
    next_step: str = ""

    def __str__(self) -> str:
        """Return the message for a terminal, without the next step: an error carries that."""
        lines = [self.opening, *map(str, self.criteria)]
        if self.conclusion:
            lines.append(f"\n{self.conclusion}")
        lines.append(textwrap.indent(self.details, "  "))
        return "\n".join(filter(None, lines))

    def lay_out(self) -> text_layout.Text:
        """Return the message for a notebook, where functions take the place of commands."""
        blocks = [
            ("prose", self.opening),
            *text_layout.make_verdicts(self.criteria),
            ("prose", self.conclusion),
            *text_layout.make_details(self.details),
        ]
        if self.next_step:
            blocks.append(("prose", f"What to do: {self.next_step}"))
        return text_layout.Text(
            [(kind, notebook_wording.reword(text)) for kind, text in blocks if text]
        )


def _tell(message: _Message) -> None:
    """Print a message, or pass it to the cell that runs this command."""
    if _is_for_cell():
        _show(message.lay_out())
    else:
        click.echo(str(message))


@dataclass
class _ListedIncident:
    """A line of `halab incident list`. The fields are the keys of its JSON."""

    name: str
    level: int
    after: str
    state: str
    summary: str

    def __str__(self) -> str:
        line = f"  {self.name:9} level {self.level}  {self.summary}".rstrip()
        return f"{line} ({self.state})" if self.state else line


@incident.command(name="list")
@click.option("--json", "as_json", is_flag=True, help="print JSON")
def list_(as_json: bool) -> int:
    """List the incidents, with their levels, their symptoms and your results in this lab."""
    states = {
        attempt.name: attempt.state
        for attempt in record.read_attempts(get_current_lab().settings.paths)
    }
    rows = [
        _ListedIncident(name, entry.level, entry.after, states.get(name, ""), entry.summary)
        for name, entry in incident_files.read_catalogue().items()
    ]
    rows.sort(key=lambda row: (row.after, row.level))
    if as_json:
        click.echo(json.dumps([asdict(row) for row in rows], indent=1))
        return 0
    for chapter, chapter_rows in groupby(rows, key=lambda row: row.after):
        click.echo("\n".join([f"on the cluster of {chapter}:", *map(str, chapter_rows)]))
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
    lab, print_line = get_current_lab(), make_printer()
    if name and level:
        raise UsageError("an incident has its level", fix="give either NAME or --level")
    name = name or _choose_incident(lab, level, seed)
    seed = random.randrange(10_000) if seed is None else seed
    is_hand_in = lab.host.inside and saved_clusters.is_grading_lab(lab.settings.paths)
    # The incident happens on the cluster as this chapter leaves it.
    chapter = _ask_service(lab, "after", name) if is_hand_in else incident_files.find(name).after
    chapter_choice.require_nodes(
        chapters.select_runnable([chapter], lab.settings), lab.settings.nodes
    )
    chapter_choice.refuse_untrusted_working_directory()
    notebooks_to_run = chapter_choice.list_notebooks_up_to(chapter)
    if not lab.host.inside:
        host = start_host_for_run()
        snapshot_lab.fill_cache_to_end(host, chapter)
        return rerun_and_cache_snapshots(host)
    with own_cluster.lock_return(lab):
        pass  # another command may be bringing the student's cluster back
    with _lock_lab(lab):
        _resume_practice(lab)
        if attempt := record.find_open_attempt(lab.settings.paths):
            fix = "`halab incident ticket` shows it, and `halab incident give-up` ends it"
            raise UsageError(f"the incident {attempt.name} is still open", fix=fix)
        if is_hand_in and snapshots.count_covered_chapters(lab, notebooks_to_run) < len(
            notebooks_to_run
        ):
            snapshots.take(lab, notebooks_to_run, print_line)  # a hand-in cannot run our chapters
        saved_clusters.return_mark(lab.settings.paths).unlink(missing_ok=True)
        clusters.begin_practice(lab, print_line)
        has_snapshot = snapshots.count_covered_chapters(lab, notebooks_to_run) == len(
            notebooks_to_run
        )
        print_line(
            "building a healthy cluster"
            + ("" if has_snapshot else "; the first time takes minutes")
        )
        try:
            reset.build_to_end_of(
                lab, notebooks_to_run, (lambda ticket_text: None) if has_snapshot else print_line
            )
            ticket_text = _ask_service(lab, "start", name, seed)
        except BaseException:
            print_line(
                "the incident has not begun; `halab incident leave` brings your own cluster back"
            )
            raise
    advice = notebook_wording.reword(ADVICE) if _is_for_cell() else ADVICE
    _show(text_layout.lay_out_titled(f"{ticket_text}\n\n{advice}"))
    return 0


def _choose_incident(lab: Lab, level: int | None, seed: int | None) -> str:
    """Choose an incident that needs no optional chapter. Without a seed, prefer an untried one."""
    chapter_manifests = manifests.read_all()
    names = [
        entry.name
        for entry in incident_files.read_catalogue().values()
        if level in (None, entry.level) and not chapter_manifests[entry.after].optional
    ]
    if seed is None:
        tried = [attempt.name for attempt in record.read_attempts(lab.settings.paths)]
        names = [name for name in names if name not in tried] or names
    return random.Random(seed).choice(names)


@incident.command()
@run_in_lab_host
def ticket(lab: Lab) -> None:
    """Show the ticket again."""
    _show(text_layout.lay_out_titled(_ask_service(lab, "ticket")))


@incident.command()
@run_in_lab_host
def hint(lab: Lab) -> None:
    """Show one more of three hints."""
    _show(text_layout.lay_out_prose(_ask_service(lab, "hint")))


@incident.command()
@click.option("--explain", is_flag=True, help="show the last result in full, even the cause")
@stay
@run_in_lab_host
def check(lab: Lab, explain: bool, stay: bool) -> None:
    """Test your repair. Unless the setup is wrong, this crashes each node, which takes minutes."""
    is_batch_run = _is_batch_run(lab)
    with _lock_lab(lab):
        attempt = record.find_open_attempt(lab.settings.paths)
        if attempt and attempt.result and explain:
            _repeat_last_result(attempt.result)
            progress_events.report_step(
                "getting the details; nodes crash only if halab sees a change since then"
            )
        elif attempt:
            progress_events.report_step(
                "checking; if all looks right, nodes crash, which takes minutes"
            )
        attempts = record.read_attempts(lab.settings.paths)
        if attempts and attempts[-1].state == "solved" and clusters.is_practice_cluster(lab):
            name = attempts[-1].name
            _tell(_Message(f"{name} is solved already. `halab incident debrief` explains it."))
        else:
            answer = _ask_service(lab, "explain" if explain else "check")
            _show_result(CheckResult.model_validate(answer))
        _leave_or_stay(lab, stay=stay, is_batch_run=is_batch_run)


def _repeat_last_result(result: record.Result) -> None:
    message = _Message("Your last check said:", result.criteria)
    if not result.criteria:  # an earlier release has recorded only the text
        message.details = result.verdicts
    _tell(message)
    if not _is_for_cell():
        click.echo()


def _show_result(result: CheckResult) -> None:
    """Show the verdicts. If the incident is not solved, end the command as a StudentError does."""
    if result.is_solved:
        conclusion = f"{result.incident} is solved. `halab incident debrief` explains it."
        _tell(_Message(criteria=result.criteria, conclusion=conclusion))
        return
    message = _Message(f"the incident {result.incident} is not solved yet", result.criteria)
    if result.details is None:
        message.next_step = (
            "repair it, and check again; `halab incident hint` gives a hint, and "
            "`halab incident check --explain` the details"
        )
    else:
        message.details = result.details
        message.conclusion = "There are no further details."
        if result.details:
            message.conclusion = "What the checks of the chapters say:"
        message.next_step = (
            "repair it, and run `halab incident check`; `halab incident hint` says more"
        )
    if not _is_for_cell():
        raise StudentError(str(message), fix=message.next_step)
    message.opening = notebook_wording.reword_as_sentence(message.opening)
    _tell(message)
    raise click.exceptions.Exit(StudentError.exit_code)


def _load_debriefing(lab: Lab) -> text_layout.Text | None:
    """Return the debriefing of the last incident; None if that has none."""
    attempts = record.read_attempts(lab.settings.paths)
    if not attempts or not attempts[-1].debriefing:
        return None
    if parts := attempts[-1].debriefing_parts:
        return text_layout.lay_out_debriefing(parts)
    return debriefings.lay_out(attempts[-1].debriefing)


@incident.command(name="give-up")
@stay
@run_in_lab_host
def give_up(lab: Lab, stay: bool) -> None:
    """End the incident, and show its debriefing."""
    is_batch_run = _is_batch_run(lab)
    with _lock_lab(lab):
        answer = _ask_service(lab, "give-up")
        _show(
            _load_debriefing(lab) or text_layout.lay_out_prose(answer)
        )  # a hand-in gets no debriefing
        _leave_or_stay(lab, stay=stay, is_batch_run=is_batch_run)


def _is_batch_run(lab: Lab) -> bool:
    """Tell whether a run or a grading has started this command. Ask before locking the lab."""
    return clusters.is_in_command() or saved_clusters.is_grading_lab(lab.settings.paths)


def _leave_or_stay(lab: Lab, *, stay: bool, is_batch_run: bool) -> None:
    """Let the student's own cluster return, or with `stay` only say how to bring it back."""
    mark = saved_clusters.return_mark(lab.settings.paths)
    if stay:
        mark.unlink(missing_ok=True)
        _tell(_Message("`halab incident leave` brings your own cluster back."))
    elif is_batch_run:  # its next cell may use the nodes without any command
        exchange.end_practice(lab, make_printer())
    else:
        mark.touch()
        _tell(_Message(RETURN_NOTICE))


@incident.command()
def debrief() -> int:
    """Show the cause, the log lines, a repair and the timeline of your last incident."""
    debriefing = _load_debriefing(get_current_lab())
    if not debriefing:
        fix = "solve an incident, or run `halab incident give-up`"
        raise UsageError("there is no debriefing yet", fix=fix)
    _show(debriefing)
    return 0


@incident.command()
@run_in_lab_host
def leave(lab: Lab) -> None:
    """Bring your own cluster back now. An open incident ends."""
    with own_cluster.lock_return(lab):
        own_cluster.bring_back(lab, make_printer())
