"""Which attempts count after some downloads, without results, labs or pages."""

import re
from pathlib import Path

from halab.grading.report import Chapter, Check, Report
from halabctl.classroom.hand_ins import intake, matching, roster, search
from halabctl.classroom.job import Outcome
from halabctl.classroom.records.class_record import ClassRecord
from tests.downloads import ONE, TWO
from tests.unit.halabctl.classroom.facts import FACTS


def outcome_with(student, points):
    """The outcome of a student who has earned these points, which are by chapter."""
    graded = []
    for name, earned in points.items():
        check = Check(id=f"{name}/x", title="x", verdict="failed", points=earned, max_points=24)
        graded.append(Chapter(name=name, checks=[check]))
    return Outcome(student=student, digest="", report=Report(schema=1, lab=FACTS, chapters=graded))


class RecordedTerm:
    """The record of a class in memory. A notebook's mark is its points."""

    def __init__(self):
        self.record, self.marks = ClassRecord(version=1), {}

    def add(self, roster_path, *downloads):
        """Record the downloads of one command."""
        sources = {entry.student: entry.sources for entry in self.record.entries if entry.sources}
        found, students = search.find_hand_ins(map(Path, downloads)), roster.read(Path(roster_path))
        planned = matching.plan_class(found, students, [ONE, TWO], sources)
        outcomes = {student: outcome_with(student, self.points(student)) for student in sources}
        self.record.add([plan.entry for plan in planned], outcomes, roster=True)
        intake.record_attempts(self.record, planned, None, (), outcomes, preview=False)
        for plan in planned:
            for seen, attempt in plan.candidates:
                self.marks[attempt.work] = int(re.search(rb"echo mark (\d+)", seen.file.read())[1])

    def points(self, student):
        """Chapter -> the mark of the student's attempt that counts."""
        counts = self.record.find_counting_attempts(student)
        return {name: self.marks[attempt.work] for name, attempt in counts.items()}
