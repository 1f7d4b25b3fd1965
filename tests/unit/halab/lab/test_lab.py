import json
from types import SimpleNamespace
from typing import Any

import pytest

from halab.access.addresses import Sight
from halab.cluster import pacemaker
from halab.core.command import Result, quote
from halab.core.errors import LabError, Unreachable, UsageError
from halab.core.settings import Settings
from halab.host.lab_host import Host
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.host.engines.selection import engine_for
from tests.unit.halab.core.test_inventory import machine


@pytest.fixture
def lab(settings: Settings) -> Lab:
    return Lab(settings)


def test_reprs_have_no_times_and_no_ids(lab: Lab) -> None:
    assert repr(lab) == "<lab halab: 3 nodes, engine lxc, trixie>"
    assert repr(lab[1]) == "<node pacemaker01 192.168.100.10>"


def test_a_node_is_found_by_number_and_by_name(lab: Lab) -> None:
    assert lab.node(2) is lab["pacemaker02"] is lab.nodes[1]


@pytest.mark.parametrize("which", [0, 4, "pacemaker04", "PACEMAKER01"])
def test_an_unknown_node_is_refused_with_the_ones_that_there_are(
    lab: Lab, which: int | str
) -> None:
    with pytest.raises(UsageError, match="pacemaker01, pacemaker02, pacemaker03"):
        lab.node(which)


def test_each_gives_every_nodes_result_in_order(lab: Lab) -> None:
    assert list(lab.each(lambda node: node.number * 2).items()) == [
        ("pacemaker01", 2),
        ("pacemaker02", 4),
        ("pacemaker03", 6),
    ]


def test_each_raises_only_after_all_have_ended(lab: Lab) -> None:
    ended: list[str] = []

    def work(node: Node) -> None:
        if node.number == 1:
            raise Unreachable("pacemaker01 answers")
        ended.append(node.name)

    with pytest.raises(Unreachable):
        lab.each(work)
    assert sorted(ended) == ["pacemaker02", "pacemaker03"]


def see(monkeypatch: pytest.MonkeyPatch, answers: dict[int, Any]) -> None:
    def seen(node: Node) -> set[str] | None:
        found = answers[node.number]
        if isinstance(found, Exception):
            raise found
        return found

    monkeypatch.setattr(Node, "seen_addresses", property(seen))


def test_holders_are_held_not_held_or_unknown_and_unknown_is_not_none(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    see(monkeypatch, {1: {"192.168.100.10", "192.168.100.100"}, 2: {"192.168.100.11"}, 3: None})
    assert lab.holders() == {
        "pacemaker01": Sight.HELD,
        "pacemaker02": Sight.NOT_HELD,
        "pacemaker03": Sight.UNKNOWN,
    }


def test_two_holders_are_both_told(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    see(monkeypatch, {1: {"192.168.100.100"}, 2: {"192.168.100.100"}, 3: set()})
    assert [n for n, sight in lab.holders().items() if sight is Sight.HELD] == [
        "pacemaker01",
        "pacemaker02",
    ]


def test_a_node_that_can_not_be_looked_at_is_unknown(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    see(monkeypatch, {1: LabError("libvirtd answers"), 2: set(), 3: set()})
    assert lab.holders()["pacemaker01"] is Sight.UNKNOWN


def test_an_address_is_compared_whole(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    see(monkeypatch, {k: {"192.168.100.10"} for k in (1, 2, 3)})
    assert set(lab.holders("192.168.100.1").values()) == {Sight.NOT_HELD}


@pytest.mark.parametrize(("state", "put_back"), [("REACHABLE", True), ("PERMANENT", False)])
def test_who_answers_arp_is_told_by_hardware_address(
    state: str, put_back: bool, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The question does not change which machine a client outside takes for the holder."""
    entry = {"dst": "192.168.100.100", "lladdr": "52:54:00:00:00:02", "state": [state]}
    said = {"ip": json.dumps([entry]), "arping": "52:54:00:9B:D5:11\n"}
    lines = []

    def run(host: Host, line: str, *args: object) -> Result:
        lines.append(quote(line, *args))
        return Result("host", line, 0, said[line.split()[0]], "")

    monkeypatch.setattr(Host, "run", run)
    assert lab.arp() == {"52:54:00:9b:d5:11"}
    bridge, address = lab.settings.bridge, lab.virtual_ip
    assert lines[0] == f"ip -json neigh show to {address} dev {bridge}"
    assert lines[1].endswith(f"-i {bridge} {address}")
    assert (
        lines[2:]
        == [f"ip neigh replace {address} lladdr 52:54:00:00:00:02 dev {bridge} nud stale"]
        * put_back
    )


VIP = {"192.168.100.100"}


@pytest.mark.parametrize(
    ("answers", "holder"),
    [
        ({1: set(), 2: VIP, 3: set()}, "pacemaker02"),
        ({1: set(), 2: set(), 3: set()}, None),
        ({1: VIP, 2: VIP, 3: set()}, None),
        ({1: VIP, 2: None, 3: set()}, None),
    ],
)
def test_the_holder_is_the_one_node_that_certainly_holds_the_address(
    lab: Lab, monkeypatch: pytest.MonkeyPatch, answers: dict, holder: str | None
) -> None:
    see(monkeypatch, answers)
    assert lab.holder() == holder


@pytest.mark.parametrize(
    ("resources", "place"),
    [
        ({"WebSite": ("pacemaker03",)}, "pacemaker03"),
        ({"WebSite": ()}, None),
        ({"WebSite": ("a", "b")}, None),
        ({}, None),
    ],
)
def test_where_a_resource_runs_is_asked_on_the_first_node_that_runs(
    lab: Lab, monkeypatch: pytest.MonkeyPatch, resources: dict, place: str | None
) -> None:
    asked = []

    def status(node: Node) -> SimpleNamespace:
        asked.append(node.name)
        return SimpleNamespace(resources=resources)

    monkeypatch.setattr(
        Node, "state", property(lambda node: "shut off" if node.number == 1 else "running")
    )
    monkeypatch.setattr(pacemaker, "status", status)
    assert lab.where("WebSite") == place
    assert asked == ["pacemaker02"]


def test_machines_that_the_lab_has_not_made_are_never_removed() -> None:
    machines = (machine("192.168.100.21"), machine("192.168.100.22"))
    lab = Lab(Settings(engine="ssh", machines=machines))
    with pytest.raises(UsageError, match=r"cannot remove its nodes(?s:.*)chapter 02"):
        lab.down()


@pytest.mark.parametrize(
    ("given", "removed"),
    [({}, ["stranger"]), ({"engine": "vm", "host": "system"}, [])],
)
def test_only_on_a_libvirtd_of_its_own_a_lab_removes_other_machines(
    monkeypatch: pytest.MonkeyPatch, given: dict, removed: list[str]
) -> None:
    lab, undefined = Lab(Settings(**given)), list[str]()
    hypervisor = SimpleNamespace(
        names=lambda: ["pacemaker01", "stranger"],
        destroy=lambda name: None,
        undefine=undefined.append,
    )
    engine = engine_for(lab.host)
    monkeypatch.setattr(engine, "hypervisor", hypervisor)
    monkeypatch.setattr(lab, "engine", engine)
    monkeypatch.setattr(lab, "network", SimpleNamespace(down=lambda: None))
    monkeypatch.setattr(Node, "remove", lambda node: None)
    lab.down()
    assert undefined == removed
