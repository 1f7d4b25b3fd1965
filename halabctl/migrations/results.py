"""Convert the results of halab 0.4 and earlier, when `halab grade` opens them.

Their outcomes have no `parts`, and their record of the class has no `version`.
"""

from halabctl.classroom.hand_ins.layouts import parse_worksheet_time
from halabctl.classroom.hand_ins.matching import Entry
from halabctl.classroom.job import Outcome, Part
from halabctl.classroom.notes import Note
from halabctl.classroom.records import saving, term_results
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.records.counting import Attempt
from halabctl.classroom.records.results import Results
from halabctl.migrations.downloads import digest_as_before


def migrate(results: Results) -> None:
    """Save old results in today's form. Needs their lock; safe to repeat after a crash.

    The old lines of `results.jsonl` stay, and the record is replaced last, in one step.
    """
    stored = results.outcomes
    record, outcomes = read_converted(results)
    for student, outcome in outcomes.items():
        if outcome != stored[student]:
            if not stored[student].parts:
                evidence = term_results.unpack_evidence(results.evidence(student))
                saving.write_notebook_pages(results, student, evidence)
            results.append(outcome)
    if (outcomes or record.entries) and record != results.record:
        results.save_record(record)


def read_converted(results: Results) -> tuple[ClassRecord, dict[str, Outcome]]:
    """Return a copy of the record, and student -> outcome, both in today's form.

    It writes nothing, so a preview can use it.
    """
    record, outcomes = results.record.model_copy(deep=True), results.outcomes
    entries = {entry.student: entry for entry in record.entries}
    if not record.version:
        for student, by_chapter in record.attempts.items():
            record.attempts[student] = {
                chapter: convert_attempts(old, chapter, entries.get(student))
                for chapter, old in by_chapter.items()
                if old
            }
        record.version = 1
    for student in outcomes:
        entry, by_chapter = entries.get(student), record.attempts.setdefault(student, {})
        outcomes[student] = _add_parts(outcomes[student], entry, results)
        for chapter, part in outcomes[student].parts.items():
            if chapter not in by_chapter and not part.error:  # graded, but never recorded
                place = entry.files.get(chapter, "") if entry else ""
                graded = Attempt(work=part.work, place=place)
                by_chapter[chapter] = convert_attempts([graded], chapter, entry)
    return record, outcomes


def _add_parts(old: Outcome, entry: Entry | None, results: Results) -> Outcome:
    """Return an outcome with a `Part` for each chapter. Missing ones come from its evidence."""
    parts = old.parts
    if not parts and (old.report or old.error):  # halab 0.3
        old_job = term_results.read_stored_job(
            term_results.unpack_evidence(results.evidence(old.student))
        )
        parts = {chapter.name: Part() for chapter in old.chapters}
        for name, notebook in old_job.notebooks.items():
            parts[name] = old_job.make_part(name, digest_as_before(notebook.encode()))
        if old.error and entry:
            parts |= {name: Part() for name in entry.files}
        for part in parts.values():
            part.error = old.error
    return old.model_copy(update={"parts": dict(sorted(parts.items()))})


def convert_attempts(old: list[Attempt], chapter: str, entry: Entry | None) -> list[Attempt]:
    """Convert a chapter's old attempts, one for each file, into one for each content.

    The last attempt was the one that counted, so the others are set aside. It also gets the time
    and the notes that the old format kept in the student's entry.
    """
    by_work: dict[str, Attempt] = {}
    last = old[-1]
    for attempt in old:
        attempt.old_files = [(attempt.place, attempt.changed)]
        if earlier := by_work.pop(attempt.work, None):
            attempt.old_files = earlier.old_files + attempt.old_files
            attempt.when = max(attempt.when, earlier.when)
            attempt.guessed = attempt.guessed and earlier.guessed
        attempt.begun = attempt.answered
        attempt.aside = attempt.work != last.work
        by_work[attempt.work] = attempt
    if entry:
        last.submitted, last.late = entry.submitted, entry.late
        if entry.number and f"_{entry.number}_assignsubmission_" in last.place:
            last.when = parse_worksheet_time(entry.submitted)  # the worksheet of this very upload
        last.unanswered = entry.unanswered.get(chapter, [])
        last.notes, last.problems = (
            _select_notes(chapter, entry.notes),
            _select_notes(chapter, entry.problems),
        )
    return list(by_work.values())


def _select_notes(chapter: str, notes: list[Note]) -> list[Note]:
    """Return the notes that are about the attempt at this chapter."""
    return [note for note in notes if note.chapter == chapter and note.is_about_attempt]
