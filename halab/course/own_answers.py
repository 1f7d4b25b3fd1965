"""Decide whether a cell has an answer: text that the student wrote. All of halab asks here."""

import re
from collections import Counter

from halab.course.chapters import MISSING
from halab.course.exercises import BEGIN, END, Exercise
from halab.course.notebook_file import text_digest
from halab.course.variant import restore_default_names

NO_ANSWER = "has no answer yet"
#: In the first line of a fetched file's cell: the fingerprint of the text that halab put there.
FETCHED = re.compile(r" --fetched[ =]+(\w+)")


def is_answer(source: str, exercise: Exercise | None, node_name: str = "pacemaker") -> bool:
    """Tell whether a cell has text that the student wrote.

    Our stub, comments, the lines that the exercise gives, and a fetched file that is unchanged do
    not count.
    """
    lines = _list_code_lines(source, node_name)
    fetched = FETCHED.search(source.lstrip().partition("\n")[0])
    if MISSING in lines or (fetched and fetched[1] == compute_fingerprint(source, node_name)):
        return False
    given_text = re.sub(rf"(?s){BEGIN}.*?{END}", "", exercise.text) if exercise else ""
    added_lines = Counter(lines) - Counter(_list_code_lines(given_text, "pacemaker"))
    # A cell that still has the solution's markers is our own complete one, which is an answer.
    return BEGIN in source or bool(added_lines)


def compute_fingerprint(source: str, node_name: str) -> str:
    """Return a digest of a cell's text that ignores comments and the names of the nodes."""
    lines = restore_default_names(source, node_name).splitlines()
    return text_digest("\n".join(line for line in lines if _list_code_lines(line, "pacemaker")))


def _list_code_lines(source: str, node_name: str) -> list[str]:
    """Return a cell's lines without comments and magics, and with the default node names."""
    lines = [line.strip() for line in restore_default_names(source, node_name).splitlines()]
    return [line for line in lines if line and not line.startswith(("#", "%%", "%node "))]
