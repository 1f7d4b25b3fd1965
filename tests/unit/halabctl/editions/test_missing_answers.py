"""The note on an answer that the cluster has, but the hand-in lacks."""

import json
from copy import deepcopy
from types import SimpleNamespace

import pytest
from nbformat.v4 import new_code_cell

from halab.course import chapters, checking, exercises, hand_in_note
from halab.grading.report import Chapter, Check, Report
from halabctl.classroom.hand_ins import copies
from halabctl.editions import cell_matching, missing_answers, work_copies
from halabctl.jupyter import first_page
from tests.lengthy import lengthy_except
from tests.unit.halabctl.classroom.records.test_results import FACTS
from tests.unit.halabctl.jupyter.test_first_page import stamp

ONE = "01-environment"
ANSWER = "%%node pacemaker01\necho nameserver $OUTSIDE > /etc/resolv.conf"
NOTE = 'checks of this exercise, but your answer to "resolver" is missing from the hand-in.'


@pytest.fixture(autouse=True)
def new_kernel():
    """Forget the cells that other tests ran. Clear in place, because two modules share `RAN`."""
    hand_in_note.CELL_RUN_TIMES.clear()
    yield
    hand_in_note.CELL_RUN_TIMES.clear()


def save(folder, name=ONE, *, answer="", added_at=None, nodes="pacemaker"):
    """Write chapter 01. `added_at` counts cells from the stub of `resolver`."""
    notebook = deepcopy(cell_matching.make_released_copy(ONE, nodes))
    stub = [cell.id for cell in notebook.cells].index(exercises.find("resolver").cell)
    notebook.cells[stub].source = answer or notebook.cells[stub].source
    if added_at is not None:
        notebook.cells.insert(stub + added_at, new_code_cell(ANSWER))
    path = folder / f"{name}.ipynb"
    path.write_text(json.dumps(notebook))
    stamp(path)
    return path


def note(folder):
    """The note, without the process that a kernel starts for it if a notebook has a stub."""
    text = missing_answers.make_note(folder, ONE, ["resolver"])
    if text:
        asked = [exercises.find("resolver")]
        assert any(hand_in_note._has_stub(path, asked) for path in folder.glob("*.ipynb"))
    return text


def table(verdict="passed"):
    check = Check(id=f"{ONE}/resolver", title="x", verdict=verdict)
    return Chapter(name=ONE, checks=[check])


@pytest.mark.parametrize("chapter", lengthy_except(chapters.names(), ONE, "13-membership"))
def test_every_stub_gets_the_note_and_no_solution_does(tmp_path, chapter):
    notebook, path = (
        deepcopy(cell_matching.make_released_copy(chapter, "pacemaker")),
        tmp_path / "mine.ipynb",
    )
    path.write_text(json.dumps(notebook))
    for one in exercises.list_in_chapter(chapter):
        note = missing_answers.make_note(tmp_path, chapter, [one.name])
        assert (f'"{one.name}"' in note) == (one.kind != "practice")
        next(cell for cell in notebook.cells if cell.id == one.cell).source = one.solution
        path.write_text(json.dumps(notebook))
        note = missing_answers.make_note(tmp_path, chapter, [one.name])
        reload = exercises.find_reloads(chapter).get(one.name)  # typed in a terminal, it seems
        assert f'"{reload.name}" is missing' in note if reload else not note


def test_an_older_answer_in_one_cell_needs_no_reload(tmp_path):
    notebook = deepcopy(cell_matching.make_released_copy("13-membership", "pacemaker"))
    (cell,) = [cell for cell in notebook.cells if cell.id == exercises.find("link").cell]
    cell.source = "%%node pacemaker01 --exercise link\ncorosync-cfgtool -R"
    (tmp_path / "mine.ipynb").write_text(json.dumps(notebook))
    assert not missing_answers.make_note(tmp_path, "13-membership", ["link"])


def test_it_knows_an_edition_with_other_names(tmp_path):
    save(tmp_path, nodes="vega")
    assert NOTE in note(tmp_path)


@pytest.mark.parametrize("place", [0, 1, 2])
def test_an_answer_beside_the_stub_is_handed_in(tmp_path, place):
    assert ANSWER in copies.make_copy(save(tmp_path, added_at=place).read_bytes()).code_texts
    assert not note(tmp_path)


def test_a_cell_far_away_may_be_the_answer(tmp_path):
    save(tmp_path, added_at=1000)
    assert "unless another of your cells" in note(tmp_path)


def test_a_renamed_copy_beats_the_fresh_one_beside_it(tmp_path):
    save(tmp_path, "mine", answer=ANSWER)
    save(tmp_path)
    assert not note(tmp_path)


@pytest.mark.parametrize("text", ["", "{", "[]", '{"cells": [1]}', '{"cells": [{}]}'])
def test_a_backup_does_not_stand_in_for_an_unreadable_chapter(tmp_path, text):
    save(tmp_path, "backup")
    (tmp_path / "other.ipynb").write_text(text)
    assert NOTE in missing_answers.make_note(tmp_path, ONE, ["resolver"])
    (tmp_path / f"{ONE}.ipynb").write_text(text)
    assert not missing_answers.make_note(tmp_path, ONE, ["resolver"])


@pytest.mark.parametrize("written", [0, 1000])
def test_the_note_appears_while_jupyter_is_saving_the_notebook(tmp_path, written):
    path = save(tmp_path)
    backup = path.copy(path.with_name(f".~{path.name}"))
    path.write_bytes(backup.read_bytes()[:written])
    assert NOTE in note(tmp_path)


def test_an_answer_that_ran_but_is_not_saved_yet_is_not_missing(tmp_path):
    save(tmp_path)
    hand_in_note.record_cell_run(SimpleNamespace(raw_cell=ANSWER))
    assert not note(tmp_path)


@pytest.mark.lengthy
def test_a_kernel_tells_the_notes_process_which_cells_it_ran(tmp_path):
    save(tmp_path)
    hand_in_note.record_cell_run(SimpleNamespace(raw_cell=ANSWER))
    assert not hand_in_note.describe_missing_answers(tmp_path, ONE, ["resolver"])


def test_a_kernel_starts_no_process_for_a_saved_answer(tmp_path, monkeypatch):
    save(tmp_path, answer=ANSWER)
    monkeypatch.setattr(hand_in_note, "run_here", None)
    assert not hand_in_note.describe_missing_answers(tmp_path, ONE, ["resolver"])


def test_a_skipped_optional_exercise_is_not_missing_from_a_chapter():
    lonely = exercises.find("lonely")
    checks = [Check(id=id, title="x", verdict="passed") for id in lonely.checks]
    graded = Chapter(name=lonely.chapter, checks=checks)
    assert hand_in_note.list_passed_exercises(graded) == []
    assert hand_in_note.list_passed_exercises(graded, lonely) == ["lonely"]


@pytest.mark.parametrize("person", [True, False])
def test_only_a_person_gets_a_note(tmp_path, monkeypatch, person):
    save(tmp_path)
    monkeypatch.setattr(checking, "get_ipython", lambda: SimpleNamespace(starting_dir=tmp_path))
    monkeypatch.setattr(checking.questions, "is_interactive", lambda: person)
    assert (NOTE in checking._describe_missing_answers(table(), None)) == person
    assert not checking._describe_missing_answers(table("failed"), None)


def test_the_first_page_follows_the_last_check_and_the_notebook(settings, tmp_path, monkeypatch):
    monkeypatch.setattr(first_page, "RUNS", tmp_path / "runs")
    overview = first_page.Overview(settings, tmp_path)
    overview.grades.mkdir(parents=True)
    save(tmp_path)
    for name, verdict in [(f"{ONE}-resolver", "passed"), (ONE, "failed"), (ONE, "passed")]:
        Report(schema=1, lab=FACTS, chapters=[table(verdict)]).save(
            overview.grades / f"{name}.json"
        )
        stamp(overview.grades / f"{name}.json")
        assert (NOTE in overview.text()) == (verdict == "passed")
    save(tmp_path, answer=ANSWER)
    assert "missing" not in overview.text()


def test_a_solved_copy_with_a_cell_for_the_points_stays_solved(tmp_path):
    work_copies.provide(tmp_path, ONE, "pacemaker", "solved")
    copy = work_copies.read_copy(tmp_path / f"{ONE}.ipynb")
    copy.cells.append(new_code_cell(f'halab.points("{ONE}")'))
    assert work_copies._is_solved(copy)
