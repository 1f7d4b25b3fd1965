"""The matrix of checks by mutants, without a lab: some mutant turns each check red."""

from dataclasses import replace

import pytest

from halab.grading.report import Chapter, Check, Report
from halabctl.checker import runner
from tests import listing, sweep
from tests.mutants import ALTERNATIVES, GRADED, MUTANTS, graded_at, matrix, stages
from tests.mutants.__main__ import differences


@pytest.fixture(scope="module")
def checks() -> list[str]:
    return listing.ids()


def test_every_check_has_a_mutant_that_turns_it_red(checks: list[str]) -> None:
    assert matrix.without_mutant(checks) == []
    assert matrix.without_mutant(["05-apache/nobody"]) == ["05-apache/nobody"]


def test_mutants_name_only_checks_that_exist(checks: list[str]) -> None:
    assert {check for one in MUTANTS.values() for check in one.expected} <= set(checks)


def test_every_mutant_turns_a_check_red_unless_it_is_an_alternative() -> None:
    assert matrix.without_effect() == []
    assert len(ALTERNATIVES) >= 3


def test_no_mutant_declares_two_verdicts_for_a_check() -> None:
    for one in MUTANTS.values():
        declared = [*one.fails, *one.skips, *one.errors, *one.warns]
        assert len(declared) == len(set(declared)), one.name


def test_a_mutant_names_only_checks_that_are_graded_at_its_stage() -> None:
    for one in MUTANTS.values():
        assert {check.split("/")[0] for check in one.expected} <= set(graded_at(one.stage)), (
            one.name
        )


def test_every_chapter_is_graded_at_some_stage() -> None:
    assert {chapter for stage in stages() for chapter in graded_at(stage)} == set(
        runner.list_chapters()
    )
    assert set(stages()) <= set(GRADED)


#: Last word of a command -> its exit status, the first time.
STATUS: dict[str, int] = {}


def test_a_sweep_goes_on_where_it_was_interrupted(tmp_path, monkeypatch):
    monkeypatch.setattr(sweep, "FILE", tmp_path / "sweep.json")
    sweep.FILE.write_text('{"incident a": "1", "mutant a": "1", "mutant b": "1"}')
    mutants = sweep.Sweep("mutant")
    mutants.forget(["a", "b"])
    mutants.save("b", "2")
    assert (mutants.left(["a", "b"]), sweep.Sweep("incident").left(["a"])) == (["a"], [])


@pytest.mark.parametrize(
    ("verdict", "shows", "noticed"),
    [("failed", "is off", True), ("failed", "ip_forward", False), ("warning", "", False)],
)
def test_a_mutant_needs_its_verdicts_and_its_words(verdict, shows, noticed, monkeypatch):
    name = "01-environment/forwarding"
    check = Check(id=name, title="", verdict=verdict, message="It is off.")
    report = Report.model_construct(chapters=[Chapter(name="01-environment", checks=[check])])
    monkeypatch.setattr(Report, "__str__", lambda _: check.message)
    one = replace(MUTANTS["no-forwarding"], fails={name}, skips=frozenset(), shows=shows)
    assert (differences(one, report) == []) == noticed
