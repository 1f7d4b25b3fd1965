"""How chapter 17 reads the pager's record and promtool, and what it concludes."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from halab.our_checks.ch17_monitoring import monitoring, rule_test, trial
from halab.our_checks.ch17_monitoring.monitoring import Page

CAPTURED = Path(__file__).parent / "captured" / "trixie"
ALERT = {"alertname": "Mine", "node": "pacemaker03"}
LABELS = st.dictionaries(
    st.sampled_from(["node", "job", "a_1"]), st.text('a "\\{},=ü', min_size=1), min_size=1
)


def test_the_record_has_one_page_for_each_alert():
    first, second = monitoring.parse_pages((CAPTURED / "pages.txt").read_text())
    assert (first.fires, second.fires, first.labels["alertname"]) == (True, False, "FencingOff")
    assert 0 < second.at - first.at < 60


def test_promtool_says_which_alerts_it_got_for_each_question():
    seen = rule_test.parse((CAPTURED / "promtool-test.txt").read_text())
    alert = {"alertname": "Mine", "job": "site"}
    assert (seen.before, seen.in_time, seen.after) == ([], [alert], [])
    assert seen.brief == [alert, alert]  # in both phases


@settings(max_examples=30, derandomize=True, deadline=None)
@given(LABELS)
def test_any_labels_survive_both_formats(labels):
    written = monitoring.format_series(labels)
    output = f'expr: "ALERTS # before", time: 59s,\n  exp: nil\n  got: {written} 1E+00\n'
    assert rule_test.parse(output).before == [labels]
    line = f"2027-01-07T21:00:00.000+00:00 firing {json.dumps(labels)}"
    assert monitoring.parse_pages(line)[0].labels == labels


@pytest.mark.parametrize("phase", [0, 1])
def test_three_scrapes_see_a_brief_fault(phase):
    places = rule_test.format_values("1", None, rule_test.BRIEF, phase).split()
    gone = [second for second, value in enumerate(places) if value == "stale"]
    assert gone == [rule_test.FAULT + phase + k for k in (0, 2, 4)]


@pytest.mark.parametrize(
    ("expression", "selectors"),
    [
        ('up{job="site"} == 0', ['up{job="site"}']),
        ("max by (node, job) (max_over_time(a:b[5s])) > bool 1 or absent(c)", ["a:b", "c"]),
        ('a{x=~"}|b"} unless on (instance) b offset 5m < +Inf', ['a{x=~"}|b"}', "b"]),
        ('label_replace(a, "to", "$1", "from", "(.*)") or a', ["a"]),
    ],
)
def test_the_selectors_of_a_rule(expression, selectors):
    assert trial.list_selectors(expression) == selectors


@pytest.mark.parametrize(
    ("record", "routed", "arrived"),
    [
        ([], [ALERT], False),
        ([Page(11, True, ALERT | {"monitor": "example"})], [], True),
        ([Page(11, True, ALERT | {"node": "pacemaker02"})], [ALERT], False),
        ([Page(11, False, ALERT)], [ALERT], False),
        ([Page(9, True, ALERT)], [], False),
        ([Page(9, True, ALERT)], [ALERT], True),
    ],
)
def test_only_a_page_for_this_fault_counts(monkeypatch, record, routed, arrived):
    monkeypatch.setattr(monitoring, "read_pages", lambda node: record)
    monkeypatch.setattr(monitoring, "list_routed_alerts", lambda node: routed)
    judged = SimpleNamespace(watcher=None, healthy=trial.Sample(10, {}))
    assert trial.Trial._has_arrived(judged, [ALERT]) == arrived
