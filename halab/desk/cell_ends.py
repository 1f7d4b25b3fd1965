"""The log of a batch run has a cell's error, but not the cell. So the error quotes its end."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from halab.core.errors import HalabError
from halab.course import questions

#: How many lines a quotation has at most, and how many characters each of them.
LINES = 5
COLUMNS = 200
#: Finds such a quotation in an error's message.
QUOTED = re.compile(r"\n  (the cell|its output) ends with:(\n    .*)+")


@contextmanager
def added(cell: str, output: str) -> Iterator[None]:
    """In a batch run, add the last lines of a cell and of its output to the error of the block."""
    try:
        yield
    except HalabError as error:
        if not questions.is_interactive():
            error.expected += _quoted("the cell", cell) + _quoted("its output", output)
        raise


def removed(message: str) -> str:
    """The message without these lines, for a place that shows the cell anyway."""
    return QUOTED.sub("", message)


def _quoted(what: str, text: str) -> str:
    lines = [line for line in text.splitlines() if line.strip()][-LINES:]
    shown = [line if len(line) <= COLUMNS else f"{line[:COLUMNS]}…" for line in lines]
    return "\n    ".join([f"\n  {what} ends with:", *shown]) if shown else ""
