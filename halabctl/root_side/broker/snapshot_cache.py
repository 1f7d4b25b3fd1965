"""The cache of snapshots: disks from the ends of the chapters, for all labs with the same settings.

They lie in the cache, in `FOLDER/NAME.KEY`, where only root reads them. NAME is that of kept
disks (`halabctl.run.snapshots`), and KEY stands for the settings and the image. They come only
from labs that nobody has entered (`halab.host.saved_clusters.untouched_mark`). All functions need root.
"""

import hashlib
import json
import os
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from halab.core import manifests
from halab.core.command import run_here
from halab.core.errors import LabError
from halab.core.locks import lock_or_wait
from halab.core.paths import NOTEBOOKS
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halabctl import course_digest
from halabctl.code_folders import PACKAGES
from halabctl.file_trees import remove_tree

#: halab removes what is in it, and the cache may be a folder with a user's own files.
FOLDER = "halab-reference-disks"
#: The bytes that all states take at most. Those from before an update go first. Next go those of
#: optional chapters, which are quickly made again, and then those that were unused the longest.
LARGEST = 4 * 10**9
#: The settings that leave no trace on a node.
IRRELEVANT = ("name", "state", "cache", "mirror", "course")


def names(host: Host) -> list[str]:
    """Return the names of the states that fit this lab. A hand-in gets none."""
    if saved_clusters.is_grading_lab(host.paths):
        return []
    found = [*_folder(host).glob(f"*.{_key(host)}"), *_borrowed(host).glob("*")]
    return sorted(path.stem for path in found)


def borrow(host: Host, lender: Host, name: str) -> None:
    """Let a lab use disks that another lab of the same user has kept, if the cache lacks them.

    A person may have changed these disks. So this lab gives nothing to the cache either.
    """
    kept = lender.paths.snapshots / name
    if kept.exists() and _key(lender) == _key(host) and name not in names(host):
        saved_clusters.untouched_mark(host.paths).unlink(missing_ok=True)
        _borrowed(host).mkdir(exist_ok=True)
        (_borrowed(host) / name).symlink_to(kept)


def take_over(host: Host, disks: Path) -> None:
    """Move another lab's snapshots into this lab, whose resets then prefer them to the cache's."""
    saved_clusters.untouched_mark(host.paths).unlink(missing_ok=True)
    _borrowed(host).mkdir(mode=0o700, exist_ok=True)
    disks.rename(_borrowed(host) / disks.name)


def _borrowed(host: Host) -> Path:
    return host.paths.folder / "borrowed"


@contextmanager
def using(host: Host, name: str) -> Iterator[Path]:
    """Give the folder of a state, which nobody removes during the block. Raises LabError."""
    path = _folder(host) / f"{name}.{_key(host)}"
    if (_borrowed(host) / name).exists():
        path = (_borrowed(host) / name).resolve()
    with _locked(host):
        if name not in names(host):
            raise LabError(f"the cache has no disks {name} for this lab")
        os.utime(path)
        yield path


def publish(host: Host) -> None:
    """Move the disks that a lab has kept into the cache, if nobody could have changed them."""
    if not host.settings.capabilities.private_host or not _trusted(host):
        return
    kept = _made_by_present_code(host)
    if not kept:
        return
    with _locked(host):
        part = _folder(host) / ".part"
        for path in kept:
            remove_tree(part)
            # mv(1) keeps owners and attributes, also between two file systems.
            if run_here("mv", str(path), str(part), timeout=600).ok and _trusted(host):
                target = _folder(host) / f"{path.name}.{_key(host)}"
                remove_tree(target)
                os.utime(part.rename(target))
        remove_tree(part)
        _shrink(_folder(host))


def _trusted(host: Host) -> bool:
    return saved_clusters.untouched_mark(host.paths).exists()


def _made_by_present_code(host: Host) -> list[Path]:
    """The lab's whole snapshots. A lab host runs the code that it started with, also after an
    update; so the disks that it makes then have a name that promises too much.
    """
    started = host.paths.host_record.stat().st_mtime  # each start writes this record
    code = [path for package in PACKAGES for path in course_digest.walk_files(package)]
    if any(started < path.stat().st_mtime <= time.time() for path in code):
        return []
    kept = sorted(host.paths.snapshots.glob("*"))
    return [path for path in kept if not path.suffix and path.stat().st_ctime >= started]


def _shrink(folder: Path) -> None:
    """Remove states until the others fit into LARGEST."""
    required = tuple(one.name for one in manifests.read(NOTEBOOKS).values() if not one.optional)
    states = [path for path in folder.iterdir() if path.is_dir()]
    states.sort(key=lambda path: path.stat().st_mtime_ns, reverse=True)
    present: dict[str, str] = {}  # chapter -> the NAME that was used last
    for path in states:
        present.setdefault(path.stem.rpartition("-")[0], path.stem)

    def worth(path: Path) -> tuple[bool, bool]:
        return path.stem in present.values(), path.name.startswith(required)

    total = 0
    for path in sorted(states, key=worth, reverse=True):
        size = saved_clusters.measure_size(path)
        if total + size > LARGEST:
            remove_tree(path)
        else:
            total += size


def _key(host: Host) -> str:
    """NAME stands for halab's code. The version in the record stays as it is after an update."""
    record = host.record
    settings = {key: value for key, value in record.settings.items() if key not in IRRELEVANT}
    about = [settings, record.image_digest, record.machine_image]
    return hashlib.sha256(json.dumps(about, sort_keys=True).encode()).hexdigest()[:12]


def _folder(host: Host) -> Path:
    return host.settings.cache / FOLDER


def _locked(host: Host) -> AbstractContextManager[object]:
    _folder(host).mkdir(mode=0o700, exist_ok=True)
    return lock_or_wait(_folder(host) / ".lock", lambda: None)
