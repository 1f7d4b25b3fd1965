"""The mounts are tried with real folders, as root."""

from pathlib import Path

from halabctl.root_side import overlay_trial
from tests.needs import needs_mounts


@needs_mounts
def test_a_folder_that_cannot_hold_an_overlay_is_named(tmp_path: Path) -> None:
    assert "/proc" in overlay_trial.find_mount_error(Path("/proc/none"), Path("/proc/none"))
    assert list(tmp_path.iterdir()) == []
