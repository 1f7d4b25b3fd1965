"""The state for the live picture. It calls unknown whatever nobody observed."""

import random
import threading
from dataclasses import replace
from pathlib import Path

import pytest
from lxml import etree

from halab.access.addresses import Sight
from halab.cluster.pacemaker import Status, parse, parse_status
from halab.core.settings import Settings
from halab.lab.lab import Lab
from halabctl.jupyter.live import live_state
from halabctl.jupyter.live.live_state import MAX_VIEW_AGE, NodeView, make_picture

NAMES = ("pacemaker01", "pacemaker02", "pacemaker03")
VIEW = Status("pacemaker02", True, NAMES, (), (), {"ClusterIP": ("pacemaker02",)}, (), (), ())
GOOD = NodeView("running", Sight.NOT_HELD, (1, 2, 3), True, VIEW, at=0.0)
NOW = 1.0


@pytest.fixture
def lab(settings: Settings) -> Lab:
    return Lab(settings)


def seen(lab: Lab, now: float = NOW, **changed: NodeView) -> dict:
    views = {name: GOOD for name in NAMES} | {"pacemaker02": replace(GOOD, sight=Sight.HELD)}
    return make_picture(lab, views | changed, now)


def states(shown: dict) -> list[str]:
    return [node["state"] for node in shown["nodes"]]


def test_a_good_cluster(lab: Lab) -> None:
    shown = seen(lab)
    assert (shown["dc"], shown["quorum"], shown["holders"], shown["unobserved"]) == (
        "pacemaker02",
        True,
        ["pacemaker02"],
        [],
    )
    assert states(shown) == ["online"] * 3
    assert [node["resources"] for node in shown["nodes"]] == [[], ["ClusterIP"], []]
    assert [node["dc"] for node in shown["nodes"]] == [False, True, False]


@pytest.mark.parametrize(
    ("view", "state"),
    [
        (NodeView(), "unknown"),
        (NodeView("absent", Sight.NOT_HELD), "not made"),
        (NodeView("shut off", Sight.NOT_HELD), "off"),
        (NodeView("paused"), "paused"),
        (NodeView("running"), "no answer"),
        (NodeView("running", members=()), "no cluster"),
        (NodeView("running", members=(1, 2, 3), quorate=True), "corosync only"),
        (
            replace(GOOD, status=replace(VIEW, online=NAMES[:2])),
            "online",
        ),  # what it thinks of itself; the quorate view counts
        (replace(GOOD, status=None), "corosync only"),
    ],
)
def test_one_word_for_a_node(lab: Lab, view: NodeView, state: str) -> None:
    assert states(seen(lab, pacemaker03=replace(view, at=0.0)))[2] == state


@pytest.mark.parametrize(
    ("field", "state"), [("standby", "standby"), ("maintenance", "maintenance")]
)
def test_a_node_that_may_not_run_resources_has_a_state_of_its_own(
    lab: Lab, field: str, state: str
) -> None:
    views = {
        name: replace(GOOD, status=replace(VIEW, **{field: ("pacemaker01",)})) for name in NAMES
    }
    assert states(seen(lab, **views)) == [state, "online", "online"]


def test_the_view_with_quorum_speaks_for_the_cluster(lab: Lab) -> None:
    alone = replace(
        GOOD,
        status=replace(VIEW, dc="pacemaker01", quorum=False, online=("pacemaker01",)),
        quorate=False,
    )
    shown = seen(lab, pacemaker01=alone)
    assert (shown["reporter"], shown["dc"], shown["quorum"]) == ("pacemaker02", "pacemaker02", True)


def test_an_old_view_counts_as_unknown(lab: Lab) -> None:
    shown = seen(lab, now=MAX_VIEW_AGE + 1)
    assert states(shown) == ["unknown"] * 3
    assert (shown["quorum"], shown["dc"], shown["holders"], shown["unobserved"]) == (
        None,
        None,
        [],
        list(NAMES),
    )
    assert [node["silent"] for node in shown["nodes"]] == [MAX_VIEW_AGE + 1] * 3


def test_before_the_first_poll_everything_is_unknown(lab: Lab) -> None:
    shown = make_picture(lab, {name: NodeView(at=float("-inf")) for name in NAMES}, NOW)
    assert (shown["quorum"], shown["unobserved"]) == (None, list(NAMES))
    assert {node["sight"] for node in shown["nodes"]} == {Sight.UNKNOWN}
    assert {node["silent"] for node in shown["nodes"]} == {None}


def test_two_holders_are_both_named(lab: Lab) -> None:
    assert seen(lab, pacemaker03=replace(GOOD, sight=Sight.HELD))["holders"] == [
        "pacemaker02",
        "pacemaker03",
    ]


def test_a_node_that_hangs_does_not_delay_the_others(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    freed = threading.Event()

    def slow(node: object, heard: object) -> NodeView:
        if node is lab.node("pacemaker01"):
            freed.wait(30)
        return NodeView("shut off", Sight.NOT_HELD)

    monkeypatch.setattr(live_state, "observe", slow)
    monkeypatch.setattr(live_state, "POLL_WAIT", 0.2)
    poller = live_state.Poller(lab)
    assert states(poller.poll()) == ["unknown", "off", "off"]
    freed.set()
    monkeypatch.setattr(live_state, "POLL_WAIT", 30)
    assert states(poller.poll()) == ["off", "off", "off"]


def test_it_shows_roles_and_further_addresses(lab):
    text = (Path(__file__).parents[3] / "captured/trixie/crm_mon-promoted.xml").read_text()
    view = replace(GOOD, status=parse_status(text))
    assert view.status.promoted == (("Db", "pacemaker01"),)
    shown = seen(lab, pacemaker01=replace(view, further=("192.168.100.201",)))
    roles = [[name for name in node["resources"] if "(" in name] for node in shown["nodes"]]
    assert roles == [["Db (promoted)"], ["Db (unpromoted)"], ["Db (unpromoted)"]]
    assert [node["further"] for node in shown["nodes"]] == [["192.168.100.201"], [], []]


def test_the_addresses_are_those_that_are_configured_or_held_in_the_labs_network(lab):
    further = ("10.9.0.10", "172.16.0.1", "192.168.100.150")
    first = replace(GOOD, configured=("172.16.0.1", "192.168.100.222"), further=further)
    second = replace(GOOD, further=("192.168.100.150",))
    assert seen(lab, pacemaker01=first, pacemaker02=second)["addresses"] == {
        "172.16.0.1": ["pacemaker01"],
        "192.168.100.150": ["pacemaker01", "pacemaker02"],
        "192.168.100.222": [],
    }
    assert seen(lab)["addresses"] == {"192.168.100.100": ["pacemaker02"]}


def test_the_configured_addresses_come_from_the_cib(captured):
    cib = parse(captured("cib.xml"), "cib")
    assert live_state._find_configured_addresses(cib) == ("192.168.100.100",)
    draw, (address,) = random.Random(1), cib.xpath("//primitive[@type='IPaddr2']")
    for _ in range(20):  # also in groups and clones, and without IPv6
        parent = etree.SubElement(address.getparent(), draw.choice(("group", "clone")))
        parent.append(address)
        value = draw.choice((f"10.0.0.{draw.randrange(256)}", "fd00::1", "a typing mistake"))
        address.find(".//nvpair[@name='ip']").set("value", value)
        assert live_state._find_configured_addresses(cib) == (
            () if value == "fd00::1" else (value,)
        )
