"""Keep a hand-in away from our solutions, from other hand-ins, and from the machine's disk.

In an ordinary lab, notebooks read the whole course, and share `runs/` and `work/` with other labs.
A hand-in sees only halab, the checks and the student edition. Each folder that it can write to is a
small tmpfs of its own. All functions need root, and may raise OSError.

Sources: mount_namespaces(7), tmpfs(5).
"""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import cache, partial
from pathlib import Path
from typing import TypeVar

import nbformat

from halab.core import _course
from halab.core.errors import UsageError
from halab.core.files import caller, make_folder
from halab.core.paths import CHECKS, IN_CHECKOUT, NOTEBOOKS, ROOT, WRITABLE
from halab.course import chapters
from halab.host import _saved
from halab.host.lab_host import Host
from halabctl.editions import own_files, student_edition
from halabctl.folders import PACKAGES
from halabctl.host.isolation import idmap, libc

T = TypeVar("T")

#: Bytes that a hand-in can write to one folder, and to one file.
ROOM = 100_000_000
LIMITS = f"size={ROOM},nr_inodes=10000"
#: Moves the content of a folder to a tmpfs in its place. The shell stays in the old folder.
TO_MEMORY = f'cd %s && mount -t tmpfs -o {LIMITS} halab "$PWD" && cp --archive . "$PWD"'


def isolate() -> None:
    """Give this process its own mounts, with an empty `runs/` and `work/` for its lab."""
    libc.unshare(libc.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rslave", "/"], check=True)
    for folder in WRITABLE:
        _mount_for_caller(folder)


def confine(host: Host) -> None:
    """Confine the notebooks of a lab until it ends. Call `isolate` before the lab starts.

    Afterwards `halab reset` does nothing in this lab, because it needs our solutions. Raises
    LabError.
    """
    mounts = host.student_mounts
    _saved.confined(host.paths).touch()
    for folder in (host.paths.keys, host.paths.progress, host.paths.locks):
        _move_to_memory(host, folder)
    _within(mounts, partial(_hide, [host.paths.desk, *_rest_of_checkout(host)]))
    _within(mounts, _protect_system)
    _within(mounts, partial(_replace_notebooks, _without_solutions(), _data()))


@contextmanager
def in_memory(folder: Path) -> Iterator[None]:
    """Make a folder an empty tmpfs during the block. Call `isolate` first."""
    _mount_for_caller(folder)
    try:
        yield
    finally:
        libc.unmount(folder)


def _within(namespace: str, work: Callable[[], T]) -> T:
    """Call `work` in a new thread that enters another mount namespace."""

    def enter_and_work() -> T:
        libc.unshare(libc.CLONE_FS)  # setns(2) refuses threads that share their root folder
        with open(namespace) as file:
            libc.setns(file.fileno(), libc.CLONE_NEWNS)
        return work()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_work).result()


def _mount_for_caller(folder: Path) -> None:
    """Mount an empty tmpfs that belongs to the user who called halab."""
    user = caller()
    make_folder(folder, (user.pw_uid, user.pw_gid))
    libc.mount_tmpfs(folder, f"{LIMITS},mode=755,uid={user.pw_uid},gid={user.pw_gid}")


def _move_to_memory(host: Host, folder: Path) -> None:
    """Move a folder to a tmpfs that both sides of the lab host see."""
    host.check_output(TO_MEMORY, folder)
    tree = _within(host.machine_mounts, partial(idmap.clone, folder))
    _within(host.student_mounts, partial(idmap.attach, tree, folder))


def _rest_of_checkout(host: Host) -> list[Path]:
    """The folders that no notebook needs. `.git`, `build` and `tests` contain solutions."""
    if not IN_CHECKOUT:
        return []
    needed = [*PACKAGES, CHECKS, NOTEBOOKS, *WRITABLE, *_course.own_folders(), host.folder]
    needed += [Path(sys.prefix), Path(sys.base_prefix), ROOT / "halab.egg-info"]
    found = []
    for path in ROOT.iterdir():
        is_needed = any(folder.is_relative_to(path) for folder in needed)
        if path.is_dir() and not path.is_symlink() and not is_needed:
            found.append(path)
    return found


def _hide(folders: list[Path]) -> None:
    """Cover each folder with an empty one, which notebooks cannot write to."""
    for folder in folders:
        libc.mount_tmpfs(folder, "mode=755")


def _protect_system() -> None:
    """Make the system read-only: anyone may write to some of its folders, such as /var/crash."""
    for folder in (Path("/"), Path("/var")):
        if folder.is_mount():
            mount = os.open(folder, os.O_PATH)
            idmap.forbid_writing(mount)
            os.close(mount)


@cache
def _without_solutions() -> dict[Path, str]:
    """Path -> text, for the chapters of the student edition and for the data that they read."""
    files: dict[Path, str] = {}
    for folder in (NOTEBOOKS, *_course.own_folders()):
        for pattern in ("*.json", "*.toml", "*.py"):
            files |= {path: path.read_text() for path in folder.glob(pattern)}
    cells = []
    for name in chapters.names():
        released = student_edition.student_chapter(student_edition.read(name), name)
        files[chapters.path(name)] = nbformat.writes(released)
        if chapters.path(name).parent != NOTEBOOKS:
            cells += [cell.source for cell in released.cells if cell.cell_type == "code"]
    for path in files:
        if path.match("chapter_*.py"):
            # `halab student` refuses a module that cannot be split. Here it must cost no points.
            with suppress(SyntaxError, ValueError):
                asked = own_files.asked_of(path, "\n".join(cells))
                files[path] = own_files.without_solutions(path.read_bytes(), asked).decode()
    return files


@cache
def _data() -> dict[Path, bytes]:
    """Path -> content of the files that an edition has because a teacher's code names them."""
    files: dict[Path, bytes] = {}
    for name, record in _course.records().items():
        if record.folder != NOTEBOOKS:
            released = student_edition.student_chapter(student_edition.read(name), name)
            with suppress(UsageError):  # then no student has got them either
                named = own_files.of(record, released)
                files |= {record.folder / path: content for path, content in named.items()}
    return files


def _replace_notebooks(files: dict[Path, str], data: dict[Path, bytes]) -> None:
    """Cover the folders of the chapters with ones that have only these files."""
    _hide(sorted({path.parent for path in files}))
    for path, content in (data | {path: text.encode() for path, text in files.items()}).items():
        make_folder(path.parent)
        path.write_bytes(content)
        path.chmod(0o644)
