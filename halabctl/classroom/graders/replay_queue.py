"""The queue in which a machine's replays wait for a lab: first come, first served.

Each replay holds the lock of a *ticket*, a file named `NUMBER.waiting` or `NUMBER.running`. The
kernel releases the lock of a killed process, so a ticket without a lock no longer counts.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

from halab.core.errors import LabError
from halab.core.locks import is_held, lock_or_refuse, lock_or_wait
from halab.core.settings import load
from halab.host.lab_host import Host
from halabctl.classroom.graders import leftovers
from halabctl.run import other_labs

#: Seconds between two looks at the queue.
POLL_INTERVAL = 1.0
WAITING, RUNNING = ".waiting", ".running"


def count_allowed_replays() -> int:
    """Return how many replays may run now, beside the students' labs. It is at least 1."""
    settings, student_labs = load(), 0
    for folder in settings.state.glob("*"):
        if folder.is_dir() and not leftovers.NAME.fullmatch(folder.name):
            try:
                is_running = bool(Host(settings.model_copy(update={"name": folder.name})).process)
            except LabError:  # it runs, but its record is damaged
                is_running = True
            student_labs += is_running
    return other_labs.count_possible_labs(student_labs=student_labs)


@contextmanager
def wait_for_turn(
    folder: Path,
    show_place: Callable[[int], None],
    count_allowed: Callable[[], int] = count_allowed_replays,
) -> Iterator[None]:
    """Join the queue in this folder, and run the block once this replay may have a lab.

    While it waits, `show_place` is called with each new place. Place 1 starts next.
    """
    folder.mkdir(exist_ok=True)
    with ExitStack() as stack:
        with _lock_queue(folder):
            numbers = _read_numbers(folder, WAITING) + _read_numbers(folder, RUNNING)
            number = max(numbers, default=0) + 1
            ticket = folder / f"{number}{WAITING}"
            # The ticket's file stays when we leave. Whoever reads the queue next removes it.
            stack.enter_context(lock_or_refuse(ticket, "a replay"))
        shown_place = 0
        while place := _start_or_find_place(ticket, count_allowed):
            if place != shown_place:
                show_place(place)
                shown_place = place
            time.sleep(POLL_INTERVAL)
        yield


def _start_or_find_place(ticket: Path, count_allowed: Callable[[], int]) -> int:
    """Mark the ticket as running and return 0 if its turn has come; else return its place."""
    folder = ticket.parent
    with _lock_queue(folder):
        place = 1 + sum(number < int(ticket.stem) for number in _read_numbers(folder, WAITING))
        if place > 1 or len(_read_numbers(folder, RUNNING)) >= count_allowed():
            return place
        ticket.rename(ticket.with_suffix(RUNNING))
        return 0


def _read_numbers(folder: Path, suffix: str) -> list[int]:
    """Return the numbers of the tickets that are held, and remove the others. Lock the queue."""
    numbers = []
    for ticket in folder.glob(f"*{suffix}"):
        if is_held(ticket):
            numbers.append(int(ticket.stem))
        else:
            ticket.unlink()
    return numbers


def _lock_queue(folder: Path) -> AbstractContextManager[object]:
    """Let only one process at a time read or change the tickets."""
    return lock_or_wait(folder / "lock", lambda: None)
