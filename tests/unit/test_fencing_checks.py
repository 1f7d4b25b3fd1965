"""Chapter 07: its hints name only settings that the cluster has, and it times a boot rightly."""

from types import SimpleNamespace

import pytest

from halab.cluster import effective, pacemaker
from halab.core import manifests
from halab.core.paths import CHECKS
from halab.lab.lab import Lab
from halab.our_checks.common import stonith
from tests import listing

checks = listing.modules()["07-fencing"]
tools = manifests.import_course_module(CHECKS / "ch07_fencing/chapter_07.py")
DEVICE = {"pcmk_reboot_action": "off"}


@pytest.mark.parametrize(
    ("options", "params", "named"),
    [
        ({"stonith-action": "reboot"}, {}, []),
        ({}, DEVICE, ["pcmk_reboot_action"]),
        ({"stonith-action": "off"}, {}, ["stonith-action"]),
        ({"stonith-action": "off"}, DEVICE, ["stonith-action", "pcmk_reboot_action"]),
    ],
)
def test_each_setting_that_keeps_a_node_off_is_named(options, params, named, settings, monkeypatch):
    device = stonith.Device("Fencing", "fence_xvm", params, True)
    monkeypatch.setattr(pacemaker, "cib", lambda _: None)
    monkeypatch.setattr(effective, "options", lambda *_: options)
    monkeypatch.setattr(stonith, "read_devices", lambda _: {"Fencing": device})
    hint = str(checks._explain_staying_off(Lab(settings)))
    assert [name for name in ("stonith-action", "pcmk_reboot_action") if name in hint] == named


@pytest.mark.parametrize(
    ("late", "booted", "too_long"), [(58, 3, False), (95, 40, False), (95, 3, True)]
)
def test_a_slow_boot_does_not_count_as_the_delay(late, booted, too_long):
    times = f"{(1000 + booted - 1) * 10**6}\n\n{(1000 + booted) * 10**6}\n{(1000 + late) * 10**6}\n"
    node = SimpleNamespace(check_output=lambda command: times)
    assert listing.modules()["07-fencing"]._waits_too_long(node, late) is too_long
