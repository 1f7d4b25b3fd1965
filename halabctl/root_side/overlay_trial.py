"""Try whether two folders can hold a node's disk, which is an overlay.

A file system may refuse to hold the upper layer, and one from another machine may refuse the
idmapped mount of the lower layer. What the trial makes is in a mount namespace and in folders of
its own, and ends with them.

    unshare --mount python -m halabctl.root_side.overlay_trial LOWER FOLDER

is the part that mounts.
"""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from halab.core.command import build_python_command, run_here
from halabctl.root_side.isolation import idmap

#: Seconds for the trial, which takes a fraction of a second.
TIMEOUT = 30


def find_mount_error(cache: Path, state: Path) -> str:
    """Try to mount an overlay like a node's disk, and return the error or "". Needs root.

    The lower layer is in `cache`, seen through a user namespace; the upper one is in `state`. For a
    folder that does not exist yet, the nearest one above it is tried.
    """
    try:
        with (
            TemporaryDirectory(prefix=".halab-", dir=_find_existing_folder(cache)) as lower,
            TemporaryDirectory(prefix=".halab-", dir=_find_existing_folder(state)) as folder,
        ):
            command = build_python_command("halabctl.root_side.overlay_trial", lower, folder)
            result = run_here("unshare", "--mount", *command, timeout=TIMEOUT)
    except OSError as error:
        return str(error)
    lines = result.stderr.strip().splitlines() or [f"exit status {result.status}"]
    return "" if result.ok else lines[-1]


def _find_existing_folder(folder: Path) -> Path:
    return next(path for path in (folder, *folder.parents) if path.is_dir())


def main() -> None:
    """Mount the overlay. The mounts end with this process's namespace."""
    lower, folder = sys.argv[1:]
    os.chdir(folder)
    try:
        idmap.mount(Path(lower), Path("lower"))
    except OSError as error:
        sys.exit(f"no idmapped mount of a folder in {Path(lower).parent}: {error.strerror}")
    for name in ("upper", "work", "root"):
        Path(name).mkdir()
    layers = "lowerdir=lower,upperdir=upper,workdir=work"
    process = subprocess.run(
        ["mount", "-t", "overlay", "overlay", "-o", layers, "root"], check=False
    )
    if process.returncode:
        sys.exit(f"no overlay in {Path(folder).parent}")


if __name__ == "__main__":
    main()
