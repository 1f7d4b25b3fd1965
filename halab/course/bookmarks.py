"""The bookmark: how far a person has come with the lab's cluster. No check reads it.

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
    #: The side chapters that have changed it: those whose manifest has `anytime`, so that a student
    #: may do them between others. They leave `chapter` and `cell` as they are.
    visits: list[str] = []
    #: What `saved_clusters.read_last_boot` returned when the bookmark last moved. If that differs
    #: now, the nodes have booted since.
    boot: str = ""
    #: (chapter, cell id) for each cell that must run again, because the student has repeated an
    #: earlier one that undoes its work.
    due: list[tuple[str, str]] = []
    #: For the next kernel: the last prediction, its experiment, and the measured outages.
    guess: dict[str, JsonValue] = {}
    guess_for: str = ""
    outages: dict[str, float] = {}

    @property
    def last_chapter(self) -> str:
        """The chapter that has last changed the cluster, whether a person or halab ran it."""
        return self.chapter or self.built

    @property
    def last_solved_chapter(self) -> str:
        """The last chapter that our solutions have done on the cluster."""
        return self.built if self.solved is None else self.solved

    @property
    def whose(self) -> str:
        """A phrase for the cluster, which completes "This lab has …"."""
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
        """A sentence that says that the cluster is kept, and how the student gets it back."""
        return f"{self.whose} is kept, and the first cell of that chapter brings it back"

    @property
    def step_number(self) -> int:
        """The number of the next step, which is a code cell; 0 if an update has removed it."""
        if not self.cell:
            return len(outlines.read_steps(self.chapter))
        step = outlines.find(self.chapter, self.cell)
        return step.number if step else 0

    def has_left(self, chapter: str) -> bool:
        """Tell whether the cluster has been through this chapter, and is now in another."""
        if self.last_chapter in ("", chapter):
            return False
        chapters_so_far = [
            manifest.name for manifest in chapters.list_manifests_up_to(self.last_chapter)
        ]
        return chapter in self.earlier or chapter in chapters_so_far

    def has_passed(self, step: Step) -> bool:
        """Tell whether the cluster is beyond this step."""
        if step.chapter == self.chapter:
            return step.number < self.step_number
        return self.has_left(step.chapter)

    def is_moved_by(self, step: Step, paths: LabPaths) -> bool:
        """Tell whether running this step of the bookmark's chapter moves the bookmark there.

        An earlier step does so only if the student was sent back to it. A later step that is no
        exercise does not move the bookmark past a required exercise.
        """
        if step.number < self.step_number:
            return step == self.find_next_step(paths)
        skipped = outlines.read_steps(self.chapter)[self.step_number : step.number]
        return bool(step.exercise) or not any(skipped_step.is_required for skipped_step in skipped)

    def find_next_step(self, paths: LabPaths) -> Step | None:
        """Return the step with which the student should go on; None at the chapter's end.

        If the nodes have booted in the middle of an experiment, that is the experiment's first
        step.
        """
        if not self.cell or not (steps := outlines.read_steps(self.chapter)):
            return None
        number = self.step_number
        if self.boot != saved_clusters.read_last_boot(paths):
            while number and steps[number].needs_previous:
                number -= 1
        return steps[number]


def read(paths: LabPaths, number: int = 0) -> Bookmark:
    """Return the bookmark of the lab's cluster, or of the kept cluster with this number.

    It is empty if it is missing or damaged, or if its chapter is gone.
    """
    with suppress(HalabError, OSError):
        bookmark = read_record(saved_clusters.bookmark_file(paths, number), Bookmark, fix="")
        if bookmark and bookmark.last_chapter in ("", *chapters.names()):
            return bookmark
    return Bookmark()


def write(paths: LabPaths, bookmark: Bookmark) -> None:
    """Save the bookmark. Errors are ignored, because a full disk must not fail a student's cell."""
    with suppress(HalabError, OSError):
        write_record(saved_clusters.bookmark_file(paths), bookmark)


def forget(paths: LabPaths) -> None:
    """Remove the bookmark, for a cluster that a command changes instead of a person."""
    with suppress(OSError):
        saved_clusters.bookmark_file(paths).unlink()
