"""Whose cluster the lab has, and what that means for a chapter. Only this module decides that.

    >>> standing = Standing(lab, outlines.read("12-database"))
    >>> standing.whose, standing.fit, standing.offer
    ('your cluster of chapter 11-load-balancing', <Fit.OTHER: 5>, Offer(number=None, …))

A chapter's first cell proposes `offer`, any other cell asks for `blocks_cells`, a check for
`is_foreign`, and the first page for `place`. The cluster's bookmark has the answer; where there is
none to trust, the nodes' disks have it.
"""

from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property

from halab.core import manifests
from halab.core.errors import HalabError
from halab.core.paths import LabPaths
from halab.course import (
    bookmarks,
    chapters,
    clusters,
    optional_packages,
    outlines,
    prerequisites,
    questions,
)
from halab.course.bookmarks import UNKNOWN, Bookmark
from halab.course.outlines import Outline, Step
from halab.host import saved_clusters
from halab.lab.lab import Lab

#: In place of the number of a kept cluster: the one that the lab has now.
PRESENT = 0
#: A cluster that waits in the lab's folder, and its bookmark.
Kept = tuple[saved_clusters.Replaced, Bookmark]
#: The chapters that this kernel's student begins on a cluster, although we offered another.
_declined: list[tuple[str, Bookmark]] = []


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

    #: The number of a kept cluster, or PRESENT; None for a cluster that halab builds.
    number: int | None = None
    mark: Bookmark | None = None
    #: The chapter starts from a copy, so that the cluster itself stays for the next one.
    copies: bool = False


class Standing:
    """The lab's cluster as it is now, seen from one chapter."""

    def __init__(self, lab: Lab, chapter: Outline) -> None:
        self.lab, self.chapter = lab, chapter
        self.paths = lab.settings.paths
        self.in_practice = clusters.in_practice(lab)
        self.bookmark = bookmarks.read(self.paths)

    @property
    def is_recorded(self) -> bool:
        """An editor that does not name its cells cannot have moved the bookmark."""
        return bool(self.bookmark.reached and questions.running_cell())

    @cached_property
    def present(self) -> Bookmark | None:
        """How far the cluster is. None for an incident's, and if no node can tell."""
        if self.in_practice:
            return None
        # halab writes a bookmark for each cluster that it finishes. So one that halab has made,
        # and that has no bookmark, is unfinished, whatever its disks say.
        is_unfinished = saved_clusters.maker(self.paths) and not self.bookmark.reached
        if self.is_recorded or (is_unfinished and not clusters.in_command()):
            return self.bookmark
        if clusters.is_empty(self.lab):
            return self.bookmark
        reached = _on_the_disks(self.lab) or chapters.names()[0]
        if reached == UNKNOWN:
            return self.bookmark if self.bookmark.reached else None
        if reached == self.bookmark.reached:
            return self.bookmark
        return Bookmark(chapter=reached, cell=UNKNOWN, visits=self.bookmark.visits)

    @property
    def fit(self) -> Fit:
        """Where the cluster stands."""
        return fit(self.present, self.chapter) if self.present else Fit.OTHER

    @property
    def whose(self) -> str:
        """The cluster in words, as in "This lab has …"."""
        if self._waits_for_boot:
            return f"{self.bookmark.whose}, which has not booted yet"
        aside = left_aside(self.paths)
        where = f"; {aside.how_to_get_back}" if aside else ""
        if clusters.is_empty(self.lab):
            return f"no cluster{where}"
        if self.present:
            return self.present.whose + ("" if self.present.reached else where)
        return "the tour's cluster" if clusters.on_tour(self.lab) else "the cluster of an incident"

    @property
    def _waits_for_boot(self) -> bool:
        """True if an interrupt has kept the cluster's disks from booting."""
        return bool(self.bookmark.reached) and saved_clusters.stopped(self.paths).exists()

    # -- for the chapter's first cell -------------------------------------------------------------

    @cached_property
    def offer(self) -> Offer | None:
        """What the chapter should get in place of this cluster; None if this one fits."""
        if not self.lab.settings.capabilities.makes_nodes:  # halab can keep no copy of these
            return None
        if self.in_practice:
            return None if self.chapter.starts_incidents else self._after_incident()
        if not self.present:
            return None
        found = offer(self.chapter, self.present, _kept(self.paths))
        is_behind = self.fit is Fit.BEHIND and self.present.reached
        if found and is_behind and self.can_begin():  # the student has caught up in a terminal
            return None
        return found

    def _after_incident(self) -> Offer:
        """The cluster that waits for the end of the incidents counts as the present one."""
        waiting = saved_clusters.before_practice(self.paths)
        mark = bookmarks.read(self.paths, waiting) if waiting else Bookmark()
        found = offer(self.chapter, mark, _kept(self.paths))
        if found and found.number == PRESENT:
            return Offer(waiting, mark, copies=True)
        # Without a bookmark, nobody knows whether the waiting cluster fits, so we bring it back.
        has_better_offer = found and (found.mark or mark.reached)
        if waiting and not has_better_offer:
            return Offer(waiting, mark)
        return found or Offer()

    def decline(self) -> bool:
        """Note a no to the offer. Returns whether the chapter may try the present cluster."""
        if not self.present:
            return False
        if self.fit is Fit.START:
            _declined.append((self.chapter.name, self.present))
        if self.fit in (Fit.START, Fit.BEYOND):
            return True
        # Without a bookmark, the nodes may have misled us.
        return not self.is_recorded and not clusters.is_empty(self.lab) and self.can_begin()

    def can_begin(self) -> bool:
        """True if the nodes have what the chapter begins with."""
        manifest = self.chapter.manifest
        with suppress(HalabError):
            if manifest.rebuilds and optional_packages.begun(self.lab, manifest):
                return True
            return not any(prerequisites._missing(one, self.lab) for one in self.chapter.before)
        return False

    # -- for its other cells ----------------------------------------------------------------------

    @property
    def blocks_cells(self) -> bool:
        """True if the cells must wait for the first one: a kernel may be older than a switch."""
        if not any("halab.begin(" in step.source for step in self.chapter.first_cells):
            return False
        if self._waits_for_boot:
            return True
        if not self.in_practice:
            is_unknown = not self.bookmark.reached and not left_aside(self.paths)
            if is_unknown or self.fit is Fit.BEYOND:
                return False
            if (self.chapter.name, self.present) in _declined:
                return False
        return bool(self.offer)

    def moved_on_to(self) -> str:
        """The chapter to which the cluster has moved on from this one, or UNKNOWN; else empty."""
        if self.bookmark.has_left(self.chapter.name):
            return self.bookmark.reached
        if self.chapter.manifest.optional:
            return ""
        reached = self.bookmark.reached or _on_the_disks(self.lab)
        return reached if reached == UNKNOWN or reached > self.chapter.name else ""

    # -- for its checks ---------------------------------------------------------------------------

    @property
    def is_ours(self) -> bool:
        """True if our solutions have done the chapter on this cluster, so it earns no points."""
        if self.in_practice:
            return not self.chapter.starts_incidents
        built = self.bookmark.ours
        way = [one.name for one in chapters.way_to(built)] if built in chapters.names() else []
        return self.chapter.name in way and not self.chapter.starts_incidents

    @property
    def is_foreign(self) -> bool:
        """True if this is another chapter's cluster. A lower score then does not count."""
        if self.in_practice or not self.present:
            return False
        # A chapter with `anytime` works on another chapter's cluster. The bookmark may not list
        # it, because work in a terminal leaves no trace there.
        is_visit = self.chapter.manifest.anytime and self.fit is Fit.START and self.present.chapter
        return self.fit is not Fit.OWN and not is_visit


@dataclass(frozen=True)
class Place:
    """For the first page: the chapter that has the cluster, and the step that comes next in it."""

    chapter: str
    step: Step | None
    #: The chapter for which halab has built the cluster, until the student enters one.
    made_for: str
    #: If the cluster is not in the lab: where it is, and what brings it back.
    way_back: str = ""


def left_aside(paths: LabPaths) -> Bookmark | None:
    """The bookmark of the student's last cluster, if halab has set it aside and finished no other.

    That is so during a switch or a reset, and after an interrupted one.
    """
    present = bookmarks.read(paths)
    if present.reached or present.made_for:
        return None
    kept = _kept(paths)
    if not kept:
        return None
    _, newest = kept[-1]
    return newest if newest.chapter else None


def place(paths: LabPaths) -> Place:
    """Where the student goes on with the lab's cluster, or with the one that it had last."""
    if not saved_clusters.practice(paths).exists() and (mark := left_aside(paths)):
        return Place(mark.chapter, mark.next_step(paths), "", mark.how_to_get_back)
    mark = bookmarks.read(paths)
    return Place(mark.chapter, mark.next_step(paths), mark.made_for)


# -- from the records alone ------------------------------------------------------------------------


def fit(mark: Bookmark, chapter: Outline) -> Fit:
    """Where the cluster with this bookmark stands."""
    manifest = chapter.manifest
    if mark.chapter == chapter.name:
        return Fit.OWN
    if manifest.anytime and _still_has(mark, manifest.after or ""):
        return Fit.OWN if chapter.name in mark.visits else Fit.START
    # A chapter that builds on none takes an empty lab, or bare nodes.
    starting_points = [manifest.after] if chapter.before else ["", chapters.names()[0]]
    if mark.reached in starting_points:
        return Fit.START
    if mark.reached == chapter.name or mark.has_left(chapter.name):
        return Fit.BEYOND
    if mark.reached in ("", *(one.name for one in chapter.before)):
        return Fit.BEHIND
    return Fit.OTHER


def offer(chapter: Outline, present: Bookmark, kept: list[Kept]) -> Offer | None:
    """What a chapter should get in place of the present cluster; None if that one fits.

    `kept` are the student's own clusters, the oldest first.
    """
    manifest, stands = chapter.manifest, fit(present, chapter)
    if stands is Fit.OWN:
        return None
    is_next_step = present.chapter and not manifest.optional
    if stands is Fit.START and (present.made_for == chapter.name or is_next_step):
        return None
    for about, mark in reversed(kept):
        if fit(mark, chapter) is Fit.OWN:
            return Offer(about.number, mark)
    if stands is Fit.START:
        # This chapter would make the cluster unfit for the `anytime` chapters that have work on it,
        # so it gets a copy.
        takes_over = manifest.optional and not manifest.anytime and present.visits
        return Offer(PRESENT, present, copies=True) if takes_over else None
    if stands is Fit.BEYOND and present.chapter and _still_has(present, chapter.name):
        return None  # the student looks back, and `halab.desk._guide` asks before each change
    for about, mark in reversed(kept):
        if fit(mark, chapter) is Fit.START and _is_finished(about, mark):
            return Offer(about.number, mark, copies=True)
    return Offer()


def _still_has(mark: Bookmark, chapter: str) -> bool:
    """True if the cluster has reached this chapter, and no later one has replaced its result."""
    for manifest in reversed(chapters.way_to(mark.reached) if mark.reached else []):
        if manifest.name == chapter:
            return True
        if manifest.rebuilds:
            break
    return False


def _is_finished(about: saved_clusters.Replaced, mark: Bookmark) -> bool:
    """True if the student has run a chapter to its end, and its results were there at last."""
    if not mark.chapter:
        return False
    chapter = outlines.read(mark.chapter)
    if chapter.manifest.optional or not about.chapters:  # halab has not counted these results
        return not mark.cell
    return mark.cell in ("", UNKNOWN) and about.chapters > len(chapter.before)


def _kept(paths: LabPaths) -> list[Kept]:
    own = [one for one in saved_clusters.replaced(paths) if not one.maker and not one.incident]
    return [(one, bookmarks.read(paths, one.number)) for one in own]


# -- from the nodes --------------------------------------------------------------------------------


def _on_the_disks(lab: Lab) -> str:
    """The last chapter that has left work in a cluster without a bookmark, healthy or not."""
    if clusters.is_empty(lab):
        return ""
    with suppress(HalabError):
        nodes = [node for node in lab if node.state == "running" and node.placed and node.answers]
        if not nodes:
            return UNKNOWN
        if owner := prerequisites._owner(lab):
            return owner.name
        for manifest in reversed(chapters.all_manifests().values()):
            if not manifest.optional and manifest.code.exists():
                test = getattr(manifests.import_course_module(manifest.code), "HAS_WORK", "")
                if test and nodes[0].run(test).ok:
                    return manifest.name
        return ""
    return UNKNOWN
