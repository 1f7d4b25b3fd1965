"""Find out which exercises a student's notebook answers, for hand-ins and for the first page.

A *practice* is an exercise that has no checks and gives no points. It never counts as answered or
as blank.
"""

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


def find_answers(notebook: NotebookNode, chapter: str, variant: Variant) -> Answers:
    """Return the work in a copy of a chapter. This resets the node names in the copy's code."""
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    untouched_texts = find_untouched_code(notebook, chapter, variant.node_name)
    if variant != Variant():
        for cell in code:
            cell.source = restore_default_names(cell.source, variant.node_name)
    exercise_cells = [
        (name, cell) for cell in notebook.cells if (name := _identify_exercise(cell, chapter))
    ]
    answered = {
        name
        for name, cell in exercise_cells
        if is_answer(cell.source, _find_exercise(name, chapter))
    }
    student_texts = find_own_texts(code, chapter) - untouched_texts
    if student_texts and not answered >= set(find_places(chapter).values()):
        answered |= _find_answered_nearby(notebook, chapter, student_texts)
    practices = {
        exercise.name
        for exercise in _map_exercises_by_cell(chapter).values()
        if exercise.kind == "practice"
    }
    answered -= practices  # they give no points, so they must not decide which copy counts
    blank = [name for name in dict(exercise_cells) if name not in answered | practices]
    elsewhere = bool(student_texts - {cell.source for _, cell in exercise_cells})
    solved_cells = [cell for _, cell in exercise_cells if exercises.BEGIN in cell.source]
    ours = len(solved_cells) > len(exercise_cells) / 2
    return Answers(answered, blank, student_texts, elsewhere, ours)


def find_untouched_code(notebook: NotebookNode, chapter: str, node_name: str) -> set[str]:
    """Return the texts of the code cells that nobody has edited, with the usual node names."""
    stamp = Stamp.read_from(notebook)
    stamped_digests = set(stamp.cells.values()) if stamp else set()
    texts = set()
    for cell in notebook.cells:
        if cell.cell_type == "code":
            usual_text = restore_default_names(cell.source, node_name)
            is_stamped = text_digest(cell.source) in stamped_digests
            if is_stamped or text_digest(usual_text) in notebooks.collect_released_digests(chapter):
                texts.add(usual_text)
    return texts


def find_own_texts(code: list[NotebookNode], chapter: str) -> set[str]:
    """Return the texts of the cells that the student wrote, except predictions and checks."""
    given_texts = {text for text, _ in cell_matching.list_texts_and_grade_ids(chapter)}
    texts = set()
    for cell in code:
        work = NO_WORK_LINE.sub("", cell.source)
        is_prediction = "halab.predict(" in cell.source
        is_own = is_answer(work, _find_exercise(_identify_exercise(cell, chapter), chapter))
        if is_own and not (cell.source.strip() in given_texts or is_prediction):
            texts.add(cell.source)
    return texts


def _find_answered_nearby(
    notebook: NotebookNode, chapter: str, student_texts: set[str]
) -> set[str]:
    """Return the exercises whose answer is in a cell that the student has added or made anew."""
    release = cell_matching.make_released_copy(chapter, Variant().node_name).cells
    texts, added = cell_matching.match_cells(notebook.cells, release)
    names = set()
    for cell_id, name in find_places(chapter).items():
        sources = list(added[cell_id])
        if cell_id in _map_exercises_by_cell(chapter):
            sources.append(texts.get(cell_id, ""))
        if any(
            source in student_texts and is_answer(source, _find_exercise(name, chapter))
            for source in sources
        ):
            names.add(name)
    return names


@cache
def find_places(chapter: str) -> dict[str, str]:
    """Map the id of each cell around an exercise, from its task to its check, to the exercise.

    A cell that the student adds below one of these counts as an answer to that exercise.
    """
    ids = [cell.id for cell in cell_matching.make_released_copy(chapter, Variant().node_name).cells]
    graded = {
        cell_id: exercise
        for cell_id, exercise in _map_exercises_by_cell(chapter).items()
        if exercise.kind != "practice"
    }
    names_by_cell: dict[str, str] = {}
    for cell_id, exercise in graded.items():
        check_id = f"check-{exercise.name}" if exercise.gets_check_cell else exercise.after
        # A wrong name or `after` leaves an exercise without that cell.
        task_index, check_index = (
            ids.index(cell_id) - 1,
            ids.index(check_id if check_id in ids else cell_id),
        )
        nearby_ids = ids if len(graded) == 1 else ids[task_index : check_index + 1]
        names_by_cell |= dict.fromkeys(nearby_ids, exercise.name)
    return names_by_cell | {cell_id: exercise.name for cell_id, exercise in graded.items()}


@cache
def _map_exercises_by_cell(chapter: str) -> dict[str, exercises.Exercise]:
    """Return the id of each exercise's cell -> that exercise."""
    return {exercise.cell: exercise for exercise in exercises.list_in_chapter(chapter)}


def _find_exercise(name: str, chapter: str) -> exercises.Exercise | None:
    return next(
        (
            exercise
            for exercise in _map_exercises_by_cell(chapter).values()
            if exercise.name == name
        ),
        None,
    )


@cache
def _map_names_by_grade_id(chapter: str) -> dict[str, str]:
    """Map nbgrader's name of each cell to its exercise. In a teacher's chapter, they may differ."""
    by_cell = _map_exercises_by_cell(chapter)
    cells = cell_matching.make_released_copy(chapter, Variant().node_name).cells
    return {
        cell_matching.get_grade_id(cell): by_cell[cell.id].name
        for cell in cells
        if cell.id in by_cell
    }


def _identify_exercise(cell: NotebookNode, chapter: str) -> str:
    """Return the name of this cell's exercise, from whatever marks an editor has left; else ""."""
    if cell_matching.is_exercise(cell):
        name = cell_matching.get_grade_id(cell)
        return _map_names_by_grade_id(chapter).get(
            name, "" if name.startswith("predict-") else name
        )
    if option := re.match(r"%%.* --exercise (\S+)", cell.source):
        return option[1]
    return (
        _map_exercises_by_cell(chapter)[cell.id].name
        if cell.id in _map_exercises_by_cell(chapter)
        else ""
    )
