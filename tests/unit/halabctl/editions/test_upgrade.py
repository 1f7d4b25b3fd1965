from contextlib import suppress
from copy import deepcopy
from pathlib import Path

import nbformat
import pytest
from hypothesis import given

from halab.core.errors import UsageError
from halabctl.editions import student_edition
from halabctl.editions.merging import add_stamp
from halabctl.editions.student_edition import SERIES
from halabctl.editions.upgrade import upgrade
from tests.damage import PROPERTY, damaged

NAME = "02-corosync"
Editions = tuple[nbformat.NotebookNode, nbformat.NotebookNode]


@pytest.fixture
def editions() -> Editions:
    """The student's edition of a chapter, and the complete chapter."""
    complete = student_edition.read(NAME)
    return student_edition.make_student_chapter(complete, NAME), complete


def answered(fresh: nbformat.NotebookNode, answers: dict[str, str]) -> nbformat.NotebookNode:
    """A copy of version 0.1, which recorded no version, with these answers: cell -> text."""
    old = deepcopy(fresh)
    del old.metadata["halab"]
    old.cells[0].source = "the words of an older chapter"
    for cell in old.cells:
        cell.source = answers.get(cell.id, cell.source)
    return old


def sources(path: Path) -> dict[str, str]:
    return {cell.id: cell.source for cell in nbformat.read(path, as_version=4).cells}


def test_the_answers_of_an_old_copy_are_in_the_new_one(tmp_path: Path, editions: Editions) -> None:
    fresh, complete = editions
    copy = tmp_path / f"{NAME}.ipynb"
    nbformat.write(answered(fresh, {"02-18": "%%node pacemaker01\nmine"}), copy)
    old = copy.read_text()
    assert f"Your old copy is `0.1/{copy.name}`" in upgrade(copy, fresh, complete)
    assert (tmp_path / "0.1" / copy.name).read_text() == old
    found = sources(copy)
    assert found["02-18"] == "%%node pacemaker01\nmine"
    assert "your_answer_is_missing" in found["02-23"]
    assert "the words of an older chapter" not in found.values()
    assert upgrade(copy, fresh, complete) == ""


def test_digests_tell_an_edit_in_a_copy_without_a_stamp(tmp_path: Path, editions: Editions) -> None:
    fresh, complete = editions
    copy = tmp_path / f"{NAME}.ipynb"
    edited = next(cell.source for cell in fresh.cells if cell.id == "02-03") + "\nmine = 1"
    nbformat.write(answered(fresh, {"02-03": edited}), copy)
    assert "was updated" in upgrade(copy, fresh, complete)
    assert sources(copy)["02-03"] == edited


def test_a_copy_of_this_version_stays_as_it_is(tmp_path: Path, editions: Editions) -> None:
    fresh, complete = editions
    copy = tmp_path / f"{NAME}.ipynb"
    mine = add_stamp(fresh)
    assert mine.metadata["halab"]["version"] == SERIES
    mine.cells[0].source = "my own words"
    nbformat.write(mine, copy)
    assert upgrade(copy, fresh, complete) == ""
    assert "my own words" in sources(copy).values()


@pytest.mark.parametrize(
    "text", ["", "{", "[]", "{}", '{"cells": 1}', '{"nbformat": 4, "nbformat_minor": "5"}']
)
def test_a_file_that_is_no_notebook_stays_as_it_is(
    tmp_path: Path, editions: Editions, text: str
) -> None:
    copy = tmp_path / f"{NAME}.ipynb"
    copy.write_text(text)
    assert "cannot read" in upgrade(copy, *editions)
    assert copy.read_text() == text


def test_an_older_halab_does_not_replace_a_newer_copy(tmp_path: Path, editions: Editions) -> None:
    fresh, complete = editions
    copy = tmp_path / f"{NAME}.ipynb"
    newer = deepcopy(fresh)
    newer.metadata["halab"]["version"] = "0.10"
    nbformat.write(newer, copy)
    before = copy.read_text()
    with pytest.raises(UsageError, match=r"is from halab 0\.10"):
        upgrade(copy, fresh, complete)
    assert copy.read_text() == before


@pytest.mark.parametrize("version", ["../..", "", "/tmp/x", "0.1/../../x", 1, None, "9" * 5000])
def test_a_copy_of_no_known_version_stays_as_it_is(
    tmp_path: Path, editions: Editions, version: object
) -> None:
    copy = tmp_path / "work" / f"{NAME}.ipynb"
    copy.parent.mkdir()
    old = answered(editions[0], {})
    old.metadata["halab"] = {"version": version}
    nbformat.write(old, copy)
    before = copy.read_text()
    assert "cannot read" in upgrade(copy, *editions)
    assert copy.read_text() == before
    assert [path.name for path in tmp_path.iterdir()] == ["work"]


@PROPERTY
@given(text=damaged('{"cells": [], "metadata": {"halab": {"version": "0.1"}}, "nbformat": 4}'))
def test_any_file_is_an_old_copy_or_stays_as_it_is(
    tmp_path_factory: pytest.TempPathFactory, text: str
) -> None:
    copy = tmp_path_factory.getbasetemp() / "copy.ipynb"
    copy.write_text(text, errors="replace")
    empty = nbformat.v4.new_notebook()
    with suppress(UsageError):
        upgrade(copy, empty, empty)
