"""Chapter 06: each cause gets its own advice."""

import pytest
from lxml import etree

from halab.cluster.effective import Monitor, Resource
from halab.lab.predictions import RegisteredPrediction
from halab.our_checks.ch06_drills import _findings
from halab.our_checks.common.facts import check_monitors


@pytest.mark.parametrize(
    ("monitors", "advice"),
    [
        ((), "add an operation `monitor`"),
        ((Monitor(60, 20),), "shorten the monitor's `interval`"),
        ((Monitor(5, 240),), "shorter `timeout`"),
        ((Monitor(5, 20, 99),), "start-delay"),
    ],
)
def test_each_fault_of_a_monitor_has_its_advice(monitors, advice):
    seen = check_monitors(Resource("", {}, 0, monitors), 10, 60)
    assert advice in _findings.explain_monitor(None, {"WebSite": seen}).hint


@pytest.mark.parametrize(
    ("tag", "value", "advice"),
    [
        ("primitive", "1", "overrides any default"),
        ("rsc_defaults", "1", "effective value"),
        ("crm_config", "", "as a cluster property"),
        ("nodes", "", "is empty"),
    ],
)
def test_the_place_of_an_option_is_named(tag, value, advice):
    pair = "<meta_attributes><nvpair name='x'/></meta_attributes>"
    cib = etree.fromstring(f"<cib><{tag} id='WebSite'>{pair}</{tag}></cib>")
    assert advice in str(_findings.find_where_to_set(cib, "x", value))


@pytest.mark.parametrize("value", ["ignore", "restart"])
def test_only_an_unusual_on_fail_is_blamed(value):
    ops = f"<operations><op name='monitor'/><op name='monitor' on-fail='{value}'/></operations>"
    cib = etree.fromstring(f"<cib><primitive id='WebSite'>{ops}</primitive></cib>")
    assert bool(_findings.find_unusual_on_fail(cib, "WebSite", "monitor")) is (value == "ignore")


@pytest.mark.parametrize("seconds", [1, 60, 3634])
def test_only_a_huge_prediction_is_taken_for_milliseconds(seconds):
    hint = _findings.explain_prediction(RegisteredPrediction(seconds, 3.63), 5).hint
    assert ("milliseconds" in hint) is (seconds == 3634)
