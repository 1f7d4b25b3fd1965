"""An answer is text that the student wrote. Every part of halab that looks for one asks here."""

import re
from collections import Counter

from halab.course.chapters import MISSING
from halab.course.exercises import BEGIN, END, Exercise
from halab.course.notebook_file import text_digest
from halab.course.variant import undo_renamed

NO_ANSWER = "has no answer yet"
#: In the first line of a fetched file's cell: the `fingerprint` of the text that halab put there.
FETCHED = re.compile(r" --fetched[ =]+(\w+)")


def is_answer(source: str, exercise: Exercise | None, node_name: str = "pacemaker") -> bool:
    """False if a cell has our stub, or only comments, our given lines or an unchanged fetch."""
    lines = _lines(source, node_name)
    fetched = FETCHED.search(source.lstrip().partition("\n")[0])
    if MISSING in lines or (fetched and fetched[1] == fingerprint(source, node_name)):
        return False
    given = re.sub(rf"(?s){BEGIN}.*?{END}", "", exercise.text) if exercise else ""
    added_lines = Counter(lines) - Counter(_lines(given, "pacemaker"))
    return BEGIN in source or bool(added_lines)


def fingerprint(source: str, node_name: str) -> str:
    """A digest that ignores comments, and the names of a student's nodes."""
    lines = undo_renamed(source, node_name).splitlines()
    return text_digest("\n".join(line for line in lines if _lines(line, "pacemaker")))


def _lines(source: str, node_name: str) -> list[str]:
    lines = [line.strip() for line in undo_renamed(source, node_name).splitlines()]
    return [line for line in lines if line and not line.startswith(("#", "%%", "%node "))]
