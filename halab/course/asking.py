"""Ask the person in front of a notebook before a cell destroys work."""

from threading import Event

from halab.core.errors import UsageError

#: Set while a question is open, so that no timer runs beside it.
is_open = Event()


class Declined(UsageError):
    """The person has answered no. This ends the cell and "Run All", but looks like no error."""


def agrees(stake: str, question: str) -> bool:
    """Say what is at stake, and ask. The default is no."""
    if stake:
        print(stake)  # a prompt would wrap inside its words
    is_open.set()
    try:
        return input(f"{question} [yes/No] ").strip().lower().startswith("y")
    finally:
        is_open.clear()
