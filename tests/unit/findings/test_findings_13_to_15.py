"""The findings of the chapters with two members."""

import re
from dataclasses import astuple

import pytest

from halab._checks.ch13_membership import _findings as membership
from halab._checks.ch14_two_nodes import _findings as two_nodes
from halab._checks.ch15_storage import _findings as storage
from halab._checks.ch15_storage import drbd, sbd, timing
from halab._checks.common._pair_findings import explained
from halab.cluster import pacemaker

TIMES = {"watchdog": 10, "msgwait": 20}


@pytest.mark.parametrize("module", [membership, two_nodes, storage])
def test_each_template_can_be_filled(module):
    values = dict.fromkeys(("node", "problem", "old", "delays", "priorities"), "x")
    for name, table in vars(module).items():
        if name.isupper() and name != "DATABASES" and isinstance(table, dict):
            for pattern, finding in table.items():
                groups = "x" * re.compile(pattern).groups
                sentence, *_ = [text.format(*groups, **values) for text in astuple(finding)]
                assert sentence.endswith(".")


@pytest.mark.parametrize(
    ("advice", "problem", "words"),
    [
        (storage.SBD, sbd.timing_problem(TIMES | {"msgwait": 5}, "yes", 90), "twice"),
        (storage.SBD, sbd.timing_problem(TIMES, "no", 90), "SBD_DELAY_START"),
        (storage.SBD, sbd.timing_problem(TIMES, "2h", 90), "SBD_DELAY_START"),
        (storage.SBD, sbd.watchdog_problem(sbd.SOFTDOG, ""), "SBD_WATCHDOG_DEV"),
        (storage.RACE, timing.lead_problem((9, 9), (0, 0), 0), "exceeds 25 s"),
        (storage.COPIES, drbd.State("Primary").problem, "connect it again"),
        (membership.TRACES, ["the running corosync has it", "the CIB has it"], "reload"),
        (membership.TRACES, ["the CIB has it"], "crm_node"),
        (membership.VOTES, "corosync-qdevice is inactive", "does not run on one"),
        (two_nodes.RACE, "two had quorum after its boot", "wait_for_all"),
        (two_nodes.STARTED, "a {new} problem", "On one, a {new} problem."),
    ],
)
def test_a_problem_gets_its_own_advice(advice, problem, words):
    found = explained(advice, problem, "one", old="two")
    assert words in found.sentence + found.hint


def test_a_setting_is_quoted_with_its_resource():
    text = '<primitive id="Fencing"><nvpair name="priority" value="9"/></primitive>'
    cib = pacemaker.parse(f"<cib><configuration>{text}</configuration></cib>", "cib")
    assert two_nodes._settings(cib, "priority") == "`priority=9` on Fencing"
