"""What `halab grade --dry-run` prints."""

import json

import click

lazy from halabctl.classroom.hand_ins.matching import StudentPlan


def show(planned: list[StudentPlan], *, as_json: bool) -> None:
    """Print who is who, which file counts for each chapter, and what halab did not understand."""
    if as_json:
        for row in planned:
            click.echo(json.dumps(row.entry.model_dump() | {"to_grade": row.to_grade}))
        return
    for row in planned:
        entry, lines = row.entry, []
        for name, place in entry.files.items():
            lines.append(
                f"{name}: {place} ({'to grade' if name in row.to_grade else 'no new lab'})"
            )
        lines += [f"no answer in {entry.open_exercises}"] if entry.unanswered else []
        lines += [f"note: {note}" for note in entry.notes + entry.problems]
        head = ", ".join(filter(None, [entry.student, entry.name, entry.when]))
        click.echo("\n  ".join(map(printable, [head, *lines])))
    present = [row.entry for row in planned if row.hand_in]
    noted, absent = (
        sum(bool(one.notes or one.problems) for one in present),
        len(planned) - len(present),
    )
    click.echo(f"hand-ins: {len(present)}, {noted} with notes; handed in nothing: {absent}")


def printable(text: str) -> str:
    """A file's name must not move the terminal's cursor."""
    return "".join(letter if letter.isprintable() else "?" for letter in text)
