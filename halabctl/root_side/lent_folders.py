"""Safe paths for root in the folders that notebooks can write to.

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


def record_lent(paths: LabPaths, folders: Iterable[Path]) -> None:
    """Record that this lab's notebooks can write to these folders. Needs root."""
    write_record(paths.records / RECORD, sorted({*_read_lent(paths), *folders}))


def _read_lent(paths: LabPaths) -> list[Path]:
    with suppress(LabError):  # another user's lab may be closed to us
        return read_record(paths.records / RECORD, list[Path], fix="") or []
    return []


def list_lent() -> list[Path]:
    """Return the folders that were lent to the running labs of this machine."""
    folders = []
    for paths in map(LabPaths, load().state.glob("*")):
        with suppress(LabError):
            process = read_record(paths.process_record, Process, fix="")
            # A lab host cannot see the processes of the machine.
            if LAB_HOST_MARKER.exists() or (process and process.alive):
                folders += _read_lent(paths)
    return folders


def _list_writable() -> list[Path]:
    return [*(Path(os.path.realpath(folder)) for folder in WRITABLE), *list_lent()]


def is_writable_by_notebooks(path: Path) -> bool:
    """Tell whether notebooks can write to this resolved path."""
    return any(path.is_relative_to(folder) for folder in _list_writable())


def resolve(path: Path) -> Path:
    """Return the absolute path without `..`, and without a link above its last part.

    Raises UsageError for a link that leads out of a folder in which a notebook could have made it.
    """
    writable, current = _list_writable(), Path("/")
    *parent_names, last = path.absolute().parts
    for name in parent_names:
        if name == "..":
            current = current.parent
            continue
        target = Path(os.path.realpath(current / name))
        for folder in writable:
            if current.is_relative_to(folder) and not target.is_relative_to(folder):
                message = f"{current / name} is a link out of {folder}, where notebooks can write"
                raise UsageError(message, fix=f"if you made this link yourself, name {target}")
        current = target
    return current.parent if last == ".." else current / last


@contextmanager
def open_folder(
    folder: Path, *, make: bool = False, owner: tuple[int, int] | None = None
) -> Iterator[int]:
    """Yield a descriptor of a resolved folder. Raises OSError, also for a link on the way.

    `make` makes the missing folders, for the user and group `owner`.
    """
    parent = os.open("/", os.O_PATH)
    try:
        for name in folder.parts[1:]:
            if make:
                with suppress(FileExistsError):
                    os.mkdir(name, 0o755, dir_fd=parent)
                    if owner:
                        os.chown(name, *owner, dir_fd=parent, follow_symlinks=False)
            try:
                child = os.open(name, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
            except OSError as error:
                raise OSError(error.errno, error.strerror, str(folder)) from None
            os.close(parent)
            parent = child
        yield parent
    finally:
        os.close(parent)


@contextmanager
def pin_folder(
    folder: Path, *, make: bool = False, owner: tuple[int, int] | None = None
) -> Iterator[Path]:
    """Open a folder as `open_folder` does, and yield a path to it that no rename can divert."""
    with open_folder(folder, make=make, owner=owner) as descriptor:
        yield Path(f"/proc/thread-self/fd/{descriptor}")
