"""The list of a class, and which of its students a hand-in belongs to. halab never guesses."""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import combinations_with_replacement
from pathlib import Path

from halab.core.errors import StudentError
from halab.course import chapters
from halabctl.classroom.hand_ins import roster_file
from halabctl.classroom.hand_ins.decoding import plain, words
from halabctl.classroom.hand_ins.file_name_encodings import list_spellings
from halabctl.classroom.hand_ins.hand_in import NOTEBOOK_ENDING, HandIn, Notebook
from halabctl.classroom.hand_ins.layouts import Sender, _canvas
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.editions.submission import MANIFEST

#: Moodle's number of a hand-in, after the student's name.
NUMBER = re.compile(r"_\d+$")
#: Words that students put beside their name.
_FILLER = re.compile(r"(lab|ha|hw|homework|work|workbook|chapter|final|late|copy|submission|v)?\d*")
#: Words in the name of a folder that a teacher makes for several students.
_BATCH = re.compile(r"(late|week|group|section|team|lab|hw|chapter)\d*|[a-z]|\d\d?")
_ONE_BY_ONE = "grade each download with its own worksheet as --roster"
_UMLAUTS = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})


def read(path: Path, say: Callable[[str], object] = str) -> list[Student]:
    """Read the list of a class. `say` gets a sentence for each footer that is skipped.

    Raises UsageError for a line without an id, and for an id twice.
    """
    return roster_file.students(roster_file.sheet(path), say)


def without_footers(
    lines: list[Student], hand_ins: list[HandIn], earlier_ids: Collection[str] = ()
) -> list[Student]:
    """The students among a roster's lines. A footer is a student if a hand-in has its id.

    `earlier_ids` are the students who have handed something in before.
    """
    students = [line for line in lines if not line.is_footer]
    taken = {student.id.casefold() for student in students}
    footers: dict[str, Student] = {}
    for line in lines:
        if line.is_footer and line.id and line.id.casefold() not in taken:
            footers.setdefault(line.id, line)
    if not footers:
        return students
    # Only the id counts, because the other cells of a real footer are sums.
    candidates = [Student(id, frozenset()) for id in footers]
    found, doubts = identify(hand_ins, students + candidates)
    senders = {hand_in.student for hand_in in found if hand_in.notebooks} - doubts.keys()
    senders.update(earlier_ids)
    return students + [replace(footers[id], is_footer=False) for id in footers if id in senders]


def find_conflicts(hand_ins: list[HandIn], students: list[Student]) -> dict[str, list[str]]:
    """Student -> a note for each upload that has this student's id or login, and fits others, too.

    `hand_ins` have the ids that `identify` has given them.
    """
    index, notes = _Index(students, []), defaultdict(list)
    for hand_in in hand_ins:
        texts: set[str] = set()
        for file in hand_in.notebooks:
            texts.update(NOTEBOOK_ENDING.sub("", part) for part in file.place.parts)
            texts.update(file.sender.logins if file.sender else ())
        for login in sorted({index.find_login(text) for text in texts} - {""}):
            fitting = index._named(login) | index.aliases.get(login.casefold(), set())
            others = ", ".join(sorted(fitting - {hand_in.student}))
            if others and index._by_login(login) == {hand_in.student}:
                notes[hand_in.student].append(
                    f"{login} counts for {hand_in.student}, whose line of the roster has exactly "
                    f"this value, but it also fits {others}"
                )
    return dict(notes)


def identify(
    hand_ins: list[HandIn],
    students: list[Student],
    sources: Mapping[str, Collection[str]] | None = None,
) -> tuple[list[HandIn], dict[str, str]]:
    """Give each hand-in the id of its student, and merge the hand-ins of the same student.

    Returns them, and for each whose student is in doubt: its name -> why.
    """
    index = _Index(students, hand_ins)
    parts: list[tuple[set[str], int, HandIn]] = []
    for hand_in in hand_ins:
        by_owners: dict[tuple[frozenset[str], int], HandIn] = {}
        claimed = _claimed(hand_in)
        for files in ("notebooks", "others"):
            for file in getattr(hand_in, files):
                for ids, depth, sender in index.matches(hand_in.student, file, claimed):
                    part = by_owners.setdefault((frozenset(ids), depth), HandIn(hand_in.student))
                    getattr(part, files).append(replace(file, sender=sender))
        parts += [(set(ids), depth, part) for (ids, depth), part in by_owners.items()]
    rivals = _rivals([(ids, part) for ids, _, part in parts], sources or {})
    # A name inside an upload never competes with a student's own upload, nor splits an upload.
    sent = {(min(ids), depth) for ids, depth, part in parts if len(ids) == 1 and part.notebooks}
    nameless = {part.student for ids, _, part in parts if not ids and part.notebooks}
    found: dict[str, HandIn] = {}
    doubts = {}
    for ids, depth, part in parts:
        name, only = part.student, min(ids, default="")
        why = rivals.get(name, "")
        if len(ids) != 1:
            why = f"{name} matches {len(ids) or 'no'} students on the roster"
            why += f": {', '.join(sorted(ids))}" if ids else ""
        elif depth and (name in nameless or any((only, less) in sent for less in range(depth))):
            why = f"{name} matches no students on the roster; only a name inside it fits {only}"
        if why:
            name += " (unclear)" if name in index.students else ""
            doubts[name] = why + index.disown(part)
        else:
            if depth == 2 and part.notebooks:
                doubts[only] = f"{name} counts for {only} only by a name inside it"
            name = only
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


def _rivals(
    parts: list[tuple[set[str], HandIn]], sources: Mapping[str, Collection[str]]
) -> dict[str, str]:
    """Hand-ins of different people in a platform that fit the same student: name -> a sentence.

    Moodle numbers its participants anew for each assignment. So two numbers are one student if they
    are in different downloads, with different notebooks or with a new number for a classmate, too.
    The same id in `halab submit` also shows that, and so do the `sources` of earlier commands.
    """
    by_student = defaultdict(list)
    for ids, part in parts:
        sender = part.files[0].sender
        if len(ids) == 1 and sender and sender.number:
            names = {file.place.name.rpartition("_")[2] for file in part.notebooks}
            by_student[min(ids)].append((part.student, sender, names, _claimed(part)))
    renumbered: Counter[tuple] = Counter()
    for claims in by_student.values():
        senders = [sender for _, sender, _, _ in claims]
        pairs = {(a.above, b.above) for a in senders for b in senders if a.number != b.number}
        renumbered.update(pairs)
    found = {}
    for student, claims in by_student.items():
        for name, sender, files, id in claims:
            for other_name, other, other_files, other_id in claims:
                differ = sender.platform == other.platform and sender.number != other.number
                apart = sender.platform == "Moodle" and sender.above != other.above
                anew = files.isdisjoint(other_files) or renumbered[sender.above, other.above] > 1
                known = id == other_id != "" or {name, other_name} & {*sources.get(student, ())}
                if differ and not (apart and (anew or known)):
                    why = f"{name} and {other_name} are two people, and both match {student}"
                    found[name] = f"{why}; if they are one, {_ONE_BY_ONE}" if apart else why
    return found


class _Index:
    """Finds students by what a hand-in says, in a time that does not depend on the class's size."""

    def __init__(self, students: list[Student], hand_ins: list[HandIn]) -> None:
        self.students = {one.id: one for one in students}
        self.numbers = {(one.platform, one.number): one.id for one in students if one.number}
        self.exact: dict[str, set[str]] = defaultdict(set)
        self.aliases: dict[str, set[str]] = defaultdict(set)
        self.similar: dict[str, set[str]] = defaultdict(set)
        self.cells: dict[str, set[str]] = defaultdict(set)
        self.teams: dict[str, set[str]] = defaultdict(set)
        for one in students:
            for login in one.logins or (one.id,):
                self.exact[login.casefold()].add(one.id)
                self.similar[_loose(login.partition("@")[0])].add(one.id)
            for alias in one.aliases:
                if not _BATCH.fullmatch(alias.casefold()):
                    self.aliases[alias.casefold()].add(one.id)
            for name in one.names:
                self.similar[_loose(name)].add(one.id)
            for cell in one.cells:
                self.cells[_letters(cell)].add(one.id)
            self.teams[_team(one.team)].add(one.id)
        for index in (self.similar, self.cells, self.teams):
            index.pop("", None)
        self.chapters = re.compile("|".join(map(re.escape, chapters.names())))
        self._known: dict[str, set[str]] = {}
        #: A path that the teacher named -> the names of the hand-ins in it.
        self.inside = defaultdict(set)
        senders = set()
        for hand_in in hand_ins:
            for file in hand_in.files:
                self.inside[file.place.parts[0]].add(hand_in.student)
                senders.add(file.sender or file.claim)
        votes: Counter[tuple] = Counter()
        for sender in filter(None, senders):
            if student := self.numbers.get((sender.platform, sender.number)):
                votes[sender.above] += 1 if self._fits(sender, student) else -1
        same: dict[tuple, dict[str, bool]] = defaultdict(dict)
        for sender in filter(None, senders):
            if sender.platform == "Moodle" and len(ids := self._named(sender.name)) == 1:
                id, own = min(ids), same[sender.above]
                own[id] = own.get(id) or self.numbers.get(("Moodle", sender.number)) == id
        #: The downloads of another assignment. There a number that fits a namesake fits by chance.
        self.renumbered = {above for above, own in same.items() if 2 * sum(own.values()) < len(own)}
        #: The downloads whose numbers are those of the roster.
        self.numbered = set(+votes) - self.renumbered

    def matches(
        self, label: str, file: Notebook, claimed: str
    ) -> list[tuple[set[str], int, Sender | None]]:
        """To whom a file may belong; for a team, once for each member. The outermost name counts.

        With the ids come the depth of that name (see `_by_names`), and the sender if it is true.
        """
        if file.sender and file.sender.platform != "Canvas" and label == file.sender.label:
            # Canvas writes its sender first. What follows is the student's own, whatever it mimics.
            for first in _canvas(file.place.parts, len(file.sender.above)):
                if self._named(first.name) and not self.exact.get(first.name.casefold()):
                    file = replace(file, sender=replace(first, above=file.sender.above))
                    return self.matches(first.label, file, claimed)
        top, sender = file.place.parts[0], file.sender or file.claim
        outer = (
            [text for text in file.sender.above[1:] if not text.isdigit()] if file.sender else []
        )
        if (top in self.inside[top] or len(self.inside[top]) == 1) and not _BATCH.fullmatch(top):
            outer.insert(0, top)  # the path itself may be a student's
        ids, depth = next(filter(None, map(self._in, outer)), set()), 0
        sent = self._sent_by(sender, label if file.sender else sender.label) if sender else set()
        if file.sender and not ids:
            if members := self._members(file.sender):
                return [({one}, 0, replace(file.sender, team=True)) for one in sorted(members)]
            # An id such as `ada_2024_17` only looks like the marks of Canvas.
            whole = NOTEBOOK_ENDING.sub("", file.place.parts[len(file.sender.above)])
            ids = self.exact.get(self.chapters.sub("", whole).strip("_- ").casefold(), set())
            return [(ids, 0, None) if ids else (sent, 0, sender)]
        if not ids:
            ids, depth = self._by_names(label, file, sent, claimed)
        return [(ids, depth, sender if ids == sent else None)]

    def _by_names(
        self, label: str, file: Notebook, sent: set[str], claimed: str
    ) -> tuple[set[str], int]:
        """The ids, and the depth of their name: 0 for the upload, 1 in a group, 2 inside it."""
        top, *inner = file.place.parts
        first, *below = label.split("/")
        batch = first == top or all(map(_BATCH.fullmatch, words(first)))
        ids = self._or_by_cells(self._in(label) or self._in(first), "" if batch or below else first)
        if ids and (len(ids) == 1 or self._in(first)):
            return ids, 0
        person = sum(map(str.isalpha, words(first))) > 1 and not batch and not below
        for text in (*below, *inner[:-1], NOTEBOOK_ENDING.sub("", file.place.name), top):
            ids = self._in(text)
            if person and plain(self.chapters.sub("", text)).isdigit():
                ids = {one for one in ids if _alike(first, self.students[one].name)}
            if ids:
                return ids, 0 if batch else 1 if text in below else 2
        if sent:
            return sent, 0 if batch else 2
        if ids := self._in(claimed):  # a student may give `halab submit` any id
            return ids, 2
        return self._or_by_cells(set(), first), 0

    def _or_by_cells(self, ids: set[str], name: str) -> set[str]:
        """Unless `ids` is one student: those with this name in any cell, such as a last name."""
        keys = (_letters(name), _letters(NUMBER.sub("", name)))
        found = {one for key in keys for one in self.cells.get(key, ())}
        return found if not ids or (len(found) == 1 and found < ids) else ids

    def _members(self, sender: Sender) -> set[str]:
        """The students of the Moodle team that sent an upload. Its number is that of the group."""
        person = self.numbers.get((sender.platform, sender.number))
        if sender.platform != "Moodle" or person in self._named(sender.name):
            return set()
        return next(
            filter(None, map(self.teams.get, map(_team, list_spellings(sender.name)))), set()
        )

    def _sent_by(self, sender: Sender, label: str) -> set[str]:
        student = self.numbers.get((sender.platform, sender.number))
        if student and self._fits(sender, student):
            by_chance = sender.above in self.renumbered and self._named(sender.name)
            return by_chance or {student}
        if sender.above in self.numbered and not student:
            return set()
        logins = [login for login in sender.logins if not self._contradicted(sender, login)]
        for login in logins:
            if ids := self._by_login(login):
                return ids
        if label != sender.label:  # from --student
            return self._or_by_cells(self._in(label), label)
        # Moodle writes a group's name before the student's, and ILIAS the last name first.
        names = (*logins, sender.name, sender.name.rpartition("-")[2])
        ids = next(filter(None, map(self._named, names)), set())
        return self._or_by_cells(ids, label if label.startswith(sender.name) else sender.name)

    def _by_login(self, login: str) -> set[str]:
        """The students with this id or login. Capitals count only between ids such as Ab and ab."""
        ids = self.exact.get(login.casefold()) or self.aliases.get(login.casefold(), set())
        twins = login in ids and all(one.casefold() == login.casefold() for one in ids)
        return {login} if twins else ids

    def find_login(self, text: str) -> str:
        """The id or login in a name that has only filler beside it, as `lab-ada`; else empty."""
        bare = self.chapters.sub(" ", text).strip("_- ")
        for whole in (text, bare):
            if self._by_login(whole):
                return whole
        tokens = list(re.finditer(r"[^\W_]+", bare))
        if len(tokens) > 12:
            return ""
        # Another student's id or name is no filler, even if it looks like one.
        is_filler = [
            bool(_FILLER.fullmatch(plain(token[0]))) and _loose(token[0]) not in self.similar
            for token in tokens
        ]
        for first, last in combinations_with_replacement(range(len(tokens)), 2):
            login = bare[tokens[first].start() : tokens[last].end()]
            is_alone = all(is_filler[:first] + is_filler[last + 1 :])
            if is_alone and not _FILLER.fullmatch(plain(login)) and self._by_login(login):
                return login
        return ""

    def _contradicted(self, sender: Sender, login: str) -> bool:
        """True for a student number that is on the roster with another name."""
        ids = self.similar.get(_loose(login), ()) if login.isdigit() else ()
        return bool(ids) and not any(self._fits(sender, one) for one in ids)

    def _fits(self, sender: Sender, student: str) -> bool:
        """False if the sender's name contradicts that of a student."""
        own = self.students[student].name
        if own and (named := self._named(sender.name)):
            return student in named
        anonymous = student in self.cells.get(_letters(sender.label), ())  # `Participant_3101`
        is_group = is_canvas_group(sender, self.students[student])
        return anonymous or is_group or _alike(sender.name, own)

    def disown(self, part: HandIn) -> str:
        """Take from an unclear upload what would put its grade into a student's line; say whose."""
        said = ""
        for files in (part.notebooks, part.others):
            for at, file in enumerate(files):
                if sender := file.sender:
                    student = self.numbers.get((sender.platform, sender.number))
                    said = f"; its number is that of {student}" if student else said
                    if student or any(login.casefold() in self.exact for login in sender.logins):
                        bare = replace(sender, number="", upload="", logins=())
                        files[at] = replace(file, sender=bare)
        return said

    def _named(self, name: str) -> set[str]:
        """The students with exactly this name, in any order of its words and in any encoding."""
        for spelling in list_spellings(name):
            parts = words(spelling)
            for start in range(len(parts)):
                if ids := self.similar.get(_loose("".join(parts[start:] + parts[:start]))):
                    if len(ids) > 1 and " " in name:  # a person's name, which no login rivals
                        return {id for id in ids if _alike(spelling, self.students[id].name)} or ids
                    return ids
        return set()

    def _in(self, text: str) -> set[str]:
        """The students that the name of a folder or a file names, with nothing else but filler."""
        if text not in self._known:
            bare = self.chapters.sub(" ", text).strip("_- ")
            found = self._by_login(text) or self._by_login(bare) or self._named(bare)
            found = found or self._by_login(self.find_login(text))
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


def is_canvas_group(sender: Sender, member: Student | None) -> bool:
    """Whether an upload has the name of a group, which Canvas writes with one member's number."""
    is_listed = member is not None and plain(sender.name) == plain(member.team) != ""
    return sender.platform == "Canvas" and bool(is_listed or re.search("team|gro?up", sender.name))


def _loose(name: str) -> str:
    """A plain name; for a number, without the zeros that spreadsheets drop."""
    text = plain(name)
    return (text.lstrip("0") or "0") if text.isdigit() else text


def _letters(text: str) -> str:
    """Like `plain`, but accents tell José from Jose."""
    return "".join(filter(str.isalnum, text.casefold()))


def _team(name: str) -> str:
    """The name of a group, without what Moodle cannot write into the name of a folder."""
    kept = re.sub(r"""amp;|[&<>"`|':\\/*?]""", "", name.casefold())
    return " ".join(kept.replace("_", " ").split())


def _alike(name: str, other: str) -> bool:
    """True if two names may be one: with whole words left out, in ASCII, or in another script."""
    one, two, lower = set(words(name)), set(words(other)), other.casefold()
    for written in (lower, lower.translate(_UMLAUTS), lower.encode("ascii", "ignore").decode()):
        parts = words(written)
        if any(plain(name) == "".join(parts[at:] + parts[:at]) for at in range(len(parts))):
            return True
    latin = {re.search("[a-z]", plain(text)) is not None for text in (name, other)}
    return one <= two or two <= one or (len(latin) == 2 and not re.search(r"\d", name))
