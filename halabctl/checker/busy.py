"""Mark work that a student's experiment must not disturb: a check, a run or a reset."""

import secrets
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from halab.core.locks import is_held, lock_or_wait
from halab.core.paths import LabPaths


@contextmanager
def mark_busy(paths: LabPaths) -> Iterator[None]:
    """Mark the lab as busy. Each block has a lock of its own, so none waits for another."""
    with ExitStack() as stack:
        with suppress(OSError):  # the work goes on without its mark
            stack.enter_context(
                lock_or_wait(paths.locks / f"{secrets.token_hex(8)}.busy", lambda: None)
            )
        yield


def is_busy(paths: LabPaths) -> bool:
    """Tell whether any process has marked the lab as busy."""
    try:
        return any(is_held(path) for path in paths.locks.glob("*.busy"))
    except PermissionError:  # root has only just made the file
        return True
