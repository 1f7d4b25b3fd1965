"""Find the required exercises in a hand-in, each with the cells of its answer."""

from copy import deepcopy
from dataclasses import dataclass

from nbformat import NotebookNode

from halab.course import exercises
from halab.course.variant import Variant
from halabctl.editions import answered_cells
from halabctl.editions.cell_matching import ADDED_INFIX

#: A chapter with an exercise of such a kind is graded by its end state alone.
END_STATE_KINDS = ("exam", "incident")


@dataclass(frozen=True)
class RequiredExercise:
    """A required exercise in one hand-in. A file's edit and its reload are one exercise.

    Attributes:
        checks: the ids of its own checks.
        cells: the ids of the cells that hold the answer, with those that the student added to it.
        after: the id of the given cell after which its checks can pass.
        answer: the text of those cells; empty if the answer is missing.
    """

    name: str
    checks: tuple[str, ...]
    cells: tuple[str, ...]
    after: str
    answer: str


def find_required(notebook: NotebookNode, chapter: str, variant: Variant) -> list[RequiredExercise]:
    """Return the required exercises of a notebook that `copies.make_copy` has made, in order.

    The exam and the incidents have none.
    """
    all_exercises = exercises.list_in_chapter(chapter)
    if any(exercise.kind in END_STATE_KINDS for exercise in all_exercises):
        return []
    answered = answered_cells.find_answers(deepcopy(notebook), chapter, variant).answered
    reloads = exercises.find_reloads(chapter)
    required_exercises = []
    for exercise in all_exercises:
        if exercise.optional:
            continue
        parts = [exercise, reloads[exercise.name]] if exercise.name in reloads else [exercise]
        cells = _find_answer_cells(notebook, parts)
        text = "\n\n".join(cell.source.strip() for cell in cells if cell.source.strip())
        required = RequiredExercise(
            name=exercise.name,
            checks=exercise.checks,
            cells=tuple(cell.id for cell in cells),
            after=exercise.after,
            answer=text if exercise.name in answered else "",
        )
        required_exercises.append(required)
    return required_exercises


def _find_answer_cells(
    notebook: NotebookNode, parts: list[exercises.Exercise]
) -> list[NotebookNode]:
    """Return the cells of these exercises, and those that the student added beside them."""
    places = answered_cells.find_places(parts[0].chapter)
    names, own_ids = {part.name for part in parts}, {part.cell for part in parts}
    cells = []
    for cell in notebook.cells:
        cell_above = cell.id.rpartition(ADDED_INFIX)[0]
        if cell.cell_type == "code" and (cell.id in own_ids or places.get(cell_above) in names):
            cells.append(cell)
    return cells
