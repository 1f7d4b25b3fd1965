"""What `halab grade --dry-run` prints."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from halab.classes._entries import Planned


def show(planned: list[Planned], *, as_json: bool) -> None:
    """Print who is who, which file counts for each chapter, and what halab did not understand."""
    entries = [one.entry for one in planned]
    if as_json:
        for entry in entries:
            click.echo(json.dumps(entry.model_dump()))
        return
    for entry in entries:
        lines = [f"{chapter}: {place}" for chapter, place in entry.files.items()]
        lines += [f"no answer in {entry.open_exercises}"] if entry.unanswered else []
        lines += [f"note: {note}" for note in entry.notes + entry.problems]
        head = ", ".join(filter(None, [entry.student, entry.name, entry.when]))
        click.echo("\n  ".join(map(_printable, [head, *lines])))
    absent = sum(one.hand_in is None for one in planned)
    noted = sum(bool(one.hand_in and (one.entry.notes or one.entry.problems)) for one in planned)
    click.echo(
        f"hand-ins: {len(planned) - absent}, {noted} with notes; handed in nothing: {absent}"
    )


def _printable(text: str) -> str:
    """A file's name must not move the terminal's cursor."""
    return "".join(letter if letter.isprintable() else "?" for letter in text)
