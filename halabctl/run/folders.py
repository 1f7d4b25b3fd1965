"""Create the folders in `runs/`, and keep the link `latest` on the newest one."""

from contextlib import suppress
from datetime import datetime
from pathlib import Path

from halab.core.errors import LabError


def create(runs: Path) -> Path:
    """Create `runs/START`, or `runs/START.2` when another lab's run began in the same second."""
    start = datetime.now().strftime("%Y-%m-%dT%H-%M-%S")
    for name in (start, *(f"{start}.{number}" for number in range(2, 20))):
        with suppress(FileExistsError):
            (runs / name).mkdir(parents=True)
            return runs / name
    raise LabError(
        f"could not create a folder for this run: {runs / start} and eighteen more exist",
        fix="halab run",
    )


def point_latest(folder: Path, runs: Path) -> None:
    """Point the link `latest` to a folder, if that folder is in `runs`."""
    if folder.parent == runs and folder.name != "latest":
        link = runs / f"{folder.name}.link"  # another run may do the same at this moment
        link.symlink_to(folder.name)
        link.replace(runs / "latest")
