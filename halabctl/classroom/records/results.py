"""The folder in which `halab grade` keeps a class's results. They survive a crash.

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

This module reads and writes the stored data. `halabctl.classroom.records.saving` adds a student's
result, and `halabctl.classroom.gradebooks` derives the tables and pages.
"""

import hashlib
import os
import re
from contextlib import suppress
from functools import cached_property
from pathlib import Path

from halab.core.files import get_calling_user
from halab.core.records import read_record, write_record
from halabctl.classroom.job import Outcome
from halabctl.classroom.records import term_results
from halabctl.classroom.records.class_record import ClassRecord


class Results:
    """The folder with the results of a class. Its files belong to the user who called halab.

    It reads each stored file once, at its first use, and then remembers what it writes itself.
    """

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.folder = folder
        self.path = folder / "results.jsonl"
        self.overrides_path = folder / "overrides.csv"
        self.held_back_path = folder / "held-back.json"
        self.give_to_caller(folder)
        self._file_versions = self._stat_stored_files()

    def refresh(self) -> None:
        """Forget what we have read if the files have changed. Call it after taking the lock."""
        versions = self._stat_stored_files()
        if versions != self._file_versions:
            self._file_versions = versions
            for cached in ("record", "held_back_checks", "_last_outcomes"):
                vars(self).pop(cached, None)

    def _stat_stored_files(self) -> dict[Path, tuple[int, int, int]]:
        """Return each stored file -> its inode, size and time. Any write changes one of them."""
        versions = {}
        for path in (self.path, self.folder / "class.json", self.held_back_path):
            with suppress(OSError):  # whoever reads the file reports the error
                status = path.stat()
                versions[path] = status.st_ino, status.st_size, status.st_mtime_ns
        return versions

    @cached_property
    def record(self) -> ClassRecord:
        """The stored record of the class. To change it, give a copy to `save_record`."""
        return ClassRecord.read(self.folder)

    def save_record(self, record: ClassRecord) -> None:
        """Replace the record of the class. Raises LabError."""
        record.write(self.folder)
        self.record = record.model_copy(deep=True)

    @cached_property
    def held_back_checks(self) -> dict[str, str]:
        """The teacher's own checks from an earlier command: file -> text. Raises LabError."""
        return read_record(self.held_back_path, dict[str, str], fix="use --checks DIR") or {}

    def save_held_back_checks(self, checks: dict[str, str]) -> None:
        """Save the teacher's own checks for later commands. Raises LabError."""
        user = get_calling_user()
        write_record(self.held_back_path, checks, owner=(user.pw_uid, user.pw_gid))
        self.held_back_checks = checks

    @property
    def outcomes(self) -> dict[str, Outcome]:
        """Student -> outcome, sorted by student, without what a corrected roster has taken away."""
        outcomes = {}
        for student in sorted(self._last_outcomes.keys() - set(self.record.replaced)):
            attempts = self.record.attempts.get(student, {}) if self.record.version else {}
            # A chapter with an empty list of attempts has turned out to be another student's work.
            disowned = [chapter for chapter in attempts if not attempts[chapter]]
            outcomes[student] = term_results.drop_chapters(self._last_outcomes[student], disowned)
        return outcomes

    @cached_property
    def _last_outcomes(self) -> dict[str, Outcome]:
        """Student -> that student's last line in `results.jsonl` that no crash has cut off."""
        if not self.path.exists():
            return {}
        outcomes: dict[str, Outcome] = {}
        parsed_beginnings = set()
        # As text, a line would also end at U+2028, which can be in a message.
        for line in reversed(self.path.read_bytes().splitlines()):
            # A line begins with its student. This saves us from parsing a term's older lines.
            beginning = line.partition(b'","digest":')[0]
            if beginning not in parsed_beginnings:
                with suppress(ValueError):
                    outcome = Outcome.model_validate_json(line)
                    outcomes.setdefault(outcome.student, outcome)
                    parsed_beginnings.add(beginning)
        return outcomes

    def append(self, outcome: Outcome) -> None:
        """Add a student's outcome to `results.jsonl`, and wait until it is on the disk."""
        line = outcome.model_dump_json(by_alias=True)
        with self.path.open("a") as file:
            self.give_to_caller(*self.folder.iterdir())
            file.write(f"\n{line}\n")  # the first newline ends a line that a crash has cut off
            file.flush()
            os.fsync(file.fileno())
        self._last_outcomes[outcome.student] = Outcome.model_validate_json(line)

    def student_folder(self, student: str) -> Path:
        """Return the folder with a student's page, verdicts and evidence."""
        return self.folder / "students" / folder_name(student)

    def evidence(self, student: str) -> Path:
        """Return the path of the archive with a student's evidence."""
        return self.student_folder(student) / "evidence.tar.xz"

    def give_to_caller(self, *paths: Path) -> None:
        """Give what root wrote to the user who called halab.

        Becoming that user for a moment would also concern the threads that start labs (seteuid(2)).
        """
        user = get_calling_user()
        for path in paths:
            os.chown(path, user.pw_uid, user.pw_gid, follow_symlinks=False)


def folder_name(student: str) -> str:
    """Return the name of a student's folder: unique for each student, and never a path."""
    safe_name = re.sub(r"[^\w.-]", "_", student).lstrip(".")
    if safe_name == student and 0 < len(safe_name) <= 60:
        return safe_name
    return f"{safe_name[:40]}-{hashlib.sha256(student.encode()).hexdigest()[:8]}"
