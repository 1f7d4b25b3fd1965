"""Whose cluster the lab has, and what that means for a chapter. Only this module decides that.

    >>> assessment = ClusterAssessment(lab, outlines.read("12-database"))
    >>> assessment.whose, assessment.fit, assessment.offer
    ('your cluster of chapter 11-load-balancing', <Fit.OTHER: 5>, Offer(number=None, …))

A chapter's first cell proposes the assessment's `offer`, any other cell asks `blocks_cells`, a
check asks `is_foreign`, and the first page calls `find_place`. The answers come from the cluster's
bookmark, which records how far the student has come, or from the nodes' disks if there is no
reliable bookmark.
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
KeptCluster = tuple[saved_clusters.Replaced, Bookmark]
#: (chapter, bookmark) for each cluster that the student has chosen to keep in this kernel.
_declined_offers: list[tuple[str, Bookmark]] = []


class Fit(Enum):
    """Where a cluster stands, seen from a chapter."""

    OWN = auto()  # the student has begun the chapter on it
    START = auto()  # the chapter can begin on it, if the work before is right
    BEYOND = auto()  # it has been through the chapter
    BEHIND = auto()  # it lacks whole chapters that this one builds on
    OTHER = auto()  # it belongs to another branch of the course


@dataclass(frozen=True)
class Offer:
    """The cluster that a chapter should get: one of the student's, or one that halab builds."""

    #: The number of a kept cluster, or PRESENT; None for a cluster that halab builds.
    number: int | None = None
    bookmark: Bookmark | None = None
    #: The chapter starts from a copy, so that the cluster itself stays for the next one.
    is_copy: bool = False


class ClusterAssessment:
    """The lab's cluster as it is now, assessed for one chapter."""

    def __init__(self, lab: Lab, chapter: Outline) -> None:
        self.lab, self.chapter = lab, chapter
        self.paths = lab.settings.paths
        # The lab has the cluster of an incident or of the tour, and the student's own is kept.
        self.in_practice = clusters.is_practice_cluster(lab)
        self.bookmark = bookmarks.read(self.paths)

    @property
    def has_reliable_bookmark(self) -> bool:
        """Whether the bookmark can be trusted. It stays behind if the editor sends no cell ids."""
        return bool(self.bookmark.last_chapter and questions.get_running_cell_id())

    @cached_property
    def present(self) -> Bookmark | None:
        """A bookmark that says how far the cluster is; None for an incident's, or if unknown."""
        if self.in_practice:
            return None
        # halab writes a bookmark for each cluster that it finishes. So one that halab has made,
        # and that has no bookmark, is unfinished, whatever its disks say.
        is_unfinished = saved_clusters.read_maker(self.paths) and not self.bookmark.last_chapter
        if self.has_reliable_bookmark or (is_unfinished and not clusters.is_in_command()):
            return self.bookmark
        if clusters.is_empty(self.lab):
            return self.bookmark
        reached = _find_chapter_on_disks(self.lab) or chapters.names()[0]
        if reached == UNKNOWN:
            return self.bookmark if self.bookmark.last_chapter else None
        if reached == self.bookmark.last_chapter:
            return self.bookmark
        return Bookmark(chapter=reached, cell=UNKNOWN, visits=self.bookmark.visits)

    @property
    def fit(self) -> Fit:
        """How the cluster fits the chapter."""
        return judge_fit(self.present, self.chapter) if self.present else Fit.OTHER

    @property
    def whose(self) -> str:
        """A phrase for the cluster, which completes "This lab has …"."""
        if self._waits_for_boot:
            return f"{self.bookmark.whose}, which has not booted yet"
        last_cluster = find_cluster_left_aside(self.paths)
        way_back = f"; {last_cluster.how_to_get_back}" if last_cluster else ""
        if clusters.is_empty(self.lab):
            return f"no cluster{way_back}"
        if self.present:
            return self.present.whose + ("" if self.present.last_chapter else way_back)
        return (
            "the tour's cluster"
            if clusters.is_tour_cluster(self.lab)
            else "the cluster of an incident"
        )

    @property
    def _waits_for_boot(self) -> bool:
        """True if an interrupt has kept the cluster's disks from booting."""
        return bool(self.bookmark.last_chapter) and saved_clusters.stopped_mark(self.paths).exists()

    # -- for the chapter's first cell -------------------------------------------------------------

    @cached_property
    def offer(self) -> Offer | None:
        """The cluster that the chapter should get in place of this one; None if this one fits."""
        if not self.lab.settings.capabilities.makes_nodes:  # halab can keep no copy of these
            return None
        if self.in_practice:
            return None if self.chapter.starts_incidents else self._choose_offer_after_incident()
        if not self.present:
            return None
        candidate = choose_offer(self.chapter, self.present, _list_students_clusters(self.paths))
        is_behind = self.fit is Fit.BEHIND and self.present.last_chapter
        if candidate and is_behind and self.can_begin():  # the student has caught up in a terminal
            return None
        return candidate

    def _choose_offer_after_incident(self) -> Offer:
        """Return the offer that ends an incident, as if the waiting cluster were in the lab."""
        waiting_number = saved_clusters.find_cluster_before_practice(self.paths)
        bookmark = bookmarks.read(self.paths, waiting_number) if waiting_number else Bookmark()
        candidate = choose_offer(self.chapter, bookmark, _list_students_clusters(self.paths))
        if candidate and candidate.number == PRESENT:
            return Offer(waiting_number, bookmark, is_copy=True)
        # Without a bookmark, nobody knows whether the waiting cluster fits, so we bring it back.
        has_better_offer = candidate and (candidate.bookmark or bookmark.last_chapter)
        if waiting_number and not has_better_offer:
            return Offer(waiting_number, bookmark)
        return candidate or Offer()

    def decline(self) -> bool:
        """Record a no to the offer, and return whether the chapter may use the present cluster."""
        if not self.present:
            return False
        if self.fit is Fit.START:
            _declined_offers.append((self.chapter.name, self.present))
        if self.fit in (Fit.START, Fit.BEYOND):
            return True
        # Without a bookmark, the nodes may have misled us.
        return (
            not self.has_reliable_bookmark and not clusters.is_empty(self.lab) and self.can_begin()
        )

    def can_begin(self) -> bool:
        """Tell whether the nodes have what the chapter begins with."""
        manifest = self.chapter.manifest
        with suppress(HalabError):
            if manifest.rebuilds and optional_packages.has_begun(self.lab, manifest):
                return True
            return not any(
                prerequisites.find_missing(earlier, self.lab) for earlier in self.chapter.before
            )
        return False

    # -- for its other cells ----------------------------------------------------------------------

    @property
    def blocks_cells(self) -> bool:
        """Whether the chapter's cells must wait until its first cell has offered another cluster.

        Each cell asks, because the lab's cluster may have changed since the kernel started.
        """
        if not any("halab.begin(" in step.source for step in self.chapter.first_cells):
            return False
        if self._waits_for_boot:
            return True
        if not self.in_practice:
            is_unknown = not self.bookmark.last_chapter and not find_cluster_left_aside(self.paths)
            if is_unknown or self.fit is Fit.BEYOND:
                return False
            if (self.chapter.name, self.present) in _declined_offers:
                return False
        return bool(self.offer)

    def find_later_chapter(self) -> str:
        """Return the chapter to which the cluster has moved on from this one, UNKNOWN, or ""."""
        if self.bookmark.has_left(self.chapter.name):
            return self.bookmark.last_chapter
        if self.chapter.manifest.optional:
            return ""
        reached = self.bookmark.last_chapter or _find_chapter_on_disks(self.lab)
        return reached if reached == UNKNOWN or reached > self.chapter.name else ""

    # -- for its checks ---------------------------------------------------------------------------

    @property
    def is_solved_by_halab(self) -> bool:
        """Whether our solutions have done the chapter on this cluster, so it earns no points."""
        if self.in_practice:
            return not self.chapter.starts_incidents
        last_solved = self.bookmark.last_solved_chapter
        solved_chapters = (
            [manifest.name for manifest in chapters.list_manifests_up_to(last_solved)]
            if last_solved in chapters.names()
            else []
        )
        return self.chapter.name in solved_chapters and not self.chapter.starts_incidents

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


def find_cluster_left_aside(paths: LabPaths) -> Bookmark | None:
    """Return the bookmark of the student's last cluster, if it is kept and the lab has no other.

    That is so during a switch or a reset, and after an interrupted one.
    """
    present = bookmarks.read(paths)
    if present.last_chapter or present.made_for:
        return None
    kept = _list_students_clusters(paths)
    if not kept:
        return None
    _, newest = kept[-1]
    return newest if newest.chapter else None


def find_place(paths: LabPaths) -> Place:
    """Return where the student goes on, with the lab's cluster or with the one that it had last."""
    if not saved_clusters.practice_mark(paths).exists() and (
        bookmark := find_cluster_left_aside(paths)
    ):
        return Place(bookmark.chapter, bookmark.find_next_step(paths), "", bookmark.how_to_get_back)
    bookmark = bookmarks.read(paths)
    return Place(bookmark.chapter, bookmark.find_next_step(paths), bookmark.made_for)


# -- from the bookmarks alone-----------------------------------------------------------------------


def judge_fit(bookmark: Bookmark, chapter: Outline) -> Fit:
    """Return how the cluster with this bookmark fits a chapter."""
    manifest = chapter.manifest
    if bookmark.chapter == chapter.name:
        return Fit.OWN
    if manifest.anytime and _still_has_result(bookmark, manifest.after or ""):
        return Fit.OWN if chapter.name in bookmark.visits else Fit.START
    # A chapter that builds on none takes an empty lab, or bare nodes.
    starting_points = [manifest.after] if chapter.before else ["", chapters.names()[0]]
    if bookmark.last_chapter in starting_points:
        return Fit.START
    if bookmark.last_chapter == chapter.name or bookmark.has_left(chapter.name):
        return Fit.BEYOND
    if bookmark.last_chapter in ("", *(earlier.name for earlier in chapter.before)):
        return Fit.BEHIND
    return Fit.OTHER


def choose_offer(chapter: Outline, present: Bookmark, kept: list[KeptCluster]) -> Offer | None:
    """Return the cluster that a chapter should get; None if the present one fits.

    `kept` are the student's own clusters, the oldest first. We prefer, in this order:

    - the present one, if the chapter has begun on it, or it was built for the chapter, or the
      student simply goes on to the next main chapter;
    - the newest kept one on which the chapter has begun;
    - the present one or a copy of it, if the chapter can begin on it;
    - the present one, if it has been through the chapter and still has its result;
    - a copy of the newest finished kept one on which the chapter can begin;
    - a new one that halab builds.
    """
    manifest, present_fit = chapter.manifest, judge_fit(present, chapter)
    if present_fit is Fit.OWN:
        return None
    is_next_step = present.chapter and not manifest.optional
    if present_fit is Fit.START and (present.made_for == chapter.name or is_next_step):
        return None
    for record, bookmark in reversed(kept):
        if judge_fit(bookmark, chapter) is Fit.OWN:
            return Offer(record.number, bookmark)
    if present_fit is Fit.START:
        # This chapter would make the cluster unfit for the `anytime` chapters that have work on it,
        # so it gets a copy.
        takes_over = manifest.optional and not manifest.anytime and present.visits
        return Offer(PRESENT, present, is_copy=True) if takes_over else None
    if present_fit is Fit.BEYOND and present.chapter and _still_has_result(present, chapter.name):
        return None  # the student looks back, and `halab.desk._guide` asks before each change
    for record, bookmark in reversed(kept):
        if judge_fit(bookmark, chapter) is Fit.START and _is_finished(record, bookmark):
            return Offer(record.number, bookmark, is_copy=True)
    return Offer()


def _still_has_result(bookmark: Bookmark, chapter: str) -> bool:
    """Tell whether the cluster has reached this chapter, and no later one has rebuilt it."""
    for manifest in reversed(
        chapters.list_manifests_up_to(bookmark.last_chapter) if bookmark.last_chapter else []
    ):
        if manifest.name == chapter:
            return True
        if manifest.rebuilds:
            break
    return False


def _is_finished(record: saved_clusters.Replaced, bookmark: Bookmark) -> bool:
    """Tell whether the student ran a kept cluster's chapter to its end, and it has the results."""
    if not bookmark.chapter:
        return False
    chapter = outlines.read(bookmark.chapter)
    if chapter.manifest.optional or not record.chapters:  # halab has not counted these results
        return not bookmark.cell
    # `record.chapters` counts the chapters whose results it had. That must include this one.
    return bookmark.cell in ("", UNKNOWN) and record.chapters > len(chapter.before)


def _list_students_clusters(paths: LabPaths) -> list[KeptCluster]:
    """Return the student's kept clusters with their bookmarks, the oldest first."""
    records = [
        record
        for record in saved_clusters.list_kept(paths)
        if not record.maker and not record.incident
    ]
    return [(record, bookmarks.read(paths, record.number)) for record in records]


# -- from the nodes --------------------------------------------------------------------------------


def _find_chapter_on_disks(lab: Lab) -> str:
    """Ask the nodes for the last chapter that has left work on them; UNKNOWN if none answers.

    This serves a cluster without a reliable bookmark, and works even if that cluster is unhealthy.
    """
    if clusters.is_empty(lab):
        return ""
    with suppress(HalabError):
        nodes = [
            node for node in lab if node.state == "running" and node.has_address and node.answers
        ]
        if not nodes:
            return UNKNOWN
        if owner := prerequisites.find_owning_chapter(lab):
            return owner.name
        for manifest in reversed(chapters.all_manifests().values()):
            if not manifest.optional and manifest.code.exists():
                test_command = getattr(
                    manifests.import_course_module(manifest.code), "HAS_WORK", ""
                )
                if test_command and nodes[0].run(test_command).ok:
                    return manifest.name
        return ""
    return UNKNOWN
