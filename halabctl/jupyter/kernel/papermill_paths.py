"""Check the paths in a command line of papermill, where notebooks see only some folders."""

import os
from collections.abc import Sequence
from pathlib import Path

import psutil

from halab.core.errors import UsageError
from halab.core.paths import RUNS
from halabctl.jupyter.kernel import papermill_arguments


def check(command: Sequence[str]) -> None:
    """Raise UsageError if this is papermill, and it cannot read its input or keep its output."""
    arguments = papermill_arguments.parse(command)
    source, output = (
        _parse_file_argument(arguments.get("notebook_path")),
        _parse_file_argument(arguments.get("output_path")),
    )
    if source and output and not source.exists():
        raise UsageError(
            f"papermill cannot find {source}; in the lab host, it sees only the course's folders",
            fix="correct the path, or add its folder: halab up --empty --work FOLDER",
        )
    if output and (reason := _explain_lost_output(Path(os.path.realpath(output)))):
        raise UsageError(
            f"papermill cannot write {output}: {reason}",
            fix=f"write to {RUNS / output.name}, or add a folder: halab up --empty --work FOLDER",
        )


def _parse_file_argument(argument: object) -> Path | None:
    """Return the path; None for a stream, a device, a URL, or a pattern that papermill fills in."""
    if not isinstance(argument, str) or argument == "-" or argument.startswith("/dev/"):
        return None
    return None if "://" in argument or "{" in argument else Path(argument)


def _explain_lost_output(path: Path) -> str:
    """Say why a file at this path would not reach the user; return "" if it would."""
    if path.is_dir():
        return "it is a folder"
    if not path.parent.is_dir():
        return f"the lab host has no folder {path.parent}"
    if not os.access(path if path.exists() else path.parent, os.W_OK):
        return "it is read-only in the lab host"
    if mount := find_temporary_mount(path.parent):
        return f"the lab host has a {mount} of its own, which ends with the lab"
    return ""


def find_temporary_mount(folder: Path) -> str:
    """Return the mount point above a folder if its content ends with the lab; else ""."""
    sources = {mount.mountpoint: mount.device for mount in psutil.disk_partitions(all=True)}
    mount = next(
        (str(candidate) for candidate in (folder, *folder.parents) if str(candidate) in sources), ""
    )
    return mount if sources.get(mount) == "halab" else ""  # the name of each tmpfs of ours
