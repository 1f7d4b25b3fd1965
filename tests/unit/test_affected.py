"""The checks that a mutant can affect."""

from tests.mutants import MUTANTS, affected


def names(mutant: str) -> set[str]:
    """Return the short names of the checks that run with a mutant."""
    return {check.split("/")[1] for check in affected.checks_for(MUTANTS[mutant])}


def test_after_chapter_05_every_mutant_runs_all_checks() -> None:
    assert affected.checks_for(MUTANTS["two-node"]) == affected.at_stage("05")


def test_a_mutant_runs_the_checks_of_the_fault_that_it_affects_and_of_no_other() -> None:
    found = names("a-favourite-that-outweighs-stickiness")
    assert {"stays", "power_cut", "token", "all_ready"} <= found
    assert not {"service_killed", "pause_forgiven"} & found


def test_another_correct_way_must_pass_all_checks_of_its_chapter() -> None:
    assert affected.checks_for(MUTANTS["values-of-its-own"]) == affected.at_stage("06")
