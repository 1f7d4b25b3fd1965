"""The cache of snapshots, which all labs with the same settings share.

A snapshot lies in the cache as `FOLDER/NAME.KEY`, where only root can read it. NAME comes from
`halabctl.run.snapshots`, and KEY is a digest of the settings and the image. The cache only accepts
snapshots from labs that nobody has entered. All functions need root.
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

#: A subfolder of its own, because halab removes files in it, and the cache may hold a user's files.
FOLDER = "halab-reference-disks"
#: The most bytes that all snapshots may take. Outdated ones go first. Next go those of
#: optional chapters, which are quickly made again, and then those that were unused the longest.
MAX_BYTES = 4 * 10**9
#: The settings that leave no trace on a node.
IRRELEVANT_SETTINGS = ("name", "state", "cache", "mirror", "course")


def list_names(host: Host) -> list[str]:
    """Return the names of the snapshots that fit this lab. A grading lab gets none."""
    if saved_clusters.is_grading_lab(host.paths):
        return []
    folders = [
        *_get_cache_folder(host).glob(f"*.{_compute_key(host)}"),
        *_get_borrowed_folder(host).glob("*"),
    ]
    return sorted(path.stem for path in folders)


def borrow(host: Host, lender: Host, name: str) -> None:
    """Let a lab use a snapshot of another lab of the same user, if the cache lacks it.

    A person may have changed these disks. So this lab gives nothing to the cache either.
    """
    snapshot = lender.paths.snapshots / name
    if (
        snapshot.exists()
        and _compute_key(lender) == _compute_key(host)
        and name not in list_names(host)
    ):
        saved_clusters.untouched_mark(host.paths).unlink(missing_ok=True)
        _get_borrowed_folder(host).mkdir(exist_ok=True)
        (_get_borrowed_folder(host) / name).symlink_to(snapshot)


def take_over(host: Host, disks: Path) -> None:
    """Move another lab's snapshots into this lab, whose resets then prefer them to the cache's."""
    saved_clusters.untouched_mark(host.paths).unlink(missing_ok=True)
    _get_borrowed_folder(host).mkdir(mode=0o700, exist_ok=True)
    disks.rename(_get_borrowed_folder(host) / disks.name)


def _get_borrowed_folder(host: Host) -> Path:
    return host.paths.folder / "borrowed"


@contextmanager
def use_snapshot(host: Host, name: str) -> Iterator[Path]:
    """Yield a snapshot's folder, which nobody removes during the block. Raises LabError."""
    path = _get_cache_folder(host) / f"{name}.{_compute_key(host)}"
    if (_get_borrowed_folder(host) / name).exists():
        path = (_get_borrowed_folder(host) / name).resolve()
    with _lock_cache(host):
        if name not in list_names(host):
            raise LabError(f"the cache has no disks {name} for this lab")
        os.utime(path)
        yield path


def publish(host: Host) -> None:
    """Move a lab's snapshots into the cache, unless a person could have changed them."""
    if not host.settings.capabilities.private_host or not _is_untouched(host):
        return
    snapshots = _list_current_snapshots(host)
    if not snapshots:
        return
    with _lock_cache(host):
        staging = _get_cache_folder(host) / ".part"
        for path in snapshots:
            remove_tree(staging)
            # mv(1) keeps owners and attributes, also between two file systems.
            if run_here("mv", str(path), str(staging), timeout=600).ok and _is_untouched(host):
                target = _get_cache_folder(host) / f"{path.name}.{_compute_key(host)}"
                remove_tree(target)
                os.utime(staging.rename(target))
        remove_tree(staging)
        _shrink(_get_cache_folder(host))


def _is_untouched(host: Host) -> bool:
    return saved_clusters.untouched_mark(host.paths).exists()


def _list_current_snapshots(host: Host) -> list[Path]:
    """Return the lab's complete snapshots since its start, or none if halab was updated since.

    A lab host keeps running the old code after an update, but its snapshots would get the new
    code's name.
    """
    started = host.paths.host_record.stat().st_mtime  # each start writes this record
    code = [path for package in PACKAGES for path in course_digest.walk_files(package)]
    if any(started < path.stat().st_mtime <= time.time() for path in code):
        return []
    snapshots = sorted(host.paths.snapshots.glob("*"))
    return [path for path in snapshots if not path.suffix and path.stat().st_ctime >= started]


def _shrink(folder: Path) -> None:
    """Remove the least valuable snapshots until the others fit into MAX_BYTES."""
    required = tuple(
        manifest.name for manifest in manifests.read(NOTEBOOKS).values() if not manifest.optional
    )
    snapshots = [path for path in folder.iterdir() if path.is_dir()]
    snapshots.sort(key=lambda path: path.stat().st_mtime_ns, reverse=True)
    latest_names: dict[str, str] = {}  # chapter -> the NAME that was used last
    for path in snapshots:
        latest_names.setdefault(path.stem.rpartition("-")[0], path.stem)

    # Snapshots with the highest rank stay: first a chapter's current one, then one of a required
    # chapter. The sort is stable, so among equals the one that was used last stays.
    def rank(path: Path) -> tuple[bool, bool]:
        return path.stem in latest_names.values(), path.name.startswith(required)

    total = 0
    for path in sorted(snapshots, key=rank, reverse=True):
        size = saved_clusters.measure_size(path)
        if total + size > MAX_BYTES:
            remove_tree(path)
        else:
            total += size


def _compute_key(host: Host) -> str:
    """Return a digest of the lab's settings and image. NAME already covers halab's code."""
    record = host.record
    settings = {
        key: value for key, value in record.settings.items() if key not in IRRELEVANT_SETTINGS
    }
    ingredients = [settings, record.image_digest, record.machine_image]
    return hashlib.sha256(json.dumps(ingredients, sort_keys=True).encode()).hexdigest()[:12]


def _get_cache_folder(host: Host) -> Path:
    return host.settings.cache / FOLDER


def _lock_cache(host: Host) -> AbstractContextManager[object]:
    _get_cache_folder(host).mkdir(mode=0o700, exist_ok=True)
    return lock_or_wait(_get_cache_folder(host) / ".lock", lambda: None)
