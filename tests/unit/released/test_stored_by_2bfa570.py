"""What 0.8.0 has written opens whole: `work/`, a hand-in, and results with chapter 17."""

import nbformat
import pytest

from halab.core.paths import NOTEBOOKS
from halab.course import chapters
from halabctl.classroom.graders import pool
from halabctl.classroom.hand_ins import copies
from halabctl.classroom.records.results import Results
from halabctl.cli import class_commands
from halabctl.editions import cell_matching, work_copies
from halabctl.jupyter import jupyterlab
from tests.lengthy import lengthy_except
from tests.released import unpack
from tests.unit.halabctl.cli.invoke import halab
from tests.unit.released.test_stored_by_797b6cf import table
from tests.unit.released.test_stored_by_b62ba21 import LOSSES, assert_merged, read, saved

PAGES = ("glossary", "map", "sheet", "welcome")


@pytest.fixture(scope="module")
def work(tmp_path_factory):
    return unpack("work-2bfa570", tmp_path_factory.mktemp("work"))


@pytest.mark.parametrize("chapter", lengthy_except(chapters.names(), "03-pacemaker"))
def test_every_answer_stays_in_an_update_and_runs_in_a_hand_in(work, tmp_path, chapter):
    old = read(work, chapter)
    nbformat.write(old, tmp_path / f"{chapter}.ipynb")
    work_copies.provide(tmp_path, chapter, "pacemaker", "student")
    updated = read(tmp_path, chapter)
    answers = {cell.source for cell in old.cells if cell_matching.is_exercise(cell)}
    assert {*answers, "A note of my own."} <= {cell.source for cell in updated.cells}
    copy = copies.make_copy(saved(old))
    assert (copy.withheld, copy.notes) == ("", ())
    assert_merged(old, copy)


@pytest.mark.parametrize("lost", LOSSES)
def test_a_hand_in_is_merged_whatever_its_editor_has_removed(work, lost):
    old = read(work, "17-monitoring")
    assert_merged(old, copies.make_copy(saved(old, lost)))


def test_a_copy_that_gets_no_grade_names_its_own_release(work):
    old = read(work, "06-drills")
    old.cells.insert(20, nbformat.v4.new_code_cell("from halab.drills import fence_drill"))
    assert copies.make_copy(saved(old)).withheld.endswith("halab 0.8.0 can grade it")


@pytest.mark.lengthy
@pytest.mark.parametrize("note", ["", "My note."])
def test_an_update_keeps_the_notes_on_a_page_and_copies_no_other(tmp_path, settings, note):
    folder = unpack("work-2bfa570", tmp_path / "work")
    for name in PAGES:
        with (folder / f"{name}.md").open("a") as page:
            page.write(note)
    jupyterlab.fill_student_folder(settings, folder, "http://127.0.0.1:8888", "student")
    assert (folder / "map.md").read_text() == (NOTEBOOKS / "map.md").read_text()
    assert bool(list(folder.glob("*-old-*"))) == bool(note)
    for name in PAGES:
        assert any(note in page.read_text() for page in folder.glob(f"{name}*.md"))


@pytest.mark.parametrize("arguments", [["hand-ins"], ["hand-ins", "--dry-run"]])
def test_the_results_keep_their_verdicts_attempts_and_options(tmp_path, monkeypatch, arguments):
    monkeypatch.setattr(class_commands, "become_root", lambda: None)
    monkeypatch.setattr(pool, "grade", None)  # no lab may start
    out = unpack("class-2bfa570", tmp_path) / "results"
    reports = {name: outcome.report for name, outcome in Results(out).outcomes.items()}
    attempts = {path.name: path.read_bytes() for path in (out / "attempts").iterdir()}
    rows = table(out / "class.csv")
    done = halab("grade", *arguments, "--out", "results")
    assert done.exit_code == 0, done.output
    assert {name: outcome.report for name, outcome in Results(out).outcomes.items()} == reports
    assert {path.name: path.read_bytes() for path in (out / "attempts").iterdir()} == attempts
    now = table(out / "class.csv")
    assert [row["points"] for row in now.values()] == ["42", "13"]
    for name, row in rows.items():
        assert row.items() <= now[name].items()
