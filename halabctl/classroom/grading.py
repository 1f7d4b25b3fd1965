"""Grade a class: record the downloads, give labs to what has no grade, and write the results."""

import os
import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

from halab.core.errors import LabError, StudentError, UsageError
from halab.core.locks import only_one
from halab.core.paths import NOTEBOOKS
from halab.core.settings import load
from halab.course import chapters
from halabctl import chapter_choice
from halabctl.classroom import job, planning
from halabctl.classroom.gradebooks import moodle_worksheets, platforms, tables
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.graders import leftovers, pool, regrade
from halabctl.classroom.hand_ins import intake, matching, roster, roster_file, search
from halabctl.classroom.hand_ins.matching import Entry, Planned
from halabctl.classroom.job import Job, Outcome
from halabctl.classroom.records import term_results
from halabctl.classroom.records.class_record import MOVED, ClassRecord
from halabctl.classroom.records.counting import Attempt, remark
from halabctl.classroom.records.results import Results
from halabctl.classroom.request import Progress, Request, Terminal
from halabctl.editions import examination
from halabctl.migrations import results as migration
from halabctl.run import other_labs
lazy from halabctl.classroom.graders import dask_cluster


def grade(request: Request, terminal: Terminal) -> int:
    """Do what `halab grade` is asked to, and return its exit code. Raises UsageError, LabError."""
    request.refuse_wrong_use()
    grading = Grading(request, terminal)
    book = _gradebook(grading.request, terminal, grading.record.assignment)
    grading.check_chapters()
    # Old results must always open.
    if request.hand_ins or request.regrade or request.again or request.checks:
        examination.examine_teachers_checks(grading.due, request.checks)
    book = book and grading.checked(book)
    if request.dry_run:
        terminal.preview(grading.preview())
        return 0
    terminal.as_root()
    assert request.out
    kept = Results(request.out)
    with only_one(request.out / "lock", "grading"):
        grading.enter(kept)
        jobs = grading.regraded(kept) if request.regrade else grading.jobs(kept)
        grading.run(jobs, kept)
        return grading.finish(kept, book)


def _added_by_a_release(named: list[str], before: Collection[str], request: Request) -> list[str]:
    """The chapters that an update has put between our chapter 15 and a teacher's own.

    The same range as last week must not raise the maximum, so they count only if the command
    names one of them, or if it is also the first to have a chapter next to them.
    """
    records = chapters.all_manifests()
    ours = [name for name in named if records[name].folder == NOTEBOOKS]
    added = [name for name in ours if name[:2] > "15" and name not in before]
    words = f"{request.first},{request.last},{request.listed},{request.only}"
    typed = re.findall(r"\d+", re.sub(r"(?i)[a-z][^,]*", "", words))  # not 17 of 50-postgresql-17
    if not added or any(name[:2] in typed for name in added):
        return []
    below = [name for name in named if name < added[0]][-1:]
    above = [name for name in named if name > added[-1]][:1]
    return added if below and above and {*below, *above} <= set(before) else []


class Grading:
    """One command. It reads the downloads at once, so that a mistake shows before sudo asks.

    Attributes:
        record, known: the class, and student -> outcome before any lab of this command.
        assigned, due: the chapters that count, and those of them that this command grades.
        passed_over: the chapters in this command's range that the results do not take on.
        roster_lines: the roster of this command, or else of the last one that had a roster.
        students: the lines of that roster that are students.
        planned: the students in the downloads and on the roster.
        failed: how many students got no grade from this command.
    """

    def __init__(self, request: Request, terminal: Terminal) -> None:
        self.request, self.terminal, self.failed = request, terminal, 0
        self._open(Results(request.out) if request.out and request.has_results else None)
        self.roster_lines = self.record.roster
        if request.roster:
            table = roster_file.sheet(request.roster)
            self.roster_lines = roster_file.read_lines(table, lambda t: terminal.warn(f"note: {t}"))
        found = self._read_downloads() if request.hand_ins else []
        sources = {entry.student: entry.sources for entry in self.record.entries if entry.sources}
        self.students = roster.without_footers(self.roster_lines, found, sources)
        kept_lines = {student.line for student in self.students}
        for line in self.roster_lines if request.roster else ():
            if line.line not in kept_lines:
                terminal.warn(f"note: {request.roster}, {line.skip_note}")
        self.planned: list[Planned] = []
        if request.hand_ins:
            self.planned = matching.plan(found, self.students or None, self.due, sources)

    def _open(self, kept: Results | None) -> None:
        self.kept, request = kept, self.request
        self.record, self.known = migration.opened(kept) if kept else (ClassRecord(version=1), {})
        graded = {name for outcome in self.known.values() for name in outcome.parts}
        before = self.record.assigned or graded
        named = request.week or chapter_choice.from_list(
            request.first, request.last, request.listed
        )
        if before and self.record.listed and bool(request.first) != bool(request.last):
            # The end of the range that this command does not name stays where it was.
            within = [n for n in named if (n <= max(before) if request.first else n >= min(before))]
            named = within or named
        self.passed_over = _added_by_a_release(named, before, request)
        named = [name for name in named if name not in self.passed_over]
        if request.week:
            self.request = replace(request, only=_numbers(named))
            assigned = {*before, *named}
        elif not request.hand_ins:
            assigned = set(named if request.listed else before)
        elif self.record.assigned and not request.names_chapters:
            assigned = set(before)
        elif self.record.listed:
            assigned = {*before, *named}
        else:
            assigned = {*graded, *named}
        self.assigned = sorted(assigned)
        self.due = self.request.week or self.assigned

    def _read_downloads(self) -> list[search.HandIn]:
        request, warn = self.request, self.terminal.warn
        found = search.find(request.hand_ins, request.pattern, self.record.pattern)
        for path in request.hand_ins:
            if not request.roster and path.suffix.lower() in (".csv", ".tsv"):
                warn(f"note: {path} is no hand-in; if it lists the class, write --roster {path}")
        if len(request.hand_ins) == 1:
            search.refuse_damaged(request.hand_ins[0], found)
        return found

    def check_chapters(self) -> None:
        """Refuse a week that nobody has handed in, and name the chapters that are left out."""
        request, week = self.request, self.request.week
        found = [found for one in self.planned for found in one.found]
        known = set(self.record.assigned).union(*(one.parts for one in self.known.values()))
        known |= {seen.chapter for seen, _ in found}
        missing = [name[:2] for name in week if name not in known]
        if missing and (len(missing) == len(week) or not request.hand_ins):
            where = "the download has no" if request.hand_ins else "the results have no"
            fix = "correct --only, or name the download of that week"
            raise UsageError(f"{where} chapter {', '.join(missing)}", fix=fix)
        if self.passed_over:
            self.terminal.warn(
                f"note: these results keep their chapters, without {_numbers(self.passed_over)}; "
                f"--chapters {_numbers({*self.assigned, *self.passed_over})} would change that"
            )
        left = {seen.chapter for seen, new in found if new.answered} - set(self.assigned)
        if left and not request.names_chapters:
            self.terminal.warn(
                f"note: handed in, but not assigned: {_numbers(left)}; add --only {_numbers(left)} "
                f"for a week's own grade, or --chapters {_numbers({*self.assigned, *left})} for all"
            )

    def checked(self, book: platforms.Gradebook) -> platforms.Gradebook | None:
        """The export, if it may get the grades. Raises UsageError for another assignment's."""
        request, path, week = self.request, book.table.path, self.request.week
        if path == request.roster and not moodle_worksheets.fits_the_download(book, self.planned):
            message = f"{path} has other participant numbers than the download"
            if week:
                raise UsageError(message, fix="name the download's own worksheet as --roster")
            self.terminal.warn(f"warning: {message}, so it belongs to another assignment")
        if not week or moodle_worksheets.fits_the_week(book, self.record, self.planned, week):
            return book
        numbers = _numbers(week)
        message = f"{path} belongs to another assignment than the uploads of {numbers}"
        fix = f"name the worksheet of {numbers} with --fill"
        if request.fill or not request.hand_ins:
            raise UsageError(message, fix=fix)
        self.terminal.warn(f"warning: {message}, so halab does not fill it in; {fix}")
        return None

    def _record_downloads(self) -> list[tuple[str, str]]:
        """Add the downloads to the record in memory. Returns each corrected id, and the new one."""
        record, request = self.record, self.request
        entries = [one.entry for one in self.planned]
        old = {*self.known, *(n for one in record.entries for n in (one.student, *one.sources))}
        old |= {line.id for line in record.roster if line.is_footer}
        named = [one for one in entries if one.sources or request.roster]
        new = {name for one in named for name in (one.student, *one.sources)}
        if self.known and new and old.isdisjoint(new):
            fix = "add --roster with the class's list or Moodle's worksheet"
            if request.roster:
                fix = "name the earlier downloads, too"
            raise UsageError(
                "none of these students has results in --out",
                fix=f"for the same class, {fix}; for other students, name another folder",
            )
        if request.roster and not request.hand_ins:
            rows = {name: Entry(student=name, sources=[name]) for name in self.known}
            rows |= {entry.student: entry for entry in record.entries}
            entries = matching.relisted(list(rows.values()), self.students)
        renamed = record.add(entries, self.known, roster=bool(entries and self.students))
        intake.add(
            record, self.planned, self.kept, request.week, self.known, preview=request.dry_run
        )
        record.entries = [record.shown(entry, self.assigned) for entry in record.entries]
        record.listed |= request.names_chapters
        # A worksheet's times and teams belong only to the download that came with it.
        record.roster = [
            replace(line, submitted="", late=False, team="") for line in self.roster_lines
        ]
        record.pattern = request.pattern or record.pattern
        if request.assignment and not request.week:
            record.assignment = request.assignment
        return [(name, heir) for name, heir in renamed if name in self.known]

    def _to_grade(self) -> dict[str, list[str]]:
        """Student -> the chapters that need a lab."""
        named = {one.entry.student: [seen.chapter for seen, _ in one.found] for one in self.planned}
        checks = _held_back(self.request) or (self.kept and self.kept.checks()) or {}
        present = job._empty(checks) if self.request.again else None
        found = {}
        for id in sorted({*self.known, *(entry.student for entry in self.record.entries)}):
            counts, outcome = self.record.counts(id), self.known.get(id)
            names = planning.to_grade(counts, outcome, self.due, named.get(id, ())) if named else []
            names += (
                term_results.outdated(outcome, present, self.due) if outcome and present else []
            )
            found[id] = planning.with_followers(list(counts.keys() & names), self._graded(id))
        return found

    def _graded(self, student: str) -> dict[str, Attempt]:
        known = self.record.attempts.get(student, {})
        return planning.graded_attempts(known, self.known.get(student))

    def _remarks(self, one: Planned, to_grade: list[str]) -> list[str]:
        """Which files of a download do not count, and which count only by the order of commands."""
        counts, found = self.record.counts(one.entry.student), []
        for seen, new in one.found:
            settled = seen.chapter in counts and counts[seen.chapter].work == new.work
            if seen.chapter in self.assigned and (seen.chapter in to_grade or not settled):
                why = remark(self.record.attempts[one.entry.student][seen.chapter], new)
                if new.aside and not self.request.week:
                    why = f"was left out by an earlier halab; --only {seen.chapter[:2]} accepts it"
                found += [f"{new.place} {why}"] if why else []
            if seen.withheld and settled and seen.chapter in to_grade:
                found.append(f"{seen.chapter}: {seen.withheld}")
        return found

    def preview(self) -> list[Planned]:
        """What the same command would grade."""
        for name, heir in self._record_downloads():
            own = self.known.get(heir)
            if (more := term_results.inherited(heir, own, self.known[name])).parts:
                self.known[heir] = term_results.merged(own, more)
        rows, to_grade = [], self._to_grade()
        planned = {one.entry.student: one for one in self.planned}
        for entry in sorted(self.record.entries, key=lambda one: one.student):
            id, entry = entry.student, self.record.shown(entry, self.due)
            if one := planned.get(id):
                entry.notes += self._remarks(one, to_grade[id])
            if one or to_grade[id]:
                entry.problems = Grade(Outcome(student=id, digest=""), entry).problems
                rows.append(Planned(entry, one.hand_in if one else None, to_grade=to_grade[id]))
        return rows

    def enter(self, kept: Results) -> None:
        """Save the downloads and the teacher's checks."""
        request, warn = self.request, self.terminal.warn
        checks = _held_back(request)
        migration.migrate(kept)
        self._open(kept)  # another command may have written before we had the lock
        changes = request.names_chapters or request.roster or request.assignment
        if self.planned or (changes and request.has_results):
            kept.as_rows(self.known)  # refuse unreadable overrides before anything changes
            for name, heir in self._record_downloads():
                kept.inherit(heir, self.known[name])
                warn(f"note: the results of {name} now belong to {heir}")
            for entry in self.record.entries:
                for note in {note for note in entry.notes if MOVED in note}:
                    warn(f"note: {entry.student}: {note}")
            self.record.write(kept.folder)
            self.known = kept.known()
        for line in kept.sorted_overrides(self.known)[1] if request.hand_ins else ():
            warn(f"error: {line}")  # now, so that the teacher can correct it while the labs run
        if checks or (self.planned and not kept.checks()):
            kept.keep_checks(checks)
        elif self.planned:
            path = kept.folder / "held-back.json"
            self.terminal.say(f"your own checks count, as before; {path} has them")
        if (request.regrade or request.again) and not (self.known or self.planned):
            fix = "name the folder of a graded class"
            raise UsageError(f"{kept.folder} has no results", fix=fix)

    def jobs(self, kept: Results) -> list[Job]:
        """The jobs for all that needs a lab. Prints the notes about the downloads."""
        to_grade, empty, jobs = self._to_grade(), _empty(kept), []
        planned = {one.entry.student: one for one in self.planned}
        for id, names in to_grade.items():
            one, old = planned.get(id), self.known.get(id)
            if one:
                self._tell_notes(one, names)
            problems = one.entry.problems if one and one.hand_in else []
            problems = [note for note in problems if not matching.OF_AN_ATTEMPT.match(note)]
            own = empty.model_copy(update={"student": id, "notes": problems})
            jobs += self._prepared(own, names, kept)
            if one and one.hand_in and not names and (not old or (old.error and not old.parts)):
                jobs.append(own)  # the student gets a page that says what is missing
        if self.planned:
            handed_in = {id for id, one in planned.items() if one.hand_in}
            before = handed_in - {one.student for one in jobs}
            self.terminal.say(f"students: {len(handed_in)}; graded before: {len(before)}")
        if self.request.again:
            self.terminal.say(f"new labs needed: {len(jobs)}")
        return jobs

    def _tell_notes(self, one: Planned, to_grade: list[str]) -> None:
        id = one.entry.student
        notes = [*one.entry.notes, *self._remarks(one, to_grade)]
        if id in self.known and one.hand_in:  # older points would hide the problems
            notes += [note for note in one.entry.problems if not note.startswith("not handed in")]
        for note in notes:
            if MOVED not in note:
                self.terminal.warn(f"note: {id}: {note}")
        if not (one.hand_in or id in self.known):
            self.terminal.warn(f"note: {id} handed in nothing")

    def _prepared(self, empty: Job, names: list[str], kept: Results) -> list[Job]:
        counts, graded = self.record.counts(empty.student), self._graded(empty.student)
        counts |= {name: one for name, one in graded.items() if name not in self.due}
        attempts = {name: counts[name] for name in names if name in counts}
        jobs = []
        with self._keeping_the_grade(empty.student):
            jobs = planning.prepare(empty, attempts, self.known.get(empty.student), kept)
            for one in jobs if graded else ():
                planning.add_passed(one, graded, self.known[empty.student], kept)
        return jobs

    @contextmanager
    def _keeping_the_grade(self, student: str) -> Iterator[None]:
        try:
            yield
        except (LabError, StudentError) as error:
            self.terminal.warn(f"{student} keeps the old grade: {error}")
            self.failed += 1

    def regraded(self, kept: Results) -> list[Job]:
        """Grade everybody again from the evidence. Returns the jobs of those who need a lab."""
        jobs, empty = [], _empty(kept)
        for id, whole in self.known.items():
            parts = {name: part for name, part in whole.parts.items() if not part.error}
            if whole.error and not parts:
                continue
            outcome = whole.model_copy(update={"parts": parts, "error": ""})
            with self._keeping_the_grade(id):
                _, again = regrade.regrade(outcome, kept.evidence(id), empty.checks)
                if again is None or regrade.changes_a_start(outcome, again):
                    jobs += self._prepared(empty.model_copy(update={"student": id}), [*parts], kept)
                elif again.digest != outcome.digest:
                    kept.add(pool.Graded(again, b""))
        self.terminal.say(f"students: {len(self.known)}; new labs needed: {len(jobs)}")
        return jobs

    def run(self, jobs: list[Job], kept: Results) -> None:
        """Grade the jobs, each in a lab. Save and show each result as soon as it arrives."""
        teams, labs = planning.by_upload(jobs), self.request.labs
        names = {name for one in jobs for name in one.notebooks if not self.request.scheduler}
        for name in filter(chapters.on_machines, names):
            self.terminal.require(
                load(**chapters.demanded_settings(name))
            )  # or other chapters fail, too
            labs = labs or 1  # emulated machines miss their deadlines beside other work
        try:
            with self.terminal.progress() as progress, self._labs(labs, progress) as submit:
                progress.expect(len(jobs), sum(len(team[0].notebooks) for team in teams.values()))
                graded = pool.grade_all([team[0] for team in teams.values()], submit)
                for one in planning.for_each_member(graded, teams):
                    self.failed += bool(one.outcome.error)
                    kept.add(one)
                    progress.graded(one.outcome)
        except KeyboardInterrupt:
            self.terminal.warn("run the same command again, and it goes on from here")
            raise

    @contextmanager
    def _labs(self, labs: int | None, progress: Progress) -> Iterator[pool.Submit]:
        """Yield the function that submits jobs to this machine, or to a Dask cluster."""
        if not self.request.scheduler:
            leftovers.remove()
            with pool.this_machine(labs or other_labs.labs_here(), progress.began) as submit:
                yield submit
            return
        with dask_cluster.connected(self.request.scheduler) as client:
            for sentence in dask_cluster.advice(client):
                self.terminal.warn(f"warning: {sentence}")
            yield dask_cluster.workers(client, progress.began)

    def finish(self, kept: Results, book: platforms.Gradebook | None) -> int:
        """Write the tables and pages, say what has changed, and return the exit code."""
        request, after = self.request, kept.known()
        grades, filled = kept.finish_run(book, request.week)
        said = []
        if request.regrade or request.again:
            said += regrade.differences(self.known, after) or ["no verdict has changed"]
        said += regrade.changed_points(self.known, after)
        said += self._update_gradebook(kept, grades)
        said.append(f"the points are in {kept.folder / 'class.html'} and class.csv")
        counts = what_counts(grades)
        if request.week:
            counts[0] += " in the whole term"
        for line in [*said, *what_is_outdated(kept), *counts, *filled]:
            self.terminal.say(line)
        if wrong := kept.sorted_overrides(after)[1]:
            fix = f"correct {kept.folder / 'overrides.csv'}, and run this again"
            raise UsageError("\n".join(wrong), fix=fix)
        if self.failed:
            return LabError.exit_code
        grades = [one.of_week(request.week) for one in grades] if request.week else grades
        least = request.pass_points or 0
        if short := [one.entry.student for one in grades if (one.total or 0) < least]:
            self.terminal.warn(f"fewer than {least:g} points: {', '.join(short)}")
        return StudentError.exit_code if short else 0

    def _update_gradebook(self, kept: Results, grades: list[Grade]) -> list[str]:
        """Enter the grades into the nbgrader gradebook of this command, or else of an earlier one.

        Returns what to tell the teacher.
        """
        record, named = kept.class_record(), self.request.gradebook
        if named:
            record.gradebook = str(named.absolute())
            record.write(kept.folder)
        if not record.gradebook:
            return []
        path = Path(record.gradebook)
        with self.terminal.as_owner():
            if not (named or (os.path.isfile(path) and find_spec("nbgrader"))):
                why = "nbgrader is not installed" if os.path.isfile(path) else "it is missing"
                fix = "name it with --gradebook"
                return [f"note: the gradebook {path} lacks these grades, because {why}; {fix}"]
            notes = platforms.enter_into_nbgrader(grades, path)
        return [*notes, f"nbgrader's gradebook {path} is up to date"]


def _numbers(names: Iterable[str]) -> str:
    return ",".join(sorted(name[:2] for name in names))


def what_is_outdated(kept: Results) -> list[str]:
    """A sentence about the grades that today's halab might give differently, if there are any."""
    present, old = _empty(kept), []
    record, known = kept.class_record(), kept.known()
    for outcome in known.values():
        names = term_results.outdated(outcome, present, record.assigned or outcome.parts)
        old += [(outcome.parts[name], present.as_part(name)) for name in names]
    what, option = "halab, the checks or the incidents have", "--again"
    if all(then.conditions == now.conditions for then, now in old):
        what, option = "the checks have", "--regrade"
    note = f"{what} changed since {len(old)} of the grades; they stay until you add {option}"
    return [f"note: {note}"] if old else []


def _empty(kept: Results) -> Job:
    return job._empty(kept.checks() or {})


def _held_back(request: Request) -> dict[str, str]:
    """The checks of `--checks`: file -> text. Raises UsageError if the folder has none."""
    folder = request.checks
    files = {path.name: path.read_text() for path in sorted(folder.glob("*.py"))} if folder else {}
    if folder and not files:
        raise UsageError(f"{folder} has no checks", fix="name a folder with test_NN_*.py in it")
    return files


def _gradebook(request: Request, terminal: Terminal, usual: str) -> platforms.Gradebook | None:
    """The export of a platform that gets the grades, if the teacher named one.

    `usual`: the assignment of Canvas that got the term's points before.
    """
    fill, path = request.fill, request.fill or request.roster
    try:
        book = platforms.read(path, request.assignment, request.week, usual) if path else None
    except UsageError as error:
        if fill or request.assignment or not request.roster:
            raise
        roster.read(request.roster)  # it may still be a good roster
        terminal.warn(f"warning: {error.expected}; you get no file to upload")
        return None
    if (fill or request.assignment) and not book:
        message = f"{path or '--assignment'} is no Moodle worksheet and no Canvas export"
        raise UsageError(message, fix="name the file that the platform gave you with --fill")
    if request.assignment and book and book.platform != "Canvas":
        raise UsageError(f"--assignment is for Canvas, but {path} is Moodle's", fix="leave it out")
    if request.hand_ins and path != request.roster and book and any(s.team for s in book.students):
        terminal.warn(f"note: if teams hand in together, name {fill} as --roster")
    return book


def what_counts(grades: list[Grade]) -> list[str]:
    """A sentence about the maximum, the overrides, and each student whose lab gave no grade."""
    worth = tables.points_by_chapter(grades)
    numbers = ",".join(name[:2] for name in worth)
    said = [f"chapters that count: {numbers or 'none'}; maximum: {sum(worth.values()):g} points"]
    for one in grades:
        if one.decided:
            said.append(f"override: {one.entry.student}: {one.decisions}")
        if one.total is None and one.error and not one.refused:
            advice = "name that download again, or write an override"
            said.append(f"note: {one.entry.student} has no total ({one.error}); {advice}")
    return said
