"""Fixtures that make `halab grade` cheaper for the tests that ask for them."""

from dataclasses import replace
from functools import cache
from pathlib import Path, PurePosixPath

import pytest

from halab.core import manifests
from halabctl.classroom.hand_ins import choosing, copies
from halabctl.classroom.hand_ins.hand_in import HandInFile

SEE, COPY_OF = choosing.summarize, copies.make_copy


@cache
def see_once(data: bytes) -> choosing.NotebookSummary:
    return SEE(HandInFile(PurePosixPath(), lambda: data))


@cache
def copy_once(data: bytes) -> copies.Copy:
    return COPY_OF(data)


@pytest.fixture
def notebooks_are_read_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Many tests hand in the same bytes. Only a teacher's folder can change what these mean."""

    def see(file: HandInFile) -> choosing.NotebookSummary:
        return (
            SEE(file)
            if manifests.list_teacher_folders()
            else replace(see_once(file.read()), file=file)
        )

    def copy_of(data: bytes) -> copies.Copy:
        return COPY_OF(data) if manifests.list_teacher_folders() else copy_once(data)

    monkeypatch.setattr(choosing, "summarize", see)
    monkeypatch.setattr(copies, "make_copy", copy_of)


@pytest.fixture
def small_class_page(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Leave out DataTables: its megabyte is written again after each student."""
    script = tmp_path / "datatables.js"
    script.touch()
    script.with_suffix(".css").touch()
    monkeypatch.setattr("itables.options.dt_bundle", script)
