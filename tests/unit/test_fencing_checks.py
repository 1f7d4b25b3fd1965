"""The hints of chapter 07 name only settings that the cluster has."""

import pytest

from halab.cluster import effective, pacemaker, stonith
from halab.lab.lab import Lab
from tests import listing

checks = listing.modules()["07-fencing"]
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
    monkeypatch.setattr(stonith, "devices", lambda _: {"Fencing": device})
    hint = checks._kept_off(Lab(settings))
    assert [name for name in ("stonith-action", "pcmk_reboot_action") if name in hint] == named
