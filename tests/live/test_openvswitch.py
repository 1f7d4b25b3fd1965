"""A lab on Open vSwitch works as on the kernel's bridge, with daemons in the lab host."""

import shutil
from pathlib import Path

import pytest

from halab.core.timeouts import eventually
from tests.live.livelab import labs

pytestmark = pytest.mark.skipif(
    not shutil.which("ovs-vsctl"), reason="Open vSwitch is not installed"
)


@pytest.fixture(scope="module")
def live():
    """A lab of two nodes on Open vSwitch, by the short form of the setting."""
    with labs() as make:
        yield make(bridge="openvswitch", nodes=2).up()


def test_the_nodes_are_ports_of_the_switch(live):
    listed = live.within(
        lambda: live.lab.host.check_output("ovs-vsctl list-ports ubuntu_br").split()
    )
    assert sorted(listed) == [node.name for node in live.lab]
    assert live.within(lambda: live.lab.network.faults(listed)) == {}
    dumped = live.within(
        lambda: live.lab.host.check_output(
            "virsh -c %s dumpxml pacemaker01", live.lab.hypervisor.uri
        )
    )
    assert "<virtualport type='openvswitch'>" in dumped


def test_no_switch_daemon_runs_on_the_machine(live):
    assert not Path("/run/openvswitch/db.sock").exists()
    assert not list(Path("/var/lib/openvswitch").glob("conf.db"))


def test_root_follows_no_link_among_the_switchs_sockets(live):
    assert live.halab("exec", "--", "ln", "-s", "db.sock", "/run/openvswitch/link").ok
    assert "symbolic links" in live.lab.host.run("stat -L /run/openvswitch/link").stderr


def test_the_checks_of_chapter_01_notice_a_port_missing_on_the_switch(live):
    assert live.halab("check", "01").status == 0
    live.within(lambda: live.lab.host.check_output("ovs-vsctl del-port ubuntu_br pacemaker02"))
    failed = live.halab("check", "01")
    assert failed.status == 1 and "ubuntu_br" in failed.stdout
    assert live.halab("up").ok
    assert live.halab("check", "01").status == 0


def test_a_partition_stays_when_a_node_restarts_and_does_not_cut_the_lab_host(live):
    lab = live.lab
    first, second = lab.nodes

    def reached() -> tuple[bool, bool]:
        """Report whether the second node reaches the first one, and the lab host."""
        ping = "ping -q -c 1 -W 1 %s > /dev/null"
        to_first = second.run(ping, first.address).ok
        return to_first, second.run(ping, lab.settings.host_address).ok

    def cut() -> None:
        eventually(reached, (True, True).__eq__, within="fact")
        with lab.network.dropping(([first.name], [second.name]), ([second.name], [first.name])):
            eventually(reached, (False, True).__eq__, within="fact")
            second.power_off()
            second.start()
            second.wait_for_ssh()
            three_tries = "for k in 1 2 3; do ping -q -c 1 -W 1 %s && exit; done; exit 1"
            assert not second.run(three_tries, first.address).ok
            assert reached() == (False, True)
        eventually(reached, (True, True).__eq__, within="fact")

    live.within(cut)


def test_a_pulled_cable_cuts_a_node_from_the_lab_host_too(live):
    lab = live.lab
    second = lab.nodes[1]

    def pulled() -> None:
        assert second.answers and lab.arp(second.address)
        with lab.network.dropping(([second.name], []), ([], [second.name])):
            eventually(lambda: not lab.arp(second.address), within="fact")
            second.close()
            assert not second.answers
        eventually(lambda: second.answers, within="fact")

    live.within(pulled)


def test_up_restarts_a_switch_daemon_that_died(live):
    host = live.lab.host

    def kill() -> None:
        host.check_output("kill -KILL $(cat /run/openvswitch/ovs-vswitchd.pid)")
        eventually(lambda: not host.run("ovs-appctl --timeout=1 version").ok, within=10)

    live.within(kill)
    assert live.halab("up").ok
    assert live.answering() == [node.name for node in live.lab]
