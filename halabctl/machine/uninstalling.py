"""What `halab uninstall` finds and removes: the labs, the images, and nothing else.

State and cache are settings, so they may name folders with files of somebody else. Only what halab
made in them is removed.
"""

import re
from contextlib import suppress
from pathlib import Path
from typing import get_args

from halab.core.command import run_here
from halab.core.errors import UsageError
from halab.core.locks import lock_or_wait
from halab.core.paths import LabPaths
from halab.core.settings import Settings, load
from halab.host.lab_host import Host
from halabctl.file_trees import remove_tree
from halabctl.root_side import replays
from halabctl.root_side.broker import snapshot_cache

RELEASES = get_args(Settings.model_fields["release"].annotation)
#: What halab makes in `cache`: images, interrupted builds, the KVM probe, chapters' disks, replays.
OF_THE_CACHE = re.compile(
    rf"({'|'.join(RELEASES)})-(vm-)?[0-9a-f]{{12}}|\.building-\w+|accelerator\.json|\.lock"
    f"|{snapshot_cache.FOLDER}|{replays.FOLDER}"
)
#: The lock that whoever builds an image holds (`halabctl.root_side.images`).
BUILDING = ".lock"


def labs(settings: Settings) -> list[Host]:
    """The labs in the folder `state`, running or not, in the order of their names."""
    found = []
    for folder in _children(settings.state):
        if not LabPaths(folder).holds_a_lab:
            continue
        with suppress(UsageError):  # No lab can have such a name, or the folder is a stranger's.
            found.append(Host(load(name=folder.name)))
    return found


def files(settings: Settings) -> list[Path]:
    """The images and the other files that halab made in the folder `cache`."""
    return [path for path in _children(settings.cache) if OF_THE_CACHE.fullmatch(path.name)]


def size(path: Path) -> str:
    """How much disk a path takes, for people. What is mounted below it does not count."""
    # du(1) fails for files that vanish while it counts, and prints the sum anyway.
    done = run_here(
        "du", "--summarize", "--one-file-system", "--human-readable", str(path), timeout=60
    )
    return done.stdout.partition("\t")[0] or "?"


def remove(settings: Settings) -> list[Path]:
    """Remove the images, then `cache` and `state` if they are empty; return those that are not.

    Waits for a build that is in progress. The labs must have ended. Raises LabError when something
    stays mounted below an image: files behind a mount are never removed.
    """
    if settings.cache.is_dir():
        with lock_or_wait(settings.cache / BUILDING, lambda: None):
            for path in files(settings):
                if path.name != BUILDING:
                    remove_tree(path)
    left = []
    for folder in (settings.cache, settings.state):
        with suppress(OSError):
            folder.rmdir()
        if folder.is_dir() and any(folder.iterdir()):
            left.append(folder)
    return left


def _children(folder: Path) -> list[Path]:
    """What is in a folder, in the order of the names; nothing if there is no such folder."""
    return sorted(folder.iterdir()) if folder.is_dir() else []
