"""Remove the reports that batch runs leave in `runs/checks/LAB` (`halab.course.checking`)."""

import os
from contextlib import ExitStack, suppress

from halab.core.paths import RUNS


def remove(lab: str) -> None:
    """Remove a lab's batch reports. Notebooks can write to these folders, so follow no link."""
    with suppress(OSError), ExitStack() as stack:
        folder_fd = None
        for name in (str(RUNS), "checks", lab):
            folder_fd = os.open(name, os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=folder_fd)
            stack.callback(os.close, folder_fd)
        for name in os.listdir(folder_fd):
            if name.endswith(".batch"):  # this file marks the report beside it
                with suppress(FileNotFoundError):
                    os.unlink(f"{name.removesuffix('.batch')}.json", dir_fd=folder_fd)
                os.unlink(name, dir_fd=folder_fd)
