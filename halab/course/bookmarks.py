"""How far a person has come with the lab's cluster. No check reads this.

The bookmark belongs to the cluster: it is set aside with it, and comes back with it
(`halabctl.root_side.broker.cluster_keeper`). For a cluster that halab has built, it says how far.
"""

from contextlib import suppress

from pydantic import BaseModel, JsonValue

from halab.core.errors import HalabError
from halab.core.paths import LabPaths
from halab.core.records import read_record, write_record
from halab.course import chapters, outlines
from halab.course.outlines import Step
from halab.host import saved_clusters

#: In place of a chapter, if no node can tell how far its cluster is.
UNKNOWN = "unknown"


class Bookmark(BaseModel):
    """The chapter that has last changed the cluster, and the place in it."""

    chapter: str = ""
    #: The id of the cell that comes next; empty at the chapter's end.
    cell: str = ""
    #: The chapters that have changed this cluster before.
    earlier: list[str] = []
    #: The last chapter that halab has finished on it.
    built: str = ""
    #: The last chapter that our solutions have done on it, if that is not `built`.
    solved: str | None = None
    #: The chapter for which halab has built or copied it, until a person enters one.
    made_for: str = ""
    #: The chapters with `anytime` that have changed it. They do not move the place.
    visits: list[str] = []
    #: `saved_clusters.last_boot` when the bookmark last moved.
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
    def ours(self) -> str:
        """The last chapter that our solutions have done on the cluster."""
        return self.built if self.solved is None else self.solved

    @property
    def whose(self) -> str:
        """The cluster in words, as in "This lab has …"."""
        worked_chapters = [name for name in (self.chapter, *self.visits) if name]
        if worked_chapters:
            return f"your cluster of chapter {' and chapter '.join(worked_chapters)}"
        if self.made_for:
            return f"the cluster that halab built for chapter {self.made_for}"
        if self.built:
            return f"the cluster that halab built up to chapter {self.built}"
        return "a cluster that halab has not finished"

    @property
    def how_to_get_back(self) -> str:
        """Where a student's cluster is after halab has set it aside, and what brings it back."""
        return f"{self.whose} is kept, and the first cell of that chapter brings it back"

    @property
    def number(self) -> int:
        """The number of the next step; 0 if an update has removed its cell."""
        if not self.cell:
            return len(outlines.steps(self.chapter))
        step = outlines.find(self.chapter, self.cell)
        return step.number if step else 0

    def has_left(self, chapter: str) -> bool:
        """True if the cluster has been through this chapter, and is now in another."""
        if self.reached in ("", chapter):
            return False
        way = [record.name for record in chapters.way_to(self.reached)]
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
        skipped = outlines.steps(self.chapter)[self.number : step.number]
        return bool(step.exercise) or not any(one.is_required for one in skipped)

    def next_step(self, paths: LabPaths) -> Step | None:
        """Where to go on. After a boot, that is the start of the experiment which it has ended."""
        if not self.cell or not (steps := outlines.steps(self.chapter)):
            return None
        number = self.number
        if self.boot != saved_clusters.last_boot(paths):
            while number and steps[number].needs_previous:
                number -= 1
        return steps[number]


def read(paths: LabPaths, number: int = 0) -> Bookmark:
    """The bookmark of the lab's cluster, or of the kept one with this number.

    It is empty if it is missing or damaged, or if its chapter is gone.
    """
    with suppress(HalabError, OSError):
        found = read_record(saved_clusters.bookmark(paths, number), Bookmark, fix="")
        if found and found.reached in ("", *chapters.names()):
            return found
    return Bookmark()


def write(paths: LabPaths, mark: Bookmark) -> None:
    """Keep the bookmark. A full disk must not fail the student's cell."""
    with suppress(HalabError, OSError):
        write_record(saved_clusters.bookmark(paths), mark)


def forget(paths: LabPaths) -> None:
    """Remove the bookmark, because no person moves the cluster on."""
    with suppress(OSError):
        saved_clusters.bookmark(paths).unlink()
