"""Make the cell of an exercise that runs without an answer remind the student of its task."""

import re
from contextlib import suppress

from halab.core.errors import UsageError
from halab.core.settings import load
from halab.course import exercises, questions
from halab.course.chapters import MISSING
from halab.course.exercises import Exercise
from halab.course.notebook_file import STUB
from halab.course.own_answers import FETCHED, NO_ANSWER, is_answer
from halab.lab.lab import get_current_lab


def is_blank_cell(text: str) -> bool:
    """Tell whether the text below a cell's first line is empty, or only the stub of an exercise."""
    return text.strip() in ("", MISSING, STUB)


class BlankCellTransformer:
    """Replaces a blank exercise by a reminder. Python or a shell would report an unknown name.

    A blank exercise with `--file` fetches that file instead.
    """

    def __call__(self, lines: list[str]) -> list[str]:
        """Replace the text of a blank cell (IPython, "Custom input transformation")."""
        source = "".join(lines)
        head, _, body = source.partition("\n")
        exercise = find_running_exercise()
        if not exercise and (option := re.match(r"%%.*--exercise[ =]+(\S+)", head)):
            with suppress(UsageError):
                exercise = exercises.find(option[1])
        has_stub = MISSING in map(str.strip, lines)
        if not has_stub and (not exercise or head.startswith("%node ")):
            return lines
        if is_answer(source, exercise, load().node_name):
            return lines
        is_file = head.startswith("%%node ") and " --file" in head
        if is_file and is_blank_cell(body) and questions.is_interactive():
            # With one percent sign, the magic fetches the file, so the student can begin with it.
            return [f"{head[1:]}\n"]
        if has_stub:
            todo = f"replace the line {MISSING} with your answer"
        elif fetched := FETCHED.search(head):
            todo = f"edit the file's text, or remove{fetched[0]} if you wrote it yourself"
        else:
            todo = "write your answer into this cell"
        return _make_reminder_code(exercise, todo)


def _make_reminder_code(exercise: Exercise | None, todo: str) -> list[str]:
    """Return the lines of Python that replace a blank cell: they print or raise a reminder."""
    name = f'the exercise "{exercise.name}"' if exercise else "this exercise"
    if exercise and exercise.kind == "practice":
        message = f"To try {name}, {todo}. You may skip it."
        return [f"print({message!r})\n"]
    if exercise and exercise.optional and not questions.is_interactive():
        message = f"{name} has no answer; it is optional"
        return [f"print({message!r})\n"]
    fix = f"{todo}, then run this cell again"
    if exercise and exercise.optional and not exercise.checks:
        fix += "; skip it only if your previous answer has these commands already"
    elif exercise and exercise.optional:
        fix += "; or skip this optional exercise, and go on with the next cell"
    elif exercise and (others := _list_unchecked(exercise.chapter)):
        fix += f"; not checked yet in this chapter: {', '.join(others)}"
    message = f"{name} {NO_ANSWER}"
    return [
        "from halab.core.errors import StudentError\n",
        f"raise StudentError({message!r}, fix={fix!r})\n",
    ]


def find_running_exercise(name: str = "") -> Exercise | None:
    """Return the exercise whose cell is running, or None. With `name`, it must have that name.

    Chapters may share names and ids, so this kernel's chapter comes first.
    """
    cell_id = questions.get_running_cell_id()
    kernel_exercises = exercises.list_in_chapter(exercises.this_kernel.chapter)
    for exercise in [*kernel_exercises, *exercises.read_all().values()]:
        if exercise.cell == cell_id and name in ("", exercise.name):
            return exercise
    return None


def _list_unchecked(chapter: str) -> list[str]:
    """Return the names of a chapter's exercises that were not checked in this lab."""
    settings = get_current_lab().settings
    names = [exercise.name for exercise in exercises.list_in_chapter(chapter) if exercise.checks]
    return [name for name in names if not exercises.has_attempt(name, settings, chapter)]
