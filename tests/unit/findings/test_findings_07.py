"""Chapter 07: each cause gets its own advice, and the diagnosis keeps its secret."""

from unittest.mock import MagicMock

import pytest

from halab.our_checks.ch07_fencing import _findings
from halab.our_checks.common import host_maps
from halab.our_checks.common.stonith import Device

UNIT = {
    "LoadState": "loaded",
    "Type": "oneshot",
    "Before": "shutdown.target corosync.service",
    "WantedBy": "multi-user.target",
    "ExecStart": "{ path=/bin/sleep ; argv[]=/bin/sleep 1 ; ignore_errors=no }",
}
DEVICE = Device("Fencing", "fence_xvm", {"pcmk_host_map": "N1=n3;n2:typo"}, True)


@pytest.mark.parametrize(
    ("unit", "changed", "advice"),
    [
        ("wait", {"Type": "simple"}, "use `Type=oneshot`"),
        ("wait", {"WantedBy": ""}, "enable it"),
        ("corosync", {"ExecStartPost": "sleep 7"}, "use `ExecStartPre`"),
    ],
)
def test_each_useless_delay_has_its_advice(unit, changed, advice):
    assert advice in _findings.find_why_no_delay(f"{unit}.service", UNIT | changed).step


def test_a_machine_in_the_map_is_not_taken_for_a_node():
    assert [name for name in ("n1", "n2", "n3") if _findings.covers_node(DEVICE, name)] == [
        "n1",
        "n2",
    ]


@pytest.mark.parametrize("diagnosis", [True, False])
def test_the_wrong_machine_is_named_except_in_the_diagnosis(diagnosis):
    lab = MagicMock()
    lab.nodes[0].run().ok = diagnosis
    text = str(_findings.explain_wrong_machine(lab, DEVICE, "n2"))
    assert ("typo" in text, "pcmk_host_map" in text) == (not diagnosis, not diagnosis)


@pytest.mark.parametrize(
    ("parameter", "value", "form"),
    [
        ("pcmk_host_map", "n1 n2 n3", "`NODE:MACHINE;NODE:MACHINE`"),
        ("pcmk_host_map", "n1,n2,n3", "`NODE:MACHINE;NODE:MACHINE`"),
        ("pcmk_host_map", "n1:n1;N2", "`NODE:MACHINE;NODE:MACHINE`"),
        ("pcmk_host_map", "n1 : n1; n2 : n2", "without spaces"),
        ("pcmk_host_map", "n1:n1,n2:n2", "not with commas"),
        ("pcmk_host_list", "n1:n1;n2:n2", "`NODE NODE`"),
    ],
)
def test_a_node_that_is_named_in_the_wrong_form_gets_the_right_form(parameter, value, form):
    device = Device("Fencing", "fence_xvm", {parameter: value}, True)
    assert form in host_maps.explain_wrong_form([device], "n2").hint


@pytest.mark.parametrize("value", ["n1:n1", "n1:n2", "n1:n1;n2:n2", "n1:n1;n22:n22"])
def test_the_form_of_a_map_with_only_pairs_is_not_blamed(value):
    device = Device("Fencing", "fence_xvm", {"pcmk_host_map": value}, True)
    assert host_maps.explain_wrong_form([device], "n2") is None
