"""What `halab grade --dry-run` prints."""

import json

import click

lazy from halabctl.classroom.hand_ins.matching import StudentPlan


def show(planned: list[StudentPlan], *, as_json: bool) -> None:
    """Print who is who, which file counts for each chapter, and what halab did not understand."""
    if as_json:
        for plan in planned:
            entry = plan.entry.model_dump(exclude={"note_fields"})
            click.echo(json.dumps(entry | {"to_grade": plan.to_grade}))
        return
    for plan in planned:
        click.echo("\n  ".join(map(mask_control_characters, _describe_student(plan))))
    present = [plan.entry for plan in planned if plan.hand_in]
    noted = [entry for entry in present if entry.notes or entry.problems]
    absent = len(planned) - len(present)
    click.echo(f"hand-ins: {len(present)}, {len(noted)} with notes; handed in nothing: {absent}")


def _describe_student(plan: StudentPlan) -> list[str]:
    """Return a line that names the student, and one for each chapter's file and each note."""
    entry = plan.entry
    lines = [", ".join(filter(None, [entry.student, entry.name, entry.when]))]
    for chapter, place in entry.files.items():
        action = "to grade" if chapter in plan.to_grade else "no new lab"
        lines.append(f"{chapter}: {place} ({action})")
    if entry.unanswered:
        lines.append(f"no answer in {entry.open_exercises}")
    return lines + [f"note: {note}" for note in entry.notes + entry.problems]


def mask_control_characters(text: str) -> str:
    """Replace control characters by `?`, so that a file's name cannot control the terminal."""
    return "".join(character if character.isprintable() else "?" for character in text)
