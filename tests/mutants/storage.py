"""Chapter 15: mistakes with sbd, with DRBD, and with the resources on top of it."""

from contextlib import contextmanager

from halab.core import manifests
from halab.core.paths import CHECKS
from halab.core.timeouts import eventually
from tests.mutants import alternative, edited, mutant
from tests.mutants.two_nodes import NO_WAIT, configured

STAGE = "15"
AFTER_LINK = "15/no_loss 15/returns"
DRILLS = f"15/stale_copy 15/forgiven {AFTER_LINK}"
AFTER_MANAGED = f"15/together 15/healthy {DRILLS}"
AFTER_MOUNTED = f"15/switched 15/reunited 15/managed {AFTER_MANAGED}"
AFTER_SBD = f"15/fencing 15/healthy {DRILLS}"
SHARED = "/dev/disk/by-id/virtio-shared"
FILE, SBD = "/etc/drbd.d/data.res", "/etc/default/sbd"
ADJUST = "drbdadm adjust data"
COLOCATION = "colocation-Shop-Disk-clone-INFINITY"
ORDER = "order-Disk-clone-Shop-mandatory"
LEFTOVER = "drbd-fence-by-handler-data-Disk-clone"
MONITOR = "Disk-monitor-interval-29s"
NO_HEAD_START = "crm_resource --resource Pill --delete-parameter pcmk_delay_base"


def serving(lab):
    return manifests.import_course_module(CHECKS / "ch15_storage/shop.py").wait_for_server(lab)


@contextmanager
def moved_away(lab, name):
    server = serving(lab)
    server.check_output("mv /srv/data/%s /root/moved", name)
    yield
    server.check_output("scp /root/moved %s:/srv/data/%s", serving(lab).name, name)


def with_timeouts(lab, watchdog, msgwait):
    """sbd reads the header only at its start."""
    lab.each(lambda node: node.check_output("systemctl stop corosync", timeout=120))
    lab[1].check_output(f"sbd -d {SHARED} -1 {watchdog} -4 {msgwait} create")
    lab.each(lambda node: node.check_output("systemctl start pacemaker", timeout=120))
    serving(lab)


@mutant("15/sbd", AFTER_SBD)
def a_pill_that_is_faster_than_the_watchdog(lab):
    """msgwait is 5 seconds, and the watchdog takes 10."""
    with_timeouts(lab, 10, 5)
    yield
    with_timeouts(lab, 10, 20)


@mutant("15/sbd", AFTER_SBD)
def a_watchdog_until_the_reboot(lab):
    """Nothing loads the second node's driver early at boot."""
    with edited([lab[2]], "/etc/modules-load.d/watchdog.conf", "s/^/#/"):
        yield


@mutant("15/sbd", AFTER_SBD)
def a_delay_that_outlasts_systemd(lab):
    """sbd waits longer than systemd lets it start (github.com/ClusterLabs/crmsh/pull/1932)."""
    with edited([lab[2]], SBD, "s/^SBD_DELAY_START=.*/SBD_DELAY_START=2h/"):
        yield


@mutant("15/sbd", AFTER_SBD)
def sbd_without_a_delay_on_one_node(lab):
    """Only the first node waits after its boot."""
    with edited([lab[2]], SBD, "s/^SBD_DELAY_START=.*/SBD_DELAY_START=no/"):
        yield


@mutant("15/fencing", f"15/healthy {DRILLS}")
def a_pill_for_one_of_two(lab):
    """The device can fence only the second node."""
    with configured(lab, f"pcs stonith update Pill pcmk_host_list={lab[2].name}"):
        yield


@mutant("15/copies", f"15/mounted {AFTER_MOUNTED}")
def protocol_a_after_the_next_boot(lab):
    """One node's file has protocol A, and nobody has put it into force."""
    with edited([lab[2]], FILE, "s/protocol C/protocol A/"):
        yield


@mutant("15/mounted", AFTER_MOUNTED)
def something_else_on_the_mount_point(lab):
    """The secondary has another file system on /srv/data."""
    spare = next(node for node in lab if node is not serving(lab))
    spare.check_output("mount -t tmpfs none /srv/data")
    yield
    spare.run("umount --types tmpfs /srv/data")


@mutant("15/switched")
def a_greeting_below_the_mount(lab):
    """The second node wrote its file while nothing was mounted."""
    with moved_away(lab, f"hello-{lab[2].name}"):
        yield


@mutant("15/reunited")
def given_way_too_early(lab):
    """Nobody saved the order of the node that gave way."""
    with moved_away(lab, f"order-{lab[1].name}"):
        yield


@mutant("15/managed", AFTER_MANAGED)
def an_unwatched_primary(lab):
    """Only the secondary has a monitor."""
    with configured(lab, f"pcs resource op remove {MONITOR}"):
        yield


@mutant("15/together", DRILLS)
def a_colocation_without_a_role(lab):
    """The group may run on each node that has a copy."""
    xpath = f"//rsc_colocation[@id='{COLOCATION}']"
    rule = f'<rsc_colocation id="{COLOCATION}" rsc="Shop" with-rsc="Disk-clone" score="INFINITY"/>'
    with configured(lab, f"cibadmin --replace --xpath \"{xpath}\" --xml-text '{rule}'"):
        yield


@mutant("15/together", DRILLS)
def a_mount_after_the_start(lab):
    """The order names the start of the clone, not its promotion."""
    rule = f'<rsc_order id="{ORDER}" first-action="start"/>'
    with configured(lab, f"cibadmin --modify --xml-text '{rule}'"):
        yield


@mutant("15/healthy", DRILLS)
def a_disk_without_fencing(lab):
    """Somebody switched fencing off."""
    with configured(lab, "pcs property set stonith-enabled=false"):
        yield


@mutant("15/stale_copy", f"15/forgiven {AFTER_LINK}")
def writes_while_the_handler_waits(lab):
    """The policy is resource-only."""
    with edited(lab.nodes, FILE, "s/resource-and-stonith/resource-only/", ADJUST):
        yield
    serving(lab)


@mutant("15/stale_copy", f"15/forgiven {AFTER_LINK}")
def a_constraint_from_last_week(lab):
    """The handlers are right now, but their old constraint is still there."""
    rule = f'role=Promoted score=-INFINITY "#uname ne {serving(lab).name}"'
    with configured(
        lab, f"pcs constraint location Disk-clone rule constraint-id={LEFTOVER} {rule}"
    ):
        yield


@mutant("15/forgiven", AFTER_LINK)
def a_constraint_for_ever(lab):
    """No handler removes the constraint."""
    with edited(lab.nodes, FILE, "s|/usr/lib/drbd/crm-unfence-peer.sh|/bin/true|"):
        yield
    lab[1].check_output(f"pcs constraint delete {LEFTOVER}")


@mutant("15/returns")
def a_handler_that_one_node_lacks(lab):
    """The program that removes the constraint is missing on the primary."""
    server, program = serving(lab), "/usr/lib/drbd/crm-unfence-peer.sh"
    server.check_output("mv %s /root/unfence; sync", program)
    yield
    server.check_output("mv /root/unfence %s", program)
    server.run(f"pcs constraint delete {LEFTOVER}")


@mutant("15/no_loss", "15/returns")
def a_clean_start_of_the_shop(lab):
    """The unit empties the file of orders before each start."""
    script = "$a ExecStartPre=/usr/bin/truncate --size 0 /srv/data/orders"
    with edited(lab.nodes, "/etc/systemd/system/orders.service", script, "systemctl daemon-reload"):
        yield


@mutant("15/no_loss", "15/returns")
def a_fencing_that_ends_before_msgwait(lab):
    """The agent gives up before msgwait (github.com/ClusterLabs/fence-agents/pull/621)."""
    with configured(lab, "pcs stonith update Pill power_timeout=5 disable_timeout=false"):
        yield
    lab[1].check_output("pcs stonith history cleanup")


@mutant("15/returns")
def a_backup_mount_below_drbd(lab):
    """At boot, a node mounts the disk below DRBD, for a backup."""
    server = serving(lab)
    line = "/dev/disk/by-id/virtio-data /mnt ext4 ro,noload,nofail 0 0"
    server.check_output("echo %s >> /etc/fstab; sync", line)
    yield
    server.check_output("sed -i /virtio-data/d /etc/fstab; ! mountpoint -q /mnt || umount /mnt")
    # The check ends when it sees the mount. sbd may still hold the node's cluster back then.
    eventually(
        lambda: server.run("pcs resource cleanup"),
        lambda done: done.ok,
        within="election",
        every=5,
        what="the node's controller accepts a clean-up",
    )
    serving(lab)


@alternative
def a_delay_in_seconds(lab):
    """sbd waits for a number of seconds after a boot."""
    with edited(lab.nodes, SBD, "s/^SBD_DELAY_START=.*/SBD_DELAY_START=25/", "sync"):
        yield


@alternative
def no_group_and_the_newer_handler(lab):
    """Constraints stand for the group, and the event unfence-peer for after-resync-target."""
    new = "pcs -f /root/new.xml"
    steps = [
        "pcs cluster cib /root/new.xml",
        f"{new} constraint delete {COLOCATION} {ORDER}",
        f"{new} resource ungroup Shop",
        f"{new} constraint colocation add Files with Promoted Disk-clone",
        f"{new} constraint colocation set Files ClusterIP Orders",
        f"{new} constraint order promote Disk-clone then start Files",
        f"{new} constraint order set Files ClusterIP Orders",
        "pcs cluster cib-push /root/new.xml --config",
    ]
    handler = edited(lab.nodes, FILE, "s/after-resync-target/unfence-peer/", "sync")
    with configured(lab, *steps), handler:
        yield


@mutant("15/fencing", f"15/healthy {DRILLS}")
def two_pills_at_once(lab):
    """The device has no delay."""
    with configured(lab, NO_HEAD_START):
        yield


@mutant("15/fencing", f"15/healthy {DRILLS}")
def a_shop_that_does_not_wait(lab):
    """The second node has wait_for_all: 0 in its file."""
    with edited([lab[2]], "/etc/corosync/corosync.conf", NO_WAIT):
        yield


@mutant("15/fencing", f"15/healthy {DRILLS}")
def a_shop_that_ignores_quorum(lab):
    """Somebody followed an old guide for DRBD, and set no-quorum-policy=ignore."""
    with configured(lab, "crm_attribute --name no-quorum-policy --update ignore"):
        yield


@mutant("15/managed", AFTER_MANAGED)
def a_primary_whose_failures_are_ignored(lab):
    """The monitor of the promoted role has on-fail=ignore."""
    monitor = f'<op id="{MONITOR}" on-fail="ignore"/>'
    with configured(lab, f"cibadmin --modify --xml-text '{monitor}'"):
        yield


@mutant("15/stale_copy", f"15/forgiven {AFTER_LINK}")
def a_handler_that_gives_up_at_once(lab):
    """The fence handler has --timeout 1, so the loser of a race would acknowledge orders."""
    with edited(lab.nodes, FILE, "s/--timeout 65/--timeout 1/"):
        yield


@mutant("15/stale_copy", f"15/forgiven {AFTER_LINK}")
def a_handler_that_outlasts_the_promotion(lab):
    """The fence handler has its default timeout."""
    with edited(lab.nodes, FILE, "s/ --timeout 65//"):
        yield


@mutant("15/sbd", AFTER_SBD)
def a_fenced_node_that_stays_out(lab):
    """The second node has SBD_STARTMODE=clean."""
    with edited([lab[2]], SBD, "$a SBD_STARTMODE=clean"):
        yield


@mutant("15/sbd", AFTER_SBD)
def softdog_beside_the_real_watchdog(lab):
    """The secondary loads the hardware's driver, but its sbd holds softdog."""
    spare = next(node for node in lab if node is not serving(lab))
    spare.check_output("modprobe softdog")
    path = spare.check_output("grep -l Software /sys/class/watchdog/*/identity")
    restart = "systemctl stop corosync && systemctl start --no-block pacemaker"
    with edited([spare], SBD, f"$a SBD_WATCHDOG_DEV=/dev/{path.split('/')[-2]}", restart):
        serving(lab)
        yield
    serving(lab)


@alternative
def a_head_start_for_the_primary(lab):
    """A priority delay stands for the fixed one."""
    delay = "pcs property set priority-fencing-delay=30s"
    with configured(lab, NO_HEAD_START, delay, "pcs resource meta Orders priority=10"):
        yield
