"""The results of a term grow chapter by chapter: a grading replaces only the chapters that it has.

Each outcome in the results, and each archive of evidence, is about all of a student's chapters.
An outcome has a `Part` for each chapter, which says what work was graded, and with which checks.
"""

import io
import lzma
import tarfile
from collections.abc import Collection
from pathlib import Path, PurePosixPath

from halab.grading.report import Report
from halabctl.classroom.job import Job, Outcome, Part
from halabctl.classroom.notes import Note

OUTDATED = "these points are from an earlier grading, because the last one did not finish"
JOB, OUTCOME = "./job.json", "./outcome.json"
#: Name in an archive -> the bytes.
Files = dict[str, bytes]


def merge_outcomes(old: Outcome | None, new: Outcome) -> Outcome:
    """Return the old outcome with the chapters of the new one.

    A failed lab keeps the old points.
    """
    if not (old and new.parts):
        return new
    lab_failed = bool(new.error) and not new.has_evidence
    notes = merge_notes(old.notes, new.notes, new.parts)
    parts = dict(sorted((old.parts | new.parts).items()))
    if lab_failed:
        notes += [
            Note.about(chapter.name, OUTDATED)
            for chapter in old.chapters
            if chapter.name in new.parts
        ]
        for name, part in old.parts.items():
            if part.work == parts[name].work and not part.error:  # its grade still holds
                parts[name] = part
    return Outcome(
        student=new.student,
        digest=new.digest,
        report=old.report if lab_failed else _merge_reports(old.report, new.report, new.parts),
        notes=notes,
        error=_join_errors(parts),
        seconds=new.seconds or old.seconds,
        parts=parts,
    )


def _join_errors(parts: dict[str, Part]) -> str:
    return "; ".join(dict.fromkeys(part.error for part in parts.values() if part.error))


def transfer_chapters(new_id: str, existing: Outcome | None, old: Outcome) -> Outcome:
    """Return the chapters of `old`, graded under a wrong id, that the right id has no grade for."""
    parts = {
        name: part for name, part in old.parts.items() if not existing or name not in existing.parts
    }
    return old.model_copy(update={"student": new_id, "parts": parts})


def find_outdated(outcome: Outcome, present: Job, assigned: Collection[str]) -> list[str]:
    """Return the assigned chapters whose grades are outdated.

    A grade is outdated if halab, the checks or the incidents have changed since. `present` is an
    empty job with the digests that a grading would get now.
    """
    names = []
    for name, part in outcome.parts.items():
        now = present.make_part(name)
        is_same = (part.checks, part.conditions) == (now.checks, now.conditions)
        if name in assigned and not (is_same or part.error):
            names.append(name)
    return names


def drop_chapters(outcome: Outcome, names: Collection[str]) -> Outcome:
    """Return an outcome without these chapters."""
    if outcome.parts.keys().isdisjoint(names):
        return outcome
    parts = {name: part for name, part in outcome.parts.items() if name not in names}
    update = {
        "report": _merge_reports(outcome.report, None, names),
        "notes": merge_notes(outcome.notes, [], names),
        "parts": parts,
        "error": _join_errors(parts),
    }
    return outcome.model_copy(update=update)


def _merge_reports(
    old: Report | None, new: Report | None, replaced: Collection[str]
) -> Report | None:
    """Take the `replaced` chapters from the new report, and all others from the old one."""
    chapters = []
    if old:
        chapters += [chapter for chapter in old.chapters if chapter.name not in replaced]
    if new:
        chapters += [chapter for chapter in new.chapters if chapter.name in replaced]
    newest = new or old
    if not (newest and chapters):
        return None
    chapters.sort(key=lambda chapter: chapter.name)
    return newest.model_copy(update={"chapters": chapters})


def merge_notes(old: list[Note], new: list[Note], replaced: Collection[str]) -> list[Note]:
    """Return the new notes, after the old ones about chapters that are not `replaced`."""
    remaining = [note for note in old if note.chapter and note.chapter not in replaced]
    return list(dict.fromkeys([*remaining, *new]))


# -- evidence --------------------------------------------------------------------------------------


def unpack_evidence(archive: Path | bytes) -> Files:
    """Return the files of a student's evidence; none if it is missing or damaged."""
    files = {}
    try:
        data = archive if isinstance(archive, bytes) else archive.read_bytes()
        with tarfile.open(fileobj=io.BytesIO(data)) as tar:
            for member in tar:
                if member.isfile() and (file := tar.extractfile(member)):
                    files[member.name] = file.read()
        Job.model_validate_json(files[JOB])
        Outcome.model_validate_json(files[OUTCOME])
    except OSError, EOFError, KeyError, ValueError, tarfile.TarError, lzma.LZMAError:
        return {}
    return files


def merge_evidence(path: Path, evidence: bytes, replaced: Collection[str]) -> bytes:
    """Return the new `evidence`, with the chapters from the archive at `path` that it lacks.

    `replaced` are the chapters of the new evidence. The files of the nodes are the new ones.
    """
    old, new = unpack_evidence(path) if replaced else {}, unpack_evidence(evidence)
    if not (old and new):
        return evidence
    old_job, job = (Job.model_validate_json(files[JOB]) for files in (old, new))
    old_outcome, outcome = (Outcome.model_validate_json(files[OUTCOME]) for files in (old, new))
    other_chapters = old_job.notebooks.keys() - set(replaced)
    job.notebooks |= {name: old_job.notebooks[name] for name in other_chapters}
    outcome.report = _merge_reports(old_outcome.report, outcome.report, replaced)
    new |= {name: data for name, data in old.items() if PurePosixPath(name).stem in other_chapters}
    new[JOB] = job.model_dump_json().encode()
    new[OUTCOME] = outcome.model_dump_json(by_alias=True, indent=1).encode()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:xz") as archive:
        for name, data in sorted(new.items()):
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return packed.getvalue()


def read_stored_job(evidence: Files) -> Job:
    """Return the job with the notebooks that the grader ran; an empty one without evidence."""
    return Job.model_validate_json(evidence[JOB]) if evidence else Job(student="", notebooks={})
