"""Who is who in a class: one entry for each student on the roster, and for each other upload."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass

from pydantic import BaseModel

from halab.classes import _choice, roster
from halab.classes._choice import Choice
from halab.classes._layouts import Sender
from halab.classes._roster_file import Student
from halab.classes.hand_ins import HandIn
from halab.course.variant import Variant

NOTHING = "handed in nothing"


class Entry(BaseModel):
    """What halab knows of a student before any lab runs.

    Attributes:
        student, name: the id in the results, and the name for people to read.
        logins: what else identifies the student.
        sources: the names of the student's uploads, by which a corrected id is recognised.
        platform, number, upload: see `halab.classes._layouts.Sender`.
        submitted, late: the time of the newest attempt, and the platform's mark.
        due: the chapters that are graded.
        files: chapter -> the notebook that counts.
        unanswered: chapter -> its exercises without an answer.
        problems: what halab did not understand, or did not find. The student sees these, too.
        notes: for the teacher alone.
    """

    student: str
    name: str = ""
    logins: list[str] = []
    sources: list[str] = []
    platform: str = ""
    number: str = ""
    upload: str = ""
    submitted: str = ""
    late: bool = False
    due: list[str] = []
    files: dict[str, str] = {}
    unanswered: dict[str, list[str]] = {}
    problems: list[str] = []
    notes: list[str] = []

    @property
    def when(self) -> str:
        """The time of the hand-in, with the mark."""
        return f"{self.submitted} (late)".strip() if self.late else self.submitted

    @property
    def open_exercises(self) -> str:
        """The exercises without an answer, as one line."""
        return "; ".join(f"{name[:2]}: {', '.join(left)}" for name, left in self.unanswered.items())


@dataclass
class Planned:
    """An entry, the hand-in if there is one, and the edition that the student was given."""

    entry: Entry
    hand_in: HandIn | None = None
    edition: Variant | None = None


def plan(found: list[HandIn], students: list[Student] | None, graded: list[str]) -> list[Planned]:
    """Look at all hand-ins, and return the class in the order of the ids."""
    listed = {one.id: one for one in students or ()}
    labels = {file.place: hand_in.student for hand_in in found for file in hand_in.files}
    doubts: dict[str, str] = {}
    if students:
        found, doubts = roster._identify(found, students)
    editions = {Variant.of(one.id).toml: one.id for one in listed.values()}
    choices = [_choice.choose(hand_in, graded) for hand_in in found]
    for hand_in, choice in zip(found, choices, strict=True):
        if student := listed.get(hand_in.student):
            editions.setdefault(_edition(student, choice).toml, student.id)
    planned, same = {}, defaultdict(list)
    for hand_in, choice in zip(found, choices, strict=True):
        student = listed.get(hand_in.student)
        entry = _entry(hand_in, student, choice)
        entry.sources = sorted({labels[file.place] for file in hand_in.files})
        entry.notes += [doubts[entry.student]] if entry.student in doubts else []
        edition = _edition(student, choice) if student else None
        entry.notes += _warnings(choice, edition, editions)
        planned[entry.student] = Planned(entry, hand_in, edition)
        for seen in choice.counts.values():
            own_edition = seen.variant == edition
            if seen.answered and not seen.ours:
                same[seen.digest].append((entry, seen.chapter, own_edition))
    _note_equal_files(list(same.values()))
    for student in listed.values():
        if student.id not in planned:
            entry = _entry(HandIn(student.id), student, Choice(notes=[NOTHING]))
            planned[student.id] = Planned(entry)
    for one in planned.values():
        one.entry.due = graded
    return [planned[name] for name in sorted(planned)]


def _entry(hand_in: HandIn, student: Student | None, choice: Choice) -> Entry:
    senders = [file.sender for file in hand_in.files if file.sender]
    sender = max(senders, key=lambda one: (one.when, one.upload), default=Sender("", ""))
    student = student or Student(hand_in.student, frozenset())
    return Entry(
        student=hand_in.student,
        name=student.name or sender.name,
        logins=list(student.logins or sender.logins),
        platform=sender.platform or student.platform,
        number=sender.number if sender.platform else student.number,
        upload=sender.upload,
        submitted=sender.when or student.submitted,
        late=student.late or any(one.late for one in senders),
        files={name: str(seen.file.place) for name, seen in choice.counts.items()},
        unanswered={name: list(s.unanswered) for name, s in choice.counts.items() if s.unanswered},
        problems=choice.notes,
    )


def _edition(student: Student, choice: Choice) -> Variant:
    """The edition of a student. The roster for `halab student` may have had another of the ids."""
    used = [seen.variant for seen in choice.counts.values() if seen.variant != Variant()]
    ids = [student.id, *student.logins, *(login.partition("@")[0] for login in student.logins)]
    ids += [one.zfill(width) for one in ids if one.isdigit() for width in range(len(one), 13)]
    possible = (Variant.of(one) for one in ids if used)
    return next((variant for variant in possible if variant in used), Variant.of(student.id))


def _warnings(choice: Choice, edition: Variant | None, editions: dict[str, str]) -> list[str]:
    """What suggests that the points are not the student's own. `editions`: settings -> student."""
    found = []
    for chapter, seen in choice.counts.items():
        if seen.ours:
            found.append(f"{chapter} is the course's own notebook, with our solutions")
        owner = editions.get(seen.variant.toml)
        if owner and seen.variant != edition:
            found.append(f"{chapter} is from the edition of {owner}")
        elif edition and seen.variant not in (edition, Variant()):
            found.append(f"{chapter} is from the edition of an id that this roster does not have")
        if seen.shortcuts:
            found.append(f"{chapter} lets halab do the work: {', '.join(seen.shortcuts)}")
    return found


def _note_equal_files(groups: list[list[tuple[Entry, str, bool]]]) -> None:
    """Tell of students who handed in the very same file, except the one whose edition it is."""
    for group in groups:
        for entry, chapter, own_edition in group if len(group) > 1 else ():
            others = [other.student for other, _, _ in group[:4] if other is not entry]
            if not own_edition:
                more = " and others" if len(group) > 4 else ""
                entry.notes.append(
                    f"{chapter} is the same file as that of {', '.join(others)}{more}"
                )
