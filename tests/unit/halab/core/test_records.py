import errno
from dataclasses import dataclass
from pathlib import Path

import pytest
from pydantic import BaseModel

from halab.core import records
from halab.core.errors import LabError
from halab.core.records import read_record, write_record


class Model(BaseModel):
    name: str
    folder: Path
    count: int = 0


@dataclass(frozen=True)
class Row:
    fault: str
    gap: float


@pytest.mark.parametrize(
    ("record", "kind"),
    [
        (Model(name="é", folder=Path("/srv"), count=3), Model),
        (Row("crash", 6.5), Row),
        ([Row("crash", 6.5), Row("move", 0.5)], list[Row]),
        ({"check": (3, 1)}, dict[str, tuple[int, int]]),
    ],
)
def test_a_record_is_read_as_it_was_written(record: object, kind: type, tmp_path: Path) -> None:
    write_record(tmp_path / "record.json", record)
    assert read_record(tmp_path / "record.json", kind, fix="halab down") == record


def test_a_missing_record_is_none(tmp_path: Path) -> None:
    assert read_record(tmp_path / "never.json", Model, fix="halab down") is None
    (tmp_path / "file").touch()
    assert read_record(tmp_path / "file" / "record.json", Model, fix="halab down") is None


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b'{"name": "halab", "fol',
        b"\x00\xff garbage",
        b"[]",
        b"null",
        b'{"name": "halab"}',
        b'{"name": "halab", "folder": "/srv", "count": "many"}',
        b'{"name": "halab", "folder": "/srv", "count": ' + b"9" * 5000 + b"}",
        b"[" * 100_000,
    ],
)
def test_a_damaged_record_names_the_file_and_the_way_out(content: bytes, tmp_path: Path) -> None:
    (tmp_path / "record.json").write_bytes(content)
    with pytest.raises(LabError, match=r"record.json is damaged: .+\n  fix: halab down$"):
        read_record(tmp_path / "record.json", Model, fix="halab down")


def test_a_damaged_record_names_the_field(tmp_path: Path) -> None:
    (tmp_path / "record.json").write_text('[{"fault": "crash", "gap": "long"}]')
    with pytest.raises(LabError, match=r"is damaged: 0: gap: Input should be a valid number"):
        read_record(tmp_path / "record.json", list[Row], fix="halab down")


def test_a_link_or_a_folder_in_place_of_a_record_is_refused(tmp_path: Path) -> None:
    write_record(tmp_path / "theirs.json", Row("crash", 1))
    (tmp_path / "record.json").symlink_to("theirs.json")
    (tmp_path / "folder.json").mkdir()
    for name in ("record.json", "folder.json"):
        with pytest.raises(LabError, match=rf"{name} cannot be read: (?s:.*)fix: halab down"):
            read_record(tmp_path / name, Row, fix="halab down")


def test_a_full_disk_is_the_labs_error_and_leaves_the_old_record(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_record(tmp_path / "record.json", Row("crash", 1))

    def full(*args: object, **options: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(records, "write_text", full)
    with pytest.raises(LabError, match=r"record.json cannot be written: No space left on device"):
        write_record(tmp_path / "record.json", Row("crash", 2))
    assert read_record(tmp_path / "record.json", Row, fix="") == Row("crash", 1)


def test_a_record_has_the_mode_that_was_asked_for(tmp_path: Path) -> None:
    write_record(tmp_path / "record.json", Row("crash", 1), mode=0o600)
    assert (tmp_path / "record.json").stat().st_mode & 0o777 == 0o600
