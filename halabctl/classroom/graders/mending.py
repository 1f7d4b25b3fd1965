"""Run a hand-in with our solutions in place of the answers that are missing or wrong."""

from collections import defaultdict
from collections.abc import Callable

from nbformat import NotebookNode

from halabctl.classroom.graders.required_exercises import RequiredExercise
from halabctl.classroom.graders.resource_names import find_renames, rename_resources


class Mending:
    """One run through a notebook, which judges each required exercise as soon as it can.

    `solutions` has the text of each cell with a solution, by its id. `run_cell` runs a text in the
    kernel. `find_failing` runs the checks of some exercises, and returns those that do not pass.
    """

    def __init__(
        self,
        notebook: NotebookNode,
        required: list[RequiredExercise],
        solutions: dict[str, str],
        run_cell: Callable[[str], None],
        find_failing: Callable[[list[RequiredExercise]], list[RequiredExercise]],
    ) -> None:
        self.cells, self.required, self.solutions = notebook.cells, required, solutions
        self.run_cell, self.find_failing = run_cell, find_failing
        self.positions = {cell.id: position for position, cell in enumerate(self.cells)}
        #: The exercises for which our solution runs.
        self.replaced = {exercise for exercise in required if not exercise.answer}

    def run(self) -> set[str]:
        """Run all cells, and return the names of the exercises whose answers are wrong."""
        # Exercises are judged together if their checks can pass after the same cell (`after`).
        judged_together = defaultdict(list)
        for exercise in self.required:
            if exercise.answer:
                judged_together[exercise.after].append(exercise)
        # The position of a cell -> the exercises to judge once it has run.
        judged_at: dict[int, list[RequiredExercise]] = {}
        for group in judged_together.values():
            judged_at.setdefault(max(map(self._find_end, group)), []).extend(group)
        for position in range(len(self.cells)):
            self._run_position(position)
            if position in judged_at:
                self._mend(judged_at[position], position)
        return {exercise.name for exercise in self.replaced if exercise.answer}

    def _mend(self, group: list[RequiredExercise], end: int) -> None:
        """Judge the exercises that can pass after the cell at `end`; replace wrong answers.

        One mistake may fail the checks of several exercises, the *suspects*. So each suspect gets a
        trial, in which our solutions stand in for the later suspects and for the answers already
        found wrong. If it still fails, its own answer is wrong. The trials go from first to last,
        because a solution, once it has run, could cover for the answer that it replaced.
        """
        suspects = self.find_failing(group)
        to_replace = set(self.replaced)
        for number, suspect in enumerate(suspects):
            replaced_in_trial = to_replace | set(suspects[number + 1 :])
            # If no suspect is replaced yet, the last one's trial is the run that has just failed.
            is_trial_known = suspect is suspects[-1] and not to_replace.intersection(suspects)
            if not is_trial_known:
                self._repeat(replaced_in_trial, end)
            if is_trial_known or self.find_failing([suspect]):
                to_replace.add(suspect)
        self._repeat(to_replace, end)

    def _repeat(self, replaced: set[RequiredExercise], end: int) -> None:
        """Use our solutions for these exercises, and repeat the cells from the first change on.

        A repeated cell first undoes its last try, because it has the option `--exercise`.
        """
        changed, self.replaced = self.replaced ^ replaced, set(replaced)
        starts = [self.positions[cell] for exercise in changed for cell in exercise.cells]
        for position in range(min(starts, default=end + 1), end + 1):
            self._run_position(position)

    def _run_position(self, position: int) -> None:
        """Run a code cell: the student's text, or ours for an exercise that we have replaced."""
        cell = self.cells[position]
        source = cell.source if cell.cell_type == "code" else ""
        if any(cell.id in exercise.cells for exercise in self.required):
            source = rename_resources(source, self._find_renames())
        for exercise in self.replaced:
            if cell.id in exercise.cells:
                source = self.solutions.get(cell.id, "")  # a cell that the student added has none
            elif self._is_prediction_of(exercise, position):
                source = self.solutions.get(cell.id, source)
        if source.strip():
            self.run_cell(source)

    def _find_renames(self) -> dict[str, str]:
        """Return the name of each resource in a replaced answer -> its name in our solution."""
        renames: dict[str, str] = {}
        for exercise in self.replaced:
            solution = "\n".join(self.solutions.get(cell, "") for cell in exercise.cells)
            renames |= find_renames(exercise.answer, solution)
        return renames

    def _is_prediction_of(self, exercise: RequiredExercise, position: int) -> bool:
        """Tell whether a cell is a prediction between an exercise and the cell that judges it."""
        if "prediction" not in self.cells[position].metadata.get("halab", {}) or not exercise.cells:
            return False
        return self.positions[exercise.cells[0]] < position < self._find_end(exercise)

    def _find_end(self, exercise: RequiredExercise) -> int:
        """Return the position of the last cell that must run before an exercise can be judged.

        That is the cell `exercise.after`, or a later one that belongs to the student's answer.
        """
        return max(self.positions.get(cell, 0) for cell in (exercise.after, *exercise.cells))
