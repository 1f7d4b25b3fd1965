"""Ask the person in front of a notebook before a cell destroys work."""

from threading import Event

from halab.core.errors import UsageError

#: Set while a question is open, so that no timer runs beside it.
question_is_open = Event()


class Declined(UsageError):
    """The person has answered no. This ends the cell and "Run All", but looks like no error."""


def confirm(warning: str, question: str) -> bool:
    """Print the warning and the question, and return whether the answer is yes (default: no)."""
    if warning:
        print(warning)  # a prompt would wrap inside its words
    question_is_open.set()
    try:
        return input(f"{question} [yes/No] ").strip().lower().startswith("y")
    finally:
        question_is_open.clear()
