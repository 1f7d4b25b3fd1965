"""The disk space that a lab needs for a fair grade.

On a full disk, every lab pauses nodes (`halabctl.root_side.broker.space_guard`), and notebooks
cannot be saved. Checks would then fail although the student made no mistake.
"""

import shutil
import tempfile
from pathlib import Path

from halab.core.errors import DiskFull
from halabctl.root_side.broker import space_guard

#: Bytes that must stay free for the labs. We end a lab before it pauses a node.
FOR_LABS = 2 * space_guard.RESERVE_BYTES
#: Bytes that must stay free for temporary files: executed notebooks, logs and reports.
FOR_FILES = 50 << 20


def refuse_full(state: Path) -> None:
    """Raise DiskFull if the disk of the labs' `state`, or of temporary files, is almost full."""
    for folder, needed in ((state, FOR_LABS), (Path(tempfile.gettempdir()), FOR_FILES)):
        existing = next(path for path in (folder, *folder.parents) if path.exists())
        if shutil.disk_usage(existing).free < needed:
            raise DiskFull(
                f"less than {needed >> 20} MiB is free on the disk of {folder}",
                fix="free some space, and run the same command again",
            )
