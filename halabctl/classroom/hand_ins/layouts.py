"""How learning platforms name the files of a download: one reader for each.

A reader gets one part of a file's path, and returns who sent the file, if that part tells it.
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
        above: the part of the path above this upload.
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
        self._metadata = cache(self._gradescope_metadata)
        self._fitting = cache(self._count)
        self._titles = cache(self._blackboard_titles)
        self._ids = cache(self._ends_of_ids)

    def senders(self, place: PurePosixPath) -> list[Sender]:
        """Who sent this file: nobody that a platform names, one student, or a team.

        The outermost part counts, so that nothing inside an upload can speak for another student.
        A student's own file name may imitate a second platform. The other uploads beside it decide.
        """
        readers: list[Reader] = [
            _moodle,
            self._blackboard,
            _brightspace,
            self._gradescope,
            self._nbgrader,
            _ilias,
            self._canvas,
        ]
        parts = place.parts
        for at in range(len(parts)):
            fitting, folder = [reader for reader in readers if reader(parts, at)], parts[:at]
            if len(fitting) > 1:
                fitting.sort(key=lambda reader: -self._fitting(reader, folder))
            if fitting:
                return [replace(sender, above=folder) for sender in fitting[0](parts, at)]
        return []

    def _count(self, reader: Reader, above: tuple[str, ...]) -> int:
        """How many of the files and folders in a folder have this platform's marks."""
        at = len(above)
        inside = [place.parts for place in self._files if place.parts[:-1][:at] == above]
        return len({parts[at] for parts in inside if reader(parts, at)})

    def _text(self, *parts: str) -> str:
        """The text of a platform's own file; empty if there is none."""
        with suppress(KeyError, StudentError):
            return self._files[PurePosixPath(*parts)].read().decode(errors="replace")
        return ""

    def _blackboard(self, parts: tuple[str, ...], at: int) -> list[Sender]:
        """`Assignment_LOGIN_attempt_2026-11-03-23-41-07_name`."""
        found = BLACKBOARD.match(parts[at])
        if not found:
            return []
        # A login may have underscores, too. It begins after a title that a classmate's file shows.
        words = parts[at].partition("_attempt_")[0].split("_")
        titles, logins = self._titles(parts[:at]), []
        for start in range(1, len(words)):
            logins.append("_".join(words[start:]))
            title = "_".join(words[:start])
            if titles[title] and titles["_".join(words[:-1])] < 2:
                break
        when = "{} {}:{}:{}".format(*found.groups()[1:])
        return [Sender("Blackboard", logins[0], logins=tuple(logins), when=when)]

    def _blackboard_titles(self, folder: tuple[str, ...]) -> Counter[str]:
        """Count a folder's uploads by assignment title, as if no login had an underscore."""
        uploads = filter(BLACKBOARD.match, self._list_children(folder))
        titles_with_login = {upload.partition("_attempt_")[0] for upload in uploads}
        return Counter(text.rpartition("_")[0] for text in titles_with_login)

    def _canvas(self, parts: tuple[str, ...], at: int) -> list[Sender]:
        """As `_canvas`, but the ids `cs_101_1007` and `cs_101_1008` stay two students."""
        found = _canvas(parts, at)
        if found and found[0].upload in self._ids(parts[:at]):
            return [replace(found[0], label=found[0].upload[:-1])]
        return found

    def _ends_of_ids(self, folder: tuple[str, ...]) -> set[str]:
        """Return the prefixes in a folder that look like Canvas's, but are ids such as `cs_101_7`.

        Canvas writes `NAME_USER_FILE_`. There, a user has one name, and a file's number belongs to
        one chapter. A download also has each user's chapter only once, but that is the weakest
        sign, because two downloads may share a folder.
        """
        chapters_by_prefix, names_by_user = defaultdict(set), defaultdict(set)
        name_by_prefix = {}
        copies = Counter[
            tuple[str, str]
        ]()  # by user, and by the name that the student gave the file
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

    def _nbgrader(self, parts: tuple[str, ...], at: int) -> list[Sender]:
        """`submitted/LOGIN/ASSIGNMENT/…`, with a file timestamp.txt."""
        if not at or parts[at - 1] != "submitted" or len(parts) < at + 3:
            return []
        when = _moment(self._text(*parts[: at + 2], "timestamp.txt"))
        return [Sender("nbgrader", parts[at], logins=(parts[at],), when=when)]

    def _gradescope(self, parts: tuple[str, ...], at: int) -> list[Sender]:
        """`submission_N/…`; the names are in submission_metadata.yml beside these folders."""
        if not re.fullmatch(r"submission_\d+", parts[at]) or at == len(parts) - 1:
            return []
        found = []
        with suppress(LookupError, TypeError, AttributeError):  # then the folder names the row
            about = self._metadata(parts[:at])[parts[at]]
            when = _moment(about.get(":created_at", ""))
            for one in about[":submitters"]:
                logins = tuple(str(one[key]) for key in (":email", ":sid") if one.get(key))
                name = str(one.get(":name", ""))
                label = logins[0] if logins else name
                found.append(Sender("Gradescope", label, name, logins, when=when))
        return found or [Sender("Gradescope", parts[at])]

    def _gradescope_metadata(self, above: tuple[str, ...]) -> dict:
        # The base loader builds nothing but texts, lists and dictionaries.
        loader = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
        with suppress(yaml.YAMLError):
            return yaml.load(self._text(*above, "submission_metadata.yml"), loader)
        return {}


def _moodle(parts: tuple[str, ...], at: int) -> list[Sender]:
    """`Full Name_PARTICIPANT_assignsubmission_file`, as a folder or before a file's name."""
    found = MOODLE.match(parts[at])
    if not found:
        return []
    name, number = found.groups()
    if not number:  # the team of those who are in no group
        return [Sender("Moodle", name, name)]
    upload = f"{name.replace('_', ' ')}_{number}_assignsubmission_file"
    return [Sender("Moodle", f"{name}_{number}", name, number=number, upload=upload)]


def _canvas(parts: tuple[str, ...], at: int) -> list[Sender]:
    """`lastfirst[_LATE]_USER_FILE_name`. `name_2026_11_03` has a date instead, and is not one."""
    found = CANVAS.match(parts[at])
    if not found or re.search(r"_(20\d\d_\d\d|\d\d?_\d\d?)_$", found[0]):
        return []
    name, late, number, file = found.groups()
    upload = found[0] if file[0].isdigit() else ""
    # Canvas's files have long numbers. A short one may be the end of an id, as in `cs_101_7`.
    label = f"{name}_{number}_{file[:-1]}" if len(file) <= 3 else f"{name}_{number}"
    return [Sender("Canvas", label, name, number=number, late=bool(late), upload=upload)]


def _brightspace(parts: tuple[str, ...], at: int) -> list[Sender]:
    """`USER-FOLDER - Full Name - Nov 3, 2026 1141 PM`."""
    found = BRIGHTSPACE.match(parts[at])
    if not found:
        return []
    number, name, day, hour, minute, half = found.groups()
    when = _moment(f"{day} {hour}:{minute}{half or ''}")
    return [Sender("Brightspace", f"{name}_{number}", name, number=number, when=when)]


def _ilias(parts: tuple[str, ...], at: int) -> list[Sender]:
    """`Abgaben/[Team N/]Last_First_LOGIN_ID/…`."""
    found = ILIAS.fullmatch(parts[at])
    below = any(part.casefold() in SUBMISSIONS for part in parts[max(at - 2, 1) : at])
    if not (found and below and "_" in found[1]) or at == len(parts) - 1:
        return []
    name, login, number = found.groups()
    words = parts[at].split("_")[2:-1]  # a login may have underscores, too
    logins = tuple("_".join(words[start:]) for start in range(len(words)))
    return [Sender("ILIAS", f"{login}_{number}", name.replace("_", " "), logins, number)]


def worksheet_time(text: str) -> str:
    """A time in Moodle's worksheet, if it names its month. 03/11 may be either month.

    halab finds this column only in English and German worksheets.
    """
    german = re.fullmatch(r"\w+, (\d\d?)\. (\w+) (\d{4}), (\d\d?:\d\d)", text)
    if german and german[2] in _GERMAN_MONTHS:  # Dienstag, 3. November 2026, 23:41
        day, month, year, clock = german.groups()
        text = f"{year}-{_GERMAN_MONTHS.index(month) + 1:02}-{day:0>2} {clock}"
    has_date = re.search(r"[A-Za-z]{3,} (\d\d?, )?\d{4}|\d{4}-\d\d-\d\d", text)
    return _moment(text) if has_date else ""


def _moment(text: str) -> str:
    """A time in any usual form as ISO 8601, without its zone; empty if it is none."""
    try:
        return parser.parse(text[:60], ignoretz=True, default=datetime.min).isoformat(
            " ", "seconds"
        )
    except ValueError, OverflowError, TypeError:
        return ""
