"""Locks between processes, based on flock(2). A child that inherits the descriptor shares one.

When a command is killed and a process that it started goes on, that process still holds the lock.
"""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO

from halab.core.errors import UsageError
from halab.core.files import open_file


def _open_lock_file(path: Path) -> IO[bytes]:
    """Open or create a lock file. It may belong to root or to the student's side."""
    with suppress(FileExistsError):
        file = open_file(path, os.O_RDWR | os.O_CREAT | os.O_EXCL)
        os.fchmod(file.fileno(), 0o644)  # whatever our umask(2) is
        return file
    try:
        return open_file(path, os.O_RDWR | os.O_CREAT)  # only NFS needs the right to write
    except PermissionError:
        return open_file(path, os.O_RDONLY | os.O_CREAT)


def is_held(path: Path) -> bool:
    """Tell whether any process holds this lock exclusively right now."""
    try:
        file = open_file(path, os.O_RDONLY)
    except FileNotFoundError:
        return False
    with file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


@contextmanager
def lock_or_refuse(path: Path, what: str, *, shared: bool = False) -> Iterator[IO]:
    """Hold the lock at `path`, or raise UsageError at once if another process holds it.

    Several processes can hold it together if all of them pass `shared`. `what` names the locked
    activity in the error, as in "a run".
    """
    with _open_lock_file(path) as file:
        try:
            fcntl.flock(file, (fcntl.LOCK_SH if shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
        except BlockingIOError:
            message = f"{what} is already in progress in this lab; only one can run at a time"
            raise UsageError(message, fix="wait for it to end, or interrupt it") from None
        yield file


@contextmanager
def lock_or_wait(path: Path, waiting: Callable[[], None]) -> Iterator[IO]:
    """Hold the lock at `path`. If another process holds it, call `waiting` and wait.

    The file is removed at the end; processes that wait for it make a new one.
    """
    while True:
        with _open_lock_file(path) as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                waiting()
                fcntl.flock(file, fcntl.LOCK_EX)
            if os.fstat(file.fileno()).st_nlink:  # else the last holder removed it: try again
                try:
                    yield file
                finally:
                    path.unlink(missing_ok=True)
                return
