"""What a check says when the packets of corosync do not arrive."""

import pytest

from tests import listing
from tests.unit.scripted_node import ScriptedLab

SOCKET = 'UNCONN 0 0 %s:5405 0.0.0.0:* users:(("corosync",pid=212,fd=28))\n'


@pytest.fixture(scope="module")
def packets():
    return listing.modules()["02-corosync"].packets


def node_script(address, delivered=("0", "200")):
    """A node whose count of delivered packets goes from the first number to the second."""
    return {
        "/proc/net/snmp": list(delivered) * 2,
        "awk": "0",
        "/dev/udp/": "",
        "ss -Hunap": SOCKET % address,
    }


def test_a_node_that_gets_no_packets_is_named_with_their_sender(packets):
    lab = ScriptedLab(node_script("192.168.100.10"), node_script("192.168.100.11", ("7", "9")))
    assert packets.find_lost(lab) == {"UDP port 5405 of pacemaker02": ["pacemaker01"]}
    assert packets.explain_loopback_address(lab) is None


def test_packets_that_arrive_at_the_second_try_are_not_lost(packets):
    busy = node_script("192.168.100.11", ("0", "3", "3", "203"))
    assert packets.find_lost(ScriptedLab(node_script("192.168.100.10"), busy)) == {}


def test_a_loopback_address_is_the_cause(packets):
    lab = ScriptedLab(node_script("192.168.100.10"), node_script("127.0.1.1"))
    assert "On pacemaker02, corosync listens at 127.0.1.1" in str(
        packets.explain_loopback_address(lab)
    )
