from types import SimpleNamespace
from typing import Any

import pytest

from halab.access.addresses import Sight
from halab.core.errors import LabError, Unreachable, UsageError
from halab.core.settings import Settings
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.root_side.engines.selection import make_engine
from tests.unit.halab.core.test_inventory import machine


@pytest.fixture
def lab(settings: Settings) -> Lab:
    return Lab(settings)


@pytest.mark.parametrize("which", [0, 4, "pacemaker04", "PACEMAKER01"])
def test_an_unknown_node_is_refused_with_the_ones_that_there_are(
    lab: Lab, which: int | str
) -> None:
    with pytest.raises(UsageError, match="pacemaker01, pacemaker02, pacemaker03"):
        lab.node(which)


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


def test_a_node_that_can_not_be_looked_at_is_unknown(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    see(monkeypatch, {1: LabError("libvirtd answers"), 2: set(), 3: set()})
    assert lab.holders()["pacemaker01"] is Sight.UNKNOWN


def test_an_address_is_compared_whole(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    see(monkeypatch, {k: {"192.168.100.10"} for k in (1, 2, 3)})
    assert set(lab.holders("192.168.100.1").values()) == {Sight.NOT_HELD}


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
    engine = make_engine(lab.host)
    monkeypatch.setattr(engine, "hypervisor", hypervisor)
    monkeypatch.setattr(lab, "engine", engine)
    monkeypatch.setattr(lab, "network", SimpleNamespace(down=lambda: None))
    monkeypatch.setattr(Node, "remove", lambda node: None)
    lab.down()
    assert undefined == removed
