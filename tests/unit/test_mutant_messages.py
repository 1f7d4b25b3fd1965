"""The messages of a mutant, compared with its golden file."""

from pathlib import Path

from tests.mutants import MUTANTS
from tests.mutants.__main__ import steady

GOLDEN = """\
04-virtual-ip/agreement
expected: the same members
observed: NODE: members N N; NODE: members N
shown by: corosync-quorumtool -s
"""


def test_the_sample_compares_which_check_expected_what() -> None:
    later = GOLDEN.replace("members N N;", "members none;")
    assert steady(later) == steady(GOLDEN)
    assert steady(GOLDEN.replace("the same", "other")) != steady(GOLDEN)
    assert steady(GOLDEN.replace("agreement", "arp")) != steady(GOLDEN)


def test_every_mutant_that_fails_a_check_has_its_recorded_message():
    golden = Path(__file__).parents[1] / "mutants" / "golden"
    failing = [name for name, one in MUTANTS.items() if "failed" in one.expected.values()]
    assert failing
    assert [name for name in failing if not (golden / f"{name}.txt").exists()] == []
