"""Work out who is who in a class: an entry for each student on the roster or in a download."""

import re
from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from pydantic import BaseModel

from halab.course.variant import Variant
from halabctl.classroom import job
from halabctl.classroom.hand_ins import choosing, roster, warning_signs
from halabctl.classroom.hand_ins.choosing import Candidate, Choice
from halabctl.classroom.hand_ins.hand_in import HandIn
from halabctl.classroom.hand_ins.layouts import Sender, parse_worksheet_time
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.hand_ins.student_index import TRAILING_NUMBER, StudentIndex, is_canvas_group
from halabctl.classroom.notes import Note
from halabctl.classroom.records.counting import Attempt
from halabctl.classroom.stored_notes import ModelWithNotes

NOTHING = Note("handed in nothing")
#: Digits of the longest student number.
LONGEST_NUMBER = 12


class Entry(ModelWithNotes, BaseModel):
    """What halab knows of a student before any lab runs.

    Attributes:
        student, name: the id in the results, and the name for people to read.
        logins: what else identifies the student.
        sources: the names of the student's uploads, by which a corrected id is recognised.
        platform, number, upload: see `halabctl.classroom.hand_ins.layouts.Sender`.
        submitted, late: the time of the newest attempt, and the platform's mark.
        team: the upload is that of a Moodle team.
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
    team: bool = False
    due: list[str] = []
    files: dict[str, str] = {}
    unanswered: dict[str, list[str]] = {}
    problems: list[Note] = []
    notes: list[Note] = []

    @property
    def when(self) -> str:
        """The time of the hand-in, with the mark."""
        return f"{self.submitted} (late)".strip() if self.late else self.submitted

    @property
    def open_exercises(self) -> str:
        """The exercises without an answer, as one line."""
        return "; ".join(f"{name[:2]}: {', '.join(left)}" for name, left in self.unanswered.items())

    def copy_with_attempts(self, attempts: Mapping[str, Attempt]) -> Entry:
        """Return a copy with the files, notes and time of these attempts: chapter -> attempt."""
        notes = [note for note in self.notes if not note.is_about_attempt]
        general_problems = [note for note in self.problems if not note.is_about_attempt]
        files, unanswered, problems = {}, {}, []
        for chapter, attempt in attempts.items():
            files[chapter] = attempt.place
            if attempt.unanswered:
                unanswered[chapter] = attempt.unanswered
            notes += attempt.notes
            problems += attempt.problems
        newest = sorted(attempts.values(), key=_rank_by_time)[-1] if attempts else self
        update = {
            "files": files,
            "unanswered": unanswered,
            "notes": notes,
            "problems": problems + general_problems,
            "submitted": newest.submitted,
            "late": newest.late,
        }
        return self.model_copy(update=update)


def _rank_by_time(attempt: Attempt) -> tuple[str, str, bool]:
    return attempt.when, attempt.packed, attempt.late


@dataclass
class StudentPlan:
    """One student in one command: the entry, the hand-in if there is one, and its notebooks.

    Attributes:
        candidates: one notebook, with its attempt, for each chapter in each upload.
        worksheet: the number of an upload to Moodle -> its time, if the roster tells it.
        confirmed: the roster has this student, and the upload came under the student's own name.
        team: this student, and all who may have handed in together with them.
        to_grade: in a preview, the chapters that would get a lab.
    """

    entry: Entry
    hand_in: HandIn | None = None
    candidates: list[Candidate] = field(default_factory=list)
    worksheet: dict[str, str] = field(default_factory=dict)
    confirmed: bool = False
    team: set[str] = field(default_factory=set)
    to_grade: list[str] = field(default_factory=list)


def plan_class(
    hand_ins: list[HandIn],
    students: list[Student] | None,
    due: list[str],
    sources: Mapping[str, Collection[str]] | None = None,
) -> list[StudentPlan]:
    """Look at all hand-ins, and return everybody in them or on the roster, sorted by id.

    `due` are the chapters to grade. `sources` has student -> the names of the uploads that earlier
    commands gave to that student.
    """
    on_roster = {student.id: student for student in students or ()}
    labels = {file.place: hand_in.student for hand_in in hand_ins for file in hand_in.files}
    # 1. Whose is each hand-in? `doubts` and `conflicts` have an id -> notes for the teacher.
    if students:
        hand_ins, doubts = roster.identify(hand_ins, students, sources)
        conflicts = roster.find_conflicts(hand_ins, students)
    else:
        doubts, conflicts = _describe_renumbered(hand_ins), {}
    # 2. Which notebook counts for each chapter? `hand_in.student` is an id.
    choices = {hand_in.student: choosing.choose(hand_in, due, labels) for hand_in in hand_ins}
    # 3. Compare the students: who has which edition and team, and who may have copied?
    editions = {
        id: _find_edition(student, choices.get(id, Choice())) for id, student in on_roster.items()
    }
    edition_owners = _index_editions(editions)
    teams = _find_teams(hand_ins, on_roster)
    warning_signs.flag_equal_files(choices, teams, edition_owners)
    warning_signs.flag_copying(choices, teams, editions)
    # 4. Make each student's entry, and give each attempt its times, its edition and its notes.
    planned = {}
    for hand_in in hand_ins:
        id = hand_in.student
        choice, team, student = choices[id], teams[id], on_roster.get(id)
        entry = _make_entry(hand_in, student, choice.notes)
        entry.sources = sorted({labels[file.place] for file in hand_in.files})
        if id in doubts:
            entry.notes.append(doubts[id])
        entry.notes += conflicts.get(id, [])
        variants = [notebook.variant for notebook, _ in choice.candidates]
        owner = _find_edition_owner(id, team, variants, edition_owners)
        edition = editions.get(owner) if owner is not None else None
        for notebook, attempt in choice.candidates:
            attempt.guessed = id in on_roster and id in doubts
            attempt.submitted, attempt.late = attempt.when or entry.submitted, entry.late
            attempt.variant = job.complete_variant([notebook.variant, *variants], edition)
            attempt.problems += job.describe_foreign_edition(
                notebook.chapter, notebook.variant, edition
            )
            origin = warning_signs.describe_origin(
                notebook, team, edition_owners, is_on_roster=id in on_roster
            )
            attempt.notes = origin + attempt.notes
        entry = entry.copy_with_attempts(
            {name: chosen.attempt for name, chosen in choice.chosen.items()}
        )
        is_confirmed = id in on_roster and id not in doubts
        times = _find_worksheet_times(student, choice)
        planned[id] = StudentPlan(entry, hand_in, choice.candidates, times, is_confirmed, team)
    # 5. Add those on the roster who have handed nothing in.
    for id in on_roster.keys() - planned.keys():
        planned[id] = StudentPlan(_make_entry(HandIn(id), on_roster[id], [NOTHING]))
    for student_plan in planned.values():
        student_plan.entry.due = due
    return [planned[id] for id in sorted(planned)]


def _index_editions(editions: dict[str, Variant]) -> dict[str, set[str]]:
    """Return the settings of an edition, as TOML -> the students who may have that edition."""
    owners: dict[str, set[str]] = defaultdict(set)
    for id, edition in editions.items():
        for variant in (edition, Variant.for_student(id), Variant(node_name=edition.node_name)):
            owners[variant.toml].add(id)
    return owners


def _find_edition_owner(
    id: str, team: set[str], variants: list[Variant], edition_owners: dict[str, set[str]]
) -> str | None:
    """Return the teammate in whose edition a student has worked; None if there are several."""
    owners = set()
    for variant in variants:
        if members := team & edition_owners[variant.toml]:
            owners.add(min(members))
    return min(owners, default=id) if len(owners) < 2 else None


def apply_roster(entries: list[Entry], students: list[Student]) -> list[Entry]:
    """Return an entry for each student on a new roster, for a command without downloads.

    An old entry moves to a new id only if it fits that student alone, and no other entry does.
    """
    index, entries_by_id = StudentIndex(students, []), defaultdict(list)
    for entry in entries:
        ids = _find_on_roster(entry, index)
        if len(ids) == 1:
            entries_by_id[min(ids)].append(entry)
    new_entries = []
    for student in students:
        candidates = entries_by_id[student.id]
        fitting = [entry for entry in candidates if entry.sources] or candidates
        if len(fitting) != 1:
            fitting = [entry for entry in candidates if entry.student == student.id]
        entry = fitting[0] if fitting else _make_entry(HandIn(student.id), student, [NOTHING])
        update = {
            # A platform's export comes for its grades, and the overrides have the teacher's ids.
            "student": entry.student if student.platform and entry.logins else student.id,
            "name": student.name or entry.name,
            "logins": list(dict.fromkeys([*student.logins, *entry.logins])),
            "notes": [note for note in entry.notes if note.kind != "unmatched"],
        }
        new_entries.append(entry.model_copy(update=update))
    return new_entries


def _find_on_roster(entry: Entry, index: StudentIndex) -> set[str]:
    """Return the students whom an entry fits: by its id, else by its logins, else by its names."""
    if entry.student in index.students:
        return {entry.student}
    ids = set[str]()
    for login in entry.logins:
        ids |= index.find_by_login(login)
    if not ids:
        for name in (*entry.sources, entry.name):
            ids |= index.find_by_file_name(name) or index.find_by_name(
                TRAILING_NUMBER.sub("", name)
            )
    return ids


def _describe_renumbered(hand_ins: list[HandIn]) -> dict[str, Note]:
    """Return name -> a note, for each person with different numbers in Moodle's downloads."""
    by_name = defaultdict(list)
    for hand_in in hand_ins:
        if (sender := hand_in.files[0].sender) and sender.platform == "Moodle":
            by_name[sender.name].append((hand_in.student, sender.above))
    notes: dict[str, Note] = {}
    for rows in by_name.values():
        if len({above for _, above in rows}) > 1:
            names = [name for name, _ in rows]
            note = f"{' and '.join(names)} may be one person; if so, {roster.ONE_BY_ONE}"
            notes |= dict.fromkeys(names, Note(note))
    return notes


def _find_worksheet_times(student: Student | None, choice: Choice) -> dict[str, str]:
    """Return the number of an upload to Moodle -> its time in the worksheet.

    The time belongs to the team's upload if there is one, and else to that with the student's
    number.
    """
    if not (student and student.platform == "Moodle"):
        return {}
    senders = [
        candidate.summary.file.sender
        for candidate in choice.candidates
        if candidate.summary.file.sender
    ]
    team_numbers = {sender.number for sender in senders if sender.team}
    return dict.fromkeys(team_numbers or [student.number], parse_worksheet_time(student.submitted))


def _find_teams(hand_ins: list[HandIn], on_roster: dict[str, Student]) -> dict[str, set[str]]:
    """Return student -> all who share an upload or a platform's team with that student."""
    groups: dict[object, set[str]] = defaultdict(set)  # whatever students share -> these students
    for student in on_roster.values():
        if student.platform == "Moodle" and student.team:
            groups[student.team].add(student.id)
    for hand_in in hand_ins:
        id = hand_in.student
        for file in hand_in.files:
            if not (sender := file.sender):
                groups[None, id].add(id)  # a team of one
                continue
            groups[file.place].add(id)
            folder = sender.above[-1] if sender.above else ""
            if sender.platform == "ILIAS" and re.fullmatch(r"(?i)team[ _]\d+", folder):
                groups[sender.above].add(id)
            if is_canvas_group(sender, on_roster.get(id)):
                groups[sender.above, sender.name].add(id)
    teams: dict[str, set[str]] = defaultdict(set)
    for members in set(map(frozenset, groups.values())):
        for member in members:
            teams[member] |= members
    return teams


def _make_entry(hand_in: HandIn, student: Student | None, problems: list[Note]) -> Entry:
    """Make an entry from a student's line in the roster, and from the newest upload's sender."""
    student = student or Student(hand_in.student, frozenset())
    senders = [file.sender for file in hand_in.files if file.sender]
    senders.sort(key=lambda sender: (sender.when, sender.number == student.number, sender.upload))
    sender = senders[-1] if senders else Sender("", "")
    # The roster's number leads to the student's line. An upload's may be of another assignment.
    number = student.number if sender.platform in ("", student.platform) else sender.number
    if sender.team:  # Moodle takes grades and feedback only by a member's own number
        number = student.number if student.platform == "Moodle" else ""
        name = re.sub(r"[_/\\]", " ", student.name)
        sender = replace(sender, upload=number and f"{name}_{number}_assignsubmission_file")
    return Entry(
        student=hand_in.student,
        name=student.name or sender.name,
        logins=list(student.logins or sender.logins),
        platform=sender.platform or student.platform,
        number=number,
        upload=sender.upload,
        submitted=sender.when or student.submitted,
        late=student.late or any(upload.late for upload in senders),
        team=sender.team,
        problems=problems,
    )


def _find_edition(student: Student, choice: Choice) -> Variant:
    """Return a student's edition. `halab student` may have made it from another of the ids."""
    used = [notebook.variant for notebook, _ in choice.candidates if notebook.variant != Variant()]
    if not used:
        return Variant.for_student(student.id)
    ids = [student.id, *student.logins, *(login.partition("@")[0] for login in student.logins)]
    ids += [id.removeprefix("#") for id in ids]
    for variant in map(Variant.for_student, ids):
        # A notebook without metadata tells only the nodes' name.
        if variant in used or Variant(node_name=variant.node_name) in used:
            return variant
    for number in filter(str.isdigit, ids):  # a spreadsheet may have dropped leading zeros
        for width in range(len(number), LONGEST_NUMBER + 1):
            if (variant := Variant.for_student(number.zfill(width))) in used:
                return variant
    return Variant.for_student(student.id)
