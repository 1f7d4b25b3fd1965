"""`class.json`: who is in a class, which chapters count, and every attempt. Downloads add to it."""

from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from pydantic import BaseModel

from halab.core.files import get_calling_user
from halab.core.records import read_record, write_record
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.notes import Note
from halabctl.classroom.records.counting import Attempt, find_counting
from halabctl.classroom.records.term_results import merge_notes


class ClassRecord(BaseModel):
    """What halab knows of a class, except its results.

    Attributes:
        version: that of the format; 0 until `halabctl.migrations.results` has converted it.
        entries: one for each student.
        replaced: the ids that a roster has corrected, and that the results no longer show.
        listed: an option has named the chapters that count.
        roster, pattern, assignment: from the last `--roster`, `--student` and `--assignment`.
        gradebook: the absolute path of the last `--gradebook`.
        attempts: student -> chapter -> its attempts. An empty list means that they have turned
            out to be another student's.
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
        """Read a folder's record, or return an empty one if it has none. Raises LabError."""
        path = folder / "class.json"
        return read_record(path, cls, fix=f"remove {path}, and grade again") or cls(version=1)

    def write(self, folder: Path) -> None:
        """Write the record into a folder of results. Raises LabError."""
        user = get_calling_user()
        write_record(folder / "class.json", self, owner=(user.pw_uid, user.pw_gid))

    @property
    def assigned(self) -> list[str]:
        """The chapters that count."""
        return sorted({chapter for entry in self.entries for chapter in entry.due})

    def find_counting_attempts(self, student: str) -> dict[str, Attempt]:
        """Return chapter -> the student's attempt that counts, also for unassigned chapters."""
        by_chapter = {}
        for chapter, attempts in sorted(self.attempts.get(student, {}).items()):
            if attempt := find_counting(attempts):
                by_chapter[chapter] = attempt
        return by_chapter

    def update_entry(self, entry: Entry, due: list[str]) -> Entry:
        """Return a copy of an entry with the files and notes that count in the `due` chapters."""
        attempts = {
            name: attempt
            for name, attempt in self.find_counting_attempts(entry.student).items()
            if name in due
        }
        return entry.copy_with_attempts(attempts).model_copy(update={"due": due})

    def add(
        self, entries: list[Entry], graded: Iterable[str], *, roster: bool
    ) -> list[tuple[str, str]]:
        """Add the students of a download. A student whom the download lacks stays.

        `graded` are the ids that have results. If the entries come from a `roster`, it may give
        earlier uploads to another id. Returns the old and the new id of each such correction.
        """
        new_entries = {entry.student: entry for entry in entries}
        old_entries = {id: Entry(student=id, sources=[id]) for id in graded}
        old_entries |= {entry.student: entry for entry in self.entries}
        handed_in = {entry.student for entry in entries if entry.sources}
        places = {place for entry in entries for place in entry.files.values()}
        owners: dict[str, set[str]] = defaultdict(set)  # the name of an upload -> its students now
        if roster:
            for entry in entries:
                for source in entry.sources:
                    owners[source].add(entry.student)
        replaced, renamed = set(self.replaced), []
        for id, old in old_entries.items():
            # The successors are the other ids to which the roster now gives this entry's uploads.
            successors = _find_successors(old, owners, old_entries, new_entries)
            have_all_moved = successors and all(owners[source] for source in old.sources)
            if have_all_moved and id not in new_entries:
                replaced.add(id)
                for successor in successors:
                    new_entries[successor] = _merge_entries(old, new_entries[successor])
                    self._transfer_attempts(successor, id)
                    renamed.append((id, successor))
            elif have_all_moved and id not in handed_in and places.issuperset(old.files.values()):
                replaced.add(id)  # these very files were never this student's
                self.attempts[id] = {chapter: [] for chapter in self.attempts.get(id, {})}
            elif id in handed_in:
                new_entries[id] = _merge_entries(old, new_entries[id])
            elif old.sources or not roster:
                new_entries[id] = old
            if successors and id not in replaced:
                note = (
                    f"the name of an earlier upload now stands for {', '.join(successors)}; "
                    "to correct its owner, name it again"
                )
                new_entries[id].notes.append(Note(note, kind="moved"))
        self.entries, self.replaced = list(new_entries.values()), sorted(replaced - handed_in)
        return renamed

    def _transfer_attempts(self, new_id: str, old_id: str) -> None:
        """Give a corrected id the attempts of the wrong one. Its own count as seen later."""
        by_chapter = self.attempts.setdefault(new_id, {})
        for chapter, old_attempts in self.attempts.get(old_id, {}).items():
            attempts = by_chapter.get(chapter, [])
            works = {attempt.work for attempt in attempts}
            by_chapter[chapter] = [old for old in old_attempts if old.work not in works] + attempts
        self.uploads[new_id] = self.uploads.get(old_id, {}) | self.uploads.get(new_id, {})


def _find_successors(
    old: Entry,
    owners: dict[str, set[str]],
    old_entries: dict[str, Entry],
    new_entries: dict[str, Entry],
) -> list[str]:
    """Return the other ids to which the roster now gives the uploads of an old entry.

    `owners` has the name of an upload -> its students now. The entries are by id.
    """
    ids = {id for source in old.sources for id in owners[source]} - {old.student}
    if old.student in old.sources:  # the entry had only the name of its upload, and no student
        return sorted(ids)
    successors = []
    for id in sorted(ids):
        was_teammate = id in old_entries and set(old_entries[id].sources) & set(old.sources)
        # A team keeps its name when its members change, so only a person's name can tell.
        is_team_upload = old.team or new_entries[id].team
        is_same_person = old.name and new_entries[id].name == old.name
        if not was_teammate and (is_same_person or not is_team_upload):
            successors.append(id)
    return successors


def _merge_entries(old: Entry, new: Entry) -> Entry:
    """Return a student's new entry, with the sources and problems that the old one adds."""
    update = {
        "sources": sorted({*old.sources, *new.sources}),
        "problems": merge_notes(old.problems, new.problems, new.files),
    }
    return new.model_copy(update=update)
