"""One emulated machine from nothing: what containers do not have, and what is visible from outside.

The tests run in this order; the last one switches the machine off.
"""

from functools import partial
from pathlib import Path

import psutil
import pytest

from halab.access.addresses import Place, Sight
from halab.core.settings import load
from halab.core.timeouts import eventually
from halab.lab.fence_device import FenceDevice
from halabctl.root_side.broker.fence_daemon import DRIVER_DETAILS
from halabctl.root_side.images import accelerator
from halabctl.root_side.images.accelerator import SLOWNESS
from tests.live.livelab import Live, labs

#: Seconds after which a step of these tests counts as hanging, on the busiest machine.
TIME_LIMIT = 3600


@pytest.fixture(scope="module")
def live():
    """A lab whose first machine runs. The second machine is never made."""
    with labs() as make, pytest.MonkeyPatch.context() as patch:
        scale = load().timeout_scale
        one = make(engine="vm", accel="tcg", nodes=2, timeout_scale=scale)
        done = one.halab("up", "--empty", timeout=TIME_LIMIT)  # it may have to build the image
        assert done.ok, done.stderr
        # `within` does not go through `halab exec`, which would set this for emulated machines.
        patch.setenv("HALAB_TIMEOUT_SCALE", str(scale * SLOWNESS["tcg"]))
        patch.setattr(one, "within", partial(one.within, timeout=TIME_LIMIT))
        one.within(lambda: made(one))
        yield one


def made(live: Live) -> None:
    """Make and start the first machine, and wait until everything in it runs."""
    lab, node = live.lab, live.lab.node(1)
    lab.network.up()
    node.make_disk(configured=True)
    node.define()
    node.start()
    node.wait_for_ssh()
    # The watchdog starts after SSH, and the guest agent once its device is there.
    node.run("systemctl is-system-running --wait", timeout=TIME_LIMIT)
    eventually(lambda: node.seen_addresses, within="daemon", what="the guest agent answers")


def test_the_trial_boot_of_the_kernel_succeeds_and_reports_a_timeout(live):
    kernel = Path(live.lab.host.record.machine_image) / "vmlinuz"
    enough = accelerator.BOOT_TIMEOUT * SLOWNESS["tcg"]
    assert accelerator.diagnose(*accelerator.boot(kernel, "tcg", "max", timeout=enough)) == ""
    too_short = accelerator.diagnose(*accelerator.boot(kernel, "tcg", "max", timeout=0.01))
    assert too_short.endswith("after 0.05 s")


def test_accel_auto_tries_kvm_and_records_the_reason_for_its_choice(live, tmp_path):
    kernel = Path(live.lab.host.record.machine_image) / "vmlinuz"
    settings = live.settings.model_copy(update={"accel": "auto", "cache": tmp_path})
    answer = accelerator.choose(settings, kernel)
    assert answer == accelerator.read_cached_answer(settings, kernel)
    trouble = accelerator.find_kvm_problem(kernel)
    expected = ("tcg", trouble) if trouble else ("kvm", accelerator.BOOTED)
    assert (answer.accel, answer.why) == expected


def test_the_machine_takes_its_name_from_its_identity_disk(live):
    command = "hostname; cat /etc/hostname; systemd-detect-virt --vm"
    seen = live.within(lambda: live.lab.node(1).check_output(command))
    assert seen.split() == ["pacemaker01", "pacemaker01", "qemu"]


def test_the_machines_addresses_are_visible_without_its_network(live):
    def cut() -> tuple:
        lab, node = live.lab, live.lab.node(1)
        lab.host.check_output("ip link set pacemaker01 down")
        try:
            return (
                node.seen_addresses[str(node.address)],
                lab.sight(node, node.address),
                lab.sight(node),
                node.runs("sshd"),
                node.runs("apache2"),
            )
        finally:
            lab.host.check_output("ip link set pacemaker01 up")

    assert live.within(cut) == (Place("eth0", 24), Sight.HELD, Sight.NOT_HELD, True, False)


def test_the_holder_state_of_a_paused_machine_is_unknown(live):
    def paused() -> tuple:
        lab, node = live.lab, live.lab.node(1)
        node.suspend()
        try:
            return node.state, lab.sight(node, node.address)
        finally:
            node.resume()

    assert live.within(paused) == ("paused", Sight.UNKNOWN)


def test_the_holder_state_of_a_machine_without_a_guest_agent_is_unknown(live):
    def silent() -> tuple:
        lab, node = live.lab, live.lab.node(1)
        node.check_output("systemctl stop qemu-guest-agent")
        try:
            return lab.sight(node, node.address), lab.sight(node)
        finally:
            node.check_output("systemctl start qemu-guest-agent")
            eventually(lambda: node.seen_addresses, within="daemon", what="the guest agent answers")

    assert live.within(silent) == (Sight.UNKNOWN, Sight.UNKNOWN)


def test_the_machine_has_a_screen_and_a_watchdog(live):
    png = live.within(lambda: live.lab.node(1).screenshot().data)
    assert png.startswith(b"\x89PNG")
    assert live.within(lambda: live.lab.node(1).run("test -c /dev/watchdog").ok)


def test_qemu_has_no_privileges_and_only_the_lab_host_reaches_its_screen(live):
    children = psutil.Process(live.lab.host.process.pid).children(recursive=True)
    (qemu,) = [child for child in children if child.name().startswith("qemu-system")]
    assert (qemu.uids().real, qemu.gids().real) == (1_000_000, 1_000_000)
    command = "ss -Hltn 'sport >= :5900 and sport < :6000'"
    screens = live.within(lambda: live.lab.host.check_output(command))
    assert [line.split()[3] for line in screens.splitlines()] == ["127.0.0.1:5900"]


def test_the_fence_device_may_look_at_a_machine_but_run_nothing_in_it(live):
    def powers() -> tuple[bool, list[str]]:
        lab, device = live.lab, FenceDevice(live.lab)
        device.define_stranger()
        try:
            device.start(b"secret")
            # Root can do what the device's user is refused.
            possible = lab.host.run("virsh " + DRIVER_DETAILS["qemu"][2], lab.node(1).name).ok
            return possible, [what for what, yes in device.powers().items() if yes]
        finally:
            device.remove()
            device.remove_stranger()

    assert live.within(powers) == (True, ["look at a node"])


def test_a_reboot_keeps_disk_and_name(live):
    def rebooted() -> list[str]:
        node = live.lab.node(1)
        boot_id = "/proc/sys/kernel/random/boot_id"
        before = node.check_output(f"echo kept > /root/kept; cat {boot_id}")
        node.reboot()
        after = node.check_output(f"cat {boot_id} /root/kept /etc/hostname")
        return [*before.split(), *after.split()]

    before, after, kept, name = live.within(rebooted)
    assert before != after
    assert (kept, name) == ("kept", "pacemaker01")


def test_without_power_a_machine_holds_no_address_and_runs_nothing(live):
    def off() -> tuple:
        node = live.lab.node(1)
        node.power_off()
        return node.state, node.seen_addresses, node.runs("sshd")

    assert live.within(off) == ("shut off", {}, False)
