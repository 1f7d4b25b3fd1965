"""Decide which student on the roster a hand-in belongs to. In doubt, halab says so to the teacher.

`halabctl.classroom.hand_ins.roster_file` parses the roster, and
`halabctl.classroom.hand_ins.student_index` finds the students whom a name may mean.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import product
from pathlib import Path

from halab.core.errors import StudentError
from halabctl.classroom.hand_ins import roster_file
from halabctl.classroom.hand_ins.hand_in import NOTEBOOK_ENDING, HandIn
from halabctl.classroom.hand_ins.layouts import Sender
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.hand_ins.student_index import Depth, StudentIndex
from halabctl.classroom.notes import Note
from halabctl.editions.submission import MANIFEST

ONE_BY_ONE = "grade each download with its own worksheet as --roster"


@dataclass(frozen=True)
class _Portion:
    """Those files of one hand-in that fit the same students, by names at the same depth."""

    ids: frozenset[str]
    depth: Depth
    hand_in: HandIn


@dataclass(frozen=True)
class _NumberedUpload:
    """An upload with a platform's number. `claimed_id` is the id that `halab submit` wrote."""

    label: str
    sender: Sender
    notebook_names: set[str]
    claimed_id: str


def read(path: Path, say: Callable[[str], object] = str) -> list[Student]:
    """Read the list of a class. `say` gets a sentence for each thing that is in doubt.

    Raises UsageError for a line without an id, and for an id twice.
    """
    return roster_file.parse_students(roster_file.read_table(path), say)


def drop_footers(
    lines: list[Student], hand_ins: list[HandIn], earlier_ids: Collection[str] = ()
) -> list[Student]:
    """Return the students among a roster's lines. A footer is a student if a hand-in has its id.

    `earlier_ids` are the students who have handed something in before.
    """
    students = [line for line in lines if not line.is_footer]
    student_ids = {student.id.casefold() for student in students}
    footers: dict[str, Student] = {}
    for line in lines:
        if line.is_footer and line.id and line.id.casefold() not in student_ids:
            footers.setdefault(line.id, line)
    if not footers:
        return students
    # Only the id counts, because the other cells of a real footer are sums.
    candidates = [Student(id, frozenset()) for id in footers]
    identified, doubts = identify(hand_ins, students + candidates)
    senders = {hand_in.student for hand_in in identified if hand_in.notebooks} - doubts.keys()
    senders.update(earlier_ids)
    return students + [replace(footers[id], is_footer=False) for id in footers if id in senders]


def find_conflicts(hand_ins: list[HandIn], students: list[Student]) -> dict[str, list[Note]]:
    """Return student -> a note for each upload that has this student's login, but fits others too.

    `hand_ins` have the ids that `identify` has given them.
    """
    index, notes = StudentIndex(students, []), defaultdict(list)
    for hand_in in hand_ins:
        texts: set[str] = set()
        for file in hand_in.notebooks:
            texts.update(NOTEBOOK_ENDING.sub("", part) for part in file.place.parts)
            texts.update(file.sender.logins if file.sender else ())
        for login in sorted({index.extract_login(text) for text in texts} - {""}):
            fitting = index.find_by_name(login) | index.by_alias.get(login.casefold(), set())
            others = ", ".join(sorted(fitting - {hand_in.student}))
            if others and index.find_by_login(login) == {hand_in.student}:
                text = (
                    f"{login} counts for {hand_in.student}, whose line of the roster has exactly "
                    f"this value, but it also fits {others}"
                )
                notes[hand_in.student].append(Note(text))
    return dict(notes)


def identify(
    hand_ins: list[HandIn],
    students: list[Student],
    sources: Mapping[str, Collection[str]] | None = None,
) -> tuple[list[HandIn], dict[str, Note]]:
    """Give each hand-in the id of its student, and merge the hand-ins of the same student.

    Returns the hand-ins, and the doubts: the name of a hand-in -> why its student is uncertain.
    `sources` has student -> the names of the uploads that earlier commands gave to that student.
    """
    index = StudentIndex(students, hand_ins)
    portions = []
    for hand_in in hand_ins:
        portions += _split_by_owner(hand_in, index)
    rivals = _find_rivals(portions, sources or {})
    identified: dict[str, HandIn] = {}
    doubts = {}
    mismatches = _explain_mismatches(portions)
    for portion, mismatch in zip(portions, mismatches, strict=True):
        label = portion.hand_in.student
        if why := mismatch or rivals.get(label):
            name = f"{label} (unclear)" if label in index.students else label
            why += _strip_platform_ids(portion.hand_in, index)
            doubts[name] = Note(why, kind="unmatched" if mismatch else "other")
        else:
            (name,) = portion.ids
            if portion.depth == Depth.INSIDE_UPLOAD and portion.hand_in.notebooks:
                doubts[name] = Note(f"{label} counts for {name} only by a name inside it")
        merged = identified.setdefault(name, HandIn(name))
        merged.notebooks += portion.hand_in.notebooks
        merged.others += portion.hand_in.others
    return list(identified.values()), doubts


def _split_by_owner(hand_in: HandIn, index: StudentIndex) -> list[_Portion]:
    """Split a hand-in by the students whom its files fit. Usually that gives one portion."""
    claimed_id = _read_claimed_id(hand_in)
    groups: dict[tuple[frozenset[str], Depth], HandIn] = {}
    for files in (hand_in.notebooks, hand_in.others):
        for file in files:
            for match in index.match_file(hand_in.student, file, claimed_id):
                key = frozenset(match.ids), match.depth
                group = groups.setdefault(key, HandIn(hand_in.student))
                target = group.notebooks if files is hand_in.notebooks else group.others
                target.append(replace(file, sender=match.sender))
    return [_Portion(ids, depth, group) for (ids, depth), group in groups.items()]


def _explain_mismatches(portions: list[_Portion]) -> list[str]:
    """Return for each portion why it belongs to no single student; empty if it does."""
    outermost: dict[str, Depth] = {}  # id -> the least depth at which a notebook's path has it
    with_nameless_notebook = set()
    for portion in portions:
        if portion.hand_in.notebooks and not portion.ids:
            with_nameless_notebook.add(portion.hand_in.student)
        elif portion.hand_in.notebooks and len(portion.ids) == 1:
            (id,) = portion.ids
            outermost[id] = min(portion.depth, outermost.get(id, portion.depth))
    reasons = []
    for portion in portions:
        label, ids = portion.hand_in.student, sorted(portion.ids)
        why = ""
        if not ids:
            why = f"{label} matches no students on the roster"
        elif len(ids) > 1:
            why = f"{label} matches {len(ids)} students on the roster: {', '.join(ids)}"
        elif portion.depth > Depth.UPLOAD:
            # A name inside an upload neither splits it, nor competes with a student's own upload.
            has_own_upload = outermost.get(ids[0], portion.depth) < portion.depth
            if label in with_nameless_notebook or has_own_upload:
                why = f"{label} matches no students on the roster"
                why += f"; only a name inside it fits {ids[0]}"
        reasons.append(why)
    return reasons


def _strip_platform_ids(hand_in: HandIn, index: StudentIndex) -> str:
    """Remove an unclear upload's number and logins, which would put its grade in a student's line.

    Returns the end of a sentence that says whose number it had, or an empty text.
    """
    remark = ""
    for files in (hand_in.notebooks, hand_in.others):
        for position, file in enumerate(files):
            if not (sender := file.sender):
                continue
            id = index.by_number.get((sender.platform, sender.number))
            if id:
                remark = f"; its number is that of {id}"
            if id or any(login.casefold() in index.by_login for login in sender.logins):
                anonymous = replace(sender, number="", upload="", logins=())
                files[position] = replace(file, sender=anonymous)
    return remark


def _read_claimed_id(hand_in: HandIn) -> str:
    """Return the id that `halab submit` wrote into a hand-in; empty if there are none or two."""
    claims = set()
    for file in hand_in.others:
        if file.place.name == MANIFEST:
            with suppress(StudentError, ValueError, LookupError, TypeError, RecursionError):
                claims.add(str(json.loads(file.read())["student"]))
    return claims.pop() if len(claims) == 1 else ""


def _find_rivals(
    portions: list[_Portion], sources: Mapping[str, Collection[str]]
) -> dict[str, str]:
    """Return name -> a sentence, for uploads that fit one student but come from different people.

    Two numbers of one platform are two people, except that Moodle numbers its participants anew for
    each assignment. So in two downloads of Moodle they are one student, if any of these holds:

    - the uploads have different notebooks;
    - a classmate has a new number, too;
    - both have the same id from `halab submit`;
    - an earlier command has given one of them to this student (`sources`).
    """
    uploads_by_student = defaultdict(list)
    for portion in portions:
        hand_in = portion.hand_in
        sender = hand_in.files[0].sender
        if len(portion.ids) == 1 and sender and sender.number:
            names = {file.place.name.rpartition("_")[2] for file in hand_in.notebooks}
            upload = _NumberedUpload(hand_in.student, sender, names, _read_claimed_id(hand_in))
            uploads_by_student[min(portion.ids)].append(upload)
    renumbered = Counter[tuple]()  # two downloads -> how many students have two numbers in them
    for uploads in uploads_by_student.values():
        pairs = product([upload.sender for upload in uploads], repeat=2)
        renumbered.update({(a.above, b.above) for a, b in pairs if a.number != b.number})
    rivals = {}
    for student, uploads in uploads_by_student.items():
        for upload, other in product(uploads, repeat=2):
            sender, other_sender = upload.sender, other.sender
            if sender.platform != other_sender.platform or sender.number == other_sender.number:
                continue
            why = f"{upload.label} and {other.label} are two people, and both match {student}"
            if sender.platform != "Moodle" or sender.above == other_sender.above:
                rivals[upload.label] = why
                continue
            is_one_student = (
                upload.notebook_names.isdisjoint(other.notebook_names)
                or renumbered[sender.above, other_sender.above] > 1
                or (upload.claimed_id and upload.claimed_id == other.claimed_id)
                or {upload.label, other.label}.intersection(sources.get(student, ()))
            )
            if not is_one_student:
                rivals[upload.label] = f"{why}; if they are one, {ONE_BY_ONE}"
    return rivals
