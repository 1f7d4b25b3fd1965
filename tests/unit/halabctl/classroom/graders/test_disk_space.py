"""Grading refuses a disk that is almost full, and names it."""

import tempfile
from pathlib import Path

import pytest

from halab.core.errors import LabError
from halabctl.classroom.graders import disk_space


@pytest.mark.parametrize("need", ["FOR_LABS", "FOR_FILES"])
def test_the_error_names_the_folder_without_space(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, need: str
) -> None:
    state = tmp_path / "not/made/yet"
    disk_space.refuse_full(state)
    monkeypatch.setattr(disk_space, need, 1 << 70)
    with pytest.raises(LabError) as refused:
        disk_space.refuse_full(state)
    folder = state if need == "FOR_LABS" else tempfile.gettempdir()
    assert str(refused.value).splitlines()[0].endswith(f"the disk of {folder}")
