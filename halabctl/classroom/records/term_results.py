"""The results of a term grow chapter by chapter: a grading replaces only the chapters that it has.

Each outcome in the results, and each archive of evidence, is about all of a student's chapters.
An outcome has a `Part` for each chapter, which says what work was graded, and with which checks.
"""

import io
import lzma
import tarfile
from collections.abc import Collection, Iterable
from pathlib import Path, PurePosixPath

from halab.grading.report import Report
from halabctl.classroom.job import Job, Outcome, Part

OUTDATED = "these points are from an earlier grading, because the last one did not finish"
JOB, OUTCOME = "./job.json", "./outcome.json"
#: Name in an archive -> the bytes.
Files = dict[str, bytes]


def merged(old: Outcome | None, new: Outcome) -> Outcome:
    """The old outcome with the chapters of the new one. A failed lab leaves their points."""
    if not (old and new.parts):
        return new
    lab_failed = bool(new.error) and not new.has_evidence
    notes = notes_merged(old.notes, new.notes, new.parts)
    parts = dict(sorted((old.parts | new.parts).items()))
    if lab_failed:
        notes += [f"{one.name}: {OUTDATED}" for one in old.chapters if one.name in new.parts]
        for name, part in old.parts.items():
            if part.work == parts[name].work and not part.error:  # its grade still holds
                parts[name] = part
    return Outcome(
        student=new.student,
        digest=new.digest,
        report=old.report if lab_failed else _reports(old.report, new.report, new.parts),
        notes=notes,
        error=_errors(parts),
        seconds=new.seconds or old.seconds,
        parts=parts,
    )


def _errors(parts: dict[str, Part]) -> str:
    return "; ".join(dict.fromkeys(part.error for part in parts.values() if part.error))


def inherited(heir: str, own: Outcome | None, old: Outcome) -> Outcome:
    """The chapters of `old`, graded under a wrong id, that the right id `heir` lacks in `own`."""
    parts = {name: part for name, part in old.parts.items() if not own or name not in own.parts}
    return old.model_copy(update={"student": heir, "parts": parts})


def outdated(outcome: Outcome, present: Job, assigned: Collection[str]) -> list[str]:
    """The assigned chapters that another halab, other checks or other incidents have graded.

    `present` has the digests that a grading would get now.
    """
    found = []
    for name, part in outcome.parts.items():
        now = present.as_part(name)
        same = (part.checks, part.conditions) == (now.checks, now.conditions)
        if name in assigned and not (same or part.error):
            found.append(name)
    return found


def without(outcome: Outcome, names: Collection[str]) -> Outcome:
    """An outcome without these chapters."""
    if outcome.parts.keys().isdisjoint(names):
        return outcome
    parts = {name: part for name, part in outcome.parts.items() if name not in names}
    update = {
        "report": _reports(outcome.report, None, names),
        "notes": notes_merged(outcome.notes, [], names),
        "parts": parts,
        "error": _errors(parts),
    }
    return outcome.model_copy(update=update)


def _reports(old: Report | None, new: Report | None, replaced: Collection[str]) -> Report | None:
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


def notes_merged(old: list[str], new: list[str], replaced: Iterable[str]) -> list[str]:
    """The new notes, and the old ones about other chapters. Such a note begins with its chapter."""
    kept = [note for note in old if is_about_a_chapter(note)]
    kept = [note for note in kept if not note.startswith(tuple(replaced))]
    return list(dict.fromkeys([*kept, *new]))


def is_about_a_chapter(note: str) -> bool:
    """True if it begins like "04-". The others are about a download, and end with the next one."""
    return note[:2].isdigit() and note[2:3] == "-"


# -- evidence --------------------------------------------------------------------------------------


def unpacked(archive: Path | bytes) -> Files:
    """The files of a student's evidence; none if it is missing or damaged."""
    found = {}
    try:
        data = archive if isinstance(archive, bytes) else archive.read_bytes()
        with tarfile.open(fileobj=io.BytesIO(data)) as opened:
            for member in opened:
                if member.isfile() and (file := opened.extractfile(member)):
                    found[member.name] = file.read()
        Job.model_validate_json(found[JOB])
        Outcome.model_validate_json(found[OUTCOME])
    except OSError, EOFError, KeyError, ValueError, tarfile.TarError, lzma.LZMAError:
        return {}
    return found


def evidence_merged(path: Path, evidence: bytes, replaced: Collection[str]) -> bytes:
    """New evidence, with all other chapters of the old one. The nodes' files are the new ones."""
    old, new = unpacked(path) if replaced else {}, unpacked(evidence)
    if not (old and new):
        return evidence
    old_job, job = (Job.model_validate_json(files[JOB]) for files in (old, new))
    before, after = (Outcome.model_validate_json(files[OUTCOME]) for files in (old, new))
    kept = old_job.notebooks.keys() - set(replaced)
    job.notebooks |= {name: old_job.notebooks[name] for name in kept}
    after.report = _reports(before.report, after.report, replaced)
    new |= {name: data for name, data in old.items() if PurePosixPath(name).stem in kept}
    new[JOB] = job.model_dump_json().encode()
    new[OUTCOME] = after.model_dump_json(by_alias=True, indent=1).encode()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:xz") as archive:
        for name, data in sorted(new.items()):
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return packed.getvalue()


def stored_job(evidence: Files) -> Job:
    """The job with the notebooks that the grader ran; an empty one without evidence."""
    return Job.model_validate_json(evidence[JOB]) if evidence else Job(student="", notebooks={})
