"""Quote the end of a failed cell in its error, because a batch run's log does not show the cell."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from halab.core.errors import HalabError
from halab.course import questions

#: How many lines a quotation has at most, and how many characters each of them.
MAX_LINES = 5
MAX_COLUMNS = 200
#: What the error of a shell cell says when halab has stopped its commands. A grader looks for these
#: words in the executed notebook.
TOO_LATE = "the commands of the cell did not end within"
_CELL_HEADING, _OUTPUT_HEADING = "the cell ends with:", "its output ends with:"
#: Finds a quotation in an error's message.
QUOTATION = re.compile(rf"\n  ({_CELL_HEADING}|{_OUTPUT_HEADING})(\n    .*)+")


@contextmanager
def quote_in_errors(cell: str, output: str) -> Iterator[None]:
    """In a batch run, add the last lines of a cell and of its output to the error of the block."""
    try:
        yield
    except HalabError as error:
        if not questions.is_interactive():
            error.expected += _quote_end(_CELL_HEADING, cell) + _quote_end(_OUTPUT_HEADING, output)
        raise


def remove_quotes(message: str) -> str:
    """Return a message without these quotations, for a place that shows the cell anyway."""
    return QUOTATION.sub("", message)


def _quote_end(heading: str, text: str) -> str:
    """Return the last lines of a text, below a heading."""
    lines = [line for line in text.splitlines() if line.strip()][-MAX_LINES:]
    shown = [line if len(line) <= MAX_COLUMNS else f"{line[:MAX_COLUMNS]}…" for line in lines]
    return "\n    ".join([f"\n  {heading}", *shown]) if shown else ""
