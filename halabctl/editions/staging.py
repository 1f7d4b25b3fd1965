"""Write an edition completely or not at all, because half of one would block the next try."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from halab.core.errors import UsageError
from halabctl.file_trees import make_folder

#: Where an edition grows, inside its own folder, which may be a mount or the working directory.
UNFINISHED = ".halab-unfinished"


def require_empty(folder: Path) -> None:
    """Raise UsageError unless the folder is new or empty. What a killed try left does not count."""
    if folder.is_file():
        raise UsageError(f"{folder} is a file", fix="name a folder that does not exist yet")
    if folder.exists() and any(path.name != UNFINISHED for path in folder.iterdir()):
        raise UsageError(
            f"{folder} is not empty, and halab overwrites nothing that you wrote",
            fix="name a folder that is empty or does not exist yet",
        )


@contextmanager
def stage_in(folder: Path) -> Iterator[Path]:
    """Yield an empty folder, whose content moves into `folder` if the block succeeds."""
    stage = folder / UNFINISHED
    shutil.rmtree(stage, ignore_errors=True)
    make_folder(stage)
    try:
        yield stage
        _move_content(stage, folder)
    finally:
        shutil.rmtree(stage, ignore_errors=True)


def _move_content(source: Path, target: Path) -> None:
    for path in list(source.iterdir()):
        if (target / path.name).is_dir():  # a student's empty folder keeps its owner and its mode
            _move_content(path, target / path.name)
        else:
            shutil.move(path, target / path.name)
