"""The line after a reset appears once, and only in notebooks that were open before it."""

import os
from pathlib import Path

import pytest

from halab.desk.reset_notice import ResetNotice


def reset(record: Path, chapter: str, at: int) -> None:
    record.write_text(chapter)
    os.utime(record, (at, at))


def test_a_reset_is_announced_once(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    record = tmp_path / "last-reset"
    reset(record, "02-corosync", 1000)
    notice = ResetNotice(record)
    notice.print_if_reset()
    assert capsys.readouterr().out == ""
    reset(record, "03-pacemaker", 2000)
    notice.print_if_reset()
    notice.print_if_reset()
    assert capsys.readouterr().out.count("reset to the start of 03-pacemaker") == 1


def test_the_end_of_a_lab_is_not_a_reset(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    record = tmp_path / "last-reset"
    reset(record, "02-corosync", 1000)
    notice = ResetNotice(record)
    record.unlink()
    notice.print_if_reset()
    assert capsys.readouterr().out == ""
