"""Who is who in a class: one entry for each student on the roster, and for each other upload."""

import re
from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from pydantic import BaseModel

from halab.course.variant import Variant
from halabctl.classroom import job
from halabctl.classroom.hand_ins import choosing, copying, roster
from halabctl.classroom.hand_ins.choosing import Choice, Found, Seen
from halabctl.classroom.hand_ins.hand_in import HandIn
from halabctl.classroom.hand_ins.layouts import Sender, worksheet_time
from halabctl.classroom.hand_ins.roster_file import Student
from halabctl.classroom.records.counting import Attempt

NOTHING = "handed in nothing"
#: How a note about one attempt begins.
OF_AN_ATTEMPT = re.compile(r"\d\d-[\w-]+[: ]")


class Entry(BaseModel):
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

    def showing(self, counts: Mapping[str, Attempt]) -> Entry:
        """This entry with the files and notes of these attempts, which are by chapter."""
        notes = [note for note in self.notes if not OF_AN_ATTEMPT.match(note)]
        problems = [note for note in self.problems if not OF_AN_ATTEMPT.match(note)]
        attempts = counts.values()
        last = max(reversed(list(attempts)), key=_newness, default=self)
        update = {
            "files": {name: one.place for name, one in counts.items()},
            "unanswered": {name: one.unanswered for name, one in counts.items() if one.unanswered},
            "notes": notes + [note for one in attempts for note in one.notes],
            "problems": [note for one in attempts for note in one.problems] + problems,
            "submitted": last.submitted,
            "late": last.late,
        }
        return self.model_copy(update=update)


def _newness(attempt: Attempt) -> tuple[str, str, bool]:
    return attempt.when, attempt.packed, attempt.late


@dataclass
class Planned:
    """An entry, the hand-in if there is one, and the attempts in it.

    `worksheet`: the number of an upload to Moodle -> its time, if the roster tells it.
    `confirmed`: the roster has this student, and the upload came under the student's own name.
    `team`: the students who may have handed in together with this one, who is among them.
    `to_grade`: in a preview, the chapters that would get a lab.
    """

    entry: Entry
    hand_in: HandIn | None = None
    found: list[Found] = field(default_factory=list)
    worksheet: dict[str, str] = field(default_factory=dict)
    confirmed: bool = False
    team: set[str] = field(default_factory=set)
    to_grade: list[str] = field(default_factory=list)


def plan(
    found: list[HandIn],
    students: list[Student] | None,
    graded: list[str],
    sources: Mapping[str, Collection[str]] | None = None,
) -> list[Planned]:
    """Look at all hand-ins, and return the class in the order of the ids.

    `sources`: student -> the names of the uploads that earlier commands gave to that student.
    """
    listed = {one.id: one for one in students or ()}
    labels = {file.place: hand_in.student for hand_in in found for file in hand_in.files}
    if students:
        found, doubts = roster.identify(found, students, sources)
    else:
        doubts = _renumbered(found)
    conflicts = roster.find_conflicts(found, students) if students else {}
    choices = {hand_in.student: choosing.choose(hand_in, graded, labels) for hand_in in found}
    editions = {id: _edition(one, choices.get(id, Choice())) for id, one in listed.items()}
    owners: dict[str, set[str]] = defaultdict(set)  # settings -> students
    for id, edition in editions.items():
        for variant in (edition, Variant.of(id), Variant(node_name=edition.node_name)):
            owners[variant.toml].add(id)
    teams = _teams(found, listed)
    _note_equal_files(choices, teams, owners)
    _note_copying(choices, teams, editions)
    planned = {}
    for hand_in in found:
        id = hand_in.student
        choice, team, student = choices[id], teams[id], listed.get(id)
        entry = _entry(hand_in, student, choice.notes)
        entry.sources = sorted({labels[file.place] for file in hand_in.files})
        entry.notes += [doubts[id]] if id in doubts else []
        entry.notes += conflicts.get(id, [])
        variants = [one.seen.variant for one in choice.found]
        used = {min(own) for one in variants if (own := team & owners[one.toml])}
        # A team works in the edition of one member, or of several.
        own_edition = editions.get(min(used, default=id)) if len(used) < 2 else None
        for seen, attempt in choice.found:
            attempt.guessed = id in listed and id in doubts
            attempt.submitted, attempt.late = attempt.when or entry.submitted, entry.late
            attempt.variant = job.variant_of([seen.variant, *variants], own_edition)
            attempt.problems += job.other_cluster_note(seen.chapter, seen.variant, own_edition)
            attempt.notes[:0] = _warnings(seen, team, owners, id in listed)
        entry = entry.showing({name: one.attempt for name, one in choice.counts.items()})
        confirmed = id in listed and id not in doubts
        times = _worksheet(student, choice)
        planned[id] = Planned(entry, hand_in, choice.found, times, confirmed, team)
    for id in listed.keys() - planned.keys():
        planned[id] = Planned(_entry(HandIn(id), listed[id], [NOTHING]))
    for one in planned.values():
        one.entry.due = graded
    return [planned[name] for name in sorted(planned)]


def relisted(entries: list[Entry], students: list[Student]) -> list[Entry]:
    """The class by another roster, without its downloads: one entry for each student on it.

    A row moves to a new id only if it fits that student alone, and no other row does.
    """
    index, rows = roster._Index(students, []), defaultdict(list)
    for entry in entries:
        ids = {entry.student} & index.students.keys()
        ids = ids or {id for login in entry.logins for id in index._by_login(login)}
        for name in () if ids else (*entry.sources, entry.name):
            ids |= index._in(name) or index._named(roster.NUMBER.sub("", name))
        if len(ids) == 1:
            rows[min(ids)].append(entry)
    found = []
    for student in students:
        own = [one for one in rows[student.id] if one.sources] or rows[student.id]
        if len(own) != 1:
            own = [one for one in rows[student.id] if one.student == student.id]
        entry = own[0] if own else _entry(HandIn(student.id), student, [NOTHING])
        update = {
            # A platform's export comes for its grades, and the overrides have the teacher's ids.
            "student": entry.student if student.platform and entry.logins else student.id,
            "name": student.name or entry.name,
            "logins": list(dict.fromkeys([*student.logins, *entry.logins])),
            "notes": [note for note in entry.notes if "students on the roster" not in note],
        }
        found.append(entry.model_copy(update=update))
    return found


def _renumbered(found: list[HandIn]) -> dict[str, str]:
    """A note for each row whose name is in several downloads of Moodle, with another number."""
    by_name = defaultdict(list)
    for hand_in in found:
        if (sender := hand_in.files[0].sender) and sender.platform == "Moodle":
            by_name[sender.name].append((hand_in.student, sender.above))
    notes: dict[str, str] = {}
    for rows in by_name.values():
        if len({above for _, above in rows}) > 1:
            names = [name for name, _ in rows]
            note = f"{' and '.join(names)} may be one person; if so, {roster._ONE_BY_ONE}"
            notes |= dict.fromkeys(names, note)
    return notes


def _worksheet(student: Student | None, choice: Choice) -> dict[str, str]:
    """The time in Moodle's worksheet belongs to the upload with its number, or to the team's."""
    if not (student and student.platform == "Moodle"):
        return {}
    senders = [one.seen.file.sender for one in choice.found if one.seen.file.sender]
    teams = {one.number for one in senders if one.team}
    return dict.fromkeys(teams or [student.number], worksheet_time(student.submitted))


def _teams(found: list[HandIn], listed: dict[str, Student]) -> dict[str, set[str]]:
    """Student -> all who share an upload or a platform's team with that student."""
    sharing: dict[object, set[str]] = defaultdict(set)
    for student in listed.values():
        if student.platform == "Moodle" and student.team:
            sharing[student.team].add(student.id)
    for hand_in in found:
        for file in hand_in.files:
            sharing[file.place if file.sender else id(hand_in)].add(hand_in.student)
            above = file.sender.above if file.sender and file.sender.platform == "ILIAS" else ()
            if above and re.fullmatch(r"(?i)team[ _]\d+", above[-1]):
                sharing[above].add(hand_in.student)
            if file.sender and roster.is_canvas_group(file.sender, listed.get(hand_in.student)):
                sharing[file.sender.above, file.sender.name].add(hand_in.student)
    teams: dict[str, set[str]] = defaultdict(set)
    for members in set(map(frozenset, sharing.values())):
        for member in members:
            teams[member] |= members
    return teams


def _entry(hand_in: HandIn, student: Student | None, problems: list[str]) -> Entry:
    student = student or Student(hand_in.student, frozenset())
    senders = [file.sender for file in hand_in.files if file.sender]
    senders.sort(key=lambda one: (one.when, one.number == student.number, one.upload))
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
        late=student.late or any(one.late for one in senders),
        team=sender.team,
        problems=problems,
    )


def _edition(student: Student, choice: Choice) -> Variant:
    """The edition of a student. The roster for `halab student` may have had another of the ids."""
    used = [seen.variant for seen, _ in choice.found if seen.variant != Variant()]
    ids = [student.id, *student.logins, *(login.partition("@")[0] for login in student.logins)]
    ids += [one.removeprefix("#") for one in ids]
    for variant in map(Variant.of, ids if used else ()):
        if variant in used or Variant(node_name=variant.node_name) in used:  # without metadata
            return variant
    padded = [one.zfill(width) for one in ids if one.isdigit() for width in range(len(one), 13)]
    possible = (Variant.of(one) for one in padded if used)
    return next((variant for variant in possible if variant in used), Variant.of(student.id))


def _warnings(seen: Seen, team: set[str], editions: dict[str, set[str]], listed: bool) -> list[str]:
    """What suggests that the points are not the student's own. `editions`: settings -> students."""
    found = ["is the course's own notebook, with our solutions"] if seen.ours else []
    owners = editions[seen.variant.toml]
    if owners and team.isdisjoint(owners):
        # Without metadata, only the names of the nodes are left, and editions share these.
        bare = seen.variant == Variant(node_name=seen.variant.node_name)
        whose = " or ".join(sorted(owners)) if len(owners) < 4 else "several others"
        found.append(f"{'has the node names of' if bare else 'is from'} the edition of {whose}")
    elif listed and not owners and seen.variant != Variant():
        found.append("is from the edition of an id that this roster does not have")
    if shortcuts := [name for name in seen.shortcuts if name not in choosing.ALLOWED]:
        found.append(f"lets halab do the work: {', '.join(shortcuts)}")
    if allowed := [name for name in seen.shortcuts if name in choosing.ALLOWED]:
        found.append(f"calls {' and '.join(allowed)}, as the course suggests")
    return [f"{seen.chapter} {note}" for note in found]


def _note_equal_files(
    choices: dict[str, Choice], teams: dict[str, set[str]], editions: dict[str, set[str]]
) -> None:
    """Tell of students who handed in the very same file, except a team and the edition's owner."""
    senders: dict[str, dict[str, None]] = defaultdict(dict)
    for student, choice in choices.items():
        for seen, _ in choice.found:
            senders[seen.digest][student] = None
    for student, choice in choices.items():
        for seen, attempt in choice.found:
            if attempt.answered and teams[student].isdisjoint(editions[seen.variant.toml]):
                others = [one for one in senders[seen.digest] if one not in teams[student]]
                whose = ", ".join(others[:3]) + (" and others" if len(others) > 3 else "")
                if others:
                    attempt.notes.append(f"{seen.chapter} is the same file as that of {whose}")


def _note_copying(
    choices: dict[str, Choice], teams: dict[str, set[str]], editions: dict[str, Variant]
) -> None:
    """Tell of a classmate's subnet or comments in the answers, except within a team.

    `editions` has the edition of each student on the roster.
    """
    counted = [(id, found) for id, choice in choices.items() for found in choice.counts.values()]
    in_use = [(id, seen.variant) for id, (seen, _) in counted if seen.variant != Variant()]
    subnet_owners = defaultdict(set)
    for id, variant in (editions.items() or in_use) if in_use else ():
        subnet_owners[variant.subnet].add(id)
    comments: dict[str, dict[str, frozenset[str]]] = defaultdict(dict)
    for id, (seen, _) in counted:
        comments[seen.chapter][id] = seen.traces.comments
    shared = {name: copying.note_comments(texts, teams) for name, texts in comments.items()}
    for id, (seen, attempt) in counted:
        # Another note already names the edition that the whole notebook is from.
        traces = replace(seen.traces, subnets=seen.traces.subnets - {seen.variant.subnet})
        notes = copying.note_subnets(traces, teams[id], subnet_owners)
        notes += [shared[seen.chapter][id]] if id in shared[seen.chapter] else []
        attempt.notes += [f"{seen.chapter} {note}" for note in notes]
