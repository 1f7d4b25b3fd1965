"""The results of a class in a folder. They grow with each student, and survive a crash.

results.jsonl          a line with all chapters of a student; the student's last line counts
class.json             who is who, and every attempt (`halabctl.classroom.records.class_record`)
attempts/              the notebooks of these attempts, without their outputs
overrides.csv          the teacher's own points and comments; halab only reads it
class.csv              the points, one line for each student
class.html             the same for a browser, with the most frequent mistakes
canvas.csv             the same for Canvas
exercises/             a page with the class's answers for each required exercise
held-back.json         the held-back checks of the last command
moodle-*, canvas-*     the teacher's own export with the grades, and the feedback as a zip file
students/NAME/         a page for the student, the verdicts in several formats, the evidence
students/NAME/earlier/N/    the same files, as they were before each later grading
"""

import hashlib
import os
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from halab.core.errors import LabError, UsageError
from halab.core.files import caller, write_bytes, write_text
from halab.core.records import read_record, write_record
from halab.grading.report import Report
from halabctl.checker import export
from halabctl.classroom.gradebooks import class_answers, overriding, pages, platforms, tables
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.graders.pool import Graded
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Outcome, short_digest
from halabctl.classroom.records import term_results
from halabctl.classroom.records.class_record import ClassRecord

#: The files with a student's verdicts, and the functions that return their texts.
REPORTS: dict[str, Callable[[Report], str]] = {
    "report.json": export.as_json,
    "report.xml": export.as_junit,
    "report.md": export.as_markdown,
    "gradescope.json": tables.gradescope,
}
_OVERRIDES = "overrides.csv"


class Results:
    """The folder with the results of a class. Its files belong to the user who called halab."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.folder = folder
        self.path = folder / "results.jsonl"
        self.give_to_caller(folder)

    def known(self) -> dict[str, Outcome]:
        """Return student -> outcome, in the order of their names.

        A line that a crash cut off does not count.
        """
        found: dict[str, Outcome] = {}
        seen = set()
        # Not as text: its lines would also end at U+2028, which can be in a message.
        for line in reversed(self.path.read_bytes().splitlines()) if self.path.exists() else ():
            start = line.partition(b'","digest":')[0]  # the student; a term has many older lines
            if start not in seen:
                with suppress(ValueError):
                    outcome = Outcome.model_validate_json(line)
                    found.setdefault(outcome.student, outcome)
                    seen.add(start)
        record = self.class_record()
        for name in found.keys() & record.attempts.keys() if record.version else ():
            strangers = [chapter for chapter, some in record.attempts[name].items() if not some]
            found[name] = term_results.without(found[name], strangers)
        return {name: found[name] for name in sorted(found.keys() - set(record.replaced))}

    def class_record(self) -> ClassRecord:
        return ClassRecord.read(self.folder)

    def inherit(self, heir: str, old: Outcome) -> None:
        """Give a corrected id the chapters that were graded under the wrong one."""
        outcome, path = (
            term_results.inherited(heir, self.known().get(heir), old),
            self.evidence(old.student),
        )
        if outcome.parts:
            self.add(Graded(outcome, path.read_bytes() if path.exists() else b""))

    def as_rows(self, known: dict[str, Outcome]) -> list[Grade]:
        """The rows of the results. Raises UsageError if the overrides cannot be read."""
        return self.sorted_overrides(known)[0]

    def sorted_overrides(self, known: dict[str, Outcome]) -> tuple[list[Grade], list[str]]:
        """The rows, and a sentence for each override that halab cannot apply."""
        entries = {name: Entry(student=name) for name in known}
        record = self.class_record()
        entries |= {entry.student: entry for entry in record.entries}
        outcomes = {name: Outcome(student=name, digest="") for name in entries} | known
        grades = {name: Grade(outcomes[name], entries[name]) for name in sorted(entries)}
        worth = tables.points_by_chapter(list(grades.values()))
        right, wrong = overriding.sorted_out(self.folder / _OVERRIDES, entries, worth)
        for name, grade in grades.items():
            grade.held.update(overriding.held(grade.outcome, record.attempts.get(name, {}), worth))
        for override in right:
            grades[override.student].overrides.append(override)
        for student, why in wrong:
            if student:
                grades[student].refused.append(why)
        said = [f"{why}; {who} gets no grade" if who else why for who, why in wrong]
        return list(grades.values()), said

    def finish_run(
        self, book: platforms.Gradebook | None, week: list[str]
    ) -> tuple[list[Grade], list[str]]:
        """Write all tables and pages again, and fill in a teacher's export.

        Returns the grades, and what to tell the teacher about the export.
        """
        known = self.known()
        grades = self.as_rows(known)
        self._write_exercises(grades)
        self._write_class(known)
        worth = tables.points_by_chapter(grades)
        for grade, text in self._pages(grades):
            folder = self._own(grade.entry.student)
            folder.mkdir(parents=True, exist_ok=True)
            write_text(folder / "feedback.html", text)
            if grade.outcome.report and grade.total is not None:
                scores = tables.gradescope_with_total(grade, sum(worth.values()))
                write_text(folder / "gradescope.json", scores)
            else:
                (folder / "gradescope.json").unlink(missing_ok=True)
            self.give_to_caller(folder, *folder.iterdir())
        said = self._write_uploads(grades, book, week)
        if not (self.folder / _OVERRIDES).exists():
            write_text(self.folder / _OVERRIDES, ",".join(overriding.COLUMNS) + "\n")
        self.give_to_caller(*self.folder.iterdir())
        return grades, said

    def _write_exercises(self, grades: list[Grade]) -> None:
        """Write a page with the class's answers for each exercise that counts."""
        for exercise in class_answers.collect_answers(grades):
            path = self.folder / exercise.page
            path.parent.mkdir(exist_ok=True)
            write_text(path, pages.for_exercise(exercise))
            self.give_to_caller(path)

    def _pages(self, grades: list[Grade]) -> list[tuple[Grade, str]]:
        worth = tables.points_by_chapter(grades)
        shown = [one for one in grades if one.overrides or self._own(one.entry.student).exists()]
        return [(one, pages.for_student(one, worth)) for one in shown]

    def _write_uploads(
        self, grades: list[Grade], book: platforms.Gradebook | None, week: list[str]
    ) -> list[str]:
        """Write the files for the platform; those of a `week` have its numbers in their names."""
        totals = [one.entry.student for one in grades if week and "" in one.decided]
        digest, ending = _points_of(grades, week), "".join(f"-{name[:2]}" for name in week)
        grades = [one.of_week(week) for one in grades] if week else grades
        texts, written, said = self._pages(grades), {}, []
        for platform in ("Moodle", "Canvas"):
            if packed := platforms.feedback(platform, texts, book):
                written[platform] = self.folder / f"{platform.lower()}-feedback{ending}.zip"
                write_bytes(written[platform], packed)
        if book:
            worth = tables.points_by_chapter(grades)
            text, count, notes = book.fill_in(grades, sum(worth.values()))
            written["grades"] = self.folder / book.file.replace(".csv", f"{ending}.csv")
            write_text(written["grades"], text)
            graded = sum(one.total is not None for one in grades)
            numbers = ",".join(name[:2] for name in worth)
            said = [
                f"{count} of {graded} grades written: the points of chapter{'s' * (len(worth) > 1)}"
                f" {numbers}, out of {sum(worth.values()):g}, on the assignment's scale"
            ]
            notes += [f"the total that you set for {id} is no part of one week" for id in totals]
            said += [f"note: {note}" for note in notes]
            said += [f"upload {written['grades']} to {book.platform}"] if count else []
            if count and book.platform in written:
                said.append(f"the students' pages are in {written[book.platform]}")
        if week and written:
            record = self.class_record()
            record.weeks |= {path.name: (week, digest) for path in written.values()}
            record.write(self.folder)
        return said

    def evidence(self, student: str) -> Path:
        """The archive with a student's evidence."""
        return self._own(student) / "evidence.tar.xz"

    def checks(self) -> dict[str, str] | None:
        """The held-back checks that `keep_checks` saved last: file -> text. Raises LabError."""
        return read_record(self.folder / "held-back.json", dict[str, str], fix="use --checks DIR")

    def keep_checks(self, checks: dict[str, str]) -> None:
        """Save the held-back checks for a later `--regrade`. Raises LabError."""
        user = caller()
        write_record(self.folder / "held-back.json", checks, owner=(user.pw_uid, user.pw_gid))

    def add(self, graded: Graded) -> None:
        """Save the result of one student. Raises LabError, for example on a full disk.

        The student's other chapters stay. The line in `results.jsonl` comes last. After a crash
        before it, the next command grades the student again, and so completes the other files.
        """
        known = self.known()
        old = known.get(graded.outcome.student)
        outcome = term_results.merged(old, graded.outcome)
        try:
            if old and old.parts and (graded.evidence or old.report != outcome.report):
                self._keep_earlier(outcome.student)
            self._write_student(outcome, graded)
            self._write_class(known | {outcome.student: outcome})
            self.append(outcome)
        except OSError as error:
            raise LabError(
                f"halab cannot save results in {self.folder}: {error.strerror or error}",
                fix="free some space or correct the permissions, and run the same command again",
            ) from None

    def append(self, outcome: Outcome) -> None:
        with self.path.open("a") as file:
            self.give_to_caller(*self.folder.iterdir())
            file.write(f"\n{outcome.model_dump_json(by_alias=True)}\n")
            file.flush()
            os.fsync(file.fileno())

    def _keep_earlier(self, student: str) -> None:
        """Copy a student's files into the next folder `earlier/N`."""
        folder = self._own(student)
        numbers = [int(path.name) for path in folder.glob("earlier/*") if path.name.isdigit()]
        target = folder / "earlier" / str(max(numbers, default=0) + 1)
        target.mkdir(parents=True)
        for path in folder.iterdir():
            if path.is_file():
                write_bytes(target / path.name, path.read_bytes())
        self.give_to_caller(target.parent, target, *target.iterdir())

    def _write_student(self, outcome: Outcome, new: Graded) -> None:
        """Write the files in a student's folder, and remove the reports of a former grade."""
        folder, path = self._own(outcome.student), self.evidence(outcome.student)
        folder.mkdir(parents=True, exist_ok=True)
        if new.evidence:
            evidence = term_results.evidence_merged(path, new.evidence, new.outcome.parts)
            write_bytes(path, evidence)
            self.write_notebooks(outcome.student, term_results.unpacked(evidence))
        for name, text_of in REPORTS.items():
            if outcome.report:
                write_text(folder / name, text_of(outcome.report))
            else:
                (folder / name).unlink(missing_ok=True)
        grade = Grade(outcome, Entry(student=outcome.student))
        write_text(folder / "feedback.html", pages.for_student(grade))
        self.give_to_caller(folder, *folder.iterdir())

    def write_notebooks(self, student: str, evidence: term_results.Files) -> None:
        """Write a page for each executed notebook."""
        for name, data in evidence.items():
            if name.startswith("./executed/"):
                path = self._own(student) / f"{Path(name).stem}.html"
                write_text(path, pages.for_notebook(f"{student}: {path.stem}", data))
                self.give_to_caller(path)

    def _write_class(self, known: dict[str, Outcome]) -> None:
        """Write the tables and the page of the class. `known`: student -> outcome."""
        folders = {student: f"students/{folder_name(student)}" for student in known}
        linked = {
            str(path.relative_to(self.folder))
            for pattern in ("students/*/*.html", f"{class_answers.FOLDER}/*.html")
            for path in self.folder.glob(pattern)
        }
        try:
            grades = self.as_rows(known)
        except UsageError:  # the teacher edits the overrides right now; `Grading.finish` says so
            return
        table, canvas = self.folder / "class.csv", self.folder / "canvas.csv"
        text = tables.class_csv(grades)
        if not table.is_file() or table.read_bytes() != text.encode():
            for name in platforms.FILES.values():  # nobody must upload the old grades
                (self.folder / name).unlink(missing_ok=True)
        for name, (week, digest) in self.class_record().weeks.items():
            if digest != _points_of(grades, week):
                (self.folder / Path(name).name).unlink(missing_ok=True)
        write_text(table, text)
        # Canvas keeps an adjustment until it gets another one.
        adjusted = canvas.is_file() and tables.ADJUSTMENT.encode() in canvas.read_bytes()
        write_text(canvas, tables.canvas_csv(grades, adjusted=adjusted))
        write_text(self.folder / "class.html", pages.for_teacher(grades, folders, linked))

    def _own(self, student: str) -> Path:
        """The folder of one student."""
        return self.folder / "students" / folder_name(student)

    def give_to_caller(self, *paths: Path) -> None:
        """Give what root wrote to the user who called halab.

        Becoming that user for a moment would also concern the threads that start labs (seteuid(2)).
        """
        user = caller()
        for path in paths:
            os.chown(path, user.pw_uid, user.pw_gid, follow_symlinks=False)


def _points_of(grades: list[Grade], week: list[str]) -> str:
    """A digest of the grades in some chapters."""
    rows = [grade.of_week(week) for grade in grades]
    totals = [
        (one.entry.student, one.total, one.decisions) for one in rows if one.total is not None
    ]
    return short_digest(repr(totals))


def folder_name(student: str) -> str:
    """Return the name of a student's folder: unique for each student, and never a path."""
    plain = re.sub(r"[^\w.-]", "_", student).lstrip(".")
    if plain == student and 0 < len(plain) <= 60:
        return plain
    return f"{plain[:40]}-{hashlib.sha256(student.encode()).hexdigest()[:8]}"
