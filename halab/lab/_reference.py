"""The reference states: disks from the ends of the chapters, for all labs with the same settings.

They lie in the cache, in `FOLDER/NAME.KEY`, where only root reads them. NAME is that of kept
disks (`halab.course.checkpoints`), and KEY stands for the settings and the image. They come only
from labs that nobody has entered (`halab.host._saved.untouched`). All functions need root.
"""

import hashlib
import json
import os
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from halab.core import _course
from halab.core.command import run_here
from halab.core.errors import LabError
from halab.core.files import remove_tree
from halab.core.locks import lock
from halab.core.paths import NOTEBOOKS
from halab.host import _saved
from halab.host.lab_host import Host

#: halab removes what is in it, and the cache may be a folder with a user's own files.
FOLDER = "halab-reference-disks"
#: The bytes that all states take at most. Those of optional chapters go first, because they are
#: quickly made again from the others. Then go those that were not used for the longest time.
LARGEST = 4 * 10**9
#: The settings that leave no trace on a node.
IRRELEVANT = ("name", "state", "cache", "mirror", "course")


def names(host: Host) -> list[str]:
    """Return the names of the states that fit this lab. A hand-in gets none."""
    if _saved.confined(host.paths).exists():
        return []
    return sorted(path.stem for path in _folder(host).glob(f"*.{_key(host)}"))


@contextmanager
def using(host: Host, name: str) -> Iterator[Path]:
    """Give the folder of a state, which nobody removes during the block. Raises LabError."""
    path = _folder(host) / f"{name}.{_key(host)}"
    with _locked(host):
        if name not in names(host):
            raise LabError(f"the cache has no disks {name} for this lab")
        os.utime(path)
        yield path


def publish(host: Host) -> None:
    """Move the disks that a lab has kept into the cache, if nobody could have changed them."""
    if not host.settings.capabilities.private_host or not _trusted(host):
        return
    kept = [path for path in sorted(host.paths.checkpoints.glob("*")) if not path.suffix]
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
    return _saved.untouched(host.paths).exists()


def _shrink(folder: Path) -> None:
    """Remove states until the others fit into LARGEST."""
    required = tuple(one.name for one in _course.read(NOTEBOOKS).values() if not one.optional)

    def worth(path: Path) -> tuple[bool, int]:
        return path.name.startswith(required), path.stat().st_mtime_ns

    total = 0
    for path in sorted((one for one in folder.iterdir() if one.is_dir()), key=worth, reverse=True):
        size = _saved.size(path)
        if total + size > LARGEST:
            remove_tree(path)
        else:
            total += size


def _key(host: Host) -> str:
    record = host.record
    settings = {key: value for key, value in record.settings.items() if key not in IRRELEVANT}
    about = [settings, record.image_digest, record.machine_image, record.versions.get("halab")]
    return hashlib.sha256(json.dumps(about, sort_keys=True).encode()).hexdigest()[:12]


def _folder(host: Host) -> Path:
    return host.settings.cache / FOLDER


def _locked(host: Host) -> AbstractContextManager[object]:
    _folder(host).mkdir(mode=0o700, exist_ok=True)
    return lock(_folder(host) / ".lock", lambda: None)
