"""An exercise of the kind `practice` has no checks, and costs and blocks nothing."""

import json
from argparse import Namespace
from copy import deepcopy

import pytest

from halab.core.errors import UsageError
from halab.course import chapters, checking, exercises, questions
from halab.course.variant import Variant
from halab.desk import _blank_cells, magics
from halab.lab.lab import Lab
from halabctl.classroom.hand_ins import copies
from halabctl.editions import answered_cells, cell_matching, examination


@pytest.fixture
def one():
    return next(one for one in exercises.read_all().values() if one.kind == "practice")


@pytest.fixture
def notebook(one):
    return deepcopy(cell_matching.make_released_copy(one.chapter, "pacemaker"))


@pytest.fixture
def cell(one, notebook):
    return next(cell for cell in notebook.cells if cell.id == one.cell)


@pytest.fixture
def lab(settings, monkeypatch):
    settings.paths.progress.mkdir(parents=True)
    monkeypatch.setattr(checking, "get_current_lab", lambda: Lab(settings))
    return Lab(settings)


def test_the_solution_is_shown_after_a_run_of_the_cell(one, lab, capsys):
    with pytest.raises(UsageError, match="run that cell"):
        checking.solution(one.name)
    magics.LabMagics()._begin_try(lab, Namespace(exercise=one.name, keep=False), print)
    checking.solution(one.name)
    assert one.solution in capsys.readouterr().out


def test_a_check_says_that_there_is_none(one, lab, capsys):
    checking.check(one.chapter, only=one.name)
    assert "no checks and no points" in capsys.readouterr().out


def test_a_blank_one_does_not_stop_a_student_who_runs_all_cells(cell, monkeypatch, capsys):
    monkeypatch.setattr(questions, "is_interactive", lambda: True)
    exec("".join(_blank_cells.BlankCellTransformer()(cell.source.splitlines(keepends=True))))
    assert "You may skip it" in capsys.readouterr().out


def test_it_is_neither_missing_nor_an_answer_in_a_hand_in(one, notebook, cell):
    assert one.name not in answered_cells.find_answers(notebook, one.chapter, Variant()).blank
    cell.source = one.solution
    assert not answered_cells.find_answers(notebook, one.chapter, Variant()).answered
    notebook.cells.remove(cell)
    assert copies.make_copy(json.dumps(notebook).encode()).notes == ()


def test_the_examination_accepts_it_only_without_checks(one, cell):
    record = chapters.all_manifests()[one.chapter]
    assert not list(examination.find_slips_in_exercise(record, [cell], {}))
    cell.metadata.halab.checks = ["page"]
    assert "a practice has no checks" in next(
        examination.find_slips_in_exercise(record, [cell], {})
    )
