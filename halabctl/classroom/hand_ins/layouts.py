"""Recognise how learning platforms name the files of a download: one reader for each platform.

A reader gets the `parts` of a file's path and the `index` of one part. It returns the senders that
this part names: none, one student, or the members of a team.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache
from pathlib import PurePosixPath

import yaml
from dateutil import parser

from halab.core.errors import StudentError
from halabctl.classroom.hand_ins.archives import Upload

# The names of each platform's uploads. The docstring of its reader has an example.
MOODLE = re.compile(r"(.*?)(?:_(\d+))?_assignsubmission_[a-z]+_?")
CANVAS = re.compile(
    r"(?i)(?P<name>[^\s_]*(?:_[^\s\d_]+)*?)(_late)?_(?P<user>\d+)_(?P<file>\d+_|link\.|text\.)"
)
BLACKBOARD = re.compile(r".*?_([^_]+)_attempt_(\d{4}-\d\d-\d\d)-(\d\d)-(\d\d)-(\d\d)")
BRIGHTSPACE = re.compile(r"(\d+)-\d+ - (.+?) - (.*?\d{4}),? (\d\d?)[:_]?(\d\d)( ?[AaPp]\.?[Mm])?")
ILIAS = re.compile(r"(.+)_([^_]+)_(\d+)")
#: ILIAS names the folder of the submissions in the teacher's language.
SUBMISSIONS = ("abgaben", "submissions", "soumissions", "entregas", "consegne")
_GERMAN_MONTHS = (
    *("Januar", "Februar", "März", "April", "Mai", "Juni"),
    *("Juli", "August", "September", "Oktober", "November", "Dezember"),
)


@dataclass(frozen=True)
class Sender:
    """What a platform says about an upload.

    Attributes:
        platform: its name.
        label: names the student where there is no roster. It is unique in the platform.
        name: the student's name, as the platform writes it.
        logins: logins, student numbers and addresses.
        number: the platform's own number of the student.
        when: the time of this attempt, as ISO 8601; empty if the download does not tell it.
        late: the platform marks the attempt as late.
        upload: the platform's name of the upload; feedback goes back under it.
        above: the parts of the path above this upload, which name its download.
        team: the roster shows that name and number are those of a team.
    """

    platform: str
    label: str
    name: str = ""
    logins: tuple[str, ...] = ()
    number: str = ""
    when: str = ""
    late: bool = False
    upload: str = ""
    above: tuple[str, ...] = ()
    team: bool = False


Reader = Callable[[tuple[str, ...], int], list[Sender]]


class Layouts:
    """Reads the senders of the files in one path that the teacher named."""

    def __init__(self, uploads: list[Upload]) -> None:
        self._files = {upload.place: upload for upload in uploads}
        # Each file of a folder asks the same questions about that folder.
        self._metadata = cache(self._load_gradescope_metadata)
        self._marked_counts = cache(self._count_marked)
        self._titles = cache(self._count_blackboard_titles)
        self._false_canvas_prefixes = cache(self._find_false_canvas_prefixes)

    def find_senders(self, place: PurePosixPath) -> list[Sender]:
        """Return who sent a file: one student, a team, or nobody if no platform names one.

        The outermost part counts, so that nothing inside an upload can speak for another student.
        A student's own file name may imitate a second platform. The other uploads beside it decide.
        """
        readers: list[Reader] = [
            _read_moodle,
            self._read_blackboard,
            _read_brightspace,
            self._read_gradescope,
            self._read_nbgrader,
            _read_ilias,
            self._read_canvas,
        ]
        parts = place.parts
        for index in range(len(parts)):
            fitting, folder = [reader for reader in readers if reader(parts, index)], parts[:index]
            if len(fitting) > 1:
                fitting.sort(key=lambda reader: -self._marked_counts(reader, folder))
            if fitting:
                return [replace(sender, above=folder) for sender in fitting[0](parts, index)]
        return []

    def _count_marked(self, reader: Reader, folder: tuple[str, ...]) -> int:
        """Count the files and folders in a folder that have one platform's marks."""
        depth = len(folder)
        paths = [place.parts for place in self._files if place.parts[:-1][:depth] == folder]
        return len({parts[depth] for parts in paths if reader(parts, depth)})

    def _read_text(self, *parts: str) -> str:
        """Return the text of a platform's own file; empty if there is none."""
        with suppress(KeyError, StudentError):
            return self._files[PurePosixPath(*parts)].read().decode(errors="replace")
        return ""

    def _read_blackboard(self, parts: tuple[str, ...], index: int) -> list[Sender]:
        """Read `Assignment_LOGIN_attempt_2026-11-03-23-41-07_name`."""
        match = BLACKBOARD.match(parts[index])
        if not match:
            return []
        # Both the title and the login may have underscores. So we offer each possible login, the
        # longest first, until what precedes it is a title that the folder's uploads confirm.
        words = parts[index].partition("_attempt_")[0].split("_")
        titles, logins = self._titles(parts[:index]), []
        for start in range(1, len(words)):
            logins.append("_".join(words[start:]))
            title = "_".join(words[:start])
            if titles[title] and titles["_".join(words[:-1])] < 2:
                break
        when = "{} {}:{}:{}".format(*match.groups()[1:])
        return [Sender("Blackboard", logins[0], logins=tuple(logins), when=when)]

    def _count_blackboard_titles(self, folder: tuple[str, ...]) -> Counter[str]:
        """Count a folder's uploads by assignment title, as if no login had an underscore."""
        uploads = filter(BLACKBOARD.match, self._list_children(folder))
        titles_with_login = {upload.partition("_attempt_")[0] for upload in uploads}
        return Counter(text.rpartition("_")[0] for text in titles_with_login)

    def _read_canvas(self, parts: tuple[str, ...], index: int) -> list[Sender]:
        """Read Canvas's marks, but keep ids like `cs_101_1007` and `cs_101_1008` apart."""
        senders = read_canvas_marks(parts, index)
        if senders and senders[0].upload in self._false_canvas_prefixes(parts[:index]):
            return [replace(senders[0], label=senders[0].upload[:-1])]
        return senders

    def _find_false_canvas_prefixes(self, folder: tuple[str, ...]) -> set[str]:
        """Return the prefixes in a folder that look like Canvas's, but are ids such as `cs_101_7`.

        Canvas begins each file's name with `NAME_USER_FILE_`, where USER and FILE are numbers. So a
        prefix is false if its user has several names, or if files of several chapters share it. All
        are false if the folder has only one name, and a user has the same file twice. That is the
        weakest sign, because two downloads may share a folder.
        """
        chapters_by_prefix, names_by_user = defaultdict(set), defaultdict(set)
        name_by_prefix = {}
        copies = Counter[tuple[str, str]]()  # by user, and by the student's name for the file
        for child in self._list_children(folder):
            match = CANVAS.match(child)
            if not (match and match["file"][0].isdigit()):
                continue
            prefix, file_name = match[0], child[match.end() :]
            name_by_prefix[prefix] = match["name"]
            names_by_user[match["user"]].add(match["name"])
            copies[match["user"], file_name] += 1
            if chapter := re.search(r"\b(\d\d)-[a-z]", file_name):
                chapters_by_prefix[prefix].add(chapter[1])
        if len(set(name_by_prefix.values())) == 1 and max(copies.values()) > 1:
            return set(name_by_prefix)
        false_names = set()
        for prefix, chapter_numbers in chapters_by_prefix.items():
            if len(chapter_numbers) > 1:
                false_names.add(name_by_prefix[prefix])
        for names in names_by_user.values():
            if len(names) > 1:
                false_names |= names
        return {prefix for prefix, name in name_by_prefix.items() if name in false_names}

    def _list_children(self, folder: tuple[str, ...]) -> set[str]:
        """Return the names of the files and folders that lie directly in a folder."""
        depth = len(folder)
        return {place.parts[depth] for place in self._files if place.parts[:-1][:depth] == folder}

    def _read_nbgrader(self, parts: tuple[str, ...], index: int) -> list[Sender]:
        """Read `submitted/LOGIN/ASSIGNMENT/…`, and the time in its file timestamp.txt."""
        if not index or parts[index - 1] != "submitted" or len(parts) < index + 3:
            return []
        when = _parse_time(self._read_text(*parts[: index + 2], "timestamp.txt"))
        return [Sender("nbgrader", parts[index], logins=(parts[index],), when=when)]

    def _read_gradescope(self, parts: tuple[str, ...], index: int) -> list[Sender]:
        """Read `submission_N/…`, whose names are in submission_metadata.yml beside it."""
        if not re.fullmatch(r"submission_\d+", parts[index]) or index == len(parts) - 1:
            return []
        senders = []
        with suppress(LookupError, TypeError, AttributeError):  # then the folder names the row
            submission = self._metadata(parts[:index])[parts[index]]
            when = _parse_time(submission.get(":created_at", ""))
            for person in submission[":submitters"]:
                logins = tuple(str(person[key]) for key in (":email", ":sid") if person.get(key))
                name = str(person.get(":name", ""))
                label = logins[0] if logins else name
                senders.append(Sender("Gradescope", label, name, logins, when=when))
        return senders or [Sender("Gradescope", parts[index])]

    def _load_gradescope_metadata(self, above: tuple[str, ...]) -> dict:
        # The base loader builds nothing but texts, lists and dictionaries.
        loader = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
        with suppress(yaml.YAMLError):
            return yaml.load(self._read_text(*above, "submission_metadata.yml"), loader)
        return {}


def _read_moodle(parts: tuple[str, ...], index: int) -> list[Sender]:
    """Read `Full Name_PARTICIPANT_assignsubmission_file`, as a folder or before a file's name."""
    match = MOODLE.match(parts[index])
    if not match:
        return []
    name, number = match.groups()
    if not number:  # the team of those who are in no group
        return [Sender("Moodle", name, name)]
    upload = f"{name.replace('_', ' ')}_{number}_assignsubmission_file"
    return [Sender("Moodle", f"{name}_{number}", name, number=number, upload=upload)]


def read_canvas_marks(parts: tuple[str, ...], index: int) -> list[Sender]:
    """Read `lastfirst[_LATE]_USER_FILE_name`, but not a name with a date, like `ada_2026_11_03`."""
    match = CANVAS.match(parts[index])
    if not match or re.search(r"_(20\d\d_\d\d|\d\d?_\d\d?)_$", match[0]):
        return []
    name, late, number, file = match.groups()
    upload = match[0] if file[0].isdigit() else ""
    # Canvas's files have long numbers. A short one may be the end of an id, as in `cs_101_7`.
    label = f"{name}_{number}_{file[:-1]}" if len(file) <= 3 else f"{name}_{number}"
    return [Sender("Canvas", label, name, number=number, late=bool(late), upload=upload)]


def _read_brightspace(parts: tuple[str, ...], index: int) -> list[Sender]:
    """Read `USER-FOLDER - Full Name - Nov 3, 2026 1141 PM`."""
    match = BRIGHTSPACE.match(parts[index])
    if not match:
        return []
    number, name, day, hour, minute, am_pm = match.groups()
    when = _parse_time(f"{day} {hour}:{minute}{am_pm or ''}")
    return [Sender("Brightspace", f"{name}_{number}", name, number=number, when=when)]


def _read_ilias(parts: tuple[str, ...], index: int) -> list[Sender]:
    """Read `Abgaben/[Team N/]Last_First_LOGIN_ID/…`."""
    match = ILIAS.fullmatch(parts[index])
    is_in_submissions = any(
        part.casefold() in SUBMISSIONS for part in parts[max(index - 2, 1) : index]
    )
    if not (match and is_in_submissions and "_" in match[1]) or index == len(parts) - 1:
        return []
    name, login, number = match.groups()
    words = parts[index].split("_")[2:-1]  # a login may have underscores, too
    logins = tuple("_".join(words[start:]) for start in range(len(words)))
    return [Sender("ILIAS", f"{login}_{number}", name.replace("_", " "), logins, number)]


def parse_worksheet_time(text: str) -> str:
    """Convert a time in Moodle's worksheet to ISO 8601; empty for an ambiguous one like 03/11.

    halab finds this column only in English and German worksheets.
    """
    german = re.fullmatch(r"\w+, (\d\d?)\. (\w+) (\d{4}), (\d\d?:\d\d)", text)
    if german and german[2] in _GERMAN_MONTHS:  # Dienstag, 3. November 2026, 23:41
        day, month, year, clock = german.groups()
        text = f"{year}-{_GERMAN_MONTHS.index(month) + 1:02}-{day:0>2} {clock}"
    has_date = re.search(r"[A-Za-z]{3,} (\d\d?, )?\d{4}|\d{4}-\d\d-\d\d", text)
    return _parse_time(text) if has_date else ""


def _parse_time(text: str) -> str:
    """Convert a time in any usual form to ISO 8601, without its zone; empty if it is none."""
    try:
        return parser.parse(text[:60], ignoretz=True, default=datetime.min).isoformat(
            " ", "seconds"
        )
    except ValueError, OverflowError, TypeError:
        return ""
