"""The list of a class, and which of its students a hand-in belongs to. halab never guesses."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from halab.classes import _roster_file
from halab.classes._layouts import Sender
from halab.classes._roster_file import FIX, Student
from halab.classes._text import plain, spellings, words
from halab.classes.hand_ins import _NOTEBOOK, HandIn, Notebook
from halab.core.errors import StudentError
from halab.course import chapters
from halab.course._submission import MANIFEST

__all__ = ["FIX", "NUMBER", "Student", "identify", "read"]

#: Moodle's number of a hand-in, after the student's name.
NUMBER = re.compile(r"_\d+$")
#: Words that students put beside their name.
_FILLER = re.compile(r"(lab|ha|hw|homework|work|workbook|chapter|final|late|copy|submission|v)?\d*")


def read(path: Path) -> list[Student]:
    """Read the list of a class. Raises UsageError for a line without an id, and for an id twice."""
    return _roster_file.students(_roster_file.sheet(path))


def identify(hand_ins: list[HandIn], students: list[Student]) -> tuple[list[HandIn], list[str]]:
    """Give each hand-in the id of its student, and merge the hand-ins of the same student.

    Returns them with one sentence for each student who handed in nothing, and for each hand-in that
    does not match exactly one student.
    """
    found, doubts = _identify(hand_ins, students)
    handed_in = {hand_in.student for hand_in in found}
    absent = [f"{one.id} handed in nothing" for one in students if one.id not in handed_in]
    return found, [*doubts.values(), *absent]


def _identify(
    hand_ins: list[HandIn], students: list[Student]
) -> tuple[list[HandIn], dict[str, str]]:
    """Return the hand-ins, and for each that has no student: its name -> why."""
    index = _Index(students, hand_ins)
    parts: list[tuple[set[str], HandIn]] = []
    for hand_in in hand_ins:
        by_owners: dict[frozenset[str], HandIn] = {}
        claimed = _claimed(hand_in)
        for files in ("notebooks", "others"):
            for file in getattr(hand_in, files):
                ids = index.owners(hand_in.student, file, claimed)
                getattr(
                    by_owners.setdefault(frozenset(ids), HandIn(hand_in.student)), files
                ).append(file)
        parts += [(set(ids), part) for ids, part in by_owners.items()]
    rivals = _rivals(parts)
    listed = {one.id for one in students}
    found: dict[str, HandIn] = {}
    doubts = {}
    for ids, part in parts:
        name = part.student
        if len(ids) == 1 and name not in rivals:
            (name,) = ids
        else:
            why = f"{name} matches {len(ids) or 'no'} students on the roster"
            why += f": {', '.join(sorted(ids))}" if ids else ""
            why = rivals.get(name, why)
            name += " (unclear)" if name in listed else ""
            doubts[name] = why
        merged = found.setdefault(name, HandIn(name))
        merged.notebooks += part.notebooks
        merged.others += part.others
    return list(found.values()), doubts


def _claimed(hand_in: HandIn) -> str:
    """The student that `halab submit` wrote into this hand-in; empty unless there is one."""
    claims = set()
    for file in hand_in.others:
        if file.place.name == MANIFEST:
            with suppress(StudentError, ValueError, LookupError, TypeError, RecursionError):
                claims.add(str(json.loads(file.read())["student"]))
    return claims.pop() if len(claims) == 1 else ""


def _rivals(parts: list[tuple[set[str], HandIn]]) -> dict[str, str]:
    """Hand-ins of different people in a platform that fit the same student: name -> a sentence.

    Moodle numbers its participants anew for each assignment. So two numbers are one student if they
    are in different downloads, with different notebooks.
    """
    by_student = defaultdict(list)
    for ids, part in parts:
        sender = part.files[0].sender
        if len(ids) == 1 and sender and sender.number:
            names = {file.place.name.rpartition("_")[2] for file in part.notebooks}
            by_student[min(ids)].append((part.student, sender, names))
    found = {}
    for student, claims in by_student.items():
        for name, sender, files in claims:
            for other_name, other, other_files in claims:
                differ = sender.platform == other.platform and sender.number != other.number
                apart = sender.platform == "Moodle" and sender.above != other.above
                if differ and not (apart and files.isdisjoint(other_files)):
                    found[name] = (
                        f"{name} and {other_name} are two people, and both match {student}"
                    )
    return found


class _Index:
    """Finds students by what a hand-in says, in a time that does not depend on the class's size."""

    def __init__(self, students: list[Student], hand_ins: list[HandIn]) -> None:
        self.students = {one.id: one for one in students}
        self.numbers = {(one.platform, one.number): one.id for one in students if one.number}
        self.exact: dict[str, set[str]] = defaultdict(set)
        self.similar: dict[str, set[str]] = defaultdict(set)
        for one in students:
            for login in one.logins or (one.id,):
                self.exact[login.casefold()].add(one.id)
                self.similar[_loose(login.partition("@")[0])].add(one.id)
            for name in one.names:
                self.similar[_loose(name)].add(one.id)
        self.similar.pop("", None)
        senders = {file.sender for hand_in in hand_ins for file in hand_in.files if file.sender}
        #: The downloads whose numbers are those of the roster.
        self.numbered = {one.above for one in senders if (one.platform, one.number) in self.numbers}
        self.chapters = re.compile("|".join(map(re.escape, chapters.names())))
        self._known: dict[str, set[str]] = {}

    def owners(self, label: str, file: Notebook, claimed: str) -> set[str]:
        """The ids of the students to whom a file may belong. The outermost name counts."""
        sender = file.sender
        top, *inner = file.place.parts
        if sender:  # a student's own archive may look like a download
            texts = list(sender.above[1:])
        else:
            texts = [label, *inner[:-1], _NOTEBOOK.sub("", file.place.name), top, claimed]
        for text in texts:
            if (ids := self._in(text)) and not (sender and text.isdigit()):
                return ids
        return self._sent_by(sender, label) if sender else set()

    def _sent_by(self, sender: Sender, label: str) -> set[str]:
        if sender.above in self.numbered:
            student = self.numbers.get((sender.platform, sender.number))
            return {student} if student else set()
        for login in sender.logins:
            if ids := self.exact.get(login.casefold()):
                return ids
        if label != sender.label:  # from --student
            return self._in(label)
        # Moodle writes a group's name before the student's, and ILIAS the last name first.
        names = (*sender.logins, sender.name, sender.name.rpartition("-")[2])
        return next(filter(None, map(self._named, names)), set())

    def _named(self, name: str) -> set[str]:
        """The students with exactly this name, in any order of its words and in any encoding."""
        for spelling in spellings(name):
            parts = words(spelling)
            for start in range(len(parts)):
                if ids := self.similar.get(_loose("".join(parts[start:] + parts[:start]))):
                    return ids
        return set()

    def _in(self, text: str) -> set[str]:
        """The students that the name of a folder or a file names, with nothing else but filler."""
        if text not in self._known:
            bare = self.chapters.sub(" ", text).strip("_- ")
            found = self.exact.get(bare.casefold()) or self._named(bare)
            self._known[text] = found or self._explaining(words(bare)[:12])
        return self._known[text]

    def _explaining(self, parts: list[str]) -> set[str]:
        """The students whose ids and names are all that these words have, as in `al Alice Ames`."""
        covered: dict[str, set[int]] = defaultdict(set)
        for start in range(len(parts)):
            for end in range(start + 1, len(parts) + 1):
                text = "".join(parts[start:end])
                # A short number may be anything, as in `Lab 1`.
                if not (text.isdigit() and len(text) < 5):
                    for student in self.similar.get(_loose(text), ()):
                        covered[student] |= set(range(start, end))
        everybodys = {at for places in covered.values() for at in places}
        found = set()
        for student, places in covered.items():
            own = words(self.students[student].name)
            rest = [
                (at, word) for at, word in enumerate(parts) if at not in places and word not in own
            ]
            if all(_FILLER.fullmatch(word) and at not in everybodys for at, word in rest):
                found.add(student)
        return found


def _loose(name: str) -> str:
    """A plain name; for a number, without the zeros that spreadsheets drop."""
    text = plain(name)
    return (text.lstrip("0") or "0") if text.isdigit() else text
