"""`class.json`: who is in a class, which chapters count, and every attempt. Downloads add to it."""

from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from pydantic import BaseModel

from halab.core.files import caller
from halab.core.records import read_record, write_record
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.records.counting import Attempt, counting
from halabctl.classroom.records.term_results import notes_merged

MOVED = "the name of an earlier upload now stands for"


class ClassRecord(BaseModel):
    """What halab knows of a class, except its results.

    Attributes:
        version: of the format; 0 until `halabctl.migrations.results` has converted it.
        replaced: the ids whose uploads have another id now.
        listed: an option has named the chapters that count.
        roster, pattern, assignment: from the last `--roster`, `--student` and `--assignment`.
        gradebook: the absolute path of the last `--gradebook`.
        attempts: student -> chapter -> its attempts; none if they were another student's.
        uploads: student -> the digest of an upload to Moodle -> its time in the worksheet.
        weeks: a file that `--only` has filled in -> its chapters, and a digest of their points.
    """

    version: int = 0
    entries: list[Entry] = []
    replaced: list[str] = []
    listed: bool = False
    roster: list[Student] = []
    pattern: str = ""
    assignment: str = ""
    gradebook: str = ""
    attempts: dict[str, dict[str, list[Attempt]]] = {}
    uploads: dict[str, dict[str, str]] = {}
    weeks: dict[str, tuple[list[str], str]] = {}

    @classmethod
    def read(cls, folder: Path) -> ClassRecord:
        """An empty record if the folder has none. Raises LabError."""
        path = folder / "class.json"
        return read_record(path, cls, fix=f"remove {path}, and grade again") or cls(version=1)

    def write(self, folder: Path) -> None:
        """Raises LabError."""
        user = caller()
        write_record(folder / "class.json", self, owner=(user.pw_uid, user.pw_gid))

    @property
    def assigned(self) -> list[str]:
        """The chapters that count."""
        return sorted({chapter for entry in self.entries for chapter in entry.due})

    def counts(self, student: str) -> dict[str, Attempt]:
        """Chapter -> the student's attempt that counts, also if the chapter is not assigned."""
        known = sorted(self.attempts.get(student, {}).items())
        return {name: attempt for name, some in known if (attempt := counting(some))}

    def shown(self, entry: Entry, due: list[str]) -> Entry:
        """An entry with what counts in these chapters."""
        counts = {name: one for name, one in self.counts(entry.student).items() if name in due}
        return entry.showing(counts).model_copy(update={"due": due})

    def add(
        self, entries: list[Entry], graded: Iterable[str], *, roster: bool
    ) -> list[tuple[str, str]]:
        """Add the students of a download. Returns each id that the roster corrects, and the new id.

        `graded` are the ids that have results. A student whom the download lacks stays.
        """
        now = {entry.student: entry for entry in entries}
        handed_in = {entry.student for entry in entries if entry.sources}
        places = {place for entry in entries for place in entry.files.values()}
        owners = defaultdict(list)
        for entry in entries if roster else ():
            for source in entry.sources:
                owners[source].append(entry.student)
        earlier = {name: Entry(student=name, sources=[name]) for name in graded}
        earlier |= {entry.student: entry for entry in self.entries}
        replaced, renamed = set(self.replaced), []
        for name, old in earlier.items():
            heirs = {heir for source in old.sources for heir in owners[source]} - {name}
            if name not in old.sources:  # it was a student's row, and a teammate is no heir
                heirs -= {one for one in heirs & earlier.keys() if _share(earlier[one], old)}
                # A team keeps its name when its members change, so that name tells no person.
                teams = {one for one in heirs if old.team or now[one].team}
                heirs -= {one for one in teams if not old.name or now[one].name != old.name}
            moved = heirs and all(owners[source] for source in old.sources)
            if moved and name not in now:
                replaced.add(name)
                for heir in sorted(heirs):
                    now[heir] = _merged(old, now[heir])
                    self.inherit(heir, name)
                    renamed.append((name, heir))
            elif moved and name not in handed_in and places.issuperset(old.files.values()):
                replaced.add(name)  # these very files were never this student's
                self.attempts[name] = {chapter: [] for chapter in self.attempts.get(name, {})}
            elif name in handed_in:
                now[name] = _merged(old, now[name])
            elif old.sources or not roster:
                now[name] = old
            if heirs and name not in replaced:
                note = f"{MOVED} {', '.join(sorted(heirs))}; to correct its owner, name it again"
                now[name].notes.append(note)
        self.entries, self.replaced = list(now.values()), sorted(replaced - handed_in)
        return renamed

    def inherit(self, heir: str, name: str) -> None:
        """Give a corrected id the attempts of the wrong one. Its own count as seen later."""
        own = self.attempts.setdefault(heir, {})
        for chapter, attempts in self.attempts.get(name, {}).items():
            works = {one.work for one in own.get(chapter, ())}
            own[chapter] = [one for one in attempts if one.work not in works] + own.get(chapter, [])
        self.uploads[heir] = self.uploads.get(name, {}) | self.uploads.get(heir, {})


def _share(one: Entry, other: Entry) -> bool:
    return not set(one.sources).isdisjoint(other.sources)


def _merged(old: Entry, new: Entry) -> Entry:
    """What is known of a student after one more download."""
    update = {
        "sources": sorted({*old.sources, *new.sources}),
        "problems": notes_merged(old.problems, new.problems, new.files),
    }
    return new.model_copy(update=update)
