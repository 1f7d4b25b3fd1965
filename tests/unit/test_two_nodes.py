"""Chapter 14, as far as it needs no lab."""

import pytest
from lxml import etree

from halab.our_checks.ch14_two_nodes import fence_race
from halab.our_checks.common import pair
from halab.our_checks.common.stonith import Device


def test_the_drawn_delay_includes_that_of_the_agent():
    devices = {name: Device(name, "fence_xvm", {"delay": "2"}, True) for name in "ab"}
    log = ["Delaying 'reboot' action targeting pacemaker01 using a for 37s"]
    assert fence_race.sum_delays(log, devices) == 39
    assert fence_race.sum_delays([], devices) == 0


@pytest.mark.parametrize(
    ("node", "interval", "found"),
    [("a", 20, {}), ("a", 0, {"Disk": "ignore"}), ("b", 20, {"Disk": "ignore"})],
)
def test_only_a_recurring_monitor_on_that_node_makes_up_for_an_ignored_one(node, interval, found):
    monitor = (
        '<synapse><action_set><rsc_op operation="monitor" on_node="{}"><primitive id="Disk"/>'
        '<attributes CRM_meta_interval="{}" {}/></rsc_op></action_set></synapse>'
    ).format
    both = monitor("a", 10, 'CRM_meta_on_fail="ignore"') + monitor(node, interval, "")
    assert pair.find_unrecovered(etree.fromstring(f"<graph>{both}</graph>")) == found
