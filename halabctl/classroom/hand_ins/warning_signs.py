"""Tell the teacher of signs that an attempt is not the student's own work. No points change.

`halabctl.classroom.hand_ins.matching` calls these functions for the hand-ins of a download. Their
parameters are:

- `choices`: student -> the notebooks that the student handed in;
- `teams`: student -> all who may have worked with that student;
- `edition_owners`: the settings of an edition, as TOML -> the students who may have that edition.
"""

from collections import defaultdict
from dataclasses import replace

from halab.course.variant import Variant
from halabctl.classroom.hand_ins import choosing, copying
from halabctl.classroom.hand_ins.choosing import Choice, NotebookSummary
from halabctl.classroom.notes import Note


def describe_origin(
    notebook: NotebookSummary,
    team: set[str],
    edition_owners: dict[str, set[str]],
    *,
    is_on_roster: bool,
) -> list[Note]:
    """Return notes if a notebook is ours, is from another's edition, or lets halab do the work."""
    notes = ["is the course's own notebook, with our solutions"] if notebook.ours else []
    variant = notebook.variant
    owners = edition_owners[variant.toml]
    if owners and team.isdisjoint(owners):
        # Without metadata, only the names of the nodes are left, and editions share these.
        has_only_names = variant == Variant(node_name=variant.node_name)
        verb = "has the node names of" if has_only_names else "is from"
        whose = " or ".join(sorted(owners)) if len(owners) < 4 else "several others"
        notes.append(f"{verb} the edition of {whose}")
    elif is_on_roster and not owners and variant != Variant():
        notes.append("is from the edition of an id that this roster does not have")
    if shortcuts := [name for name in notebook.shortcuts if name not in choosing.ALLOWED]:
        notes.append(f"lets halab do the work: {', '.join(shortcuts)}")
    if allowed := [name for name in notebook.shortcuts if name in choosing.ALLOWED]:
        notes.append(f"calls {' and '.join(allowed)}, as the course suggests")
    return [Note.about(notebook.chapter, note, separator=" ") for note in notes]


def flag_equal_files(
    choices: dict[str, Choice], teams: dict[str, set[str]], edition_owners: dict[str, set[str]]
) -> None:
    """Add a note to the very same file of several students, except a team and the file's owner."""
    senders: dict[str, list[str]] = defaultdict(list)  # a file's digest -> students
    for student, choice in choices.items():
        for digest in {notebook.digest for notebook, _ in choice.candidates}:
            senders[digest].append(student)
    for student, choice in choices.items():
        team = teams[student]
        for notebook, attempt in choice.candidates:
            if not (attempt.answered and team.isdisjoint(edition_owners[notebook.variant.toml])):
                continue
            if others := [sender for sender in senders[notebook.digest] if sender not in team]:
                whose = ", ".join(others[:3]) + (" and others" if len(others) > 3 else "")
                words = f"is the same file as that of {whose}"
                attempt.notes.append(Note.about(notebook.chapter, words, separator=" "))


def flag_copying(
    choices: dict[str, Choice], teams: dict[str, set[str]], editions: dict[str, Variant]
) -> None:
    """Add a note to each answer with a classmate's subnet or comments, except within a team.

    `editions` has the edition of each student on the roster.
    """
    subnet_owners = _find_subnet_owners(choices, editions)
    comments: dict[str, dict[str, frozenset[str]]] = defaultdict(dict)  # by chapter and student
    for student, choice in choices.items():
        for notebook, _ in choice.chosen.values():
            comments[notebook.chapter][student] = notebook.traces.comments
    comment_notes = {
        name: copying.describe_shared_comments(texts, teams) for name, texts in comments.items()
    }
    for student, choice in choices.items():
        for notebook, attempt in choice.chosen.values():
            # Another note already names the edition that the whole notebook is from.
            subnets = notebook.traces.subnets - {notebook.variant.subnet}
            traces = replace(notebook.traces, subnets=subnets)
            notes = copying.describe_foreign_subnets(traces, teams[student], subnet_owners)
            if student in comment_notes[notebook.chapter]:
                notes.append(comment_notes[notebook.chapter][student])
            attempt.notes += [Note.about(notebook.chapter, note, separator=" ") for note in notes]


def _find_subnet_owners(
    choices: dict[str, Choice], editions: dict[str, Variant]
) -> dict[str, set[str]]:
    """Return subnet -> the students whose edition has it; empty if nobody has a personal one."""
    in_use = []
    for student, choice in choices.items():
        for notebook, _ in choice.chosen.values():
            if notebook.variant != Variant():
                in_use.append((student, notebook.variant))
    owners = defaultdict(set)
    if in_use:
        for student, variant in editions.items() or in_use:  # without a roster, the notebooks tell
            owners[variant.subnet].add(student)
    return owners
