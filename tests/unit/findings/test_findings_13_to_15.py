"""The findings of the chapters with two members."""

import pytest

from halab.cluster import pacemaker
from halab.lab.lab import Lab
from halab.our_checks.ch14_two_nodes import _findings as two_nodes
from halab.our_checks.ch15_storage import _findings as storage
from halab.our_checks.ch15_storage import drbd, sbd, timing
from halab.our_checks.common.problem import explain_problem

TIMES = {"watchdog": 10, "msgwait": 20}


@pytest.mark.parametrize(
    ("problem", "words"),
    [
        (sbd.find_timing_problem(TIMES | {"msgwait": 5}, "yes", 90), "twice"),
        (sbd.find_timing_problem(TIMES, "no", 90), "SBD_DELAY_START"),
        (sbd.find_timing_problem(TIMES, "2h", 90), "SBD_DELAY_START"),
        (sbd.find_watchdog_problem(sbd.SOFTDOG, ""), "SBD_WATCHDOG_DEV"),
        (timing.find_lead_problem((0, 0), (0, 0), 0), "one node must wait"),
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
    assert two_nodes._quote_settings(cib, "priority") == "`priority=9` on Fencing"


def test_a_preference_with_a_pattern_is_named_by_its_id():
    text = """<rsc_location id="all" rsc-pattern=".*" node="a" score="5"/>
    <rsc_location id="site" rsc="Site" node="b" score="9"/>"""
    xml = f"<cib><configuration><constraints>{text}</constraints></configuration></cib>"
    assert two_nodes.describe_preferences(pacemaker.parse(xml, "cib")) == "all and 9 for Site on b"


def test_a_resource_without_options_is_described_in_words(settings, monkeypatch):
    monkeypatch.setattr(drbd, "read_options", lambda _: {})
    assert (
        "with no fencing policy" in storage.explain_stale_copy(Lab(settings), "it failed").sentence
    )
    assert drbd.describe_protocol({}) == "no protocol"
    assert drbd.describe_protocol({"protocol": "A"}) == "protocol A"
