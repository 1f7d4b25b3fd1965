"""What the checks of chapter 02 say after a failure."""

from itertools import count
from unittest.mock import MagicMock

import pytest

from halab.lab.lab import Lab
from halab.our_checks.ch02_corosync import _findings, packets
from halab.our_checks.common import facts
from halab.our_checks.common.problem import explain_on_node


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("y\n", "on a lacks the line `x`"),
        ("x\ny\nz\n", "on a has the line `z`"),
        ("key: secret\ny\n", "`key: …` in line 1 on a, but `x` on b"),
    ],
)
def test_the_odd_line_is_quoted(text, said):
    assert said in _findings.describe_first_difference({"a": text, "b": "x\ny\n", "c": "x\ny\n"})


@pytest.mark.parametrize(
    ("values", "said"),
    [
        ((250, 900, 1080), "at least 300 ms"),
        ((35000, 35650, 42780), "at most 30000 ms"),
        ((1000, 1650, 1200), "less than 1.2 times"),
        ((1000, 1650, 600000), "at most 36000 ms"),
    ],
)
def test_the_broken_limit_is_named(values, said):
    assert said in _findings.explain_timeouts("a", *values, 30000).sentence


@pytest.mark.parametrize(
    ("shown", "starters", "needed", "advice"),
    [
        ({"LoadState": "masked"}, "", "loaded", "unmask pacemaker.service`"),
        ({}, "multi-user.target", "masked", "unmask corosync.service`"),
        ({}, "multi-user.target", "not-found", "remove that setting"),
        ({"RuntimeMaxUSec": "1min"}, "multi-user.target", "loaded", "remove that setting"),
        ({}, "", "loaded", "enable the service"),
    ],
)
def test_each_obstacle_at_boot_has_its_advice(monkeypatch, shown, starters, needed, advice):
    usual = {"LoadState": "loaded", "Requires": "corosync.service", "RuntimeMaxUSec": "infinity"}
    values = dict.fromkeys(("Requisite", "BindsTo", "ConflictedBy"), "") | usual | shown
    lines = "\n".join(f"{key}={value}" for key, value in values.items())
    node = MagicMock()
    answers = f"{lines}\n\nmulti-user.target {starters}", needed
    node.run.side_effect = [MagicMock(stdout=text) for text in answers]
    monkeypatch.setattr(facts, "_is_started_indirectly", lambda *_: False)
    assert advice in explain_on_node(node, facts.find_boot_problem(node, "pacemaker.service")).hint


@pytest.mark.parametrize(("address", "deaf"), [("127.0.1.1", 3), ("10.0.0.1", 0)])
def test_packets_that_a_node_sends_to_itself_do_not_count(settings, monkeypatch, address, deaf):
    counter = count(step=packets.COUNT)
    monkeypatch.setattr(packets, "_read_socket", lambda _: (address, "5405"))
    monkeypatch.setattr(packets, "_run_each", lambda *_: None)
    monkeypatch.setattr(packets, "_read_number", lambda *_: next(counter))
    assert len(packets.find_lost(Lab(settings))) == deaf
