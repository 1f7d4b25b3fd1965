"""Remove the labs and the temporary folders of graders that were killed."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import psutil

from halab.core.command import python
from halab.core.files import caller
from halab.core.settings import load

#: The labs of `grade_one` and `dask_worker`, with the id of their process.
NAME = re.compile(r"grade-(?:[0-9a-f]{6}|proof)-([0-9]{1,9})")
#: The temporary folders of `pool.grade`, with the id of their process.
FOLDER = re.compile(r"halab-grade-([0-9]{1,9})-\w+")


def remove() -> list[str]:
    """End each grading lab whose process no longer runs. Return the names of these labs.

    The temporary folders of such processes are removed, too, if they belong to us.
    """
    for folder in Path(tempfile.gettempdir()).iterdir():
        ours = FOLDER.fullmatch(folder.name)
        if ours and not _grades(int(ours[1])) and folder.lstat().st_uid in _us():
            shutil.rmtree(folder, ignore_errors=True)
    return remove_labs()


def remove_labs() -> list[str]:
    """End the same labs as `remove`, but leave the temporary folders."""
    found = []
    for folder in sorted(load().state.glob("grade-*")):
        ours = NAME.fullmatch(folder.name)
        if ours and not _grades(int(ours[1])):
            env = {**os.environ, "HALAB_NAME": folder.name}
            subprocess.run(python("halab", "down"), env=env, capture_output=True, check=False)
            found.append(folder.name)
    return found


def _us() -> tuple[int, int]:
    """The possible owners of such a folder: root makes it and gives it to the caller."""
    return os.geteuid(), caller().pw_uid


def _grades(pid: int) -> bool:
    """True if a process of halab has this id. The kernel may reuse an id."""
    try:
        return "halab" in " ".join(psutil.Process(pid).cmdline())
    except psutil.Error:
        return False
