"""Exercises: found in a chapter's notebook, and their solutions, shown to those who tried."""

import json
from collections.abc import Iterator
from pathlib import Path

import nbformat
import pytest
from hypothesis import given
from hypothesis import strategies as st
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook

import halab
from halab.core.errors import LabError, UsageError
from halab.core.settings import Settings
from halab.course import chapters, checking, exercises
from halab.course.checking import FellShort
from halabctl.editions import student_edition
from tests.damage import JSON, PROPERTY, damaged

pytestmark = pytest.mark.usefixtures("forked_checker")

SOLVED = "%%node pacemaker01\n### BEGIN SOLUTION\necho right\n### END SOLUTION\necho shown"


@pytest.fixture
def chapter(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[nbformat.NotebookNode]:
    """A chapter with one exercise takes the place of ours."""
    about = {"exercise": "echo", "checks": ["02-corosync/it"], "after": "look"}
    cells = [
        new_markdown_cell("Say it."),
        new_code_cell(SOLVED, id="say", metadata={"halab": about}),
        new_code_cell("1", id="look"),
    ]
    notebook = new_notebook(cells=cells)
    nbformat.write(notebook, tmp_path / "02-corosync.ipynb")
    monkeypatch.setattr(chapters, "NOTEBOOKS", tmp_path)
    exercises.read_all.cache_clear()
    yield notebook
    exercises.read_all.cache_clear()


def test_an_exercise_names_its_checks_and_the_cell_after_which_they_can_pass(
    chapter: nbformat.NotebookNode,
) -> None:
    (one,) = exercises.parse_exercises(chapter, "02-corosync")
    assert (one.name, one.cell, one.after, one.checks) == (
        "echo",
        "say",
        "look",
        ("02-corosync/it",),
    )


def test_without_a_named_cell_the_checks_run_after_the_exercise(
    chapter: nbformat.NotebookNode,
) -> None:
    del chapter.cells[1].metadata["halab"]["after"]
    assert exercises.parse_exercises(chapter, "02-corosync")[0].after == "say"


def test_a_solution_is_the_whole_cell_without_the_markers(chapter: nbformat.NotebookNode) -> None:
    assert exercises.find("echo").solution == "%%node pacemaker01\necho right\necho shown"


def test_an_unknown_exercise_is_refused_with_a_guess_and_the_list(
    chapter: nbformat.NotebookNode,
) -> None:
    with pytest.raises(UsageError, match="the exercises are echo") as refused:
        exercises.find("ehco")
    assert str(refused.value).startswith('unknown exercise "ehco"; did you mean "echo"?')


@pytest.fixture
def keys(about: dict, settings: Settings) -> Path:
    """The folder of the lab that its owner may write to."""
    for folder in (settings.paths.progress, settings.paths.locks):
        folder.mkdir()
    return settings.paths.progress


def test_a_solution_is_shown_after_a_try_and_not_before(
    chapter: nbformat.NotebookNode, keys: Path, write, capsys: pytest.CaptureFixture[str]
) -> None:
    write("def test_it(): assert False, 'wrong'\n")
    with pytest.raises(UsageError, match='the exercise "echo" has not been checked yet'):
        halab.solution("echo")
    with pytest.raises(FellShort, match=r"halab\.solution"):
        halab.check("02-corosync", only="echo")
    capsys.readouterr()
    halab.solution("echo")
    assert "echo right" in capsys.readouterr().out


def test_a_check_without_a_verdict_does_not_count_as_a_try(
    chapter: nbformat.NotebookNode, keys: Path, write
) -> None:
    write("def test_it(): raise OSError()\n")
    with pytest.raises(LabError):
        halab.check("02-corosync", only="echo")
    with pytest.raises(UsageError):
        halab.solution("echo")


def test_an_exercise_runs_only_its_checks_and_leaves_the_chapters_report_alone(
    chapter: nbformat.NotebookNode,
    keys: Path,
    write,
    path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("HALAB_REPORT", str(path))
    write("def test_it(): assert __name__\ndef test_other(): assert False\n")
    halab.check("02-corosync", only="echo")
    assert "1 of 1 checks passed" in capsys.readouterr().out
    assert not path.exists()


def test_the_checks_of_an_unknown_chapter_are_refused_with_a_guess(write) -> None:
    write("def test_it(): assert __name__\n")
    with pytest.raises(
        UsageError, match='unknown chapter "02-corosnyc"; did you mean "02-corosync"'
    ):
        halab.check("02-corosnyc")


def test_points_are_a_number_even_when_a_check_fails(
    write, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HALAB_REPORT", str(path))
    write("def test_it(): assert __name__\ndef test_other(): assert False\n")
    assert checking.points("02-corosync") == 1
    assert len(json.loads(path.read_text())["chapters"]) == 1


@PROPERTY
@given(
    about=JSON | st.fixed_dictionaries({"exercise": JSON}, optional={"checks": JSON, "after": JSON})
)
def test_any_marker_is_an_exercise_or_an_error_that_names_the_cell(about: object) -> None:
    cell = new_code_cell(SOLVED, id="say", metadata={"halab": about})
    try:
        exercises.parse_exercises(new_notebook(cells=[cell]), "02-corosync")
    except UsageError as error:
        assert "cell say of 02-corosync" in str(error)


@PROPERTY
@given(st.data())
def test_any_text_of_a_cell_has_a_students_edition(data: st.DataObject) -> None:
    text = "**Exercise: x** **Predict**\n" + SOLVED + "\ncrm configure show\ncrm node standby a | b"
    cells = [new_markdown_cell(data.draw(damaged(text))), new_code_cell(data.draw(damaged(text)))]
    made = student_edition.make_student_chapter(new_notebook(cells=cells), "02-corosync")
    assert len(made.cells) >= 2
