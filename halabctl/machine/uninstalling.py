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
CACHE_ENTRY = re.compile(
    rf"({'|'.join(RELEASES)})-(vm-)?[0-9a-f]{{12}}|\.building-\w+|accelerator\.json|\.lock"
    f"|{snapshot_cache.FOLDER}|{replays.FOLDER}"
)
#: The lock that whoever builds an image holds (`halabctl.root_side.images`).
BUILD_LOCK = ".lock"


def find_labs(settings: Settings) -> list[Host]:
    """Return the labs in the folder `state`, running or not, in the order of their names."""
    hosts = []
    for folder in _list_entries(settings.state):
        if not LabPaths(folder).holds_a_lab:
            continue
        with suppress(UsageError):  # No lab can have such a name, or the folder is a stranger's.
            hosts.append(Host(load(name=folder.name)))
    return hosts


def find_cache_files(settings: Settings) -> list[Path]:
    """Return the images and the other files that halab made in the folder `cache`."""
    return [path for path in _list_entries(settings.cache) if CACHE_ENTRY.fullmatch(path.name)]


def measure_size(path: Path) -> str:
    """Return how much disk a path takes, such as "1.2G". Mounts below it do not count."""
    # du(1) fails for files that vanish while it counts, and prints the sum anyway.
    result = run_here(
        "du", "--summarize", "--one-file-system", "--human-readable", str(path), timeout=60
    )
    return result.stdout.partition("\t")[0] or "?"


def remove(settings: Settings) -> list[Path]:
    """Remove the images, then `cache` and `state` if they are empty; return those that are not.

    Waits for a build that is in progress. The labs must have ended. Raises LabError when something
    stays mounted below an image: files behind a mount are never removed.
    """
    if settings.cache.is_dir():
        with lock_or_wait(settings.cache / BUILD_LOCK, lambda: None):
            for path in find_cache_files(settings):
                if path.name != BUILD_LOCK:
                    remove_tree(path)
    remaining = []
    for folder in (settings.cache, settings.state):
        with suppress(OSError):
            folder.rmdir()
        if folder.is_dir() and any(folder.iterdir()):
            remaining.append(folder)
    return remaining


def _list_entries(folder: Path) -> list[Path]:
    """Return what is in a folder, in the order of the names; nothing if it does not exist."""
    return sorted(folder.iterdir()) if folder.is_dir() else []
