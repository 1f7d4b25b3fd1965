"""Which exercises a student's notebook answers. The hand-in and the verdicts both ask here."""

import re
from dataclasses import dataclass
from functools import cache

from nbformat import NotebookNode

from halab.course import chapters, exercises
from halab.course.notebook_file import text_digest
from halab.course.own_answers import is_answer
from halab.course.variant import Variant, restore_default_names
from halabctl.editions import cell_matching
from halabctl.editions.merging import Stamp
from halabctl.migrations import notebooks

#: A line that is no work of the student's: a check, a look at the solution, or our stub.
NO_WORK_LINE = re.compile(rf"(?m)^(halab\.(check|points|solution)\(.*|{chapters.MISSING})")


@dataclass(frozen=True)
class Answers:
    """The work in one notebook.

    Attributes:
        answered, blank: the names of the exercises with and without an answer, except practices.
        own: the texts of the cells that the student wrote or changed.
        elsewhere: one of those is not the cell of an exercise.
        ours: it is a complete chapter of the course, with our solutions.
    """

    answered: set[str]
    blank: list[str]
    own: set[str]
    elsewhere: bool
    ours: bool


def of(notebook: NotebookNode, chapter: str, variant: Variant) -> Answers:
    """Look at a copy of a chapter. This gives the nodes in its code their usual names."""
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    given = untouched(notebook, chapter, variant.node_name)
    if variant != Variant():
        for cell in code:
            cell.source = restore_default_names(cell.source, variant.node_name)
    cells = [(name, cell) for cell in notebook.cells if (name := _exercise(cell, chapter))]
    answered = {name for name, cell in cells if is_answer(cell.source, _named(name, chapter))}
    own = own_texts(code, chapter) - given
    if own and not answered >= set(find_places(chapter).values()):
        answered |= _answered_beside(notebook, chapter, own)
    practices = {one.name for one in _exercises(chapter).values() if one.kind == "practice"}
    answered -= practices  # they give no points, so they must not decide which copy counts
    blank = [name for name in dict(cells) if name not in answered | practices]
    elsewhere = bool(own - {cell.source for _, cell in cells})
    solved_cells = [cell for _, cell in cells if exercises.BEGIN in cell.source]
    ours = len(solved_cells) > len(cells) / 2
    return Answers(answered, blank, own, elsewhere, ours)


def untouched(notebook: NotebookNode, chapter: str, node_name: str) -> set[str]:
    """The code that is still as its edition had it, with the usual names for the nodes."""
    stamp = Stamp.on(notebook)
    stamped = set(stamp.cells.values()) if stamp else set()
    found = set()
    for cell in notebook.cells:
        if cell.cell_type == "code":
            usual = restore_default_names(cell.source, node_name)
            is_stamped = text_digest(cell.source) in stamped
            if is_stamped or text_digest(usual) in notebooks.collect_released_digests(chapter):
                found.add(usual)
    return found


def own_texts(code: list[NotebookNode], chapter: str) -> set[str]:
    """The texts of the cells that the student wrote or changed, except guesses and checks."""
    given = {text for text, _ in cell_matching.marks_of(chapter)}
    found = set()
    for cell in code:
        work = NO_WORK_LINE.sub("", cell.source)
        guess = "halab.predict(" in cell.source
        is_own = is_answer(work, _named(_exercise(cell, chapter), chapter))
        if is_own and not (cell.source.strip() in given or guess):
            found.add(cell.source)
    return found


def _answered_beside(notebook: NotebookNode, chapter: str, own: set[str]) -> set[str]:
    """The exercises whose answer is in a cell that the student added, or made anew."""
    release = cell_matching.released_copy(chapter, Variant().node_name).cells
    texts, added = cell_matching.match_cells(notebook.cells, release)
    found = set()
    for id, name in find_places(chapter).items():
        sources = list(added[id])
        if id in _exercises(chapter):
            sources.append(texts.get(id, ""))
        if any(source in own and is_answer(source, _named(name, chapter)) for source in sources):
            found.add(name)
    return found


@cache
def find_places(chapter: str) -> dict[str, str]:
    """The id of a cell -> the exercise that a cell below it answers, from the task to the check."""
    ids = [cell.id for cell in cell_matching.released_copy(chapter, Variant().node_name).cells]
    known = {id: one for id, one in _exercises(chapter).items() if one.kind != "practice"}
    found: dict[str, str] = {}
    for id, one in known.items():
        last = f"check-{one.name}" if one.gets_check_cell else one.after
        # A wrong name or `after` leaves an exercise without that cell.
        task, check = ids.index(id) - 1, ids.index(last if last in ids else id)
        beside = ids if len(known) == 1 else ids[task : check + 1]
        found |= dict.fromkeys(beside, one.name)
    return found | {id: one.name for id, one in known.items()}


@cache
def _exercises(chapter: str) -> dict[str, exercises.Exercise]:
    """The id of a cell -> its exercise."""
    return {one.cell: one for one in exercises.list_in_chapter(chapter)}


def _named(name: str, chapter: str) -> exercises.Exercise | None:
    return next((one for one in _exercises(chapter).values() if one.name == name), None)


@cache
def _by_grade_id(chapter: str) -> dict[str, str]:
    """nbgrader's name of a cell -> its exercise. In a teacher's chapter, the two may differ."""
    known = _exercises(chapter)
    cells = cell_matching.released_copy(chapter, Variant().node_name).cells
    return {cell_matching.grade_id(cell): known[cell.id].name for cell in cells if cell.id in known}


def _exercise(cell: NotebookNode, chapter: str) -> str:
    """The name of the exercise in this cell, by whatever an editor has left; else empty."""
    if cell_matching.is_exercise(cell):
        name = cell_matching.grade_id(cell)
        return _by_grade_id(chapter).get(name, "" if name.startswith("predict-") else name)
    if named := re.match(r"%%.* --exercise (\S+)", cell.source):
        return named[1]
    return _exercises(chapter)[cell.id].name if cell.id in _exercises(chapter) else ""
