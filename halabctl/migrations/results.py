"""Results of halab 0.4 and earlier: their outcomes have no parts, and their record no version."""

from halabctl.classroom.hand_ins.layouts import worksheet_time
from halabctl.classroom.hand_ins.matching import OF_AN_ATTEMPT, Entry
from halabctl.classroom.job import Outcome, Part
from halabctl.classroom.records import term_results
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.records.counting import Attempt
from halabctl.classroom.records.results import Results
from halabctl.migrations.downloads import work


def migrate(kept: Results) -> None:
    """Save old results in today's form. Needs their lock; safe to repeat after a crash.

    The old lines of `results.jsonl` stay, and the record is replaced last, in one step.
    """
    before, (record, known) = kept.known(), opened(kept)
    for name, outcome in known.items():
        if outcome != before[name]:
            if not before[name].parts:
                kept.write_notebooks(name, term_results.unpacked(kept.evidence(name)))
            kept.append(outcome)
    if (known or record.entries) and record != kept.class_record():
        record.write(kept.folder)


def opened(kept: Results) -> tuple[ClassRecord, dict[str, Outcome]]:
    """The record and the outcomes in today's form. It writes nothing, so a preview can use it."""
    record, known = kept.class_record(), kept.known()
    entries = {entry.student: entry for entry in record.entries}
    for id, own in record.attempts.items() if not record.version else ():
        entry = entries.get(id)
        record.attempts[id] = {name: attempts(old, name, entry) for name, old in own.items() if old}
    record.version = 1
    for id in known:
        entry, own = entries.get(id), record.attempts.setdefault(id, {})
        known[id] = _outcome(known[id], entry, kept)
        for name, part in known[id].parts.items():
            if name not in own and not part.error:
                place = entry.files.get(name, "") if entry else ""
                own[name] = attempts([Attempt(work=part.work, place=place)], name, entry)
    return record, known


def _outcome(old: Outcome, entry: Entry | None, kept: Results) -> Outcome:
    """An outcome with the record of its chapters."""
    parts = old.parts
    if not parts and (old.report or old.error):  # halab 0.3
        stored = term_results.stored_job(term_results.unpacked(kept.evidence(old.student)))
        parts = {one.name: Part() for one in old.chapters}
        for name, notebook in stored.notebooks.items():
            parts[name] = stored.as_part(name, work(notebook.encode()))
        if old.error and entry:
            parts |= {name: Part() for name in entry.files}
        for part in parts.values():
            part.error = old.error
    return old.model_copy(update={"parts": dict(sorted(parts.items()))})


def attempts(old: list[Attempt], chapter: str, entry: Entry | None) -> list[Attempt]:
    """One attempt for each content. The last one counted, and the entry has its notes."""
    found: dict[str, Attempt] = {}
    for one in old:
        before = found.pop(one.work, None)
        one.old_files = [*(before.old_files if before else ()), (one.place, one.changed)]
        if before:
            one.when, one.guessed = max(one.when, before.when), one.guessed and before.guessed
        one.begun, one.aside = one.answered, one.work != old[-1].work
        found[one.work] = one
    if entry:
        last = old[-1]
        last.submitted, last.late = entry.submitted, entry.late
        if entry.number and f"_{entry.number}_assignsubmission_" in last.place:
            last.when = worksheet_time(entry.submitted)  # the worksheet of this very upload
        last.unanswered = entry.unanswered.get(chapter, [])
        last.notes, last.problems = _about(chapter, entry.notes), _about(chapter, entry.problems)
    return list(found.values())


def _about(chapter: str, notes: list[str]) -> list[str]:
    return [note for note in notes if note.startswith(chapter) and OF_AN_ATTEMPT.match(note)]
