"""Whose fault it is when a cell ends a run: the machine's, the lab's or an answer's."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import nbformat
import pytest

from halab.core.errors import HostDown
from halab.core.timeouts import WAITS
from halab.course import chapters, checking, exercises
from halab.grading.report import Chapter, Check
from halab.host import saved_clusters
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.checker import verdict
from halabctl.run import chain, failure_cause

NAME = "05-apache"
#: A check of an exercise before the cell that fails, and one of an exercise after it.
ANSWERED, LATER = "05-apache/resource", "05-apache/no_leftovers"


@pytest.fixture
def world(about, settings, monkeypatch, tmp_path):
    """A run whose last cell was the move of chapter 05, on a healthy lab."""
    run = chain.Run(Lab(settings), [NAME], folder=tmp_path)
    world = SimpleNamespace(run=run, slow=False, at_rest=True, state="running", asked=[])
    world.verdicts = {ANSWERED: "passed", LATER: "failed"}
    notebook = nbformat.read(chapters.path(NAME), as_version=4)
    last = [cell.id for cell in notebook.cells].index("05-28a")
    for number, cell in enumerate(notebook.cells):
        if cell.cell_type == "code":
            cell.execution_count = number if number <= last else None
    nbformat.write(notebook, tmp_path / f"{NAME}.ipynb")

    def grade(names, path, only=()):
        world.asked.append(only)
        if not world.verdicts:
            raise HostDown("the lab's broker does not answer")
        checks = [
            Check(id=id, title="title", verdict=one, points=one == "passed", max_points=1)
            for id, one in world.verdicts.items()
            if not only or id in only
        ]
        return run.report.model_copy(update={"chapters": [Chapter(name=NAME, checks=checks)]})

    monkeypatch.setattr(failure_cause.client, "grade", grade)
    monkeypatch.setattr(failure_cause, "_has_settled", lambda lab: world.at_rest)
    monkeypatch.setattr("os.getloadavg", lambda: [10_000 * world.slow])
    monkeypatch.setattr(Node, "state", property(lambda node: world.state))
    return world


def end(world, kind="DeadlinePassed"):
    error = SimpleNamespace(ename=kind, evalue="expected: a move\n  seen: none")
    return world.run._handle_failed_cell(NAME, error)


WRONG = {ANSWERED: "failed", LATER: "failed"}


@pytest.mark.parametrize(
    ("kind", "facts", "code"),
    [
        ("DeadlinePassed", {}, 1),
        ("KeyboardInterrupt", {}, 1),
        ("CommandFailed", {"slow": True}, 1),
        ("KeyError", {}, 1),
        ("Unreachable", {"verdicts": WRONG}, 1),
        ("DeadlinePassed", {"slow": True, "verdicts": WRONG}, 1),
        ("DeadlinePassed", {"slow": True}, 3),
        ("DeadlinePassed", {"slow": True, "verdicts": WRONG, "at_rest": False}, 3),
        ("DeadlinePassed", {"verdicts": {ANSWERED: "error", LATER: "failed"}}, 3),
        ("DeadlinePassed", {"verdicts": {}}, 3),
        ("DeadlinePassed", {"state": "paused"}, 3),
        ("Unreachable", {}, 3),
        ("DiskFull", {"verdicts": WRONG}, 3),
        ("libvirtError", {"verdicts": WRONG}, 3),
        ("ClockStepped", {}, 3),
        ("UsageError", {}, 2),
    ],
)
def test_only_the_effect_of_an_answer_is_graded(world, kind, facts, code):
    vars(world).update(facts)
    assert end(world, kind) == code
    assert bool(world.run.report.chapter(NAME).checks) == (code == 1)


def test_a_run_names_the_cell_what_it_saw_the_check_and_the_points(world):
    world.verdicts = {LATER: "failed", ANSWERED: "failed", "other": "passed"}
    verdict = world.run._describe_result(NAME, end(world))
    assert verdict.startswith("falls short, 1 of 3 points") and "`crm resource move" in verdict
    assert world.run._read_error_lines(NAME)[1:] == [
        "  seen: none",
        f"the check {ANSWERED} fails: title",
    ]


def test_no_check_touches_the_cluster_of_a_hand_in(world, settings):
    saved_clusters.grading_lab_mark(settings.paths).touch()
    end(world)
    assert not world.asked


def test_a_notebook_shows_the_checks_of_all_answers_before_the_cell(world, monkeypatch, capsys):
    monkeypatch.setattr(checking, "prepare_report_path", lambda name: None)
    world.verdicts = WRONG
    checking.show_cause_of_failure("05-28a", exercises.find("nat"))
    assert ANSWERED in world.asked[0] and LATER not in world.asked[0]
    assert "0 of 1 checks passed" in capsys.readouterr().out


@pytest.mark.parametrize(("addresses", "code"), [(None, 3), ({}, 1)])
def test_a_hung_kernel_is_the_labs_fault_and_a_missing_address_the_students(
    world, monkeypatch, addresses, code
):
    lab = world.run.lab
    lab.settings = lab.settings.model_copy(update={"engine": "vm"})
    monkeypatch.setitem(WAITS, "boot", 0.01)
    monkeypatch.setattr(Node, "seen_addresses", addresses)
    monkeypatch.setattr(Node, "answers", False)
    assert end(world) == code

    node = SimpleNamespace(
        name="a", state="running", identity=1, address=1, seen_addresses=addresses
    )
    seen = MagicMock(__iter__=lambda _: iter([node]))
    seen.network.faults.return_value = {}
    monkeypatch.setattr(verdict, "get_current_lab", lambda: seen)
    assert bool(verdict._find_network_faults()) == (code == 1)


def test_a_run_says_that_a_cell_ran_out_of_time(world):
    end(world, "KeyboardInterrupt")
    assert "this cell ran out of time" in world.run._read_error_lines(NAME)[0]
