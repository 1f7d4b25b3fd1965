"""List the files that a student changed on the nodes, and find Debian's programs among them.

    python -m halabctl.classroom.graders.changed_files

Runs on the machine's side of a lab host, and prints `Changes` as JSON. Root on a node can edit
dpkg's checksums there, so ours come from the golden image and its package repository
(deb-md5sums(5)). Only the files of containers can be read from outside.
"""

import errno
import hashlib
import os
import re
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from pydantic import BaseModel

from halab.core.command import run_here
from halab.core.errors import LabError
from halab.core.files import open_file
from halab.core.records import read_record, write_record
from halab.lab.lab import get_current_lab
from halabctl.root_side.engines.lxc_observer import find_first_process

#: A line of checksums about a program or a library. /bin, /sbin and /lib are links into /usr.
PROGRAM = re.compile(r"^([0-9a-f]{32})  (?:usr/)?((?:s?bin|lib\w*)/.+)$", re.M)
#: The libraries in this file change every program (ld.so(8)), so it must be missing or empty.
NO_PRELOAD = {"/etc/ld.so.preload": hashlib.md5(b"").hexdigest()}
#: No program of the image is larger, in bytes.
LARGEST = 200_000_000


class Changes(BaseModel):
    """How the nodes differ from the golden image."""

    #: Node -> all files that were written on it.
    written: dict[str, list[str]] = {}
    #: Debian's programs and libraries that have another content on any node.
    programs: list[str] = []


def read_checksums(image: Path) -> dict[str, str]:
    """Return path -> MD5 for the programs that a node has or can install.

    A chapter's repository may have a newer version of a package. A path then has the MD5 of each
    version, with blanks between them. `image` is the folder of the golden image. Raises LabError
    for a damaged package.
    """
    installed = {}
    for path in (image / "rootfs/var/lib/dpkg/info").glob("*.md5sums"):
        installed[path.stem.partition(":")[0]] = path.read_text()
    md5sums_files = list(installed.values())
    for path in (image / "repo").rglob("*.deb"):
        if path.parent != image / "repo" or path.name.partition("_")[0] not in installed:
            result = run_here("dpkg-deb", "--info", str(path), "md5sums", timeout=60)
            md5sums_files.append(result.check(LabError))
    versions_by_path: dict[str, set[str]] = {}
    for md5, name in PROGRAM.findall("\n".join(md5sums_files)):
        versions_by_path.setdefault(f"/usr/{name}", set()).add(md5)
    return {name: " ".join(sorted(versions)) for name, versions in versions_by_path.items()}


def find_changed_programs(root: str, golden: str, expected: dict[str, str]) -> set[str]:
    """Return a node's changed programs, or its folders that became links.

    `root` and `golden` are the root folders of a node and of the golden image. `expected` is the
    result of `read_checksums`.
    """
    by_folder: dict[str, list[str]] = {}
    for path in expected:
        by_folder.setdefault(os.path.dirname(path), []).append(path)
    changed = set()
    for folder, paths in by_folder.items():
        try:
            with _pin_folder(root, folder) as place:
                for path in paths:
                    if _is_changed(
                        f"{place}/{os.path.basename(path)}", golden + path, expected[path]
                    ):
                        changed.add(path)
        except NotADirectoryError as error:
            changed.add(error.filename)
    return changed


@contextmanager
def _pin_folder(root: str, folder: str) -> Iterator[str]:
    """Yield a path that keeps leading to this folder of a node, or raise NotADirectoryError.

    A running node can put a link on the way at any moment, and root would follow it to the
    machine's own files. So each folder is opened from the one above it.
    """
    place, name = root, "/"
    with ExitStack() as handles:
        for part in Path(folder).parts[1:]:
            name = os.path.join(name, part)
            try:
                handle = os.open(f"{place}/{part}", os.O_PATH | os.O_NOFOLLOW)
            except FileNotFoundError, NotADirectoryError:
                place = os.devnull  # no file is below it
                break
            handles.callback(os.close, handle)
            if stat.S_ISLNK(os.fstat(handle).st_mode):
                raise NotADirectoryError(errno.ENOTDIR, "a link", name)
            place = f"/proc/self/fd/{handle}"
        yield place


def _is_changed(path: str, original: str, md5: str) -> bool:
    """Tell whether a file exists, and is neither the image's `original` nor a version in `md5`."""
    status = _lstat(path)
    if status is None:
        return False
    golden = _lstat(original)
    if golden and _get_fingerprint(status) == _get_fingerprint(golden):
        return False
    if not stat.S_ISREG(status.st_mode) or status.st_size > LARGEST:
        return True
    with open_file(Path(path), os.O_RDONLY) as file:
        return hashlib.md5(file.read(LARGEST)).hexdigest() not in md5.split()


def _lstat(path: str) -> os.stat_result | None:
    try:
        return os.lstat(path)
    except OSError:
        return None


def _get_fingerprint(file: os.stat_result) -> tuple[int, int]:
    """Return size and ctime. Every write changes the ctime, and no node can set it (inode(7))."""
    return file.st_size, file.st_ctime_ns


def _load_checksums(image: Path, records: Path) -> dict[str, str]:
    """Return the image's checksums from the lab's records, or compute them, which takes a second.

    They hold until the image gets another chapter's repository. It never loses one.
    """
    record = records / f"checksums-{len(list((image / 'repo').glob('*/Packages')))}.json"
    md5_by_path = read_record(record, dict[str, str], fix="halab down")
    if md5_by_path is None:
        md5_by_path = read_checksums(image)
        write_record(record, md5_by_path)
    return md5_by_path


def main() -> None:
    """Print the changes on all containers that run."""
    lab = get_current_lab()
    image = Path(lab.host.record.image)
    expected = _load_checksums(image, lab.host.paths.records) | NO_PRELOAD
    written, programs = {}, set()
    for node in lab.settings.identities:
        if pid := find_first_process(node.name):
            written[node.name] = lab.engine.own_files(node)
            programs |= find_changed_programs(f"/proc/{pid}/root", str(image / "rootfs"), expected)
    print(Changes(written=written, programs=sorted(programs)).model_dump_json(indent=1))


if __name__ == "__main__":
    main()
