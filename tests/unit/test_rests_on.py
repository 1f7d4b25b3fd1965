"""What checks rest on in earlier chapters (RESTS_ON), compared with the verdicts of all mutants."""

import pytest

from tests import listing
from tests.mutants import MUTANTS, graded_at

#: A check of an earlier chapter, and one that names it in RESTS_ON.
Pair = tuple[str, str]


@pytest.fixture(scope="module")
def pairs() -> list[Pair]:
    found = []
    for chapter, module in listing.modules().items():
        for name in listing.checks(module):
            rests_on = vars(module)[f"test_{name}"].__globals__.get("RESTS_ON", {})
            found += [(earlier, f"{chapter}/{name}") for earlier in rests_on.get(name, ())]
    return found


def verdicts(pair: Pair) -> dict[str, Pair]:
    """Return mutant -> both verdicts, for the mutants that keep the earlier check from passing."""
    earlier, later = pair
    found = {}
    for one in MUTANTS.values():
        graded = graded_at(one.stage)
        if earlier in one.expected and later.split("/")[0] in graded:
            found[one.name] = (one.expected[earlier], one.expected.get(later, "passed"))
    return found


def test_no_check_passes_with_a_mutant_that_fails_what_it_rests_on(pairs: list[Pair]) -> None:
    for pair in pairs:
        passed = [name for name, (_, later) in verdicts(pair).items() if later == "passed"]
        assert passed == [], pair


def test_some_mutant_affects_both_checks_of_a_pair_graded_together(pairs: list[Pair]) -> None:
    together = [pair for pair in pairs if pair[1][:2] <= "05"]
    assert len(together) > 20
    for pair in together:
        # The later check is skipped if the mistake keeps it from observing a node.
        assert {("failed", "failed"), ("failed", "skipped")} & set(verdicts(pair).values()), pair


def test_checks_rest_on_checks_of_earlier_chapters(pairs: list[Pair]) -> None:
    known = listing.ids()
    for earlier, later in pairs:
        assert earlier in known
        assert earlier.split("/")[0] < later.split("/")[0]


def test_every_name_in_rests_on_is_a_check_of_its_module() -> None:
    for module in listing.modules().values():
        for name in vars(module).get("RESTS_ON", {}):
            assert vars(module)[f"test_{name}"].__module__ == module.__name__
