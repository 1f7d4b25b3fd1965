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


def same_work(data: bytes, known: list[Attempt], ran: Callable[[], str]) -> str:
    """The work of the old attempt that this notebook is; empty if it is none of them.

    `ran` returns the notebook that was graded. Only that shows the code in a duplicated check.
    """
    unmatched = {one.work for one in known if not one.digests}
    if not unmatched:
        return ""
    copy = copies.make_copy(data)
    # halab 0.3 knew only our copy of the notebook, in which no given cell is missing.
    works = {job.digest_work(copy), work(data), work(nbformat.writes(copy.notebook).encode())}
    typed = filter(choosing.is_typed_into, copies.read_copy(data).cells)
    hidden = {cell.source.strip() for cell in typed}.intersection(copy.code_texts)
    if hidden and (text := ran()):
        graded = {cell.source.strip() for cell in copies.read_copy(text.encode()).cells}
        if not hidden <= graded:
            return ""
    return min(works & unmatched, default="")


def work(notebook: bytes) -> str:
    """The old digest of a notebook's code."""
    code = []
    for cell in copies.parse_notebook(notebook).cells:
        runs = cell.cell_type == "code" or cell_matching.is_exercise(cell)
        if runs and not (cell_matching.is_locked(cell) or cell_matching.is_check_cell(cell)):
            code.append(cell.source.strip())
    return job.short_digest(json.dumps(list(dict.fromkeys(code))))


def read_before(files: Iterable[tuple[Attempt, list[Attempt]]]) -> set[str]:
    """The names of the downloads that an old halab has read: its files in them are unchanged.

    `files` are the attempts in the downloads, each with the known ones of its student and chapter.
    """
    same, changed = set[str](), set[str]()
    for new, known in files:
        if works := {one.work for one in known if new.place in dict(one.old_files)}:
            target = same if new.work in works else changed
            target.add(_download(new.place))
    return same - changed


def came_earlier(new: Attempt, known: list[Attempt], old_downloads: set[str]) -> bool:
    """Whether a file is older than the one that an old halab has graded, such as a draft."""
    graded = [one.old_files[-1] for one in known if one.old_files and not one.aside]
    if not graded:
        return False
    place, changed = graded[-1]
    is_other_download = _download(new.place) in old_downloads - {_download(place)}
    times = [time for one in known if one.work == new.work for _, time in one.old_files]
    return is_other_download or new.changed in times or YEAR_2000 < new.changed < changed


def graded_from(students: Iterable[dict[str, list[Attempt]]]) -> dict[str, set[str]]:
    """Chapter -> the downloads from which an old halab has taken it, for any of these students."""
    found: dict[str, set[str]] = defaultdict(set)
    for own in students:
        for chapter, known in own.items():
            found[chapter] |= {_download(place) for one in known for place, _ in one.old_files}
    return found


def was_left_out(
    new: Attempt,
    chapter: str,
    own: dict[str, list[Attempt]],
    old_downloads: set[str],
    sources: dict[str, set[str]],
) -> bool:
    """Whether a file is a student's only attempt at a chapter that an old halab graded without it.

    `own` are the student's attempts by chapter, and `sources` is what `graded_from` returns.
    """
    download = _download(new.place)
    student_downloads = set[str]().union(*graded_from([own]).values())
    was_read = download in old_downloads and download in student_downloads
    is_alone = all(one.work == new.work for one in own.get(chapter, ()))
    return was_read and is_alone and bool(sources[chapter]) and download not in sources[chapter]


def _download(place: str) -> str:
    return "".join(PurePosixPath(place).parts[:1])
