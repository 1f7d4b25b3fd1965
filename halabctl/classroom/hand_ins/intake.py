"""Add the attempts in a teacher's downloads to the record of a class, and store their notebooks."""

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
from halabctl.classroom.hand_ins.choosing import Candidate
from halabctl.classroom.hand_ins.matching import StudentPlan
from halabctl.classroom.records import term_results
from halabctl.classroom.records.class_record import ClassRecord
from halabctl.classroom.records.counting import Attempt, add_attempt
from halabctl.classroom.records.results import Results
from halabctl.migrations import downloads


def record_attempts(
    record: ClassRecord,
    planned: list[StudentPlan],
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
        _set_worksheet_times(plan, record.uploads.setdefault(plan.entry.student, {}))
        by_chapter = record.attempts.setdefault(plan.entry.student, {})
        _identify_works(plan, by_chapter, results, preview=preview)
        files += [(new, by_chapter.get(summary.chapter, [])) for summary, new in plan.candidates]
    team_changes.mark_attempts_of_other_teams(record.attempts, planned, outcomes or {})
    # These two matter only in results that halab 0.4 or earlier has begun.
    old_downloads = downloads.find_old_downloads(files)
    old_sources = downloads.find_old_sources(record.attempts.values())
    for plan in planned:
        by_chapter = record.attempts[plan.entry.student]
        for summary, new in plan.candidates:
            chapter = summary.chapter
            known = by_chapter.get(chapter, [])
            if only:
                new.aside = chapter not in only
            else:
                new.aside = downloads.was_left_out(
                    new, chapter, by_chapter, old_downloads, old_sources
                )
            is_older = downloads.is_older_than_graded(new, known, old_downloads)
            by_chapter[chapter] = add_attempt(known, new, seen_before=is_older)
            if results and not preview:
                _store_notebook(results, Candidate(summary, new))
    _take_from_wrong_owners(record, planned)


def _set_worksheet_times(plan: StudentPlan, times: dict[str, str]) -> None:
    """Set `when` in the attempts that came through Moodle, from the time in its worksheet.

    Only the worksheet tells when a student handed in, and it may be older or newer than the
    download. So `times` records each upload's digest -> its time, or "" for none, and three rules
    apply:

    An upload keeps the time with which halab first saw it. A time belongs only to the first upload
    that came with it. And notebooks that once came without a time never get one, even if unpacking
    or downloading them again has changed the times of their files.
    """
    uploads = defaultdict(list)  # the download's folder and the participant's number -> attempts
    for summary, attempt in plan.candidates:
        if (sender := summary.file.sender) and sender.platform == "Moodle":
            uploads[sender.above, sender.number].append(attempt)
    numbers = [number for _, number in uploads]
    for (_, number), attempts in uploads.items():
        files = sorted((attempt.notebook, attempt.changed) for attempt in attempts)
        upload_digest = job.short_digest(repr([number, files]))
        content_digest = job.short_digest(repr([number, [notebook for notebook, _ in files]]))
        time = plan.worksheet.get(number, "") if len(plan.worksheet) == 1 else ""
        is_in_doubt = time in times.values() or numbers.count(number) > 1
        came_without_time = times.get(content_digest) == ""
        times.setdefault(upload_digest, "" if is_in_doubt or came_without_time else time)
        times.setdefault(content_digest, times[upload_digest])
        for attempt in attempts:
            attempt.when = times[upload_digest]


def _identify_works(
    plan: StudentPlan, known: dict[str, list[Attempt]], results: Results | None, *, preview: bool
) -> None:
    """Set `work`, the id of the student's code, in each of a student's new attempts.

    An attempt with the same code as a known one gets that one's id, so it needs no new grade. This
    holds even after an update of the course has changed the cells around the answers. `known` has
    chapter -> the student's recorded attempts.
    """
    chapters = [summary.chapter for summary, _ in plan.candidates]
    for summary, new in plan.candidates:
        attempts = known.get(summary.chapter, [])
        works_by_digest = {digest: old.work for old in attempts for digest in old.digests}
        new.digests, new.work = [new.notebook], works_by_digest.get(new.notebook, "")
        if preview and not attempts and chapters.count(summary.chapter) == 1:
            new.work = new.notebook  # there is nothing to compare it with
        if not new.work:
            data = summary.file.read()
            code_digest = job.digest_work(copies.make_copy(data))
            # An earlier halab may have digested the same answers with other given cells.
            for old in attempts:
                if not results or code_digest in works_by_digest:
                    break
                if stored := read_notebook(results, old):
                    works_by_digest[job.digest_work(copies.make_copy(stored))] = old.work
            read_graded = partial(
                _read_graded_notebook, results, plan.entry.student, summary.chapter
            )
            new.work = (
                works_by_digest.get(code_digest)
                or downloads.find_old_work(data, attempts, read_graded)
                or code_digest
            )
            new.digests.append(code_digest)


def _read_graded_notebook(results: Results | None, student: str, chapter: str) -> str:
    """Return the notebook that the last grading of a chapter ran; empty if there is none."""
    evidence = term_results.unpack_evidence(results.evidence(student)) if results else {}
    return term_results.read_stored_job(evidence).notebooks.get(chapter, "")


def _take_from_wrong_owners(record: ClassRecord, planned: list[StudentPlan]) -> None:
    """Remove a file from its former owner's attempts, after a correction of the roster.

    The files of a team stay with a member who has left it.
    """
    owners = defaultdict(set)
    for plan in planned:
        for summary, new in plan.candidates:
            if plan.confirmed and not (summary.file.sender and summary.file.sender.team):
                owners[new.place, new.notebook].add(plan.entry.student)
    for plan in planned:
        student = plan.entry.student
        for attempts in record.attempts[student].values():
            for attempt in list(attempts):
                file_owners = owners.get((attempt.place, attempt.notebook))
                if file_owners and student not in file_owners:
                    attempts.remove(attempt)


# -- the notebooks ---------------------------------------------------------------------------------


def _locate_notebook(results: Results, attempt: Attempt) -> Path:
    return results.folder / "attempts" / f"{attempt.notebook}.ipynb.gz"


def _store_notebook(results: Results, candidate: Candidate) -> None:
    """Save a notebook without its outputs, because a later command may have to grade it."""
    path = _locate_notebook(results, candidate.attempt)
    if read_notebook(results, candidate.attempt):
        return
    handed_in = copies.read_copy(candidate.summary.file.read())
    for cell in handed_in.cells:
        cell.pop("attachments", None)
        if "outputs" in cell:
            cell.outputs = []
    try:
        path.parent.mkdir(exist_ok=True)
        write_bytes(path, gzip.compress(json.dumps(handed_in).encode()))
        results.give_to_caller(path.parent, path)
    except OSError as error:
        raise LabError(
            f"halab cannot save {path}: {error.strerror or error}",
            fix="free some space or correct the permissions, and run the same command again",
        ) from None


def read_notebook(results: Results, attempt: Attempt) -> bytes:
    """Return the notebook of an attempt; empty if the results lack it, or if it is damaged."""
    try:
        return gzip.decompress(_locate_notebook(results, attempt).read_bytes())
    except OSError, EOFError, zlib.error:
        return b""
