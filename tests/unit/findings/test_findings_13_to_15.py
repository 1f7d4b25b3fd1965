"""The findings of the chapters with two members."""

import pytest

from halab.cluster import pacemaker
from halab.our_checks.ch14_two_nodes import _findings as two_nodes
from halab.our_checks.ch15_storage import sbd, timing
from halab.our_checks.common.problem import explain_problem

TIMES = {"watchdog": 10, "msgwait": 20}


@pytest.mark.parametrize(
    ("problem", "words"),
    [
        (sbd.timing_problem(TIMES | {"msgwait": 5}, "yes", 90), "twice"),
        (sbd.timing_problem(TIMES, "no", 90), "SBD_DELAY_START"),
        (sbd.timing_problem(TIMES, "2h", 90), "SBD_DELAY_START"),
        (sbd.watchdog_problem(sbd.SOFTDOG, ""), "SBD_WATCHDOG_DEV"),
        (timing.lead_problem((0, 0), (0, 0), 0), "one node must wait"),
    ],
)
def test_a_problem_brings_its_own_advice(problem, words):
    found = explain_problem("On one", problem)
    assert found.sentence == f"On one, {problem}."
    assert words in found.hint


def test_a_plain_text_leaves_the_advice_to_the_check():
    assert not explain_problem("On one", "sbd is inactive").hint


def test_a_setting_is_quoted_with_its_resource():
    text = '<primitive id="Fencing"><nvpair name="priority" value="9"/></primitive>'
    cib = pacemaker.parse(f"<cib><configuration>{text}</configuration></cib>", "cib")
    assert two_nodes._settings(cib, "priority") == "`priority=9` on Fencing"
