"""What happens when the cell of an exercise runs without an answer."""

import re
from contextlib import suppress

from halab.core.errors import UsageError
from halab.core.settings import load
from halab.course import exercises, questions
from halab.course.chapters import MISSING
from halab.course.exercises import Exercise
from halab.course.notebook_file import STUB
from halab.course.own_answers import FETCHED, NO_ANSWER, is_answer
from halab.lab.lab import current


def is_blank_cell(text: str) -> bool:
    """True if a cell has nothing below its first line, or only the stub of an exercise."""
    return text.strip() in ("", MISSING, STUB)


class Unanswered:
    """Makes a blank exercise say so. Python or a shell would only report an unknown name.

    A blank exercise with `--file` fetches that file instead.
    """

    def __call__(self, lines: list[str]) -> list[str]:
        """Replace the text of a blank cell (IPython, "Custom input transformation")."""
        source = "".join(lines)
        head, _, body = source.partition("\n")
        exercise = running_exercise()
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
            return [f"{head[1:]}\n"]  # the student begins with the node's file
        todo = f"replace the line {MISSING} with your answer"
        if not has_stub:
            todo = "write your answer into this cell"
        if not has_stub and (mark := FETCHED.search(head)):
            todo = f"edit the file's text, or remove{mark[0]} if you wrote it yourself"
        name = f'the exercise "{exercise.name}"' if exercise else "this exercise"
        if exercise and exercise.kind == "practice":
            text = f"To try {name}, {todo}. You may skip it."
            return [f"print({text!r})\n"]
        if exercise and exercise.optional and not questions.is_interactive():
            return [f"print({f'{name} has no answer; it is optional'!r})\n"]
        fix = f"{todo}, then run this cell again"
        if exercise and exercise.optional and not exercise.checks:
            fix += "; skip it only if your previous answer has these commands already"
        elif exercise and exercise.optional:
            fix += "; or skip this optional exercise, and go on with the next cell"
        elif exercise and (others := _unchecked(exercise.chapter)):
            fix += f"; not checked yet in this chapter: {', '.join(others)}"
        text = f"StudentError({f'{name} {NO_ANSWER}'!r}, fix={fix!r})"
        return ["from halab.core.errors import StudentError\n", f"raise {text}\n"]


def running_exercise(name: str = "") -> Exercise | None:
    """The exercise whose cell runs, if it has this name. Chapters may share names and ids."""
    cell = questions.get_running_cell_id()
    for one in [
        *exercises.list_in_chapter(exercises.this_kernel.chapter),
        *exercises.read_all().values(),
    ]:
        if one.cell == cell and name in ("", one.name):
            return one
    return None


def _unchecked(chapter: str) -> list[str]:
    """The names of a chapter's exercises that were not checked in this lab."""
    settings = current().settings
    found = [one.name for one in exercises.list_in_chapter(chapter) if one.checks]
    return [name for name in found if not exercises.has_attempt(name, settings, chapter)]
