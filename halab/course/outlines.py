"""A chapter's outline: its manifest, its code cells, and what their tags say about them.

    >>> chapter = read("04")
    >>> chapter.name, chapter.manifest.after, chapter.find("address").title
    ('04-virtual-ip', '03-pacemaker', 'the exercise "address"')

The course's own notebook counts, so a student's older copy needs no tags.
"""

import re
from dataclasses import dataclass, replace
from functools import cache
from itertools import takewhile
from urllib.parse import quote

from halab.core.errors import UsageError
from halab.core.manifests import Manifest
from halab.course import chapters, exercises, notebook_file
from halab.course.exercises import Exercise

#: docs/chapters.md explains these tags.
CHANGES, NEEDS_PREVIOUS, STARTS_OVER = "changes-cluster", "needs-previous", "starts-over"
#: Finds the cell that connects a notebook to the lab.
CONNECTING_LINE = re.compile(r"(?m)^lab = halab\.(begin|lab)\(")


@dataclass(frozen=True)
class Step:
    """One code cell of a chapter.

    `number` is its index among the chapter's steps, and `cell` its id. `anchor` is the id of the
    cell to which a link leads: the text that introduces this one, or else this one itself.
    """

    chapter: str
    number: int
    cell: str
    anchor: str
    title: str
    source: str = ""
    exercise: Exercise | None = None
    #: The cell changes the cluster.
    changes: bool = False
    #: The cell continues an experiment, and needs the state that the cell above it has left.
    needs_previous: bool = False
    #: The cell discards the work of this chapter and of later ones.
    starts_over: bool = False
    #: The cells or exercises that must run again after a second run of this cell.
    then: tuple[str, ...] = ()
    #: The author says that no cell should follow a second run.
    stands_alone: bool = False
    #: The heading above it; empty before the first one.
    section: str = ""

    @property
    def url(self) -> str:
        """The address that opens the chapter at this cell in JupyterLab."""
        return f"{quote(self.chapter)}.ipynb#cell-id={self.anchor}"

    @property
    def link(self) -> str:
        """A Markdown link to this cell."""
        return f"[{self.title}]({self.url})"

    @property
    def place(self) -> str:
        """A name for the place where a student goes on: the exercise, or else the section."""
        if self.exercise or not self.source:
            return self.title
        return f'the section "{self.section}"' if self.section else "the beginning"

    @property
    def is_required(self) -> bool:
        """True for an exercise that nobody may skip."""
        return bool(self.exercise and not self.exercise.optional)

    @property
    def is_check(self) -> bool:
        """True for a cell that gives a verdict."""
        return self.cell.startswith("check-") or bool(
            re.search(r"halab\.(check|points)\(", self.source)
        )


@dataclass(frozen=True)
class Outline:
    """A chapter. `before` has the manifests of the chapters that it builds on, in order."""

    manifest: Manifest
    before: list[Manifest]

    @property
    def name(self) -> str:
        """The chapter's full name, such as `04-virtual-ip`."""
        return self.manifest.name

    @property
    def steps(self) -> tuple[Step, ...]:
        """The chapter's code cells, in order."""
        return read_steps(self.name)

    def find(self, name: str) -> Step | None:
        """Return the step with this cell id or exercise name, or None."""
        return find(self.name, name)

    @property
    def first_cells(self) -> tuple[Step, ...]:
        """The steps, at most two, that connect the notebook to the lab; empty if it has none."""
        for step in self.steps[:2]:
            if step.changes or step.starts_over:
                break
            if CONNECTING_LINE.search(step.source):
                return self.steps[: step.number + 1]
        return ()

    @property
    def starts_incidents(self) -> bool:
        """Whether the chapter starts incidents, each of which brings its own cluster."""
        for step in self.steps:
            kind = step.exercise.kind if step.exercise else ""
            if kind == "incident" or "incident.start(" in step.source:
                return True
        return False


def read(chapter: str) -> Outline:
    """Return the outline of the chapter with this name or number. Raises UsageError."""
    *before, manifest = chapters.list_manifests_up_to(chapter)
    return Outline(manifest, before)


@cache
def read_steps(chapter: str) -> tuple[Step, ...]:
    """Return a chapter's steps, with the cells that check its exercises; none if it is damaged."""
    try:
        notebook = notebook_file.load_cached(chapters.path(chapter))
    except UsageError:
        return ()
    by_cell = {exercise.cell: exercise for exercise in exercises.list_in_chapter(chapter)}
    # A student's edition adds these cells, so the course's notebook may lack them.
    check_cells = {
        f"check-{exercise.name}": exercise
        for exercise in by_cell.values()
        if exercise.gets_check_cell
    }
    outline: list[Step] = []
    section = anchor = ""
    for cell in notebook.cells:
        if cell.cell_type != "code":
            if headings := re.findall(r"(?m)^##+ (.+)", cell.source):
                section = headings[-1]
            anchor = cell.id
        elif cell.source.strip() and cell.id not in check_cells:
            exercise, tags = by_cell.get(cell.id), cell.metadata.get("tags", ())
            then = cell.metadata.get("halab", {}).get("then", ())
            title = (
                f'the exercise "{exercise.name}"' if exercise else _make_title(cell.source, section)
            )
            step = Step(
                chapter,
                number=len(outline),
                cell=cell.id,
                anchor=anchor or cell.id,
                title=title,
                source=cell.source,
                exercise=exercise,
                changes=bool(exercise) or CHANGES in tags,
                needs_previous=NEEDS_PREVIOUS in tags,
                starts_over=STARTS_OVER in tags,
                then=tuple(then) if isinstance(then, list | tuple) else (str(then),),
                stands_alone=then == [],
                section=section,
            )
            outline.append(step)
            anchor = ""
        for check_id, checked in check_cells.items():
            if checked.after == cell.id:
                title = f'the check of "{checked.name}"'
                outline.append(Step(chapter, len(outline), check_id, anchor=check_id, title=title))
    # No author can tag the check cells that an edition adds. If the step after one continues an
    # experiment, the check lies inside that experiment, so it gets `needs_previous`, too.
    for step in reversed(outline[:-1]):
        if step.cell in check_cells and outline[step.number + 1].needs_previous:
            outline[step.number] = replace(step, needs_previous=True)
    return tuple(outline)


def _make_title(source: str, section: str) -> str:
    """Return a phrase by which a student recognizes a cell that is no exercise."""
    lines = [line for line in source.splitlines() if line.strip() and not line.startswith("%%")]
    first_line = lines[0] if lines else source
    excerpt = re.split(r"[`\[\]]", first_line.strip())[0]  # these signs would break a link
    if len(excerpt) > 50:
        excerpt = excerpt[:48] + "…"
    title = f"the cell `{excerpt}`"
    if node := re.match(r"%%node (\w+)", source):  # the same command may follow for another node
        title += f" for {node[1]}"
    if CONNECTING_LINE.search(source):
        return "the cell that connects this notebook"
    if "halab.predict(" in source:
        title = "the prediction"
    elif "halab.check(" in source:  # a student's copy has another call there
        title = "the cell"
    return f'{title} under "{section}"' if section else title


def find(chapter: str, name: str) -> Step | None:
    """Return a chapter's step with this cell id or exercise name, or None."""
    for step in read_steps(chapter):
        if name == step.cell or (step.exercise and name == step.exercise.name):
            return step
    return None


def list_follow_ups(step: Step) -> list[Step]:
    """Return the steps that must run again after this one, to complete it or to repair its harm."""
    if step.stands_alone:
        return []
    later_steps = read_steps(step.chapter)[step.number + 1 :]
    # The rest of the experiment that this step belongs to.
    experiment = takewhile(lambda later: later.needs_previous, later_steps)
    due = [later for later in experiment if later.changes]
    # The steps between an exercise and its check. A prediction there may register the answer.
    if step.exercise and (last := find(step.chapter, step.exercise.after)):
        for later in read_steps(step.chapter)[step.number + 1 : last.number + 1]:
            if later.changes or "halab.predict(" in later.source:
                due.append(later)
    # The steps that the author has named, in this chapter or in a later one.
    for name in step.then:
        for chapter in chapters.names():
            if chapter >= step.chapter and (named := find(chapter, name)):
                due.append(named)
                break
    # Nobody has to do an optional exercise, so asking for one would never end.
    due = [later for later in due if later.is_required or not later.exercise]
    return sorted(set(due), key=lambda later: (later.chapter, later.number))
