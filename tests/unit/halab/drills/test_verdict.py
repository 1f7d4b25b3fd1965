"""What passes a drill, and what its verdict and its report say."""

import json
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from lxml import etree

from halab.access.addresses import Sight
from halab.cluster import fencing, pacemaker
from halab.drills import drill, side_effects
from halab.drills.faults.catalogue import FAULTS
from halab.drills.history import History, Sample
from halab.drills.rehearsal import Round
from halab.drills.side_effects import Action, SideEffects
from halab.drills.verdict import Verdict, judge
from halab.lab.observations import Observation
from halabctl.run import drill_report


def make_history(answers="aa...bbbbb", holders=("a", "b")):
    """One request a second, with its server or a dot for a 502. The fault hits a after 1.5 s."""
    history = History(marks=[(1.5, "fault"), (len(answers), "undone")], watched=True, victim="a")
    for at, name in enumerate(answers):
        failed = Sample(at, at + 0.1, None, True, "HTTP status 502")
        history.samples.append(failed if name == "." else Sample(at, at + 0.1, name))
    for at, names in enumerate(holders):
        seen = {name: Sight.HELD if name in names else Sight.NOT_HELD for name in "ab"}
        history.observations.append(Observation(at, seen))
    return history


def judge_drill(fault="power-cut", history=None, limit=None, needs_takeover=False, **effects):
    history = history or make_history()
    measurement = drill._measure(history, fault, True)
    return judge(
        history,
        measurement,
        SideEffects(**effects),
        FAULTS[fault].breaks,
        limit=limit,
        needs_takeover=needs_takeover,
    )


def make_fencing(target, status="success"):
    return fencing.Event("reboot", target, "b", "", "b", status)


WITH_SLOW_FAILBACK = replace(
    make_history("aa.bbbb......a"), marks=[(1.5, "fault"), (5.5, "undone")]
)


def test_a_clean_failover_passes():
    verdict = judge_drill(fencings=[make_fencing("a")], limit=5)
    assert (verdict.passed, verdict.events) == (True, ("the cluster fenced a",))
    assert verdict.reasons == ("the page was back after 4.0 s",)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"limit": 3}, "gone for 4.0 s, and the limit is 3 s"),
        ({"history": make_history("aa........")}, "got HTTP status 502, and b held"),
        ({"history": make_history("aa.bb.....")}, "did not come back"),
        ({"history": make_history("aa.b.b.b.b")}, "for 50% of its requests"),
        ({"history": WITH_SLOW_FAILBACK, "limit": 5}, "gone again for 7.0 s"),
        ({"history": make_history(holders=("a", "ab", "b"))}, "a and b both held"),
        ({"history": replace(make_history(), writes=9, lost_writes=[7])}, "lost 1 of 9"),
        (
            {
                "history": replace(
                    make_history(), writes=9, lost_writes=[7], has_unchecked_writes=True
                )
            },
            "lost at least 1 of 9",
        ),
        ({"multiply_active": {"Cache"}}, "found Cache running on several nodes"),
        ({"fencings": [make_fencing("b")]}, "the cluster fenced b"),
        ({"fencings": [make_fencing("a", "failed")]}, "could not fence a"),
        ({"fault": "standby", "fencings": [make_fencing("a")]}, "the cluster fenced a"),
        ({"hanging": [Action("Redis", "start", "a")]}, "start of Redis on a does not end"),
    ],
)
def test_a_drill_fails_with_its_reason(options, words):
    verdict = judge_drill(**options)
    assert not verdict and words in verdict.reasons[0]


@pytest.mark.parametrize(
    ("fault", "task", "node", "passes"),
    [
        ("service-killed", "monitor", "a", True),
        ("service-killed", "stop", "a", False),
        ("service-killed", "monitor", "b", False),
        ("standby", "monitor", "a", False),
        ("paused", "stop", "a", True),
        ("power-cut", "start", "a", False),
        ("power-cut", "start", "b", False),
    ],
)
def test_a_fault_explains_only_its_own_effects(fault, task, node, passes):
    verdict = judge_drill(fault, failed=[Action("App", task, node, "error", "no key")])
    assert verdict.passed is passes
    assert passes or verdict.reasons == (
        f"the {task} of App on {node} failed (error); its log says: no key",
    )


@pytest.mark.parametrize(
    ("fenced", "sent_from", "lost", "passes", "words"),
    [
        ("a", "a", [], True, "a rebooted before another node had taken over"),
        ("a", "a", [7], False, "a rebooted before another node had taken over"),
        ("a", "", [], False, "no other node took over from a"),
        ("", "a", [], False, "no other node took over from a"),
    ],
)
def test_a_fenced_node_may_get_the_service_back(fenced, sent_from, lost, passes, words):
    history = replace(make_history("aa...aaaaa", ("a", "", "a")), writes=9, lost_writes=lost)
    verdict = judge_drill(
        "paused",
        history,
        needs_takeover=True,
        fencings=[make_fencing(name) for name in fenced],
        address_sent_from=set(sent_from),
    )
    assert verdict.passed is passes
    assert words in (verdict.events if passes else verdict.reasons)[-1]


def test_a_return_does_not_excuse_a_node_that_held_the_address_without_answering():
    history = make_history("aa...aaaaa", ("a", "b", "a"))
    effects = {"fencings": [make_fencing("a")], "address_sent_from": {"a"}}
    verdict = judge_drill("paused", history, needs_takeover=True, **effects)
    assert verdict.reasons == ("no other node took over from a",)


def test_second_copies_and_planned_moves_come_from_the_schedulers_log():
    log = """ error: systemd resource Cache might be active on 2 nodes (attempting recovery)
 error: stonith resource Fencing might be active on 2 nodes (attempting recovery)
 notice: Actions: Move       ClusterIP     ( a -> b )
 notice: Actions: Move       RedisIP       (         b -> c )
"""
    assert side_effects.parse_multiply_active(log) == {"Cache"}
    assert side_effects.parse_sources(log, "RedisIP") == {"b"}


def test_failed_actions_come_from_crm_mon(captured):
    (action,) = side_effects.parse_failures(pacemaker.parse_result(captured("crm_mon-failure.xml")))
    assert str(action) == "the start of Broken on pacemaker02"
    assert action.result.lower() == "not configured: [findif] failed"


NAMES = st.from_regex(r"[A-Za-z][\w-]{0,9}", fullmatch=True)


@given(NAMES, NAMES, st.text("ab (): ", max_size=20))
def test_failed_actions_come_from_the_schedulers_log(resource, node, result):
    line = f"Unexpected result ({result}) was recorded for stop of {resource}:1 on {node} at Jan  9"
    (action,) = side_effects.parse_scheduler_log(f" warning: {line}\n notice: other\n")
    assert (action, action.result) == (Action(resource, "stop", node), result)


PASSED, FAILED = Verdict("passed", ("fine",)), Verdict("failed", ("<b>no key</b>",))
SKIPPED = Verdict("not drilled", ("a ban",))


@pytest.mark.parametrize(
    ("verdicts", "interruption", "passed", "elements"),
    [
        ([PASSED, SKIPPED], "", True, ["skipped"]),
        ([PASSED, FAILED], "", False, ["failure"]),
        ([PASSED], "it was interrupted", False, ["error"]),
        ([], "it was interrupted", False, ["error"]),
    ],
)
def test_the_page_junit_and_json_tell_one_story(verdicts, interruption, passed, elements):
    rounds = [
        Round("standby", node, verdict) for node, verdict in zip("ab", verdicts, strict=False)
    ]
    report = drill_report.DrillReport(
        "2027", ("Shop",), "a URL", ["standby"], 9, {}, {}, rounds, interruption
    )
    page, junit = drill_report.format_page(report), drill_report.format_junit(report)
    assert json.loads(drill_report.format_json(report))["passed"] is passed
    assert ("The drill passed" in page) is passed and "<b>no key" not in page
    assert "crm_standby --node NODE --delete" in page
    assert [
        element.tag for element in etree.fromstring(junit.encode()).iterfind(".//testcase/*")
    ] == elements
