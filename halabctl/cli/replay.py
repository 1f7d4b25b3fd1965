"""Have a written hand-in replayed, and compare its points with those of the first page."""

import base64
import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from textwrap import indent

import click

from halab.core import progress_events
from halab.core.errors import HalabError, MachineLacks
from halab.course import exercises
from halab.grading.report import Chapter, Check
from halab.host.broker import Client, read_answer
from halab.lab.lab import get_current_lab
from halabctl.classroom.graders.failed_cells import NOTEBOOK_OUT_OF_TIME
from halabctl.classroom.job import Outcome
from halabctl.cli.preview import printable
from halabctl.editions import maximum_points
from halabctl.jupyter import last_replay
from halabctl.jupyter.first_page import Overview
from halabctl.root_side import replays

_FEWER = (
    "the replay loses points in {}. Your teacher gets only your cells, not what you typed in a "
    "terminal, so put the whole answer into its cell. Then save, and hand in again."
)
_ENDLESS = (
    "the replay passes every check, but a cell never ends, and your teacher will see that. "
    "Let it end by itself, as `ping -c 1` does. Then save, and hand in again."
)
_MORE = "only the replay passes {}. Run the chapter's last cell to update your first page."


def replay(hand_in: bytes, folder: Path, packed: list[str]) -> None:
    """Show what a teacher would give for the chapters `packed` from `folder`, or why we cannot."""
    click.echo("testing it as your teacher will, which takes minutes; an interrupt keeps the file")
    try:
        shown = {
            row.facts.name: row.grade
            for row in Overview(get_current_lab().settings, folder).count()
        }
        with (
            progress_events.listening(lambda step: click.echo(f"{step.text} …")),
            _connected() as link,
            link.makefile("rb") as answers,
        ):
            with suppress(ConnectionError):  # refused while we still send: the answer says why
                link.sendall(base64.b64encode(hand_in) + b"\n")
            outcome = Outcome.model_validate(read_answer(answers, "replay"))
        last_replay.record(folder, outcome.chapters, packed)
        _say(*compared(outcome, shown, packed))
    except KeyboardInterrupt:
        _say("your hand-in is written, but untested: you stopped the replay")
    except (HalabError, OSError) as error:
        _say(f"your hand-in is written, but untested: {error}")


def _say(*texts: str) -> None:
    click.echo("\n".join(map(printable, "\n".join(texts).splitlines())))


@contextmanager
def _connected() -> Iterator[socket.socket]:
    """A connection to `halabctl.cli.replay_service`. Raises MachineLacks, and as `talk` does."""
    host = get_current_lab().host
    if host.inside:
        with Client(host.paths.broker).talk("replay") as link:
            yield link
        return
    sudo = ["sudo", "--non-interactive", "env"] if os.geteuid() else []
    if sudo and subprocess.run(["env", *sudo, "true"], capture_output=True, check=False).returncode:
        fix = "run the notebook hand-in, or add --check"
        raise MachineLacks("a second lab needs root, which you lack without a password", fix=fix)
    ours, theirs = socket.socketpair()
    # Ctrl-C must not reach it, because the end of `ours` interrupts it, too.
    command = [*sudo, *replays.command(host.settings)]
    with open(theirs.detach(), "rb") as streams:
        process = subprocess.Popen(command, stdin=streams, stdout=streams, process_group=0)
    try:
        yield ours
    finally:
        ours.close()
        process.wait()


def compared(outcome: Outcome, shown: dict[str, Chapter | None], packed: list[str]) -> list[str]:
    """A table of the replay's points beside those `shown` on the first page, and what differs."""
    width, graded = max(map(len, packed)) + 2, {one.name: one for one in outcome.chapters}
    table, remarks = [f"\n{'chapter':<{width}}{'first page':<14}replay"], []
    has_endless_cell = False
    for name in packed:
        own, part = shown.get(name), outcome.parts.get(name)
        new = graded.get(name, Chapter(name=name))
        most = f" of {new.max_points or maximum_points.compute_for_chapter(name):g}"
        replayed = f"{new.points:g}{most}" if part and not part.error else "untested"
        table.append(f"{name:<{width}}{f'{own.points:g}{most}' if own else '–':<14}{replayed}")
        is_endless = bool(part and any(cell.timed_out for cell in part.failed_cells))
        is_endless |= f"{name}: {NOTEBOOK_OUT_OF_TIME}" in outcome.notes
        has_endless_cell |= is_endless
        if part and not part.error and (is_endless or new.exit_code or (own and own.exit_code)):
            remarks += _differences(own or Chapter(name=name), new)
            remarks += _explain_credit(new)
            remarks += [note for note in outcome.notes if note.startswith(name)]
            remarks += failed_cells(outcome, name)
    if any(line.endswith("untested") for line in table):
        why = outcome.error or "; ".join(outcome.notes)
        return [*table, *remarks, f"your hand-in is written, but untested: {why}"]
    if all(name in graded and not graded[name].exit_code for name in packed):
        complete = "your hand-in is complete: the replay passes every check"
        return [*table, *remarks, _ENDLESS if has_endless_cell else complete]
    return table + (remarks or ["the replay loses the same points as your first page"])


def _explain_credit(chapter: Chapter) -> list[str]:
    """Say why the replay has more points than the student's own cluster, if it has."""
    if not chapter.credit:
        return []
    mistakes = [exercise for exercise in chapter.exercises if exercise.verdict != "right"]
    named = " and ".join(f'"{exercise.name}" is {exercise.verdict}' for exercise in mistakes)
    return [f"{chapter.name}: {named}; {chapter.credit:g} points are credit for your other answers"]


def _differences(own: Chapter, new: Chapter) -> list[str]:
    """Name the exercises whose checks the student's lab and the replay judge differently."""
    before, fewer, more = {check.id: check for check in own.checks}, [], []
    for check in new.checks:
        old = before.get(check.id)
        if check.is_good and old and not old.is_good:
            more.append(old)
        elif not check.is_good and (not old or old.is_good or old.points > check.points):
            fewer.append(check)
    said = [f"{new.name}: {_MORE.format(_named(new.name, _causes(more)))}"] if more else []
    if fewer := _causes(fewer):
        said.append(f"{new.name}: {_FEWER.format(_named(new.name, fewer))}")
    return said + [f"  ✘ {one.title}\n{indent(one.message, '      ')}" for one in fewer]


def _causes(checks: list[Check]) -> list[Check]:
    """A failure explains the skipped checks."""
    return [check for check in checks if check.verdict == "failed"] or checks


def _named(chapter: str, checks: list[Check]) -> str:
    names = []
    for check in checks:
        asked = [one for one in exercises.list_in_chapter(chapter) if check.id in one.checks]
        asked = [one for one in asked if not one.optional] or asked  # optional ones borrow checks
        names += [f'the exercise "{one.name}"' for one in asked] or [f'the check "{check.title}"']
    return ", ".join(dict.fromkeys(names))


def failed_cells(outcome: Outcome, chapter: str) -> list[str]:
    """A text for each cell of the chapter that ended with an error."""
    return [
        f"{chapter}: an error in {cell.name}"
        + (f', which only follows from "{cell.follows_from}"' if cell.follows_from else "")
        + f":\n{indent(cell.source, '  | ')}\n"
        + indent(cell.error, "    ")
        for cell in outcome.parts[chapter].failed_cells
    ]
