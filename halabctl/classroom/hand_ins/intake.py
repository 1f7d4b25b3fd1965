"""Add the attempts in a teacher's downloads to the record of a class."""

import gzip
import json
import zlib
from collections import defaultdict
from collections.abc import Collection, Mapping
from functools import partial
from pathlib import Path

from halab.core.errors import LabError
from halab.core.files import write_bytes
from halabctl.classroom import job
from halabctl.classroom.hand_ins import copies, team_changes
from halabctl.classroom.hand_ins.choosing import Found
from halabctl.classroom.hand_ins.matching import Planned
from halabctl.classroom.records import term_results
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.records.counting import Attempt, with_attempt
from halabctl.classroom.records.results import Results
from halabctl.migrations import downloads


def add(
    record: ClassRecord,
    planned: list[Planned],
    results: Results | None,
    only: Collection[str],
    outcomes: Mapping[str, job.Outcome] | None = None,
    *,
    preview: bool,
) -> None:
    """Record each attempt, and store its notebook unless this is a preview. Raises LabError.

    With `only`, the attempts at other chapters do not count. `outcomes` has student -> the grades
    of earlier commands.
    """
    files = []  # each new attempt, with the known ones of its student and chapter
    for plan in planned:
        _date_by_worksheet(plan, record.uploads.setdefault(plan.entry.student, {}))
        by_chapter = record.attempts.setdefault(plan.entry.student, {})
        _name_works(plan, by_chapter, results, preview=preview)
        files += [(new, by_chapter.get(summary.chapter, [])) for summary, new in plan.found]
    team_changes.mark_attempts_of_other_teams(record.attempts, planned, outcomes or {})
    # These two matter only in results that halab 0.4 or earlier has begun.
    old_downloads = downloads.read_before(files)
    old_sources = downloads.graded_from(record.attempts.values())
    for plan in planned:
        by_chapter = record.attempts[plan.entry.student]
        for summary, new in plan.found:
            chapter = summary.chapter
            known = by_chapter.get(chapter, [])
            if only:
                new.aside = chapter not in only
            else:
                new.aside = downloads.was_left_out(
                    new, chapter, by_chapter, old_downloads, old_sources
                )
            is_older = downloads.came_earlier(new, known, old_downloads)
            by_chapter[chapter] = with_attempt(known, new, seen_before=is_older)
            if results and not preview:
                _keep(results, Found(summary, new))
    _take_from_wrong_owners(record, planned)


def _date_by_worksheet(one: Planned, times: dict[str, str]) -> None:
    """Give the uploads to Moodle their time. `times`: digest of a known upload -> its time.

    A worksheet may be older or newer than the download. So an upload keeps the time with which
    halab first saw it, and a time belongs only to the first upload that came with it.
    Unpacking or downloading again changes the times of the files, so an upload that came without
    a time never gets one.
    """
    uploads = defaultdict(list)
    for seen, attempt in one.found:
        if (sender := seen.file.sender) and sender.platform == "Moodle":
            uploads[sender.above, sender.number].append(attempt)
    numbers = [number for _, number in uploads]
    for (_, number), attempts in uploads.items():
        files = sorted((attempt.notebook, attempt.changed) for attempt in attempts)
        upload_digest = job.short_digest(repr([number, files]))
        content_digest = job.short_digest(repr([number, [notebook for notebook, _ in files]]))
        time = one.worksheet.get(number, "") if len(one.worksheet) == 1 else ""
        is_in_doubt = time in times.values() or numbers.count(number) > 1
        came_without_time = times.get(content_digest) == ""
        times.setdefault(upload_digest, "" if is_in_doubt or came_without_time else time)
        times.setdefault(content_digest, times[upload_digest])
        for attempt in attempts:
            attempt.when = times[upload_digest]


def _name_works(
    one: Planned, known: dict[str, list[Attempt]], kept: Results | None, *, preview: bool
) -> None:
    """Find out which content each file has.

    A known file stays the same work when an update of the course changes the cells around it.
    """
    chapters = [seen.chapter for seen, _ in one.found]
    for seen, new in one.found:
        attempts = known.get(seen.chapter, [])
        works = {digest: old.work for old in attempts for digest in old.digests}
        new.digests, new.work = [new.notebook], works.get(new.notebook, "")
        if preview and not attempts and chapters.count(seen.chapter) == 1:
            new.work = new.notebook  # there is nothing to compare it with
        if not new.work:
            data = seen.file.read()
            code = job.work_digest(copies.copy_of(data))
            for old in attempts:  # an earlier halab may have run other given cells around them
                if kept and code not in works and (stored := notebook(kept, old)):
                    works[job.work_digest(copies.copy_of(stored))] = old.work
            ran = partial(_graded_notebook, kept, one.entry.student, seen.chapter)
            new.work = works.get(code) or downloads.same_work(data, attempts, ran) or code
            new.digests.append(code)


def _graded_notebook(kept: Results | None, student: str, chapter: str) -> str:
    evidence = term_results.unpacked(kept.evidence(student)) if kept else {}
    return term_results.stored_job(evidence).notebooks.get(chapter, "")


def _take_from_wrong_owners(record: ClassRecord, planned: list[Planned]) -> None:
    """After a correction of the roster, a file is no attempt of its former owner any more.

    The files of a team stay with a member who has left it.
    """
    owners = defaultdict(set)
    for one in planned:
        for seen, new in one.found:
            if one.confirmed and not (seen.file.sender and seen.file.sender.team):
                owners[new.place, new.notebook].add(one.entry.student)
    for one in planned:
        student = one.entry.student
        for attempts in record.attempts[student].values():
            for attempt in list(attempts):
                file_owners = owners.get((attempt.place, attempt.notebook))
                if file_owners and student not in file_owners:
                    attempts.remove(attempt)


# -- the notebooks ---------------------------------------------------------------------------------


def _path(kept: Results, attempt: Attempt) -> Path:
    return kept.folder / "attempts" / f"{attempt.notebook}.ipynb.gz"


def _keep(kept: Results, found: Found) -> None:
    """Save a notebook without its outputs, because a later command may have to grade it."""
    path = _path(kept, found.attempt)
    if notebook(kept, found.attempt):
        return
    handed_in = copies.read_copy(found.seen.file.read())
    for cell in handed_in.cells:
        cell.pop("attachments", None)
        if "outputs" in cell:
            cell.outputs = []
    try:
        path.parent.mkdir(exist_ok=True)
        write_bytes(path, gzip.compress(json.dumps(handed_in).encode()))
        kept.give_to_caller(path.parent, path)
    except OSError as error:
        raise LabError(
            f"halab cannot save {path}: {error.strerror or error}",
            fix="free some space or correct the permissions, and run the same command again",
        ) from None


def notebook(kept: Results, attempt: Attempt) -> bytes:
    """The notebook of an attempt; empty if the results lack it, or if it is damaged."""
    try:
        return gzip.decompress(_path(kept, attempt).read_bytes())
    except OSError, EOFError, zlib.error:
        return b""
