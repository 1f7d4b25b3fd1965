"""Lend folders to the student's side, but none through which notebooks could change code."""

import os
import sys
from pathlib import Path

from halab.core.command import build_python_command, run_here
from halab.core.errors import LabError, UsageError
from halab.core.files import get_calling_user
from halab.core.paths import CHECKS, PACKAGE
from halab.core.timeouts import seconds
from halab.host.host_record import HostRecord
from halab.host.lab_host import Host
from halabctl.code_folders import PACKAGES
from halabctl.root_side import lent_folders

#: Root runs what lies in these folders.
CODE = (*PACKAGES, CHECKS, PACKAGE.with_name("install"))


def share(host: Host, *folders: Path) -> None:
    """Let notebooks also write to these folders, until the lab host ends. Needs root.

    Raises HostDown, LabError; UsageError for a folder with something in it that halab runs.
    """
    if folders and host.record.has_two_sides:
        for folder in folders:
            _refuse_to_lend(folder)
            _refuse_course(folder, host.record)
        lent_folders.record_lent(host.paths, folders)
        command = build_python_command(
            "halabctl.root_side.isolation.student_mounts", str(host.folder), host.student_mounts
        )
        result = run_here(*command, *map(str, folders), timeout=seconds("daemon"), where="host")
        if not result.ok:
            raise LabError(result.stderr.strip())


def _refuse_course(folder: Path, record: HostRecord) -> None:
    """Raise UsageError if notebooks could change a teacher's checks, which root runs."""
    if setting := record.settings.get("course"):
        course, folder = Path(setting).resolve(), folder.resolve()
        if course.is_relative_to(folder) or folder.is_relative_to(course):
            message = f"{folder} overlaps with the folder of the course, {course}"
            raise UsageError(message, fix="use a folder for notebooks only, such as `work`")


def _refuse_to_lend(folder: Path) -> None:
    """Raise UsageError when notebooks could change halab, or all of a user's files, in this folder.

    Also for a link, which `student_mounts` would not follow.
    """
    home = Path(get_calling_user().pw_dir)
    for protected, what in (
        *((code, "halab") for code in CODE),
        (Path(sys.prefix), "halab's Python"),
        (home, "your home"),
    ):
        if Path(os.path.realpath(protected)).is_relative_to(os.path.realpath(folder)):
            message = f"notebooks may write to their folder, and {folder} contains {what}"
            raise UsageError(message, fix="use a folder for notebooks only, such as `work`")
    if any(Path(os.path.realpath(folder)).is_relative_to(code.resolve()) for code in CODE):
        message = f"notebooks may write to their folder, and {folder} is a part of halab"
        raise UsageError(message, fix="use a folder for notebooks only, such as `work`")
    if folder.is_symlink():
        raise UsageError(f"{folder} is a link", fix=f"name the folder: {os.path.realpath(folder)}")
