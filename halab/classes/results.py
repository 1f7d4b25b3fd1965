"""The results of a class in a folder. They grow with each student, and survive a crash.

results.jsonl          one line for each student who was graded; the last one counts
class.json             who is who, and which files count (`halab.classes._entries`)
overrides.csv          the teacher's own points and comments; halab only reads it
class.csv              the points, one line for each student
class.html             the same for a browser, with the most frequent mistakes
canvas.csv             the same for Canvas
held-back.json         the held-back checks of the last command
moodle-*, canvas-*     the teacher's own export with the grades, and the feedback as a zip file
students/NAME/         a page for the student, the verdicts in several formats, the evidence
"""

from __future__ import annotations

import hashlib
import os
import re
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

from pydantic import BaseModel

from halab.classes import _gradebooks, _grades, pages, tables
from halab.classes._entries import Entry
from halab.classes._grades import Grade
from halab.classes.job import Outcome
from halab.classes.pool import Graded
from halab.core.errors import LabError, UsageError
from halab.core.files import caller, write_bytes, write_text
from halab.core.records import read_record, write_record
from halab.grading import export
from halab.grading.report import Report

#: The files with a student's verdicts, and the functions that return their texts.
REPORTS: dict[str, Callable[[Report], str]] = {
    "report.json": export.as_json,
    "report.xml": export.as_junit,
    "report.md": export.as_markdown,
    "gradescope.json": tables.gradescope,
}
_OVERRIDES = "overrides.csv"


class _Class(BaseModel):
    """`replaced`: the ids whose uploads have another id now."""

    entries: list[Entry] = []
    replaced: list[str] = []


class Results:
    """The folder with the results of a class. Its files belong to the user who called halab."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.folder = folder
        self.path = folder / "results.jsonl"
        self._give(folder)

    def known(self) -> dict[str, Outcome]:
        """Return student -> outcome, in the order of their names.

        A line that a crash cut off does not count.
        """
        found = {}
        # Not as text: its lines would also end at U+2028, which can be in a message.
        for line in self.path.read_bytes().splitlines() if self.path.exists() else ():
            try:
                outcome = Outcome.model_validate_json(line)
            except ValueError:
                continue
            found[outcome.student] = outcome
        replaced = set(self._class().replaced)
        return {name: found[name] for name in sorted(found) if name not in replaced}

    def _class(self) -> _Class:
        """Results of halab 0.2 have no such record. Raises LabError."""
        path = self.folder / "class.json"
        return read_record(path, _Class, fix=f"remove {path}, and grade again") or _Class()

    def _enter(self, entries: list[Entry]) -> None:
        """Record who is in the class now. Raises LabError, UsageError for wrong overrides.

        A student of an earlier command stays, unless the same upload has another id now.
        """
        before = self._class()
        now = {entry.student: entry for entry in entries}
        owners = {source: entry.student for entry in entries for source in entry.sources}
        replaced = set(before.replaced)
        earlier = {name: Entry(student=name, sources=[name]) for name in self.known()}
        for name, old in (earlier | {entry.student: entry for entry in before.entries}).items():
            if not old.sources or (name in now and now[name].sources):
                continue
            if all(owners.get(source, name) != name for source in old.sources):
                replaced.add(name)
            else:
                now[name] = old
        replaced -= {name for name, entry in now.items() if entry.sources}
        _grades.overrides(self.folder / _OVERRIDES, now)  # refuse them before anything changes
        user = caller()
        record = _Class(entries=list(now.values()), replaced=sorted(replaced))
        write_record(self.folder / "class.json", record, owner=(user.pw_uid, user.pw_gid))

    def _rows(self, known: dict[str, Outcome]) -> list[Grade]:
        """The rows of the results. Raises UsageError for wrong overrides."""
        entries = {name: Entry(student=name) for name in known}
        entries |= {entry.student: entry for entry in self._class().entries}
        decided = defaultdict(list)
        for override in _grades.overrides(self.folder / _OVERRIDES, entries):
            decided[override.student].append(override)
        outcomes = {name: Outcome(student=name, digest="") for name in entries} | known
        return [Grade(outcomes[name], entries[name], decided[name]) for name in sorted(entries)]

    def _finish(self, book: _gradebooks.Gradebook | None) -> list[Grade]:
        """Write all tables and pages again, fill in a teacher's export, and return the grades."""
        known = self.known()
        grades = self._rows(known)
        self._write_class(known)
        texts = [(one, pages._for_student(one)) for one in grades if one.outcome.digest]
        for grade, text in texts:
            if (folder := self._own(grade.entry.student)).is_dir():
                write_text(folder / "feedback.html", text)
                self._give(folder / "feedback.html")
        for platform in ("Moodle", "Canvas"):
            if packed := _gradebooks.feedback(platform, texts):
                write_bytes(self.folder / f"{platform.lower()}-feedback.zip", packed)
        if book:
            worth = sum(tables._worth(grades).values())
            write_text(self.folder / book.file, book.filled(grades, worth))
        if not (self.folder / _OVERRIDES).exists():
            write_text(self.folder / _OVERRIDES, ",".join(_grades.COLUMNS) + "\n")
        self._give(*self.folder.iterdir())
        return grades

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

        The line in `results.jsonl` comes last. After a crash before it, the next command grades
        the student again, and so completes the other files.
        """
        outcome = graded.outcome
        try:
            self._write_student(graded)
            self._write_class(self.known() | {outcome.student: outcome})
            with self.path.open("a") as file:
                self._give(*self.folder.iterdir())
                file.write(f"\n{outcome.model_dump_json(by_alias=True)}\n")
                file.flush()
                os.fsync(file.fileno())
        except OSError as error:
            raise LabError(
                f"halab cannot save results in {self.folder}: {error.strerror or error}",
                fix="free some space or correct the permissions, and run the same command again",
            ) from None

    def _write_student(self, graded: Graded) -> None:
        """Write the files in a student's folder, and remove the reports of a former grade."""
        outcome = graded.outcome
        folder = self._own(outcome.student)
        folder.mkdir(parents=True, exist_ok=True)
        if graded.evidence:
            write_bytes(self.evidence(outcome.student), graded.evidence)
        for name, text_of in REPORTS.items():
            if outcome.report:
                write_text(folder / name, text_of(outcome.report))
            else:
                (folder / name).unlink(missing_ok=True)
        write_text(folder / "feedback.html", pages.for_student(outcome))
        self._give(folder, *folder.iterdir())

    def _write_class(self, known: dict[str, Outcome]) -> None:
        """Write the tables and the page of the class. `known`: student -> outcome."""
        folders = {student: f"students/{folder_name(student)}" for student in known}
        try:
            grades = self._rows(known)
        except UsageError:  # the teacher edits the overrides right now; `_finish` tells of it
            return
        write_text(self.folder / "class.csv", tables._class_csv(grades))
        write_text(self.folder / "canvas.csv", tables._canvas_csv(grades))
        write_text(self.folder / "class.html", pages._for_teacher(grades, folders))

    def _own(self, student: str) -> Path:
        """The folder of one student."""
        return self.folder / "students" / folder_name(student)

    def _give(self, *paths: Path) -> None:
        """Give what root wrote to the user who called halab.

        Becoming that user for a moment would also concern the threads that start labs (seteuid(2)).
        """
        user = caller()
        for path in paths:
            os.chown(path, user.pw_uid, user.pw_gid, follow_symlinks=False)


def folder_name(student: str) -> str:
    """Return the name of a student's folder: unique for each student, and never a path."""
    plain = re.sub(r"[^\w.-]", "_", student).lstrip(".")
    if plain == student and 0 < len(plain) <= 60:
        return plain
    return f"{plain[:40]}-{hashlib.sha256(student.encode()).hexdigest()[:8]}"
