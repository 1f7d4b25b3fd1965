"""The job that `halab grade` makes of a hand-in."""

import tempfile
from pathlib import Path

from halabctl.classroom import job, planning
from halabctl.classroom.hand_ins import intake, matching
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.records.results import Results


def job_of(hand_in, chapters, roster=None):
    """Its notes are all that the student will read about the files."""
    record, (planned,) = ClassRecord(version=1), matching.plan_class([hand_in], roster, chapters)
    with tempfile.TemporaryDirectory() as folder:
        kept = Results(Path(folder))
        intake.record_attempts(record, [planned], kept, (), preview=False)
        counts = {
            k: one
            for k, one in record.find_counting_attempts(hand_in.student).items()
            if k in chapters
        }
        update = {"student": hand_in.student, "notes": planned.entry.problems}
        (made,) = planning.make_jobs(
            job.make_empty_job({}).model_copy(update=update), counts, None, kept
        )
    return made.model_copy(update={"notes": list(dict.fromkeys(made.notes))})
