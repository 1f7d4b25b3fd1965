"""How far a person has come with the lab's cluster. No check reads this.

The bookmark belongs to the cluster: it is set aside with it, and comes back with it
(`halabctl.host.broker.cluster_keeper`). For a cluster that halab has built, it says how far.
"""

from contextlib import suppress

from pydantic import BaseModel, JsonValue

from halab.core import _course
from halab.core.errors import HalabError
from halab.core.paths import LabPaths
from halab.core.records import read_record, write_record
from halab.course import _outline, _packages, chapters, prerequisites
from halab.course._outline import Step
from halab.host import _saved
from halab.lab.lab import Lab

#: In place of a chapter, if no node can tell how far its cluster is.
UNKNOWN = "unknown"


class Bookmark(BaseModel):
    """The chapter that has last changed the cluster, and the place in it."""

    chapter: str = ""
    #: The id of the cell that comes next; empty at the chapter's end.
    cell: str = ""
    #: The chapters that have changed this cluster before.
    earlier: list[str] = []
    #: The last chapter that halab has finished on it. This counts until a person enters a chapter.
    built: str = ""
    #: The chapter for which halab has built or copied it, until a person enters one.
    made_for: str = ""
    #: The chapters with `anytime` that have changed it. They do not move the place.
    visits: list[str] = []
    #: `_saved.last_boot` when the bookmark last moved.
    boot: str = ""
    #: (chapter, cell) of what must still run, because the student has gone back.
    due: list[tuple[str, str]] = []
    #: For the next kernel: the last prediction, its experiment, and the measured outages.
    guess: dict[str, JsonValue] = {}
    guess_for: str = ""
    outages: dict[str, float] = {}

    @property
    def reached(self) -> str:
        """The chapter that has last changed the cluster, in a person's hands or in halab's."""
        return self.chapter or self.built

    @property
    def whose(self) -> str:
        """The cluster in words, as in "This lab has …"."""
        if own := [name for name in (self.chapter, *self.visits) if name]:
            return f"your cluster of chapter {' and chapter '.join(own)}"
        if self.made_for:
            return f"the cluster that halab built for chapter {self.made_for}"
        if self.built:
            return f"the cluster that halab built up to chapter {self.built}"
        return "a cluster that halab has not finished"

    @property
    def number(self) -> int:
        """The number of the next step; 0 if an update has removed its cell."""
        if not self.cell:
            return len(_outline.steps(self.chapter))
        step = _outline.find(self.chapter, self.cell)
        return step.number if step else 0

    def has_left(self, chapter: str) -> bool:
        """True if the cluster has been through this chapter, and is now in another."""
        if self.reached in ("", chapter):
            return False
        way = [record.name for record in chapters._way_to(self.reached)]
        return chapter in self.earlier or chapter in way

    def has_passed(self, step: Step) -> bool:
        """True if the cluster is beyond this step."""
        if step.chapter == self.chapter:
            return step.number < self.number
        return self.has_left(step.chapter)

    def leads_to(self, step: Step, paths: LabPaths) -> bool:
        """True if this step of its chapter moves it. No given cell carries it past an exercise."""
        if step.number < self.number:
            return step == self.next_step(paths)
        skipped = _outline.steps(self.chapter)[self.number : step.number]
        return bool(step.exercise) or not any(one.is_required for one in skipped)

    def next_step(self, paths: LabPaths) -> Step | None:
        """Where to go on. After a boot, that is the start of the experiment which it has ended."""
        if not self.cell or not (steps := _outline.steps(self.chapter)):
            return None
        number = self.number
        if self.boot != _saved.last_boot(paths):
            while number and steps[number].needs_previous:
                number -= 1
        return steps[number]


def ahead_of(chapter: str, mark: Bookmark, lab: Lab) -> str:
    """The chapter to which the cluster has moved on from this one, or UNKNOWN; else empty."""
    if mark.has_left(chapter):
        return mark.reached
    if chapters._records()[chapter].optional:
        return ""
    reached = mark.reached or _on_the_disks(lab)
    return reached if reached == UNKNOWN or reached > chapter else ""


def from_the_nodes(lab: Lab, mark: Bookmark) -> Bookmark | None:
    """A bookmark for what the nodes show, unless `mark` says the same. None if they are silent."""
    if all(node.state == "absent" for node in lab):
        return mark
    reached = _on_the_disks(lab) or chapters.names()[0]
    if reached == UNKNOWN:
        return mark if mark.reached else None
    if reached == mark.reached:
        return mark
    return Bookmark(chapter=reached, cell=UNKNOWN, visits=mark.visits)


def _on_the_disks(lab: Lab) -> str:
    """The last chapter that has left work in a cluster without a bookmark, healthy or not."""
    if all(node.state == "absent" for node in lab):
        return ""
    with suppress(HalabError):
        nodes = [node for node in lab if node.state == "running" and node.placed and node.answers]
        if not nodes:
            return UNKNOWN
        if owner := prerequisites._owner(lab):
            return owner.name
        for record in reversed(chapters._records().values()):
            if not record.optional and record.code.exists():
                test = getattr(_course.code(record.code), "HAS_WORK", "")
                if test and nodes[0].run(test).ok:
                    return record.name
        return ""
    return UNKNOWN


def can_begin(chapter: str, lab: Lab) -> bool:
    """True if the cluster is ready for this chapter now. Its kernel may be older than a reset."""
    *before, own = chapters._way_to(chapter)
    with suppress(HalabError):
        if own.rebuilds and _packages.begun(lab, own):
            return True
        return not any(prerequisites._missing(record, lab) for record in before)
    return False


def read(paths: LabPaths, number: int = 0) -> Bookmark:
    """The bookmark of the lab's cluster, or of the kept one with this number.

    It is empty if it is missing or damaged, or if its chapter is gone.
    """
    with suppress(HalabError, OSError):
        found = read_record(_saved.bookmark(paths, number), Bookmark, fix="")
        if found and found.reached in ("", *chapters.names()):
            return found
    return Bookmark()


def write(paths: LabPaths, mark: Bookmark) -> None:
    """Keep the bookmark. A full disk must not fail the student's cell."""
    with suppress(HalabError, OSError):
        write_record(_saved.bookmark(paths), mark)


def forget(paths: LabPaths) -> None:
    """Remove the bookmark, because no person moves the cluster on."""
    with suppress(OSError):
        _saved.bookmark(paths).unlink()
