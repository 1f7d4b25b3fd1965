"""What the exam's checks conclude from the nodes' answers."""

import random
from types import SimpleNamespace

import pytest

from halab.cluster import effective, pacemaker
from halab.cluster.fence_device import compute_device_delay
from halab.lab.lab import Lab
from halab.our_checks.common import fence_delays, stonith
from tests import listing

checks = listing.modules()["09-exam"]
pages = checks.exam_pages


def test_votes_that_add_up_to_a_majority_are_not_one_vote_each():
    cmap = {f"nodelist.node.{k}.nodeid": str(k + 1) for k in range(3)}
    assert checks._summarize_identity(cmap)["votes of a node"] == ["1"]
    cmap |= {"nodelist.node.0.quorum_votes": "2", "nodelist.node.2.quorum_votes": "0"}
    assert checks._summarize_identity(cmap)["votes of a node"] == ["0", "1", "2"]


@pytest.mark.parametrize(
    ("status", "page", "server"),
    [
        (200, b"<title>pacemaker02</title>pacemaker02", "pacemaker02"),
        (200, b"pacemaker02, not pacemaker01", None),
        (200, b'<html xmlns="http://www.w3.org/TR/REC-html40">pacemaker02', "pacemaker02"),
        (200, b"SITE_PACEMAKER02.example.org", "pacemaker02"),
        (200, b"pacemaker021", None),
        (403, b"Apache Server at pacemaker02", None),
    ],
)
def test_a_page_names_its_node_and_no_other(status, page, server, settings, monkeypatch):
    client = SimpleNamespace(
        request=lambda *_: None,
        getresponse=lambda: SimpleNamespace(status=status, read=lambda _: page),
        close=lambda: None,
    )
    monkeypatch.setattr(pages, "HTTPConnection", lambda *_, **__: client)
    monkeypatch.setattr(pages.network_guard, "require_reachable", lambda _: None)
    monkeypatch.setattr(Lab, "holder", lambda _: "pacemaker02")
    assert checks.Site(Lab(settings), checks.draw_specification(settings)).server() == server


@pytest.mark.parametrize(
    ("printed", "names"), [("200\npacemaker01", ["pacemaker01"]), ("404\nno", None), ("", None)]
)
def test_a_trial_asks_at_the_port_of_the_specification(printed, names, settings, monkeypatch):
    spec, scripts = checks.draw_specification(settings), []

    def trial(node, resource, parameters, script):
        scripts.append(script)
        return SimpleNamespace(stdout=printed)

    monkeypatch.setattr(pages.agents, "run_isolated", trial)
    web = effective.Resource("ocf:heartbeat:apache", {}, 0, ())
    assert pages.try_apache(Lab(settings).nodes[2], spec, web) == names
    assert f"$VIP:{spec.port} " in scripts[0]


@pytest.mark.parametrize(
    ("gap", "load", "work"), [(9, 0.5, 5), (9, 1, 5), (24, 10, 2), (4.2, 1, 1), (2, 1, 1)]
)
def test_load_stretches_only_the_work_of_an_outage(gap, load, work):
    assert checks.Outage("one", gap, "one", load=load).work(waited=4) == work


@pytest.mark.parametrize(
    ("params", "delay"),
    [
        ({}, 0),
        ({"pcmk_delay_base": "5s"}, 5),
        ({"pcmk_delay_base": "one:15s;two:2"}, 2),
        ({"pcmk_delay_base": "one:15s TWO:1min"}, 60),
        ({"pcmk_delay_base": "one:15s"}, 0),
        ({"pcmk_delay_max": "15"}, 14),
        ({"pcmk_delay_base": "9", "pcmk_delay_max": "3"}, 3),
        ({"pcmk_delay_base": "1", "delay": "7"}, 8),
    ],
)
def test_the_longest_delay_of_a_fence_device(params, delay):
    assert compute_device_delay(params, "two") == delay


def test_no_parameter_of_a_fence_device_is_an_error():
    draw = random.Random(9)
    parts = ["two", ":", ";", " ", "5", "s", "-", "PT", "²", "9" * 5000]
    for _ in range(500):
        names = ("pcmk_delay_base", "pcmk_delay_max", "delay")
        params = {name: "".join(draw.choices(parts, k=draw.randrange(6))) for name in names}
        assert compute_device_delay(params, "two") >= 0


@pytest.mark.parametrize(
    ("levels", "delay"),
    [
        ("", 1),
        ('<fencing-level target="two" index="1" devices="slow,fast"/>', 21),
        ('<fencing-level target="one" index="1" devices="slow"/>', 1),
    ],
)
def test_a_level_says_which_fence_devices_act(levels, delay, monkeypatch):
    text = (
        f"<cib><configuration><fencing-topology>{levels}</fencing-topology></configuration></cib>"
    )
    devices = {
        name: stonith.Device(name, "fence_xvm", {"delay": wait}, True)
        for name, wait in {"slow": "20", "fast": "1", "other": "0"}.items()
    }
    monkeypatch.setattr(stonith, "list_devices_for", lambda *_: ("fast", "slow"))
    assert (
        fence_delays.compute_fence_delay(None, pacemaker.parse(text, "cib"), devices, "two")
        == delay
    )
