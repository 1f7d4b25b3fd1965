"""Decide from the lab's records whether a cluster fits a chapter, and which one would.

Nothing here looks at a node. `halab.course._switch` asks the student, and acts on the answer.
"""

from dataclasses import dataclass
from enum import Enum, auto

from halab.course import chapters
from halab.course._bookmark import UNKNOWN, Bookmark
from halab.host._saved import Replaced

#: In place of the number of a kept cluster: the one that the lab has now.
PRESENT = 0
#: A cluster that waits in the lab's folder, and its bookmark.
Kept = tuple[Replaced, Bookmark]


class Fit(Enum):
    """Where a cluster stands, seen from a chapter."""

    OWN = auto()  # the student has begun the chapter on it
    START = auto()  # the chapter can begin on it, if the work before is right
    BEYOND = auto()  # it has been through the chapter
    BEHIND = auto()  # it lacks whole chapters that this one builds on
    OTHER = auto()  # it belongs to another branch of the course


@dataclass(frozen=True)
class Offer:
    """The cluster that a chapter should get: a student's by its number, or else ours."""

    number: int | None = None
    mark: Bookmark | None = None
    #: The chapter starts from a copy, so that the cluster itself stays for the next one.
    copies: bool = False


def fit(mark: Bookmark, chapter: str) -> Fit:
    """Where the cluster with this bookmark stands."""
    *before, own = chapters._way_to(chapter)
    if mark.chapter == chapter:
        return Fit.OWN
    if own.anytime and _still_has(mark, own.after or ""):
        return Fit.OWN if chapter in mark.visits else Fit.START
    # A chapter that builds on none takes an empty lab, or bare nodes.
    if mark.reached in ([own.after] if before else ["", chapters.names()[0]]):
        return Fit.START
    if mark.reached == chapter or mark.has_left(chapter):
        return Fit.BEYOND
    if mark.reached in ("", *(record.name for record in before)):
        return Fit.BEHIND
    return Fit.OTHER


def _still_has(mark: Bookmark, chapter: str) -> bool:
    """True if the cluster has reached this chapter, and no later one has replaced its result."""
    for record in reversed(chapters._way_to(mark.reached) if mark.reached else []):
        if record.name == chapter:
            return True
        if record.rebuilds:
            break
    return False


def offer(chapter: str, present: Bookmark, kept: list[Kept]) -> Offer | None:
    """What a chapter should get in place of the present cluster; None if that one fits.

    `kept` are the student's own clusters, the oldest first.
    """
    record, stands = chapters._records()[chapter], fit(present, chapter)
    if stands is Fit.OWN:
        return None
    is_next_step = present.chapter and not record.optional
    if stands is Fit.START and (present.made_for == chapter or is_next_step):
        return None
    for about, mark in reversed(kept):
        if fit(mark, chapter) is Fit.OWN:
            return Offer(about.number, mark)
    if stands is Fit.START:
        # The work of a visiting chapter would end up in a cluster which no longer fits that one.
        takes_over = record.optional and not record.anytime and present.visits
        return Offer(PRESENT, present, copies=True) if takes_over else None
    if stands is Fit.BEYOND and present.chapter and _still_has(present, chapter):
        return None  # the student looks back, and `halab.desk._guide` asks before each change
    for about, mark in reversed(kept):
        if fit(mark, chapter) is Fit.START and _is_finished(about, mark):
            return Offer(about.number, mark, copies=True)
    return Offer()


def _is_finished(about: Replaced, mark: Bookmark) -> bool:
    """True if the student has run a chapter to its end, and its results were there at last."""
    if not mark.chapter:
        return False
    way = chapters._way_to(mark.chapter)
    if way[-1].optional or not about.chapters:  # halab has not counted these results
        return not mark.cell
    return mark.cell in ("", UNKNOWN) and about.chapters >= len(way)
