"""Packets between real nodes are dropped without nft's bridge family, which WSL lacks."""

import json

import pytest

from halab.access.http import is_listening
from halab.core.timeouts import eventually
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.root_side import permissions
from tests.live.livelab import Live

pytestmark = pytest.mark.inside


def tables(lab: Lab) -> list[dict]:
    """The tables of nft in the lab host."""
    items = json.loads(lab.host.check_output("nft --json list ruleset"))["nftables"]
    return [item["table"] for item in items if "table" in item]


def hears(receiver: Node, sender: Node) -> bool:
    """Whether a broadcast of one node arrives at another. It needs no answer, not even to ARP."""

    def pings() -> int:
        answer = receiver.check_output("nstat --json --ignore --zeros IcmpInEchos")
        return json.loads(answer)["kernel"]["IcmpInEchos"]

    before = pings()
    sender.run("ping -b -c 1 -W 0.2 %s", sender.lab.settings.subnet.broadcast_address)
    return pings() > before


def test_one_way_is_dropped_with_the_netdev_family_and_nothing_stays(live: Live) -> None:
    lab = live.lab
    first, second, third = lab.nodes
    before = tables(lab)
    with lab.network.dropping(([first.name], [second.name])):
        assert {table["family"] for table in tables(lab)} == {"ip", "netdev"}
        assert not hears(second, first)
        assert hears(first, second) and hears(third, first) and hears(second, third)
    assert hears(second, first)
    assert tables(lab) == before


@pytest.mark.parametrize("outwards", [True, False])
def test_everybody_includes_the_lab_host(live: Live, outwards: bool) -> None:
    first, second, _ = live.lab.nodes
    with live.lab.network.dropping(([first.name], []) if outwards else ([], [first.name])):
        assert not is_listening(first.address, 22)
        assert not second.run("ping -c 1 -W 1 %s", first.address).ok
    eventually(lambda: is_listening(first.address, 22), within="daemon")


def test_a_fault_outlasts_another_one_but_not_heal(live: Live) -> None:
    network = live.lab.network
    first, second, _ = live.lab.nodes
    way = ([first.name], [second.name])
    with network.dropping(way):
        with network.dropping(way):
            assert not hears(second, first)
        assert not hears(second, first)
        network.heal([])
        assert hears(second, first)


def test_a_fault_holds_for_nodes_that_start_or_restart_meanwhile(live: Live) -> None:
    lab = live.lab
    first, second, third = lab.nodes
    first.power_off()
    with lab.network.dropping(([first.name], [second.name]), ([second.name], [first.name])):
        second.power_off()
        for node in (first, second):
            node.start()
        eventually(lambda: first.answers and second.answers, within="boot")
        assert not hears(second, first) and not hears(first, second)
        assert hears(first, third) and hears(second, third)
    assert hears(second, first) and hears(first, second)


def test_doctor_accepts_a_kernel_on_which_the_faults_work(live: Live) -> None:
    assert [permission.refused for permission in permissions.check_for_network_faults()] == [""]
