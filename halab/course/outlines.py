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
CONNECTS = re.compile(r"(?m)^lab = halab\.(begin|lab)\(")


@dataclass(frozen=True)
class Step:
    """A code cell. `anchor` is the id of the text that introduces it, or else its own."""

    chapter: str
    number: int
    cell: str
    anchor: str
    title: str
    source: str = ""
    exercise: Exercise | None = None
    changes: bool = False
    needs_previous: bool = False
    starts_over: bool = False
    then: tuple[str, ...] = ()
    #: The author says that no cell should follow a second run.
    stands_alone: bool = False
    #: The heading above it; empty before the first one.
    section: str = ""

    @property
    def url(self) -> str:
        """Opens the chapter at this cell in JupyterLab."""
        return f"{quote(self.chapter)}.ipynb#cell-id={self.anchor}"

    @property
    def link(self) -> str:
        """The same in Markdown."""
        return f"[{self.title}]({self.url})"

    @property
    def place(self) -> str:
        """Its name for a student who goes on here, to whom a line of its code would say little."""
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
    """A chapter: its manifest, and those of the chapters that it builds on, the first one first."""

    manifest: Manifest
    before: list[Manifest]

    @property
    def name(self) -> str:
        """Such as `04-virtual-ip`."""
        return self.manifest.name

    @property
    def steps(self) -> tuple[Step, ...]:
        """Its code cells, in order."""
        return steps(self.name)

    def find(self, name: str) -> Step | None:
        """A step, by the id of its cell or the name of its exercise."""
        return find(self.name, name)

    @property
    def first_cells(self) -> tuple[Step, ...]:
        """The one or two cells that connect it to the lab; none if it begins in another way."""
        for step in takewhile(lambda one: not (one.changes or one.starts_over), self.steps[:2]):
            if CONNECTS.search(step.source):
                return self.steps[: step.number + 1]
        return ()

    @property
    def starts_incidents(self) -> bool:
        """True if it brings clusters of its own, one for each incident."""
        for step in self.steps:
            kind = step.exercise.kind if step.exercise else ""
            if kind == "incident" or "incident.start(" in step.source:
                return True
        return False


def read(chapter: str) -> Outline:
    """The chapter with this name or number. Raises UsageError if there is none."""
    *before, manifest = chapters.way_to(chapter)
    return Outline(manifest, before)


@cache
def steps(chapter: str) -> tuple[Step, ...]:
    """A chapter's steps, with the cells that check its exercises; none if it cannot be read."""
    try:
        notebook = notebook_file.shared(chapters.path(chapter))
    except UsageError:
        return ()
    own = {one.cell: one for one in exercises.of_chapter(chapter)}
    checks = {f"check-{one.name}": one for one in own.values() if one.gets_check_cell}
    found: list[Step] = []
    section = anchor = ""
    for cell in notebook.cells:
        if cell.cell_type != "code":
            section = [section, *re.findall(r"(?m)^##+ (.+)", cell.source)][-1]
            anchor = cell.id
        elif cell.source.strip() and cell.id not in checks:
            one, tags = own.get(cell.id), cell.metadata.get("tags", ())
            then = cell.metadata.get("halab", {}).get("then", ())
            step = Step(
                chapter,
                len(found),
                cell.id,
                anchor or cell.id,
                title=f'the exercise "{one.name}"' if one else _title(cell.source, section),
                source=cell.source,
                exercise=one,
                changes=bool(one) or CHANGES in tags,
                needs_previous=NEEDS_PREVIOUS in tags,
                starts_over=STARTS_OVER in tags,
                then=tuple(then) if isinstance(then, list | tuple) else (str(then),),
                stands_alone=then == [],
                section=section,
            )
            found.append(step)
            anchor = ""
        for name, one in checks.items():
            if one.after == cell.id:
                found.append(Step(chapter, len(found), name, name, f'the check of "{one.name}"'))
    for step in reversed(found[:-1]):  # no author can tag a check in the middle of an experiment
        if step.cell in checks and found[step.number + 1].needs_previous:
            found[step.number] = replace(step, needs_previous=True)
    return tuple(found)


def _title(source: str, section: str) -> str:
    lines = [line for line in source.splitlines() if line.strip() and not line.startswith("%%")]
    first = re.split(r"[`\[\]]", [*lines, source][0].strip())[0]
    title = f"the cell `{first if len(first) <= 50 else first[:48] + '…'}`"
    if node := re.match(r"%%node (\w+)", source):  # the same command may follow for another node
        title += f" for {node[1]}"
    if CONNECTS.search(source):
        return "the cell that connects this notebook"
    if "halab.predict(" in source:
        title = "the prediction"
    elif "halab.check(" in source:  # a student's copy has another call there
        title = "the cell"
    return f'{title} under "{section}"' if section else title


def find(chapter: str, name: str) -> Step | None:
    """A chapter's step, by the id of its cell or the name of its exercise."""
    for step in steps(chapter):
        if name == step.cell or (step.exercise and name == step.exercise.name):
            return step
    return None


def follow_ups(step: Step) -> list[Step]:
    """The cells that must run again after this one: they complete it, or repair what it undoes."""
    if step.stands_alone:
        return []
    later = steps(step.chapter)[step.number + 1 :]
    found = list(takewhile(lambda one: one.needs_previous, later))
    found = [one for one in found if one.changes]
    if step.exercise and (last := find(step.chapter, step.exercise.after)):
        for one in later[: max(last.number - step.number, 0)]:
            if one.changes or "halab.predict(" in one.source:  # it may hand the answer in
                found.append(one)
    for name in step.then:
        places = (find(chapter, name) for chapter in chapters.names() if chapter >= step.chapter)
        if named := next(filter(None, places), None):
            found.append(named)
    # Nobody has to do an optional exercise, so asking for one would never end.
    found = [one for one in found if one.is_required or not one.exercise]
    return sorted(set(found), key=lambda one: (one.chapter, one.number))
