"""Give a user back the folders, such as `work`, that halab 0.2 gave to the student's side."""

import os
from pathlib import Path

from halab.host.user_ids import STUDENTS


def is_taken(folder: Path) -> bool:
    """Tell whether a folder belongs to the root of the student's side."""
    return os.path.isdir(folder) and folder.lstat().st_uid == STUDENTS.outside


def give_back(folder: Path, user: int, group: int) -> None:
    """Give such a folder to this user, with all files in it that the side's root owns."""
    if not is_taken(folder):
        return
    # The folder itself comes last, so the next call completes an interrupted one.
    for _, folders, files, folder_fd in os.fwalk(folder, topdown=False):  # it follows no link
        for name in (*folders, *files, "."):
            if os.lstat(name, dir_fd=folder_fd).st_uid == STUDENTS.outside:
                os.chown(name, user, group, dir_fd=folder_fd, follow_symlinks=False)
