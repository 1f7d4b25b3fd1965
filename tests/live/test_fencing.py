"""Fencing on a real lab of two nodes.

Fencing is switched on and off; the daemon and the key have no more rights than they need; the
device is out of reach; two nodes fence each other.
"""

from collections.abc import Iterator

import pytest

from halab.cluster import corosync, fencing, pacemaker
from halab.core.timeouts import eventually, stays
from halab.drills import faults, until
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab
from halab.our_checks.ch07_fencing import fencing_setup
from halab.our_checks.common import stonith
from halabctl.root_side.broker.fence_daemon import STRANGER, USER
from tests.live.livelab import Live, labs

pytestmark = pytest.mark.inside


@pytest.fixture(scope="module")
def live() -> Iterator[Live]:
    """A lab of two nodes after chapter 03, with corosync's `two_node` and with fencing."""
    with labs() as make:
        two = make(nodes=2)
        done = two.halab("run", "--to", "03", timeout=600)
        assert done.ok, done.stderr

        def fenced() -> None:
            pair = "sed -i '/provider:/a two_node: 1' /etc/corosync/corosync.conf"
            two.lab.each(lambda node: node.check_output(f"systemctl stop corosync; {pair}"))
            two.lab.each(lambda node: node.check_output("systemctl start corosync"))
            until.members(two.lab.nodes[0], 1, 2)
            two.lab.each(lambda node: node.check_output("systemctl start pacemaker"))
            until.all_ready(two.lab)
            fencing_setup.enable(two.lab)

        two.within(fenced, timeout=200)
        yield two


def processes(lab: Lab) -> dict[str, int | None]:
    """Return node -> the process id of its machine, which differs after each start."""
    return {node.name: lab.hypervisor.pid(node.name) for node in lab}


def wait_for_both(lab: Lab) -> None:
    """Wait until both nodes are ready and the cluster is idle."""
    for node in lab:
        node.close()
        node.wait_for_ssh()
        until.process(node, "pacemakerd")
    until.all_ready(lab)
    until.idle(lab.nodes[0])


def test_fencing_can_be_enabled_and_disabled_again_and_again(live):
    lab = live.lab
    for _ in range(2):
        fencing_setup.disable(lab)
        assert not fencing.is_enabled(lab.nodes[0])
        assert not FenceDevice(lab).running and not pacemaker.status(lab.nodes[0]).devices
    for _ in range(2):
        fencing_setup.enable(lab)
        assert fencing.is_enabled(lab.nodes[0])
        assert FenceDevice(lab).running
        assert pacemaker.status(lab.nodes[0]).devices == (fencing_setup.NAME,)
    device = stonith.read_devices(lab.nodes[0])[fencing_setup.NAME]
    assert {
        stonith.read_power_state(node, device, other.name) for node in lab for other in lab
    } == {"on"}
    assert all(node.run("crm_verify --live-check").ok for node in lab)


def test_the_daemon_starts_again_after_a_crash(live):
    lab, node = live.lab, live.lab.nodes[0]
    lab.host.check_output("kill -SEGV $(pgrep -x fence_virtd)")
    assert eventually(lambda: not fencing_setup._list_unanswered(lab, node), within="fencing")
    assert "ended with status 139" in (lab.settings.paths.logs / "fence_virtd.log").read_text()


def test_the_daemon_has_no_privileges_and_only_it_can_read_its_files(live):
    seen = live.lab.host.check_output(
        "ps -o uid=,gid= -C fence_virtd; "
        "grep -h '^Cap[EPB]\\|NoNewPrivs' /proc/$(pgrep -x fence_virtd)/status"
    )
    user, *lines = seen.splitlines()
    assert user.split() == [str(USER)] * 2
    assert {line.split()[1] for line in lines} == {"0000000000000000", "1"}
    files = live.lab.host.check_output(
        "stat -c '%u %a %F' /run/halab/fence/fence_virt.conf /run/halab/fence/fence_xvm.key"
    )
    assert files.splitlines() == [f"{USER} 600 regular file"] * 2


def test_the_daemons_user_may_only_look_at_nodes_in_libvirt(live):
    lab, device = live.lab, FenceDevice(live.lab)
    device.define_stranger()
    lab.hypervisor.start(STRANGER)  # root can do what the daemon's user is refused below
    lab.hypervisor.destroy(STRANGER)
    may = device.powers()
    device.remove_stranger()
    assert [what for what, yes in may.items() if yes] == ["look at a node"]
    as_user = f"setpriv --reuid={USER} --regid={USER} --clear-groups"
    direct = lab.host.run(f"{as_user} virsh --connect {lab.hypervisor.uri} list")
    assert not direct.ok and "Permission denied" in direct.stderr


@pytest.mark.parametrize("action", ["status", "off", "on", "reboot"])
@pytest.mark.parametrize("machine", [STRANGER, "00000000-0000-4000-8000-000000000007", "nobody"])
def test_a_request_for_a_machine_that_is_not_a_node_is_refused(live, action, machine):
    lab, node = live.lab, live.lab.nodes[0]
    FenceDevice(lab).define_stranger()
    try:
        listed = eventually(
            lambda: node.run("fence_xvm -o list -t 3").stdout.split()[::3], within=10
        )
        assert listed == [n.name for n in lab]
        refused = node.run("fence_xvm -o %s -H %s -t 5", action, machine)
        assert refused.status == 3 and "Permission denied" in refused.stdout + refused.stderr
        assert lab.hypervisor.state(STRANGER) == "shut off"
    finally:
        FenceDevice(lab).remove_stranger()


def test_a_request_with_another_key_gets_no_answer(live):
    node, other = live.lab.nodes
    before = processes(live.lab)
    node.check_output("head -c 4096 /dev/urandom > /tmp/other.key")
    for action in ("list", "monitor", "status", "off"):
        done = node.run("fence_xvm -o %s -H %s -k /tmp/other.key -t 2", action, other.name)
        assert done.status == 1
    assert processes(live.lab) == before


def test_a_node_is_fenced_once_the_device_is_reachable_again(live):
    lab, (one, two) = live.lab, live.lab.nodes
    before, since = processes(lab), fencing.read_clock(one)
    with FenceDevice(lab).unreachable():
        two.check_output("pkill -KILL -x corosync")
        until.unclean(one, two)
        assert stays(lambda: processes(lab), before.__eq__, samples=6, every=0.5) == before
        assert not [e for e in fencing.read_history(one, since) if e.status == "success"]
    assert until.fenced(one, two, since).origin == one.name
    after = processes(lab)
    assert after[one.name] == before[one.name] and after[two.name] != before[two.name]
    wait_for_both(lab)


def test_fencing_sends_no_process_of_the_node_a_signal_to_end(live):
    """libvirt sends SIGTERM to a container's processes first. A power cut does not."""
    lab, (one, two) = live.lab, live.lab.nodes
    before, file = processes(lab)[two.name], "/var/tmp/got-sigterm"
    script = f'trap "date >{file}" TERM; while :; do sleep 0.1; done'
    two.check_output(f"rm -f {file}; systemd-run --quiet --unit=witness sh -c %s", script)
    eventually(
        lambda: two.run("systemctl is-active witness").ok, within="daemon", what="a witness runs"
    )

    one.check_output("stonith_admin --reboot %s", two.name)
    wait_for_both(lab)
    assert processes(lab)[two.name] != before
    assert not two.run(f"test -e {file}").ok


def test_when_two_nodes_fence_each_other_one_wins_and_the_loser_waits_for_it(live):
    lab, (one, two) = live.lab, live.lab.nodes
    one.check_output("crm resource param Fencing set pcmk_delay_base %s", f"{one.name}:5s")
    until.idle(one)
    before, since = processes(lab), fencing.read_clock(one)
    with faults.partition(lab, [two]):
        until.fenced(one, two, since)
        two.close()
        two.wait_for_ssh()
        until.process(two, "corosync")
        assert eventually(lambda: corosync.joined(two), within="daemon", retry=(Exception,)) == [2]
        assert corosync.quorate(one) and not corosync.quorate(two)
    wait_for_both(lab)
    assert corosync.quorate(two) and processes(lab)[one.name] == before[one.name]


def test_a_node_that_starts_alone_has_no_quorum(live):
    lab, (one, two) = live.lab, live.lab.nodes
    fencing_setup.disable(lab)  # of two nodes that stop at once, one may fence the other
    lab.each(lambda node: node.check_output("systemctl stop pacemaker corosync"))
    one.check_output("systemctl start corosync")
    assert not stays(lambda: corosync.quorate(one), lambda yes: not yes)
    two.check_output("systemctl start corosync")
    until.members(one, 1, 2)
    assert until.quorate(one)
