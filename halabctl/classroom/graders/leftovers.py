"""Remove the labs and the temporary folders of graders that were killed."""

import os
import re
import shutil
import tempfile
from contextlib import suppress
from pathlib import Path

from halab.core.files import get_calling_user
from halabctl.run import other_labs

#: A lab of `grade_one` has a job's digest in its name, and the trial lab of `dask_worker` has
#: "proof". Both end with the id of their process.
NAME = re.compile(r"grade-(?:[0-9a-f]{6}|proof)-([0-9]{1,9})")
#: The temporary folders of `pool.grade`, with the id of their process.
FOLDER = re.compile(r"halab-grade-([0-9]{1,9})-\w+")


def remove() -> list[str]:
    """End each grading lab whose process no longer runs. Return the names of these labs.

    The temporary folders of such processes are removed, too, if they belong to us.
    """
    for folder in Path(tempfile.gettempdir()).iterdir():
        match = FOLDER.fullmatch(folder.name)
        if match and not other_labs.is_halab(int(match[1])):
            with suppress(FileNotFoundError):  # another grader may have removed it just now
                if folder.lstat().st_uid in _list_possible_owners():
                    shutil.rmtree(folder, ignore_errors=True)
    return remove_labs()


def remove_labs() -> list[str]:
    """End each grading lab whose process no longer runs, and return the names of these labs."""
    return other_labs.remove_orphans(NAME)


def _list_possible_owners() -> tuple[int, int]:
    """Return who may own a temporary folder: root makes it, and gives it to the caller."""
    return os.geteuid(), get_calling_user().pw_uid
