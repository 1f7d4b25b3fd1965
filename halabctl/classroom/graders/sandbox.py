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
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path

import nbformat

from halab.core import manifests
from halab.core.files import get_calling_user
from halab.core.paths import CHECKS, IN_CHECKOUT, NOTEBOOKS, ROOT, WRITABLE
from halab.core.settings import find_config_file
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halabctl.code_folders import PACKAGES
from halabctl.editions import own_files, student_edition
from halabctl.file_trees import make_folder
from halabctl.root_side.isolation import idmap, libc, student_mounts

#: Bytes that a hand-in can write to one folder, and to one file.
ROOM_BYTES = 100_000_000
LIMITS = f"size={ROOM_BYTES},nr_inodes=10000"
#: Moves the content of a folder to a tmpfs in its place. The shell stays in the old folder.
TO_MEMORY = f'cd %s && mount -t tmpfs -o {LIMITS} halab "$PWD" && cp --archive . "$PWD"'


def isolate() -> None:
    """Give this process its own mounts, with an empty `runs/` and `work/` for its lab."""
    os.unshare(os.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rslave", "/"], check=True)
    for folder in WRITABLE:
        _mount_for_caller(folder)


def confine(host: Host) -> None:
    """Confine the notebooks of a lab until it ends. Call `isolate` before the lab starts.

    Afterwards `halab reset` does nothing in this lab, because it needs our solutions. Raises
    LabError.
    """
    mounts = host.student_mounts
    saved_clusters.grading_lab_mark(host.paths).touch()
    for folder in (host.paths.keys, host.paths.progress, host.paths.locks):
        _move_to_memory(host, folder)
    if IN_CHECKOUT:
        needed = [*_list_code_paths(), find_config_file(), *WRITABLE, host.folder]
        _call_in_namespace(mounts, partial(_show_only, ROOT, needed))
    _call_in_namespace(mounts, partial(_hide, [host.paths.desk]))
    _call_in_namespace(mounts, _protect_system)
    _call_in_namespace(mounts, partial(_replace_notebooks, build_edition()))


def is_visible(path: Path) -> bool:
    """Tell whether a hand-in could read this path of the machine."""
    path = path.resolve()
    if IN_CHECKOUT and path.is_relative_to(ROOT):
        return any(path.is_relative_to(folder) for folder in _list_code_paths())
    return student_mounts.is_visible(path)


@contextmanager
def mount_scratch(folder: Path) -> Iterator[None]:
    """Make a folder an empty tmpfs during the block. Call `isolate` first."""
    _mount_for_caller(folder)
    try:
        yield
    finally:
        libc.unmount(folder)


def _call_in_namespace[T](namespace: str, work: Callable[[], T]) -> T:
    """Call `work` in a new thread that enters another mount namespace."""

    def enter_and_work() -> T:
        os.unshare(os.CLONE_FS)  # setns(2) refuses threads that share their root folder
        with open(namespace) as file:
            os.setns(file.fileno(), os.CLONE_NEWNS)
        return work()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_work).result()


def _mount_for_caller(folder: Path) -> None:
    """Mount an empty tmpfs that belongs to the user who called halab."""
    user = get_calling_user()
    make_folder(folder, (user.pw_uid, user.pw_gid))
    libc.mount_tmpfs(folder, f"{LIMITS},mode=755,uid={user.pw_uid},gid={user.pw_gid}")


def _move_to_memory(host: Host, folder: Path) -> None:
    """Move a folder to a tmpfs that both sides of the lab host see."""
    host.check_output(TO_MEMORY, folder)
    tree = _call_in_namespace(host.machine_mounts, partial(idmap.clone, folder))
    _call_in_namespace(host.student_mounts, partial(idmap.attach, tree, folder))


def _list_code_paths() -> list[Path]:
    """Return the paths that halab needs to run. It finds the course by `pyproject.toml`."""
    python = [Path(sys.prefix), Path(sys.base_prefix)]
    return [*PACKAGES, CHECKS, *python, ROOT / "halab.egg-info", ROOT / "pyproject.toml"]


def _show_only(folder: Path, needed: list[Path]) -> None:
    """Cover a folder with one that has only these paths of it."""
    trees = {}
    for path in sorted(needed):
        if folder in path.parents and path.exists():
            trees[path] = idmap.clone(path, recursive=True)
    _hide([folder])
    for path, tree in trees.items():
        idmap.attach(tree, path)


def _hide(folders: list[Path]) -> None:
    """Cover each folder with an empty one, which notebooks cannot write to."""
    for folder in folders:
        folder.mkdir(parents=True, exist_ok=True)
        libc.mount_tmpfs(folder, "mode=755")


def _protect_system() -> None:
    """Make the system read-only, because an administrator may have opened a folder to all users."""
    mount = os.open("/", os.O_PATH)
    idmap.forbid_writing(mount)
    os.close(mount)


@cache
def build_edition() -> dict[Path, bytes]:
    """Return path -> content, for the chapters as students get them and the files that they need.

    Raises UsageError where `halab student` would, because a file has a solution.
    """
    files = {}
    for name, manifest in manifests.read_all().items():
        released = student_edition.make_student_chapter(student_edition.read(name), name)
        files[manifest.notebook] = nbformat.writes(released).encode()
        if manifest.folder != NOTEBOOKS:
            for path, content in own_files.collect(manifest, released).items():
                files[manifest.folder / path] = content
        elif (manifest_file := manifest.notebook.with_suffix(".toml")).exists():
            files[manifest_file] = manifest_file.read_bytes()
    return files


def _replace_notebooks(files: dict[Path, bytes]) -> None:
    """Cover the folders of the chapters with ones that have only these files."""
    _hide([NOTEBOOKS, *manifests.list_teacher_folders()])
    for path, content in files.items():
        make_folder(path.parent)
        path.write_bytes(content)
        path.chmod(0o644)
