"""The nodes' disks from the ends of the chapters, which the labs under test share.

The first lab that needs a chapter runs it. Any other lab begins with copies of the disks that this
run kept. They are for one golden image, and chapters that were edited since then run again.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from halab.core.command import run_here
from halab.core.locks import lock
from halab.core.paths import LabPaths
from halab.core.settings import Settings
from halab.lab.images.root_file_system import Image

FOLDER = Path("/var/tmp/halab-tests")
#: The nodes' disks carry the public keys of their lab, so its private keys belong to them.
PARTS = ("checkpoints", "keys")


@contextmanager
def store() -> Iterator[Path]:
    """The folder of the shared disks, while nobody else uses it. Disks of other images are gone."""
    mine = FOLDER / Image(Settings()).folder.name
    mine.mkdir(mode=0o700, parents=True, exist_ok=True)
    with lock(FOLDER / ".lock", lambda: None):
        for folder in FOLDER.iterdir():
            if folder.is_dir() and folder != mine:
                shutil.rmtree(folder)
        yield mine


def take(shared: Path, lab: LabPaths) -> None:
    """Give a lab without nodes the shared disks, if there are any."""
    if (shared / PARTS[-1]).exists():
        _copy(shared, lab.folder)


def share(lab: LabPaths, shared: Path) -> None:
    """Share the disks that a lab has kept."""
    _copy(lab.folder, shared)


def _copy(source: Path, target: Path) -> None:
    """Copy both parts with their owners, in place of older ones. The keys come last."""
    for part in reversed(PARTS):
        shutil.rmtree(target / part, ignore_errors=True)
    for part in PARTS:
        copy = ("cp", "--archive", "--reflink=auto", str(source / part), str(target))
        run_here(*copy, timeout=120).check()
