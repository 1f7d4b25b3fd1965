"""Recognise the files that halab 0.4 or earlier has graded, when a download has them again.

Those results kept no notebooks, and their digests are of another kind. Nor did they record a draft
of a chapter that was not assigned. So this part of their migration waits for the downloads.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterable
from pathlib import PurePosixPath

import nbformat

from halabctl.classroom import job
from halabctl.classroom.hand_ins import choosing, copies
from halabctl.classroom.records.counting import Attempt
from halabctl.editions import cell_matching

#: Some packers give every file the year 1980. Seconds since 1970.
YEAR_2000 = 946_684_800


def find_old_work(data: bytes, known: list[Attempt], read_graded: Callable[[], str]) -> str:
    """Return the work id of the old attempt that a notebook is; empty if it is none of them.

    `read_graded` returns the notebook that was graded. If the student typed code into the duplicate
    of a check's cell, the old digest does not cover it, so we compare it with that notebook.
    """
    old_works = {attempt.work for attempt in known if not attempt.digests}
    if not old_works:
        return ""
    copy = copies.make_copy(data)
    # halab 0.3 knew only our copy of the notebook, in which no given cell is missing.
    works = {
        job.digest_work(copy),
        digest_as_before(data),
        digest_as_before(nbformat.writes(copy.notebook).encode()),
    }
    typed = filter(choosing.is_typed_into, copies.read_copy(data).cells)
    typed_code = {cell.source.strip() for cell in typed}.intersection(copy.code_texts)
    if typed_code and (text := read_graded()):
        graded_code = {cell.source.strip() for cell in copies.read_copy(text.encode()).cells}
        if not typed_code <= graded_code:
            return ""
    return min(works & old_works, default="")


def digest_as_before(notebook: bytes) -> str:
    """Return the digest that halab 0.4 and earlier gave to a notebook's code."""
    code = []
    for cell in copies.parse_notebook(notebook).cells:
        is_code = cell.cell_type == "code" or cell_matching.is_exercise(cell)
        if is_code and not (cell_matching.is_locked(cell) or cell_matching.is_check_cell(cell)):
            code.append(cell.source.strip())
    return job.short_digest(json.dumps(list(dict.fromkeys(code))))


def find_old_downloads(files: Iterable[tuple[Attempt, list[Attempt]]]) -> set[str]:
    """Return the names of the downloads that an old halab has read, and that are unchanged.

    `files` are the attempts in the downloads, each with the known ones of its student and chapter.
    """
    same, changed = set[str](), set[str]()
    for new, known in files:
        if works := {attempt.work for attempt in known if new.place in dict(attempt.old_files)}:
            target = same if new.work in works else changed
            target.add(_get_download(new.place))
    return same - changed


def is_older_than_graded(new: Attempt, known: list[Attempt], old_downloads: set[str]) -> bool:
    """Tell whether a file is older than the one that an old halab has graded, as a draft is.

    It is in three cases: it comes from another of the downloads that the old halab has read; the
    old halab has recorded this very file; or the file's own time is earlier than that of the graded
    one.
    """
    graded = [attempt.old_files[-1] for attempt in known if attempt.old_files and not attempt.aside]
    if not graded:
        return False
    graded_place, graded_time = graded[-1]
    is_other_download = _get_download(new.place) in old_downloads - {_get_download(graded_place)}
    known_times = [
        time for attempt in known if attempt.work == new.work for _, time in attempt.old_files
    ]
    return is_other_download or new.changed in known_times or YEAR_2000 < new.changed < graded_time


def find_old_sources(students: Iterable[dict[str, list[Attempt]]]) -> dict[str, set[str]]:
    """Return chapter -> the downloads from which an old halab has taken it, for these students.

    Each student is a dictionary: chapter -> attempts.
    """
    sources: dict[str, set[str]] = defaultdict(set)
    for by_chapter in students:
        for chapter, known in by_chapter.items():
            sources[chapter] |= {
                _get_download(place) for attempt in known for place, _ in attempt.old_files
            }
    return sources


def was_left_out(
    new: Attempt,
    chapter: str,
    by_chapter: dict[str, list[Attempt]],
    old_downloads: set[str],
    sources: dict[str, set[str]],
) -> bool:
    """Tell whether an old halab has skipped this file, the student's only one for its chapter.

    That is so if it has read this download for the student, but has taken this chapter only from
    other downloads. `by_chapter` has the student's attempts, and `sources` has chapter -> those
    downloads.
    """
    download = _get_download(new.place)
    student_downloads = set[str]().union(*find_old_sources([by_chapter]).values())
    was_read = download in old_downloads and download in student_downloads
    is_alone = all(attempt.work == new.work for attempt in by_chapter.get(chapter, ()))
    return was_read and is_alone and bool(sources[chapter]) and download not in sources[chapter]


def _get_download(place: str) -> str:
    """Return the name of the download in a file's path, which is its first part."""
    return "".join(PurePosixPath(place).parts[:1])
