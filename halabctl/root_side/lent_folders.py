"""Paths in the folders that notebooks can write to, for code that runs outside the student's side.

A notebook can replace any part of such a path by a link, at any moment. So we first resolve the
path that a user typed, and from then on we follow no link at all.
"""

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from halab.core.errors import LabError, UsageError
from halab.core.paths import LAB_HOST_MARKER, WRITABLE, LabPaths
from halab.core.process import Process
from halab.core.records import read_record, write_record
from halab.core.settings import load

#: Among a lab's records: the folders that it was lent besides `runs/` and `work/` of a checkout.
RECORD = "lent.json"


def note(paths: LabPaths, folders: Iterable[Path]) -> None:
    """Record that this lab's notebooks can write to these folders. Needs root."""
    write_record(paths.records / RECORD, sorted({*_lent_to(paths), *folders}))


def _lent_to(paths: LabPaths) -> list[Path]:
    with suppress(LabError):  # another user's lab may be closed to us
        return read_record(paths.records / RECORD, list[Path], fix="") or []
    return []


def recorded() -> list[Path]:
    """The folders that the running labs of this machine were lent."""
    found = []
    for paths in map(LabPaths, load().state.glob("*")):
        with suppress(LabError):
            process = read_record(paths.process_record, Process, fix="")
            # A lab host cannot see the processes of the machine.
            if LAB_HOST_MARKER.exists() or (process and process.alive):
                found += _lent_to(paths)
    return found


def _writable() -> list[Path]:
    return [*(Path(os.path.realpath(folder)) for folder in WRITABLE), *recorded()]


def contain(path: Path) -> bool:
    """True if notebooks can write to this resolved path."""
    return any(path.is_relative_to(folder) for folder in _writable())


def resolved(path: Path) -> Path:
    """The absolute path without `..`, and without a link above its last part.

    Raises UsageError for a link that leads out of a folder in which a notebook could have made it.
    """
    writable, found = _writable(), Path("/")
    *above, last = path.absolute().parts
    for name in above:
        if name == "..":
            found = found.parent
            continue
        target = Path(os.path.realpath(found / name))
        for folder in writable:
            if found.is_relative_to(folder) and not target.is_relative_to(folder):
                message = f"{found / name} is a link out of {folder}, where notebooks can write"
                raise UsageError(message, fix=f"if you made this link yourself, name {target}")
        found = target
    return found.parent if last == ".." else found / last


@contextmanager
def opened(
    folder: Path, *, make: bool = False, owner: tuple[int, int] | None = None
) -> Iterator[int]:
    """Give a descriptor of a resolved folder. Raises OSError, also for a link on the way.

    `make` makes the missing folders, for the user and group `owner`.
    """
    above = os.open("/", os.O_PATH)
    try:
        for name in folder.parts[1:]:
            if make:
                with suppress(FileExistsError):
                    os.mkdir(name, 0o755, dir_fd=above)
                    if owner:
                        os.chown(name, *owner, dir_fd=above, follow_symlinks=False)
            try:
                below = os.open(name, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=above)
            except OSError as error:
                raise OSError(error.errno, error.strerror, str(folder)) from None
            os.close(above)
            above = below
        yield above
    finally:
        os.close(above)


@contextmanager
def pinned(
    folder: Path, *, make: bool = False, owner: tuple[int, int] | None = None
) -> Iterator[Path]:
    """The same as a path, which leads to this folder whatever happens to its name."""
    with opened(folder, make=make, owner=owner) as descriptor:
        yield Path(f"/proc/thread-self/fd/{descriptor}")
