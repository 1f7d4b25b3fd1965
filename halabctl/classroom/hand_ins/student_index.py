"""Look up the students of a roster by what a hand-in says: an id, a login, a number or a name.

Each lookup returns a set of ids. `halabctl.classroom.hand_ins.roster` accepts only a set of one.
"""

import re
from collections import Counter, defaultdict
from dataclasses import dataclass, replace
from enum import IntEnum
from itertools import combinations_with_replacement

from halab.course import chapters
from halabctl.classroom.hand_ins.file_name_encodings import list_spellings
from halabctl.classroom.hand_ins.hand_in import NOTEBOOK_ENDING, HandIn, HandInFile
from halabctl.classroom.hand_ins.layouts import Sender, read_canvas_marks
from halabctl.classroom.hand_ins.names import normalize, split_words
from halabctl.classroom.hand_ins.roster_file import Student

#: Moodle's number of a hand-in, after the student's name.
TRAILING_NUMBER = re.compile(r"_\d+$")
#: The *filler*: words and numbers that students put beside their name, as in `lab3-ada-final`.
_FILLER = re.compile(r"(lab|ha|hw|homework|work|workbook|chapter|final|late|copy|submission|v)?\d*")
#: Words in the name of a folder that a teacher makes for several students.
_BATCH = re.compile(r"(late|week|group|section|team|lab|hw|chapter)\d*|[a-z]|\d\d?")
#: We try all runs of neighbouring words in a file's name, so their number needs a limit.
_MOST_WORDS = 12
#: A number with fewer digits may be anything, as in `Lab 1`.
_SHORTEST_STUDENT_NUMBER = 5
_UMLAUTS = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})


class Depth(IntEnum):
    """Where in a file's path the student's name stands. The outermost name is the most reliable."""

    UPLOAD = 0
    GROUP_MEMBER = 1
    INSIDE_UPLOAD = 2


@dataclass(frozen=True)
class Match:
    """The students whom a file may belong to. `sender` is None unless the platform's name fits."""

    ids: set[str]
    depth: Depth = Depth.UPLOAD
    sender: Sender | None = None


class StudentIndex:
    """Finds students by what a hand-in says, in a time that does not depend on the class's size.

    Attributes:
        students: id -> the student.
        by_number: a platform and its number of a student -> the id.
        by_login, by_alias: a login, or a value of another unique column, in lower case -> ids.
        by_name, by_cell, by_team: a normalized name or login, any cell, or a team's name -> ids.
        names_in_path: a path that the teacher named -> the names of the hand-ins in it.
        renumbered_downloads: the folders of Moodle's downloads from another assignment than the
            roster's. There, a number that fits a namesake fits by chance.
        numbered_downloads: the folders of the downloads whose numbers are those of the roster.
    """

    def __init__(self, students: list[Student], hand_ins: list[HandIn]) -> None:
        self.students = {student.id: student for student in students}
        self.by_number = {(s.platform, s.number): s.id for s in students if s.number}
        self.by_login: dict[str, set[str]] = defaultdict(set)
        self.by_alias: dict[str, set[str]] = defaultdict(set)
        self.by_name: dict[str, set[str]] = defaultdict(set)
        self.by_cell: dict[str, set[str]] = defaultdict(set)
        self.by_team: dict[str, set[str]] = defaultdict(set)
        for student in students:
            self._add_student(student)
        for table in (self.by_name, self.by_cell, self.by_team):
            table.pop("", None)
        self._chapter_name = re.compile("|".join(map(re.escape, chapters.names())))
        self._file_name_cache: dict[str, set[str]] = {}
        self.names_in_path = defaultdict(set)
        senders = set()
        for hand_in in hand_ins:
            for file in hand_in.files:
                self.names_in_path[file.place.parts[0]].add(hand_in.student)
                if sender := file.sender or file.claim:
                    senders.add(sender)
        self.renumbered_downloads = self._find_renumbered_downloads(senders)
        self.numbered_downloads = self._find_numbered_downloads(senders) - self.renumbered_downloads

    def _add_student(self, student: Student) -> None:
        for login in student.logins or (student.id,):
            self.by_login[login.casefold()].add(student.id)
            self.by_name[_name_key(login.partition("@")[0])].add(student.id)
        for alias in student.aliases:
            if not _BATCH.fullmatch(alias.casefold()):
                self.by_alias[alias.casefold()].add(student.id)
        for name in student.names:
            self.by_name[_name_key(name)].add(student.id)
        for cell in student.cells:
            self.by_cell[_cell_key(cell)].add(student.id)
        self.by_team[_team_key(student.team)].add(student.id)

    def _find_numbered_downloads(self, senders: set[Sender]) -> set[tuple[str, ...]]:
        """Return the downloads in which most numbers lead to a student with the sender's name."""
        votes = Counter[tuple[str, ...]]()
        for sender in senders:
            if id := self.by_number.get((sender.platform, sender.number)):
                votes[sender.above] += 1 if self._can_be(sender, id) else -1
        return {download for download, balance in votes.items() if balance > 0}

    def _find_renumbered_downloads(self, senders: set[Sender]) -> set[tuple[str, ...]]:
        """Return Moodle's downloads in which most students have another number than the roster."""
        # Both have a download -> ids.
        named: dict[tuple[str, ...], set[str]] = defaultdict(set)
        with_same_number: dict[tuple[str, ...], set[str]] = defaultdict(set)
        for sender in senders:
            ids = self.find_by_name(sender.name) if sender.platform == "Moodle" else set()
            if len(ids) == 1:
                named[sender.above] |= ids
                if self.by_number.get(("Moodle", sender.number)) in ids:
                    with_same_number[sender.above] |= ids
        return {
            folder for folder in named if len(with_same_number[folder]) < len(named[folder]) / 2
        }

    # -- whose is a file ---------------------------------------------------------------------------

    def match_file(self, label: str, file: HandInFile, claimed_id: str) -> list[Match]:
        """Return whom a file may belong to; for a team's upload, one match for each member.

        `label` is the name of its hand-in, and `claimed_id` the id that `halab submit` wrote there.
        """
        if canvas := self._find_disguised_canvas_sender(label, file):
            return self.match_file(canvas.label, replace(file, sender=canvas), claimed_id)
        sender, sender_ids = file.sender or file.claim, set[str]()
        if sender:
            sender_ids = self._find_by_sender(sender, label if file.sender else sender.label)
        ids, depth = self._find_by_outer_folders(file), Depth.UPLOAD
        if not ids:
            if file.sender:
                return self._match_upload(file, file.sender, sender_ids)
            match = self._match_plain_file(label, file, sender_ids, claimed_id)
            ids, depth = match.ids, match.depth
        return [Match(ids, depth, sender if ids == sender_ids else None)]

    def _find_disguised_canvas_sender(self, label: str, file: HandInFile) -> Sender | None:
        """Return Canvas's sender of a file whose own name imitates another platform.

        Canvas writes its sender first, and whatever follows is the student's choice.
        """
        if not file.sender or file.sender.platform == "Canvas" or label != file.sender.label:
            return None
        for sender in read_canvas_marks(file.place.parts, len(file.sender.above)):
            if self.find_by_name(sender.name) and not self.by_login.get(sender.name.casefold()):
                return replace(sender, above=file.sender.above)
        return None

    def _find_by_outer_folders(self, file: HandInFile) -> set[str]:
        """Return the students whom the teacher's path, or a folder above the upload, names."""
        path_name, folders = file.place.parts[0], []
        names = self.names_in_path[path_name]
        if (path_name in names or len(names) == 1) and not _BATCH.fullmatch(path_name):
            folders.append(path_name)  # the path itself may be a student's
        if file.sender:
            folders += [folder for folder in file.sender.above[1:] if not folder.isdigit()]
        for folder in folders:
            if ids := self.find_by_file_name(folder):
                return ids
        return set()

    def _match_upload(self, file: HandInFile, sender: Sender, sender_ids: set[str]) -> list[Match]:
        """Match a file that came through a platform."""
        if members := self._find_team_members(sender):
            return [Match({id}, sender=replace(sender, team=True)) for id in sorted(members)]
        # An id such as `ada_2024_17` only looks like the marks of Canvas.
        upload_name = NOTEBOOK_ENDING.sub("", file.place.parts[len(sender.above)])
        login = self._chapter_name.sub("", upload_name).strip("_- ")
        if ids := self.by_login.get(login.casefold()):
            return [Match(ids)]
        return [Match(sender_ids, sender=sender)]

    def _match_plain_file(
        self, label: str, file: HandInFile, sender_ids: set[str], claimed_id: str
    ) -> Match:
        """Match a file that no platform names, by the names in its path, the outermost first.

        `label` is the name of its hand-in, such as `alice` or `monday/alice`. A *batch* is a folder
        for several students, such as `week3`. If no name in the path fits, we try `sender_ids`, the
        students whom a platform-like name fits, and then the id from `halab submit`.
        """
        path_name, *inner_parts = file.place.parts
        folder, *member_folders = label.split("/")
        is_batch = folder == path_name or all(map(_BATCH.fullmatch, split_words(folder)))
        may_be_person = not is_batch and not member_folders
        ids = self.find_by_file_name(label) or self.find_by_file_name(folder)
        ids = self._narrow_by_cells(ids, folder if may_be_person else "")
        if ids and (len(ids) == 1 or self.find_by_file_name(folder)):
            return Match(ids)
        is_full_name = may_be_person and len([w for w in split_words(folder) if w.isalpha()]) > 1
        # A batch's folder names nobody, so a name inside it is as good as that of an upload.
        inner_depth = Depth.UPLOAD if is_batch else Depth.INSIDE_UPLOAD
        file_name = NOTEBOOK_ENDING.sub("", file.place.name)
        for text in (*member_folders, *inner_parts[:-1], file_name, path_name):
            ids = self.find_by_file_name(text)
            if is_full_name and normalize(self._chapter_name.sub("", text)).isdigit():
                ids = {id for id in ids if _may_be_same_name(folder, self.students[id].name)}
            if ids:
                is_member = not is_batch and text in member_folders
                return Match(ids, Depth.GROUP_MEMBER if is_member else inner_depth)
        if sender_ids:
            return Match(sender_ids, inner_depth)
        if ids := self.find_by_file_name(claimed_id):  # a student may give `halab submit` any id
            return Match(ids, Depth.INSIDE_UPLOAD)
        return Match(self._narrow_by_cells(set(), folder))

    def _narrow_by_cells(self, ids: set[str], name: str) -> set[str]:
        """Use any cell of the roster, such as a last name, to choose among `ids` or find some."""
        with_cell = set[str]()
        for text in (name, TRAILING_NUMBER.sub("", name)):
            with_cell.update(self.by_cell.get(_cell_key(text), ()))
        if not ids or (len(with_cell) == 1 and with_cell < ids):
            return with_cell
        return ids

    # -- who is a platform's sender ----------------------------------------------------------------

    def _find_team_members(self, sender: Sender) -> set[str]:
        """Return the students of the Moodle team that sent an upload, if it was a team."""
        # A team's number is that of its group, which a student's number may equal by chance.
        person = self.by_number.get((sender.platform, sender.number))
        if sender.platform != "Moodle" or person in self.find_by_name(sender.name):
            return set()
        for spelling in list_spellings(sender.name):
            if members := self.by_team.get(_team_key(spelling)):
                return members
        return set()

    def _find_by_sender(self, sender: Sender, label: str) -> set[str]:
        """Return the students whom a sender fits: by number, else by login, else by name."""
        id = self.by_number.get((sender.platform, sender.number))
        if id and self._can_be(sender, id):
            if sender.above in self.renumbered_downloads:
                return self.find_by_name(sender.name) or {id}
            return {id}
        if sender.above in self.numbered_downloads and not id:
            return set()
        logins = [login for login in sender.logins if not self._is_others_number(sender, login)]
        for login in logins:
            if ids := self.find_by_login(login):
                return ids
        if label != sender.label:  # from --student
            return self._narrow_by_cells(self.find_by_file_name(label), label)
        ids = set()
        # Moodle writes a group's name and a hyphen before the student's name.
        for name in (*logins, sender.name, sender.name.rpartition("-")[2]):
            ids = ids or self.find_by_name(name)
        return self._narrow_by_cells(ids, label if label.startswith(sender.name) else sender.name)

    def _is_others_number(self, sender: Sender, login: str) -> bool:
        """Tell whether a login is a student number that the roster has with another name."""
        ids = self.by_name.get(_name_key(login), ()) if login.isdigit() else ()
        return bool(ids) and not any(self._can_be(sender, id) for id in ids)

    def _can_be(self, sender: Sender, id: str) -> bool:
        """Tell whether a sender's name agrees with that of a student."""
        student = self.students[id]
        if student.name and (ids := self.find_by_name(sender.name)):
            return id in ids
        is_anonymous = id in self.by_cell.get(_cell_key(sender.label), ())  # `Participant_3101`
        is_group = is_canvas_group(sender, student)
        return is_anonymous or is_group or _may_be_same_name(sender.name, student.name)

    # -- who is meant by a text --------------------------------------------------------------------

    def find_by_login(self, login: str) -> set[str]:
        """Return the students with this id or login. Case only separates ids like Ab and ab."""
        key = login.casefold()
        ids = self.by_login.get(key) or self.by_alias.get(key, set())
        differ_only_in_case = login in ids and all(id.casefold() == key for id in ids)
        return {login} if differ_only_in_case else ids

    def find_by_name(self, name: str) -> set[str]:
        """Return the students with exactly this name, in any encoding and with any word first."""
        for spelling in list_spellings(name):
            for rotation in _rotate_words(spelling):
                ids = self.by_name.get(_name_key(rotation), set())
                if len(ids) > 1 and " " in name:  # a person's name beats a login of equal letters
                    people = {
                        id for id in ids if _may_be_same_name(spelling, self.students[id].name)
                    }
                    return people or ids
                if ids:
                    return ids
        return set()

    def find_by_file_name(self, text: str) -> set[str]:
        """Return the students whom a file's or folder's name names, with only filler beside it."""
        if text not in self._file_name_cache:
            bare = self._remove_chapter(text)
            self._file_name_cache[text] = (
                self.find_by_login(text)
                or self.find_by_login(bare)
                or self.find_by_name(bare)
                or self.find_by_login(self.extract_login(text))
                or self._find_by_words(split_words(bare)[:_MOST_WORDS])
            )
        return self._file_name_cache[text]

    def extract_login(self, text: str) -> str:
        """Return the id or login in a name such as `lab-ada`; empty if the rest is no filler."""
        bare = self._remove_chapter(text)
        for whole in (text, bare):
            if self.find_by_login(whole):
                return whole
        tokens = list(re.finditer(r"[^\W_]+", bare))
        if len(tokens) > _MOST_WORDS:
            return ""
        # Another student's id or name is no filler, even if it looks like one.
        is_filler = [
            bool(_FILLER.fullmatch(normalize(token[0]))) and _name_key(token[0]) not in self.by_name
            for token in tokens
        ]
        # Try each run of neighbouring words as the login.
        for first, last in combinations_with_replacement(range(len(tokens)), 2):
            login = bare[tokens[first].start() : tokens[last].end()]
            is_alone = all(is_filler[:first] + is_filler[last + 1 :])
            if is_alone and not _FILLER.fullmatch(normalize(login)) and self.find_by_login(login):
                return login
        return ""

    def _find_by_words(self, name_words: list[str]) -> set[str]:
        """Return the students whose logins and names explain all words, as in `al Alice Ames`."""
        explained: dict[str, set[int]] = defaultdict(set)  # id -> positions of words
        for first, last in combinations_with_replacement(range(len(name_words)), 2):
            text = "".join(name_words[first : last + 1])
            if not (text.isdigit() and len(text) < _SHORTEST_STUDENT_NUMBER):
                for id in self.by_name.get(_name_key(text), ()):
                    explained[id].update(range(first, last + 1))
        explained_by_anyone = set[int]().union(*explained.values())
        ids = set()
        for id, positions in explained.items():
            student_words = split_words(self.students[id].name)
            for position, word in enumerate(name_words):
                is_filler = _FILLER.fullmatch(word) and position not in explained_by_anyone
                if not (position in positions or word in student_words or is_filler):
                    break
            else:
                ids.add(id)
        return ids

    def _remove_chapter(self, text: str) -> str:
        return self._chapter_name.sub(" ", text).strip("_- ")


def is_canvas_group(sender: Sender, member: Student | None) -> bool:
    """Tell whether an upload has a group's name, which Canvas writes with one member's number."""
    is_listed = member is not None and normalize(sender.name) == normalize(member.team) != ""
    return sender.platform == "Canvas" and bool(is_listed or re.search("team|gro?up", sender.name))


def _name_key(name: str) -> str:
    """Normalize a name. A number loses its leading zeros, as it does in a spreadsheet."""
    text = normalize(name)
    return (text.lstrip("0") or "0") if text.isdigit() else text


def _cell_key(text: str) -> str:
    """Normalize a cell, but keep the accents that tell José from Jose."""
    return "".join(filter(str.isalnum, text.casefold()))


def _team_key(name: str) -> str:
    """Normalize a group's name, without what Moodle cannot write into the name of a folder."""
    writable = re.sub(r"""amp;|[&<>"`|':\\/*?]""", "", name.casefold())
    return " ".join(writable.replace("_", " ").split())


def _rotate_words(name: str) -> list[str]:
    """Return `annaberg` and `berganna` for Anna Berg: the name as it begins at each word."""
    parts = split_words(name)
    return ["".join(parts[start:] + parts[:start]) for start in range(len(parts))]


def _may_be_same_name(name: str, roster_name: str) -> bool:
    """Tell whether a name may be the roster's: in ASCII, with fewer words, or in another script."""
    lower = roster_name.casefold()
    for written in (lower, lower.translate(_UMLAUTS), lower.encode("ascii", "ignore").decode()):
        if normalize(name) in _rotate_words(written):
            return True
    name_words, roster_words = set(split_words(name)), set(split_words(roster_name))
    if name_words <= roster_words or roster_words <= name_words:
        return True
    return _has_latin_letter(name) != _has_latin_letter(roster_name) and not re.search(r"\d", name)


def _has_latin_letter(name: str) -> bool:
    return re.search("[a-z]", normalize(name)) is not None
