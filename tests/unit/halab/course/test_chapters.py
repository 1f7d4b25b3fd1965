"""The chapters: which there are, how they are picked, and which of them a lab can run."""

import shutil
from pathlib import Path

import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook

from halab.core.errors import UsageError
from halab.core.paths import NOTEBOOKS
from halab.core.settings import Settings
from halab.course import chapters
from halabctl import chapter_choice
from tests.unit.halab.core.test_inventory import machine

NAMES = ["01-environment", "02-corosync", "03-pacemaker"]


@pytest.fixture(autouse=True)
def notebooks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A folder with three chapters, and two notebooks that are none, in place of `notebooks/`."""
    folder = tmp_path / "notebooks"
    folder.mkdir()
    for name in [*reversed(NAMES), "scratch", "10x-not-a-chapter"]:
        (folder / f"{name}.ipynb").write_text("{}")
    for name in NAMES:
        shutil.copy(NOTEBOOKS / f"{name}.toml", folder)
    monkeypatch.setattr(chapters, "NOTEBOOKS", folder)


def test_chapters_are_the_numbered_notebooks_in_order() -> None:
    assert chapters.names() == NAMES


@pytest.mark.parametrize(
    ("first", "last", "chosen"),
    [
        (None, None, NAMES),
        ("02-corosync", None, NAMES[1:]),
        ("2", "2", NAMES[1:2]),
        (None, "02", NAMES[:2]),
    ],
)
def test_chapters_are_picked_by_name_or_number(
    first: str | None, last: str | None, chosen: list[str]
) -> None:
    assert chapter_choice.select_range(first, last) == chosen


@pytest.mark.parametrize("which", ["9", "corosync", "scratch", ""])
def test_an_unknown_chapter_is_refused_with_the_list_of_chapters(which: str) -> None:
    with pytest.raises(UsageError, match="01-environment, 02-corosync, 03-pacemaker") as refused:
        chapter_choice.select_range(which, None)
    assert str(refused.value).startswith(f'unknown chapter "{which}"')


def test_an_unknown_chapter_is_refused_with_a_guess() -> None:
    with pytest.raises(UsageError, match='did you mean "03-pacemaker"'):
        chapters.resolve_name("pacemaker")


def test_a_range_that_is_the_wrong_way_round_is_refused() -> None:
    with pytest.raises(UsageError, match="--from 03 is a later chapter than --to 01"):
        chapter_choice.select_range("03", "01")


def test_two_nodes_are_too_few_for_a_chapter_in_which_one_dies(monkeypatch) -> None:
    monkeypatch.setattr(chapters, "NOTEBOOKS", NOTEBOOKS)
    chapter_choice.require_nodes(NAMES, 2)
    chapter_choice.require_nodes([*NAMES, "04-virtual-ip"], 3)
    with pytest.raises(UsageError, match="04-virtual-ip needs at least 3 nodes"):
        chapter_choice.require_nodes([*NAMES, "04-virtual-ip"], 2)


def test_a_lab_of_its_own_can_run_all_chapters(settings: Settings) -> None:
    assert chapters.select_runnable(NAMES, settings) == NAMES


@pytest.mark.parametrize(
    ("changed", "why"),
    [
        ({"host": "system", "engine": "vm"}, "a network of the lab's own"),
        ({"engine": "ssh", "machines": (machine("192.168.100.21"),)}, "nodes that halab makes"),
    ],
)
def test_other_labs_leave_out_what_they_cannot_run(
    settings: Settings, changed: dict, why: str
) -> None:
    other = settings.model_copy(update=changed)
    assert chapters.select_runnable(NAMES, other) == NAMES[1:]
    with pytest.raises(UsageError, match=f"cannot run 01-environment: it needs {why}"):
        chapters.select_runnable(NAMES[:1], other)


def test_the_first_cell_says_what_a_chapter_is_about() -> None:
    text = "# 9. Storage\n\n**Goal.** One disk.\nMore.\n\n**What you need.** Time. And **two**."
    notebook = new_notebook(cells=[new_markdown_cell(text)])
    assert chapters.read_overview("09-storage", notebook) == chapters.Overview(
        "09-storage", "9. Storage", "One disk.", "Time. And **two**.", 0
    )
    notebook.cells[0].source = "# Bare"
    assert chapters.read_overview("bare", notebook) == chapters.Overview("bare", "Bare", "", "", 0)


def test_text_and_exercises_say_how_long_a_chapter_takes() -> None:
    cells = [new_markdown_cell("word " * 1000)]
    cells += [new_code_cell(metadata={"halab": {"exercise": str(k)}}) for k in range(3)]
    assert chapters.read_overview("x", new_notebook(cells=cells)).minutes == 25


def test_an_installed_package_runs_no_chapters_where_others_may_put_modules(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(chapter_choice, "ROOT", tmp_path)
    chapter_choice.refuse_untrusted_working_directory()
    monkeypatch.setattr(chapter_choice, "IN_CHECKOUT", False)
    chapter_choice.refuse_untrusted_working_directory()
    tmp_path.chmod(0o1777)
    with pytest.raises(UsageError, match="working directory: other users may write to"):
        chapter_choice.refuse_untrusted_working_directory()
