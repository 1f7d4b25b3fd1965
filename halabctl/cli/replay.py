"""Replay a hand-in for `halab submit`, and compare its points with those of the first page.

A *replay* grades the student's zip file in a second lab, as the teacher will. The *first page* is
the overview in JupyterLab, which shows the points that the student's own cluster has earned.
"""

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
from halabctl.classroom.job import Outcome
from halabctl.cli.preview import mask_control_characters
from halabctl.editions import maximum_points
from halabctl.jupyter import last_replay
from halabctl.jupyter.first_page import Overview
from halabctl.root_side import replays

_FEWER_POINTS = (
    "the replay loses points in {}. Your teacher gets only your cells, not what you typed in a "
    "terminal, so put the whole answer into its cell. Then save, and hand in again."
)
_ENDLESS_CELL = (
    "the replay passes every check, but a cell never ends, and your teacher will see that. "
    "Let it end by itself, as `ping -c 1` does. Then save, and hand in again."
)
_MORE_POINTS = "only the replay passes {}. Run the chapter's last cell to update your first page."


def replay(hand_in: bytes, folder: Path, packed: list[str]) -> None:
    """Replay a zip file, and show the points that a teacher would give, or why that failed.

    `packed` names the chapters in the file, and `folder` has the student's notebooks.
    """
    click.echo("testing it as your teacher will, which takes minutes; an interrupt keeps the file")
    try:
        first_page_grades = {
            row.facts.name: row.grade
            for row in Overview(get_current_lab().settings, folder).update_rows()
        }
        with (
            progress_events.listening(lambda step: click.echo(f"{step.text} …")),
            _connect_to_service() as link,
            link.makefile("rb") as answers,
        ):
            with suppress(ConnectionError):  # refused while we still send: the answer says why
                link.sendall(base64.b64encode(hand_in) + b"\n")
            outcome = Outcome.model_validate(read_answer(answers, "replay"))
        last_replay.record(folder, outcome.chapters, packed)
        _print_lines(*compare_with_first_page(outcome, first_page_grades, packed))
    except KeyboardInterrupt:
        _print_lines("your hand-in is written, but untested: you stopped the replay")
    except (HalabError, OSError) as error:
        _print_lines(f"your hand-in is written, but untested: {error}")


def _print_lines(*texts: str) -> None:
    click.echo("\n".join(map(mask_control_characters, "\n".join(texts).splitlines())))


@contextmanager
def _connect_to_service() -> Iterator[socket.socket]:
    """Yield a connection to `halabctl.cli.replay_service`. Raises MachineLacks or LabError."""
    host = get_current_lab().host
    if host.inside:
        with Client(host.paths.broker).talk("replay") as link:
            yield link
        return
    sudo = ["sudo", "--non-interactive", "env"] if os.geteuid() else []
    if sudo and subprocess.run(["env", *sudo, "true"], capture_output=True, check=False).returncode:
        fix = "run the notebook hand-in, or add --check"
        raise MachineLacks("a second lab needs root, which you lack without a password", fix=fix)
    our_end, service_end = socket.socketpair()
    # The service stops when our end closes. Its own process group keeps Ctrl-C from interrupting
    # it a second time.
    command = [*sudo, *replays.build_command(host.settings)]
    with open(service_end.detach(), "rb") as streams:
        process = subprocess.Popen(command, stdin=streams, stdout=streams, process_group=0)
    try:
        yield our_end
    finally:
        our_end.close()
        process.wait()


def compare_with_first_page(
    outcome: Outcome, shown: dict[str, Chapter | None], packed: list[str]
) -> list[str]:
    """Return the lines of a table of both results, followed by remarks on their differences.

    `shown` maps each chapter to its grade on the first page.
    """
    width = max(map(len, packed)) + 2
    graded = {chapter.name: chapter for chapter in outcome.chapters}
    table = [f"\n{'chapter':<{width}}{'first page':<14}replay"]
    remarks = []
    has_endless_cell = has_untested_chapter = False
    for name in packed:
        shown_grade, part = shown.get(name), outcome.parts.get(name)
        replayed_grade = graded.get(name, Chapter(name=name))
        is_tested = part and not part.error
        has_untested_chapter |= not is_tested
        maximum = replayed_grade.max_points or maximum_points.compute_for_chapter(name)
        shown_score = f"{shown_grade.points:g} of {maximum:g}" if shown_grade else "–"
        replayed_score = f"{replayed_grade.points:g} of {maximum:g}" if is_tested else "untested"
        table.append(f"{name:<{width}}{shown_score:<14}{replayed_score}")
        is_endless = bool(part and any(cell.timed_out for cell in part.failed_cells))
        notes = [note for note in outcome.notes if note.chapter == name]
        is_endless |= any(note.kind == "out of time" for note in notes)
        has_endless_cell |= is_endless
        if is_tested and (
            is_endless or replayed_grade.exit_code or (shown_grade and shown_grade.exit_code)
        ):
            remarks += _describe_differences(shown_grade or Chapter(name=name), replayed_grade)
            remarks += _explain_credit(replayed_grade)
            remarks += notes
            remarks += describe_failed_cells(outcome, name)
    if has_untested_chapter:
        reason = outcome.error or "; ".join(outcome.notes)
        return [*table, *remarks, f"your hand-in is written, but untested: {reason}"]
    if all(name in graded and not graded[name].exit_code for name in packed):
        complete = "your hand-in is complete: the replay passes every check"
        return [*table, *remarks, _ENDLESS_CELL if has_endless_cell else complete]
    return table + (remarks or ["the replay loses the same points as your first page"])


def _explain_credit(chapter: Chapter) -> list[str]:
    """Say why the replay has more points than the student's own cluster, if it has."""
    if not chapter.credit:
        return []
    mistakes = [exercise for exercise in chapter.exercises if exercise.verdict != "right"]
    named = " and ".join(f'"{exercise.name}" is {exercise.verdict}' for exercise in mistakes)
    return [f"{chapter.name}: {named}; {chapter.credit:g} points are credit for your other answers"]


def _describe_differences(shown: Chapter, replayed: Chapter) -> list[str]:
    """Name the exercises whose checks the student's lab and the replay judge differently."""
    shown_checks = {check.id: check for check in shown.checks}
    better, worse = [], []  # in the replay
    for check in replayed.checks:
        old = shown_checks.get(check.id)
        if check.is_good and old and not old.is_good:
            better.append(old)
        elif not check.is_good and (not old or old.is_good or old.points > check.points):
            worse.append(check)
    chapter, better, worse = replayed.name, _select_causes(better), _select_causes(worse)
    lines = []
    if better:
        lines.append(f"{chapter}: {_MORE_POINTS.format(_name_exercises(chapter, better))}")
    if worse:
        lines.append(f"{chapter}: {_FEWER_POINTS.format(_name_exercises(chapter, worse))}")
    return lines + [f"  ✘ {check.title}\n{indent(check.message, '      ')}" for check in worse]


def _select_causes(checks: list[Check]) -> list[Check]:
    """Return the failed checks, which explain the skipped ones; all checks if none has failed."""
    return [check for check in checks if check.verdict == "failed"] or checks


def _name_exercises(chapter: str, checks: list[Check]) -> str:
    """Name the exercises that these checks belong to, or a check itself if it has none."""
    names = []
    for check in checks:
        owners = [
            exercise
            for exercise in exercises.list_in_chapter(chapter)
            if check.id in exercise.checks
        ]
        # An optional exercise may borrow the check of a required one.
        required = [exercise for exercise in owners if not exercise.optional]
        names += [f'the exercise "{exercise.name}"' for exercise in required or owners]
        if not owners:
            names.append(f'the check "{check.title}"')
    return ", ".join(dict.fromkeys(names))


def describe_failed_cells(outcome: Outcome, chapter: str) -> list[str]:
    """Return a text for each cell of the chapter that ended with an error."""
    texts = []
    for cell in outcome.parts[chapter].failed_cells:
        heading = f"{chapter}: an error in {cell.name}"
        if cell.follows_from:
            heading += f', which only follows from "{cell.follows_from}"'
        texts.append(f"{heading}:\n{indent(cell.source, '  | ')}\n{indent(cell.error, '    ')}")
    return texts
