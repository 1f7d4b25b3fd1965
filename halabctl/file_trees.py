"""Make and remove whole folders, which may have mounts in them."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from halab.core.errors import LabError


def make_folder(folder: Path, owner: tuple[int, int] | None = None) -> None:
    """Make a folder and the missing ones above it, so that no other user may write to them.

    The umask(2) does not ensure that: a default ACL overrides it (acl(5)). `owner` is the user and
    the group of the new folders. Raises OSError.
    """
    for part in (*reversed(folder.parents), folder):
        if not part.is_dir():
            part.mkdir(mode=0o755, exist_ok=True)
            if owner:
                os.chown(part, *owner, follow_symlinks=False)


def remove_tree(folder: Path) -> None:
    """Remove a folder, and never a file behind a mount: everything below is unmounted first.

    Nothing happens when there is no such folder. Raises LabError when something stays mounted.
    """
    if folder.is_symlink() or not folder.is_dir():
        folder.unlink(missing_ok=True)
        return
    for mount in list_mounts_below(folder):
        command = ["umount", "--no-canonicalize", str(mount)]
        subprocess.run(command, check=False, capture_output=True)
    if remaining := list_mounts_below(folder):
        message = f"{remaining[0]} is still mounted, so {folder} was not removed"
        raise LabError(message, fix=f"umount {remaining[0]}")
    shutil.rmtree(folder, ignore_errors=True)


def list_mounts_below(folder: Path) -> list[Path]:
    """Return the mount points at or below a folder, the deepest first."""
    top = Path(os.path.realpath(folder))
    below = [point for point in read_mount_points() if point.is_relative_to(top)]
    return sorted(below, key=lambda point: len(point.parts), reverse=True)


def read_mount_points() -> Iterator[Path]:
    """Yield every mount point that this process sees (proc_pid_mountinfo(5))."""
    for line in Path("/proc/self/mountinfo").read_text(errors="surrogateescape").splitlines():
        # The fifth field is the mount point. It has octal escapes, such as \040 for a blank.
        name = line.split()[4].encode(errors="surrogateescape").decode("unicode_escape")
        yield Path(os.fsdecode(name.encode("latin-1")))
