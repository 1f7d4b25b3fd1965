"""Grade a class: record the downloads, give labs to what has no grade, and write the results.

`grade` is the command `halab grade`. A student's replay uses the steps of `Grading`, too.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path

from halab.core.errors import LabError, StudentError, UsageError
from halab.core.locks import lock_or_refuse
from halab.core.settings import load
from halab.course import chapters
from halabctl.classroom import job, planning, summary
from halabctl.classroom.assigned_chapters import format_numbers, select_chapters
from halabctl.classroom.gradebooks import class_files, export_choice, platform_files, platforms
from halabctl.classroom.gradebooks.class_grades import compute_grades
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.graders import leftovers, pool, regrade
from halabctl.classroom.hand_ins import intake, matching, roster, roster_file, search
from halabctl.classroom.hand_ins.hand_in import HandIn
from halabctl.classroom.hand_ins.matching import Entry, StudentPlan
from halabctl.classroom.job import Job, Outcome
from halabctl.classroom.notes import Note
from halabctl.classroom.records import saving, term_results
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.records.counting import Attempt, explain_counting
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
    request = grading.request  # its `--only` lacks the chapters that are passed over
    export = export_choice.open_export(
        request, terminal, grading.roster_table, grading.record.assignment
    )
    grading.check_chapters()
    # A command that only rewrites the tables must work even if the teacher's checks are broken.
    if request.hand_ins or request.regrade or request.again or request.checks:
        examination.examine_teachers_checks(grading.due, request.checks)
    if export:
        export = export_choice.confirm_assignment(
            export, request, terminal, grading.record, grading.planned
        )
    if request.dry_run:
        terminal.preview(grading.preview())
        return 0
    terminal.as_root()
    assert request.out
    results = grading.earlier_results or Results(request.out)
    with lock_or_refuse(request.out / "lock", "grading"):
        grading.save_downloads(results)
        jobs = (
            grading.regrade_from_evidence(results)
            if request.regrade
            else grading.plan_jobs(results)
        )
        grading.run(jobs, results)
        return grading.finish(results, export)


class Grading:
    """The steps of one `halab grade`.

    It reads the stored results, the roster and the downloads at once, so that a mistake shows
    before sudo asks for a password.

    Attributes:
        earlier_results: the folder of the results, if an earlier command has used it.
        record: the record of the class, to which this command adds its downloads.
        outcomes: student -> outcome, before any lab of this command.
        assigned, due: the chapters that count, and those of them that this command grades.
        passed_over: the chapters in this command's range that the results do not take on.
        roster_table: the file of `--roster`.
        roster_lines: its lines, or else those of the last command that had a roster.
        students: those of the lines that are students, and no footers.
        planned: the students in the downloads and on the roster.
        failures: how many students got no grade from this command.
    """

    def __init__(self, request: Request, terminal: Terminal) -> None:
        self.request, self.terminal, self.failures = request, terminal, 0
        self.earlier_results = Results(request.out) if request.out and request.has_results else None
        self._take_over(self.earlier_results)
        self.roster_table = roster_file.read_table(request.roster) if request.roster else None
        self.roster_lines = self.record.roster
        if self.roster_table:
            self.roster_lines = roster_file.parse_lines(self.roster_table, self._note)
        hand_ins = self._read_downloads() if request.hand_ins else []
        sources = {entry.student: entry.sources for entry in self.record.entries if entry.sources}
        self.students = roster.drop_footers(self.roster_lines, hand_ins, sources)
        if request.roster:
            student_lines = {student.line for student in self.students}
            for line in self.roster_lines:
                if line.line not in student_lines:
                    self._note(f"{request.roster}, {line.skip_note}")
        self.planned: list[StudentPlan] = []
        if request.hand_ins:
            self.planned = matching.plan_class(hand_ins, self.students or None, self.due, sources)

    def _note(self, text: str) -> None:
        self.terminal.warn(f"note: {text}")

    def _take_over(self, results: Results | None) -> None:
        """Start from the record and the outcomes of these results, and select the chapters."""
        self.record, self.outcomes = ClassRecord(version=1), dict[str, Outcome]()
        if results:
            self.record, self.outcomes = migration.read_converted(results)
        selection = select_chapters(self.request, self.record, self.outcomes)
        if self.request.week:
            self.request = replace(self.request, only=format_numbers(selection.requested))
        self.assigned, self.passed_over = selection.assigned, selection.passed_over
        self.due = self.request.week or self.assigned

    def _read_downloads(self) -> list[HandIn]:
        request = self.request
        hand_ins = search.find_hand_ins(request.hand_ins, request.pattern, self.record.pattern)
        for path in request.hand_ins:
            if not request.roster and path.suffix.lower() in (".csv", ".tsv"):
                self._note(f"{path} is no hand-in; if it lists the class, write --roster {path}")
        if len(request.hand_ins) == 1:
            search.refuse_damaged(request.hand_ins[0], hand_ins)
        return hand_ins

    def check_chapters(self) -> None:
        """Refuse a week that nobody has handed in, and name the chapters that are left out."""
        request, week = self.request, self.request.week
        available, answered = set(self.record.assigned), set()
        for outcome in self.outcomes.values():
            available.update(outcome.parts)
        for plan in self.planned:
            for notebook, attempt in plan.candidates:
                available.add(notebook.chapter)
                if attempt.answered:
                    answered.add(notebook.chapter)
        missing = [chapter[:2] for chapter in week if chapter not in available]
        if missing and (len(missing) == len(week) or not request.hand_ins):
            where = "the download has no" if request.hand_ins else "the results have no"
            fix = "correct --only, or name the download of that week"
            raise UsageError(f"{where} chapter {', '.join(missing)}", fix=fix)
        if self.passed_over:
            all_numbers = format_numbers({*self.assigned, *self.passed_over})
            self._note(
                f"these results keep their chapters, without {format_numbers(self.passed_over)}; "
                f"--chapters {all_numbers} would change that"
            )
        unassigned = answered - set(self.assigned)
        if unassigned and not request.has_chapter_option:
            numbers = format_numbers(unassigned)
            self._note(
                f"handed in, but not assigned: {numbers}; add --only {numbers} for a week's own "
                f"grade, or --chapters {format_numbers({*self.assigned, *unassigned})} for all"
            )

    # -- the record of the class -------------------------------------------------------------------

    def preview(self) -> list[StudentPlan]:
        """Return what the same command would grade without `--dry-run`. It writes nothing."""
        for old_id, new_id in self._record_downloads(self.earlier_results):
            outcome = self.outcomes.get(new_id)
            inherited = term_results.transfer_chapters(new_id, outcome, self.outcomes[old_id])
            if inherited.parts:
                self.outcomes[new_id] = term_results.merge_outcomes(outcome, inherited)
        rows, to_grade = [], self._find_chapters_to_grade(self.earlier_results)
        plans = {plan.entry.student: plan for plan in self.planned}
        for recorded in sorted(self.record.entries, key=lambda entry: entry.student):
            student, entry = recorded.student, self.record.update_entry(recorded, self.due)
            plan = plans.get(student)
            if plan:
                entry.notes += self._explain_attempts(plan, to_grade[student])
            if plan or to_grade[student]:
                entry.problems = Grade(Outcome(student=student, digest=""), entry).problems
                hand_in = plan.hand_in if plan else None
                rows.append(StudentPlan(entry, hand_in, to_grade=to_grade[student]))
        return rows

    def save_downloads(self, results: Results) -> None:
        """Save the downloads and the teacher's checks in the results. Needs their lock."""
        request = self.request
        checks = _read_held_back_checks(request)
        results.refresh()  # another command may have written before we had the lock
        migration.migrate(results)
        self._take_over(results)
        changes_class = request.has_chapter_option or request.roster or request.assignment
        if self.planned or (changes_class and request.has_results):
            compute_grades(results, self.outcomes)  # refuse unreadable overrides before any change
            for old_id, new_id in self._record_downloads(results):
                saving.transfer_result(results, self.outcomes[old_id], new_id)
                self._note(f"the results of {old_id} now belong to {new_id}")
            for entry in self.record.entries:
                for note in {note for note in entry.notes if note.kind == "moved"}:
                    self._note(f"{entry.student}: {note}")
            results.save_record(self.record)
            self.outcomes = results.outcomes
        if request.hand_ins:  # now, so that the teacher can correct them while the labs run
            for error in compute_grades(results, self.outcomes).override_errors:
                self.terminal.warn(f"error: {error}")
        if checks or (self.planned and not results.held_back_checks):
            results.save_held_back_checks(checks)
        elif self.planned:
            self.terminal.say(
                f"your own checks count, as before; {results.held_back_path} has them"
            )
        if (request.regrade or request.again) and not (self.outcomes or self.planned):
            fix = "name the folder of a graded class"
            raise UsageError(f"{results.folder} has no results", fix=fix)

    def _record_downloads(self, results: Results | None) -> list[tuple[str, str]]:
        """Add the downloads to the record in memory.

        Returns the old and the new id of each graded student whose id the roster corrects.
        """
        record, request = self.record, self.request
        entries = [plan.entry for plan in self.planned]
        self._refuse_another_class(entries)
        if request.roster and not request.hand_ins:
            rows = {id: Entry(student=id, sources=[id]) for id in self.outcomes}
            rows |= {entry.student: entry for entry in record.entries}
            entries = matching.apply_roster(list(rows.values()), self.students)
        renamed = record.add(entries, self.outcomes, roster=bool(entries and self.students))
        intake.record_attempts(
            record, self.planned, results, request.week, self.outcomes, preview=request.dry_run
        )
        record.entries = [record.update_entry(entry, self.assigned) for entry in record.entries]
        record.listed |= request.has_chapter_option
        # A worksheet's times and teams belong only to the download that came with it.
        record.roster = [
            replace(line, submitted="", late=False, team="") for line in self.roster_lines
        ]
        record.pattern = request.pattern or record.pattern
        if request.assignment and not request.week:
            record.assignment = request.assignment
        return [(old_id, new_id) for old_id, new_id in renamed if old_id in self.outcomes]

    def _refuse_another_class(self, entries: list[Entry]) -> None:
        """Raise UsageError if the results have none of the students of this command."""
        old_names = {*self.outcomes, *(line.id for line in self.record.roster if line.is_footer)}
        for entry in self.record.entries:
            old_names |= {entry.student, *entry.sources}
        new_names = set[str]()
        for entry in entries:
            if entry.sources or self.request.roster:
                new_names |= {entry.student, *entry.sources}
        if self.outcomes and new_names and old_names.isdisjoint(new_names):
            fix = "add --roster with the class's list or Moodle's worksheet"
            if self.request.roster:
                fix = "name the earlier downloads, too"
            raise UsageError(
                "none of these students has results in --out",
                fix=f"for the same class, {fix}; for other students, name another folder",
            )

    # -- the jobs ----------------------------------------------------------------------------------

    def plan_jobs(self, results: Results) -> list[Job]:
        """Return the jobs for all that needs a lab, and print the notes about the downloads."""
        to_grade = self._find_chapters_to_grade(results)
        template, jobs = job.make_empty_job(results.held_back_checks), []
        plans = {plan.entry.student: plan for plan in self.planned}
        for student, chapter_names in to_grade.items():
            plan, problems = plans.get(student), []
            if plan:
                self._print_notes(plan, chapter_names)
            if plan and plan.hand_in:
                problems = [note for note in plan.entry.problems if not note.is_about_attempt]
            empty_job = template.model_copy(update={"student": student, "notes": problems})
            jobs += self._fill_jobs(empty_job, chapter_names, results)
            old = self.outcomes.get(student)
            has_no_grade = not old or (old.error and not old.parts)
            if plan and plan.hand_in and not chapter_names and has_no_grade:
                jobs.append(empty_job)  # the student gets a page that says what is missing
        if self.planned:
            handed_in = {student for student, plan in plans.items() if plan.hand_in}
            graded_before = handed_in - {new_job.student for new_job in jobs}
            self.terminal.say(f"students: {len(handed_in)}; graded before: {len(graded_before)}")
        if self.request.again:
            self.terminal.say(f"new labs needed: {len(jobs)}")
        return jobs

    def regrade_from_evidence(self, results: Results) -> list[Job]:
        """Grade everybody again without a lab. Returns the jobs of those who need one after all."""
        template, jobs = job.make_empty_job(results.held_back_checks), []
        for student, stored in self.outcomes.items():
            parts = {chapter: part for chapter, part in stored.parts.items() if not part.error}
            if stored.error and not parts:
                continue
            old = stored.model_copy(update={"parts": parts, "error": ""})
            with self._keep_old_grade_on_error(student):
                _, new = regrade.regrade(old, results.evidence(student), template.checks)
                if new is None or regrade.has_changed_start(old, new):
                    empty_job = template.model_copy(update={"student": student})
                    jobs += self._fill_jobs(empty_job, list(parts), results)
                elif new.digest != old.digest:
                    saving.save_result(results, pool.Graded(new, b""))
        self.terminal.say(f"students: {len(self.outcomes)}; new labs needed: {len(jobs)}")
        return jobs

    def _find_chapters_to_grade(self, results: Results | None) -> dict[str, list[str]]:
        """Return student -> the chapters that need a lab."""
        downloaded = {}
        for plan in self.planned:
            downloaded[plan.entry.student] = [notebook.chapter for notebook, _ in plan.candidates]
        checks = _read_held_back_checks(self.request)
        if results and not checks:
            checks = results.held_back_checks
        # With `--again`, this job stands for today's course and checks, to tell which grades are
        # older.
        todays_job = job.make_empty_job(checks) if self.request.again else None
        to_grade = {}
        for student in sorted({*self.outcomes, *(entry.student for entry in self.record.entries)}):
            attempts, outcome = (
                self.record.find_counting_attempts(student),
                self.outcomes.get(student),
            )
            names = []
            if downloaded:
                names += planning.find_ungraded(
                    attempts, outcome, self.due, downloaded.get(student, ())
                )
            if outcome and todays_job:
                names += term_results.find_outdated(outcome, todays_job, self.due)
            names = [name for name in names if name in attempts]
            to_grade[student] = planning.add_dependent_chapters(
                names, self._find_graded_attempts(student)
            )
        return to_grade

    def _find_graded_attempts(self, student: str) -> dict[str, Attempt]:
        attempts = self.record.attempts.get(student, {})
        return planning.find_graded_attempts(attempts, self.outcomes.get(student))

    def _fill_jobs(self, empty_job: Job, chapter_names: list[str], results: Results) -> list[Job]:
        """Return a student's jobs for these chapters; none if the results have lost a notebook."""
        student = empty_job.student
        graded = self._find_graded_attempts(student)
        # A chapter that is not due runs again only with the work that already has its grade.
        candidates = self.record.find_counting_attempts(student)
        candidates |= {name: attempt for name, attempt in graded.items() if name not in self.due}
        attempts = {name: candidates[name] for name in chapter_names if name in candidates}
        jobs = []
        with self._keep_old_grade_on_error(student):
            jobs = planning.make_jobs(empty_job, attempts, self.outcomes.get(student), results)
            if graded:
                for new_job in jobs:
                    planning.add_passed_notebooks(new_job, graded, self.outcomes[student], results)
        return jobs

    @contextmanager
    def _keep_old_grade_on_error(self, student: str) -> Iterator[None]:
        """Report an error that concerns one student, and go on with the others."""
        try:
            yield
        except (LabError, StudentError) as error:
            self.terminal.warn(f"{student} keeps the old grade: {error}")
            self.failures += 1

    def _print_notes(self, plan: StudentPlan, to_grade: list[str]) -> None:
        """Tell the teacher what is unusual about one student's hand-in."""
        student = plan.entry.student
        notes = [*plan.entry.notes, *self._explain_attempts(plan, to_grade)]
        if student in self.outcomes and plan.hand_in:  # older points would hide the problems
            notes += [note for note in plan.entry.problems if note.kind != "missing"]
        for note in notes:
            if note.kind != "moved":  # `save_downloads` has printed these
                self._note(f"{student}: {note}")
        if not (plan.hand_in or student in self.outcomes):
            self._note(f"{student} handed in nothing")

    def _explain_attempts(self, plan: StudentPlan, to_grade: list[str]) -> list[Note]:
        """Say which of a student's files do not count, and which only because they came last."""
        student, notes = plan.entry.student, []
        counting = self.record.find_counting_attempts(student)
        for notebook, attempt in plan.candidates:
            chapter = notebook.chapter
            is_counted = chapter in counting and counting[chapter].work == attempt.work
            if chapter in self.assigned and (chapter in to_grade or not is_counted):
                why = explain_counting(self.record.attempts[student][chapter], attempt)
                if attempt.aside and not self.request.week:
                    why = f"was left out by an earlier halab; --only {chapter[:2]} accepts it"
                if why:
                    notes.append(Note(f"{attempt.place} {why}"))
            if notebook.withheld and is_counted and chapter in to_grade:
                notes.append(Note.about(chapter, notebook.withheld))
        return notes

    # -- the labs, and the end ---------------------------------------------------------------------

    def run(self, jobs: list[Job], results: Results) -> None:
        """Grade the jobs, each in a lab. Save and show each result as soon as it arrives."""
        labs = self.request.labs
        if not self.request.scheduler:
            chapter_names = {name for new_job in jobs for name in new_job.notebooks}
            for name in filter(chapters.needs_virtual_machines, chapter_names):
                # Refuse now: in a job, this chapter would take the student's others down with it.
                self.terminal.require(load(**chapters.collect_demanded_settings(name)))
                labs = labs or 1  # emulated machines miss their deadlines beside other work
        teams = planning.group_by_team(jobs)
        lab_jobs = [team[0] for team in teams.values()]  # a team shares one lab
        try:
            with self.terminal.progress() as progress, self._open_pool(labs, progress) as submit:
                progress.expect(len(jobs), sum(len(lab_job.notebooks) for lab_job in lab_jobs))
                for graded in planning.spread_to_members(pool.grade_all(lab_jobs, submit), teams):
                    if graded.outcome.error:
                        self.failures += 1
                    saving.save_result(results, graded)
                    progress.graded(graded.outcome)
        except KeyboardInterrupt:
            self.terminal.warn("run the same command again, and it goes on from here")
            raise

    @contextmanager
    def _open_pool(self, labs: int | None, progress: Progress) -> Iterator[pool.Submit]:
        """Yield the function that submits jobs to this machine, or to a Dask cluster."""
        if not self.request.scheduler:
            leftovers.remove()
            with pool.open_local_pool(
                labs or other_labs.count_possible_labs(), progress.began
            ) as submit:
                yield submit
            return
        with dask_cluster.connect(self.request.scheduler) as client:
            for sentence in dask_cluster.list_warnings(client):
                self.terminal.warn(f"warning: {sentence}")
            yield dask_cluster.make_submitter(client, progress.began)

    def finish(self, results: Results, export: platforms.Gradebook | None) -> int:
        """Write the tables and pages, say what has changed, and return the exit code."""
        request, new_outcomes = self.request, results.outcomes
        class_grades = compute_grades(results, new_outcomes)
        grades = class_grades.grades
        if class_grades.encoding_note:
            self._note(class_grades.encoding_note)
        class_files.write_all(results, grades)
        upload_lines = platform_files.write_uploads(results, grades, export, request.week)
        lines = []
        if request.regrade or request.again:
            lines += regrade.describe_changed_verdicts(self.outcomes, new_outcomes) or [
                "no verdict has changed"
            ]
        lines += regrade.describe_changed_points(self.outcomes, new_outcomes)
        lines += self._update_nbgrader(results, grades)
        lines.append(f"the points are in {results.folder / 'class.html'} and class.csv")
        lines += summary.describe_outdated_grades(results)
        lines += summary.describe_totals(grades, is_weekly=bool(request.week))
        for line in lines + upload_lines:
            self.terminal.say(line)
        if class_grades.override_errors:
            fix = f"correct {results.overrides_path}, and run this again"
            raise UsageError("\n".join(class_grades.override_errors), fix=fix)
        return LabError.exit_code if self.failures else self._apply_pass_points(grades)

    def _apply_pass_points(self, grades: list[Grade]) -> int:
        """Name the students below `--pass-points`, and return the exit code that follows."""
        week, needed = self.request.week, self.request.pass_points or 0
        if week:
            grades = [grade.restrict_to_week(week) for grade in grades]
        below = [grade.entry.student for grade in grades if (grade.total or 0) < needed]
        if not below:
            return 0
        self.terminal.warn(f"fewer than {needed:g} points: {', '.join(below)}")
        return StudentError.exit_code

    def _update_nbgrader(self, results: Results, grades: list[Grade]) -> list[str]:
        """Enter the grades into the nbgrader gradebook of this command, or else of an earlier one.

        Returns lines for the teacher.
        """
        option = self.request.gradebook
        if option:
            update = {"gradebook": str(option.absolute())}
            results.save_record(results.record.model_copy(update=update))
        if not results.record.gradebook:
            return []
        path = Path(results.record.gradebook)
        with self.terminal.as_owner():
            if not (option or (os.path.isfile(path) and find_spec("nbgrader"))):
                why = "nbgrader is not installed" if os.path.isfile(path) else "it is missing"
                fix = "name it with --gradebook"
                return [f"note: the gradebook {path} lacks these grades, because {why}; {fix}"]
            notes = platforms.enter_into_nbgrader(grades, path)
        return [*notes, f"nbgrader's gradebook {path} is up to date"]


def _read_held_back_checks(request: Request) -> dict[str, str]:
    """Return the checks of `--checks`: file -> text. Raises UsageError if the folder has none."""
    folder = request.checks
    if not folder:
        return {}
    files = {path.name: path.read_text() for path in sorted(folder.glob("*.py"))}
    if not files:
        raise UsageError(f"{folder} has no checks", fix="name a folder with test_NN_*.py in it")
    return files
