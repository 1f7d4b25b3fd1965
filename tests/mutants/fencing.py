"""Chapter 07: mistakes with fencing. Its checks let the cluster really power off a node."""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from halab.cluster import fencing, pacemaker
from halab.core.timeouts import eventually
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks.ch07_fencing import fencing_setup
from halabctl.root_side.broker import fence_daemon
from halabctl.root_side.broker.fence_daemon import CONF, KEY, FenceDaemon
from tests.mutants import alternative, edited, everywhere, holder, mutant, spare, virtual_ip
from tests.mutants.boot import started_by_a_timer
from tests.mutants.corosync import FILE, reloaded, with_rules
from tests.mutants.pacemaker import configured, set_meta, set_parameter

STAGE = "07"
#: The checks that need a fencing drill. All are skipped when something that it needs is missing.
DRILL = "07/fences 07/fenced_first 07/never_two 07/minority_fences_nobody 07/returns"
AFTER_FENCES = "07/fenced_first 07/returns"
AFTER_MACHINE = f"07/status {DRILL}"
AFTER_DEVICE = f"07/own_machine {AFTER_MACHINE}"
#: Two fence agents that report success for every action (Fence Agent API). The first does nothing.
#: The second starts the real agent some seconds later.
LIAR = """#!/bin/sh
test "$1" = -o || asked=$(cat)
case $1$asked in -o*|*action=metadata*) cat <<END
<resource-agent name="fence_liar" shortdesc="yes"><parameters/><actions>
<action name="off"/><action name="reboot"/><action name="status"/>
<action name="monitor"/><action name="metadata"/></actions>
</resource-agent>
END
esac
"""
HASTY = (
    LIAR
    + """node=$(echo "$asked" | sed -n 's/^nodename=//p')
case $asked in *action=off*|*action=reboot*)
    systemd-run -q --timer-property=AccuracySec=100ms --on-active=6 fence_xvm -o reboot -H $node
esac
exit 0
"""
)
#: Delete the chapter's device from the configuration.
DELETE = "cibadmin --delete-all --force --xpath \"//primitive[@id='Fencing']\""


def device(name: str, agent: str, params: str, monitor: bool = True) -> str:
    """Return a command that configures a fence device."""
    command = f"crm --force configure primitive {name} stonith:{agent} params {params}"
    return f"{command} op monitor interval=60s" if monitor else command


def forgotten(lab: Lab, device: str) -> None:
    """Remove a device from the fencer of every node (stonith_admin(8)).

    A fencer keeps a device that its executor started and never stopped.
    """
    everywhere(lab, "stonith_admin --deregister %s || true", device)


def bystander(lab: Lab) -> Node:
    """Return a node that holds nothing and does not run the device's monitor."""
    busy = (holder(lab).name, lab.where(fencing_setup.NAME))
    return next(node for node in reversed(lab.nodes) if node.name not in busy)


def serves_next(node: Node) -> str:
    """Return a command that makes the address go to this node when it has to move."""
    return f"crm configure location next-{node.name} ClusterIP 10: {node.name}"


def topology(*levels: tuple[Node, int, str]) -> str:
    """Return a command that configures fencing levels: the node, the index, and the devices."""
    text = "".join(
        f'<fencing-level id="{node.name}-{index}" target="{node.name}" index="{index}" '
        f'devices="{devices}"/>'
        for node, index, devices in levels
    )
    text = f"<fencing-topology>{text}</fencing-topology>"
    return f"cibadmin --create --scope configuration --xml-text {shlex.quote(text)}"


def properties(set_id: str, name: str, value: str) -> str:
    """Return a command that writes a cluster option into the set of that id."""
    return f"crm_attribute --type crm_config --set-name {set_id} --name {name} --update {value}"


@contextmanager
def liar(lab: Lab) -> Iterator[None]:
    """Install the agent fence_liar on all nodes; afterwards remove it, and its device Liar."""
    lab.each(lambda node: node.put(LIAR + "exit 0\n", "/usr/sbin/fence_liar", 0o755))
    yield
    forgotten(lab, "Liar")
    everywhere(lab, "rm /usr/sbin/fence_liar")


@contextmanager
def daemon_changed(lab: Lab, change: str) -> Iterator[None]:
    """Edit the configuration of fence_virtd with a sed(1) script and restart it.

    Afterwards it runs again as `halab` starts it.
    """
    daemon = FenceDaemon(lab.host)
    text = lab.host.check_output("sed -E %s", change, input=daemon.config.encode())
    with _config(text):
        daemon.stop()
        daemon.start()
        yield
    daemon.stop()
    daemon.start()


@contextmanager
def _config(text: str) -> Iterator[None]:
    """Replace what FenceDaemon writes as its configuration for a while."""
    before = FenceDaemon.config
    FenceDaemon.config = text  # type: ignore[assignment]
    try:
        yield
    finally:
        FenceDaemon.config = before  # type: ignore[method-assign]


@mutant("07/enabled", DRILL)
def fencing_off(lab: Lab) -> Iterator[None]:
    """A fence device is configured, but stonith-enabled is still false from chapter 03."""
    with configured(lab, "crm_attribute --type crm_config --name stonith-enabled --update false"):
        yield


@mutant("07/cold_start")
def a_second_for_who_boots_late(lab: Lab) -> Iterator[None]:
    """The short dc-deadtime of chapter 03 was left in place: a node that boots a second later than
    the others is fenced.
    """
    with configured(lab, "crm configure property dc-deadtime=1s"):
        yield


@mutant("07/cold_start")
def startup_fencing_off(lab: Lab) -> Iterator[None]:
    """startup-fencing=false: nodes not seen since the start count as off and are not fenced."""
    with configured(lab, "crm configure property startup-fencing=false"):
        yield


@mutant("07/device", f"07/watched 07/enabled 07/cold_start {AFTER_DEVICE}")
def no_device(lab: Lab) -> Iterator[None]:
    """Fencing is on, but the device was deleted."""
    with configured(lab, DELETE):
        yield


@mutant("07/device", AFTER_DEVICE)
def a_device_that_was_stopped(lab: Lab) -> Iterator[None]:
    """The device was stopped for an experiment and not started again."""
    with configured(lab, set_meta("Fencing", "target-role", "Stopped")):
        yield


@mutant("07/device", AFTER_DEVICE)
def a_map_that_ends_too_early(lab: Lab) -> Iterator[None]:
    """The host map has two of three nodes: the third node was added later."""
    short = ";".join(f"{node.name}:{node.name}" for node in lab.nodes[:-1])
    with configured(lab, set_parameter("Fencing", "pcmk_host_map", short)):
        yield


@mutant("07/device", AFTER_DEVICE, shows="but not as a pair `NODE:MACHINE`")
def a_list_in_place_of_a_map(lab: Lab) -> Iterator[None]:
    """The host map has every node, but only as a list of names."""
    names = " ".join(node.name for node in lab)
    with configured(lab, set_parameter("Fencing", "pcmk_host_map", names)):
        yield


@mutant("07/own_machine", AFTER_MACHINE)
def a_map_with_two_machines_exchanged(lab: Lab) -> Iterator[None]:
    """The host map exchanges the machines of two nodes: fencing the failed node powers off the
    healthy one.
    """
    names = [node.name for node in lab]
    pairs = zip(names, [names[0], *reversed(names[1:])], strict=True)
    wrong = ";".join(f"{node}:{machine}" for node, machine in pairs)
    with configured(lab, set_parameter("Fencing", "pcmk_host_map", wrong)):
        yield


@mutant("07/own_machine", AFTER_MACHINE)
def a_map_in_capitals(lab: Lab) -> Iterator[None]:
    """The host map exchanges the machines of two nodes. It has `=` for `:` and the nodes' names in
    capitals, which pacemaker accepts.
    """
    names = [node.name for node in lab]
    pairs = zip(names, [names[0], *reversed(names[1:])], strict=True)
    wrong = ";".join(f"{node.upper()}={machine}" for node, machine in pairs)
    with configured(lab, set_parameter("Fencing", "pcmk_host_map", wrong)):
        yield


@mutant("07/watched")
def a_device_that_is_watched_once_a_day(lab: Lab) -> Iterator[None]:
    """The monitor's interval is 24 hours, as some guides advise for slow devices."""
    params = f"pcmk_host_map='{fencing_setup.build_host_map(lab)}'"
    daily = device("Fencing", "fence_xvm", params, monitor=False) + " op monitor interval=24h"
    with configured(lab, DELETE, daily):
        yield


@mutant("07/watched")
def nobody_watches_the_device(lab: Lab) -> Iterator[None]:
    """The device has no monitor: nobody notices that it is broken until it is needed."""
    params = f"pcmk_host_map='{fencing_setup.build_host_map(lab)}'"
    with configured(lab, DELETE, device("Fencing", "fence_xvm", params, monitor=False)):
        yield


@mutant("07/watched")
def a_monitor_that_asks_nothing(lab: Lab) -> Iterator[None]:
    """pcmk_monitor_action=metadata: the monitor succeeds whether the device answers or not."""
    with configured(lab, set_parameter("Fencing", "pcmk_monitor_action", "metadata")):
        yield


@mutant("07/status")
def a_key_file_that_only_one_node_has(lab: Lab) -> Iterator[None]:
    """A second device has a key file of its own, which was not copied to the other nodes."""
    node = lab.node(lab.where(fencing_setup.NAME) or "")
    node.check_output("cp %s /etc/cluster/second.key", fencing.KEY)
    params = f"key_file=/etc/cluster/second.key pcmk_host_map='{fencing_setup.build_host_map(lab)}'"
    commands = (
        device("Second", "fence_xvm", params) + " meta target-role=Stopped",
        f"crm configure location there Second inf: {node.name}",
        "crm resource start Second",
    )
    with configured(lab, *commands):
        yield
    node.check_output("rm /etc/cluster/second.key")


@mutant("07/status", DRILL)
def a_device_of_the_past(lab: Lab) -> Iterator[None]:
    """A device was deleted and cleaned up at once: one node's fencer was never told to stop it and
    would still use it.
    """
    node = bystander(lab)
    node.put(LIAR + "exit 0\n", "/usr/sbin/fence_liar", 0o755)
    names = ",".join(one.name for one in lab)
    node.check_output(
        "stonith_admin --register Past --agent fence_liar --option pcmk_host_list=%s", names
    )
    yield
    forgotten(lab, "Past")
    node.check_output("rm /usr/sbin/fence_liar")


@mutant("07/agent", f"07/key {AFTER_MACHINE}")
def an_agent_on_two_nodes(lab: Lab) -> Iterator[None]:
    """fence-virt is not installed on one node, so this node cannot fence any other."""
    node = bystander(lab)
    node.check_output("mv /usr/sbin/fence_xvm /root")
    yield
    node.check_output("mv /root/fence_xvm /usr/sbin")


@mutant("07/key", AFTER_MACHINE)
def an_old_key_on_a_node(lab: Lab) -> Iterator[None]:
    """A new key was created, but one node still has the old one."""
    node = bystander(lab)
    key = node.get(fencing.KEY)
    node.put(bytes(reversed(key)), fencing.KEY, 0o600)
    yield
    node.put(key, fencing.KEY, 0o600)


@contextmanager
def keyed(lab: Lab, key: bytes) -> Iterator[None]:
    """Give all nodes and the device another key for a while."""

    def use(one: bytes) -> None:
        lab.each(lambda node: node.put(one, fencing.KEY, 0o600))
        FenceDaemon(lab.host).stop()
        FenceDaemon(lab.host).start(one)

    before = lab.nodes[0].get(fencing.KEY)
    use(key)
    yield
    use(before)


@mutant("07/key_is_secret")
def a_key_of_zeros(lab: Lab) -> Iterator[None]:
    """The key has 4096 bytes, but they come from /dev/zero."""
    with keyed(lab, bytes(4096)):
        yield


@mutant("07/key_is_secret")
def a_password_as_the_key(lab: Lab) -> Iterator[None]:
    """The key is one word."""
    with keyed(lab, b"secret-word\n"):
        yield


@mutant("07/key_is_secret")
def a_key_that_all_users_can_read(lab: Lab) -> Iterator[None]:
    """The key was copied with mode 644: any user of that node can power off the other nodes."""
    node = bystander(lab)
    node.check_output("chmod 644 %s", fencing.KEY)
    yield
    node.check_output("chmod 600 %s", fencing.KEY)


@mutant("07/no_other_machine 07/no_other_caller")
def a_device_without_groups(lab: Lab) -> Iterator[None]:
    """fence_virt.conf has no groups: anyone who has the key may fence every machine of the host."""
    with daemon_changed(lab, "/^groups/,$ d"):
        yield


@mutant("07/no_other_machine")
def a_group_with_another_machine(lab: Lab) -> Iterator[None]:
    """The nodes' group in fence_virt.conf contains a machine that is not a node."""
    with daemon_changed(lab, 's/^( *)name = .*/&\\n\\1uuid = "stranger";/'):
        yield


@mutant("07/no_other_caller")
def a_group_with_another_caller(lab: Lab) -> Iterator[None]:
    """The nodes' group in fence_virt.conf accepts requests from a machine that is not a node."""
    with daemon_changed(lab, f's/^( *)name = .*/&\\n\\1ip = "{lab.settings.subnet[-2]}";/'):
        yield


@mutant("07/power_only")
def a_daemon_that_is_root(lab: Lab) -> Iterator[None]:
    """fence_virtd was started as root and connects directly to libvirt."""
    daemon = FenceDaemon(lab.host)
    daemon.stop()
    lab.host.check_output(
        f"sed -i 's#^.*uri = .*#uri = \"{lab.hypervisor.uri}\";#' {CONF} && chown 0:0 {CONF} {KEY}"
    )
    daemon._spawn("fence_virtd", "/usr/sbin/fence_virtd", "-F", "-f", CONF, "-p", "/dev/null")
    eventually(daemon._is_listening, within="daemon")
    yield
    daemon.stop()
    lab.host.check_output("chown %s:%s %s", fence_daemon.USER, fence_daemon.USER, KEY)
    daemon.start()


@mutant("07/fences 07/never_two", AFTER_FENCES)
def an_agent_that_lies(lab: Lab) -> Iterator[None]:
    """The fence agent reports success and does nothing; the fencing history looks fine."""
    names = ",".join(node.name for node in lab)
    with (
        liar(lab),
        configured(lab, DELETE, device("Liar", "fence_liar", f"pcmk_host_list={names}")),
    ):
        yield


@mutant("07/fences 07/never_two", AFTER_FENCES)
def an_agent_that_lies_about_one_spare(lab: Lab) -> Iterator[None]:
    """One spare node has a fence device of its own, and its agent does nothing; the other nodes are
    fenced well.
    """
    node = bystander(lab)
    own = topology(*((one, 1, "Liar" if one is node else "Fencing") for one in lab))
    own_device = device("Liar", "fence_liar", f"pcmk_host_list={node.name}")
    with liar(lab), configured(lab, own_device, own, serves_next(node)):
        yield


@mutant("07/fences 07/never_two", AFTER_FENCES)
def a_reboot_that_only_asks(lab: Lab) -> Iterator[None]:
    """pcmk_reboot_action=status, from a test: to reboot a node, the device asks for its state."""
    with configured(lab, set_parameter("Fencing", "pcmk_reboot_action", "status")):
        yield


@mutant("07/fences 07/never_two", AFTER_FENCES)
def an_off_that_only_monitors(lab: Lab) -> Iterator[None]:
    """stonith-action=off and pcmk_off_action=monitor: the cluster wants nodes switched off, and
    the device does nothing.
    """
    off = "crm configure property stonith-action=off"
    with configured(lab, off, set_parameter("Fencing", "pcmk_off_action", "monitor")):
        yield


@mutant("07/fences", AFTER_FENCES)
def a_topology_that_leads_nowhere(lab: Lab) -> Iterator[None]:
    """The fencing topology names a device for one spare that was deleted long ago."""
    with configured(lab, topology((bystander(lab), 1, "Gone"))):
        yield


@mutant("07/fences", AFTER_FENCES)
def a_delay_longer_than_anyone_waits(lab: Lab) -> Iterator[None]:
    """pcmk_delay_base holds the fencing of one spare back for ten minutes."""
    late = set_parameter("Fencing", "pcmk_delay_base", f"{bystander(lab).name}:600s")
    with configured(lab, late):
        yield


@mutant("07/enabled", DRILL)
def a_timeout_that_no_device_meets(lab: Lab) -> Iterator[None]:
    """stonith-timeout=1ms: the cluster gives up before the device has answered."""
    with configured(lab, "crm configure property stonith-timeout=1ms"):
        yield


@mutant("07/enabled", DRILL)
def a_device_with_a_hasty_timeout(lab: Lab) -> Iterator[None]:
    """pcmk_reboot_timeout=1s overrides the cluster's timeout, and only a fast machine meets it."""
    with configured(lab, set_parameter("Fencing", "pcmk_reboot_timeout", "1s")):
        yield


@mutant("07/enabled", DRILL)
def a_timeout_that_is_rounded_down(lab: Lab) -> Iterator[None]:
    """stonith-timeout=1400ms, which the fencer rounds to one second."""
    with configured(lab, "crm configure property stonith-timeout=1400ms"):
        yield


@mutant("07/returns")
def nodes_that_stay_off(lab: Lab) -> Iterator[None]:
    """stonith-action=off: a fenced node is switched off and stays off until somebody comes."""
    with configured(lab, "crm configure property stonith-action=off"):
        yield


@mutant("07/returns")
def a_reboot_that_only_switches_off(lab: Lab) -> Iterator[None]:
    """pcmk_reboot_action=off: the cluster asks for a reboot, and the device leaves the node off."""
    with configured(lab, set_parameter("Fencing", "pcmk_reboot_action", "off")):
        yield


@mutant("07/device", AFTER_DEVICE)
def a_static_list_that_leaves_a_node_out(lab: Lab) -> Iterator[None]:
    """pcmk_host_check=static-list, and the list lacks one node."""
    names = ",".join(node.name for node in lab if node is not bystander(lab))
    params = f"pcmk_host_check=static-list pcmk_host_list={names}"
    with configured(lab, DELETE, device("Fencing", "fence_xvm", params)):
        yield


@mutant("07/own_machine", AFTER_MACHINE)
def one_machine_for_all_nodes(lab: Lab) -> Iterator[None]:
    """The device has the port of one node and pcmk_host_check=none: it claims to fence every node,
    and always switches the same machine.
    """
    params = f"port={holder(lab).name} pcmk_host_check=none"
    with configured(lab, DELETE, device("Fencing", "fence_xvm", params)):
        yield


@mutant("07/device", AFTER_DEVICE)
def a_device_tied_to_one_node(lab: Lab) -> Iterator[None]:
    """Location constraints allow the device on one node only: nobody can fence that node."""
    node = lab.node(lab.where(fencing_setup.NAME) or "")
    bans = [
        f"crm configure location not-{one.name} Fencing -inf: {one.name}"
        for one in lab
        if one is not node
    ]
    with configured(lab, *bans):
        yield


@mutant("07/enabled", DRILL)
def fencing_on_in_the_wrong_set(lab: Lab) -> Iterator[None]:
    """stonith-enabled=true is in a second set of properties; the first set says false and wins."""
    with configured(
        lab,
        "crm_attribute --type crm_config --name stonith-enabled --delete",
        properties("cib-bootstrap-options", "stonith-enabled", "false"),
        properties("second", "stonith-enabled", "true"),
    ):
        yield


@mutant("07/returns")
def a_spare_without_corosync_at_boot(lab: Lab) -> Iterator[None]:
    """corosync is masked on one spare: after a reboot the node stays out of the cluster."""
    node = bystander(lab)
    node.check_output("systemctl -q mask corosync")
    yield
    node.check_output("systemctl -q unmask corosync")


@mutant("07/fenced_first 07/never_two")
def an_agent_that_does_not_wait(lab: Lab) -> Iterator[None]:
    """The fence agent reports success at once, but the machine goes off some seconds later."""
    lab.each(lambda node: node.put(HASTY, "/usr/sbin/fence_hasty", 0o755))
    names = ",".join(node.name for node in lab)
    with configured(lab, DELETE, device("Hasty", "fence_hasty", f"pcmk_host_list={names}")):
        yield
    forgotten(lab, "Hasty")
    everywhere(lab, "rm /usr/sbin/fence_hasty")


@mutant("07/fences 07/minority_fences_nobody", AFTER_FENCES)
def a_minority_that_shoots(lab: Lab) -> Iterator[None]:
    """no-quorum-policy=ignore, and fencing the holder is delayed: cut off and alone, the holder
    fences the majority.
    """
    late = set_parameter("Fencing", "pcmk_delay_base", f"{holder(lab).name}:55s")
    with configured(lab, "crm configure property no-quorum-policy=ignore", late):
        yield


@mutant("07/returns")
def no_delay_at_boot(lab: Lab) -> Iterator[None]:
    """Corosync starts without a delay after boot: the node is back before the others noticed that
    it was gone.
    """
    everywhere(lab, "systemctl -q disable %s", fencing_setup.DELAY_UNIT)
    yield
    everywhere(lab, "systemctl -q enable %s", fencing_setup.DELAY_UNIT)


@mutant("07/cold_start")
def waiting_for_all_until_the_restart(lab: Lab) -> Iterator[None]:
    """dc-deadtime is short, and wait_for_all was loaded, but the file no longer has it."""
    with (
        reloaded(lab, "s/provider:.*/&\\n  wait_for_all: 1/"),
        edited(lab, FILE, "/wait_for_all/d"),
        configured(lab, "crm configure property dc-deadtime=1s"),
    ):
        yield


def delayed(node: Node, seconds: int):
    """Let one node wait so long at boot."""
    script = f"s/sleep .*/sleep {seconds}/"
    return edited([node], fencing_setup.DELAY_FILE, script, "systemctl daemon-reload")


@mutant("07/returns")
def a_delay_of_more_than_a_minute(lab: Lab) -> Iterator[None]:
    """One node waits 70 s at boot."""
    with delayed(bystander(lab), 70):
        yield


@alternative
def a_delay_of_almost_a_minute(lab: Lab) -> Iterator[None]:
    """One node waits 55 s at boot, which the task allows."""
    with delayed(bystander(lab), 55):
        yield


@mutant("07/returns")
def pacemaker_that_stays_down(lab: Lab) -> Iterator[None]:
    """pacemaker is not enabled: a fenced node stays out of the cluster until somebody starts it."""
    everywhere(lab, "systemctl -q disable pacemaker")
    yield
    everywhere(lab, "systemctl -q enable pacemaker")


@mutant(
    fails="07/agreement 07/all_ready",
    skips="07/no_failures 07/no_orphans 07/key 07/key_is_secret 07/device "
    f"07/enabled 07/cold_start {AFTER_DEVICE}",
)
def pacemaker_stopped_on_a_fenced_node(lab: Lab) -> Iterator[None]:
    """pacemaker was stopped cleanly on a node, which is no reason to fence it."""
    node = spare(lab)
    node.check_output("systemctl stop pacemaker")
    yield
    node.check_output("systemctl start pacemaker")


@mutant("07/no_failures")
def a_failure_with_fencing(lab: Lab) -> Iterator[None]:
    """An operation failed, the cluster recovered, and nobody cleaned up."""
    yield from virtual_ip.a_failure_not_cleaned_up(lab)


@mutant("07/no_orphans")
def an_orphan_with_fencing(lab: Lab) -> Iterator[None]:
    """A resource was deleted while it ran, and `stop-orphan-resources` is false."""
    yield from virtual_ip.an_orphan(lab)


@mutant("07/one_holder_each 07/runs_with_the_address", DRILL)
def an_address_by_hand_with_fencing(lab: Lab) -> Iterator[None]:
    """The address was added by hand on a second node: fencing does not help against that."""
    node, place = bystander(lab), f"{lab.virtual_ip}/{lab.settings.subnet.prefixlen}"
    node.check_output("ip addr add %s dev eth0", place)
    yield
    node.check_output("ip addr del %s dev eth0", place)


@mutant("07/no_cores")
def a_core_with_fencing(lab: Lab) -> Iterator[None]:
    """A daemon crashed and was restarted; only its core file shows it."""
    node, core = bystander(lab), "/var/lib/pacemaker/cores/core.4711"
    node.put("", core)
    yield
    node.check_output("rm %s", core)


@alternative
def two_levels_that_work(lab: Lab) -> Iterator[None]:
    """A topology with two levels for each node, and each level alone would do."""
    second = device("Second", "fence_xvm", f"pcmk_host_map='{fencing_setup.build_host_map(lab)}'")
    levels = [(node, 1, "Fencing") for node in lab] + [(node, 2, "Second") for node in lab]
    with configured(lab, second, topology(*levels)):
        yield


@alternative
def an_address_that_requires_nothing(lab: Lab) -> Iterator[None]:
    """requires=nothing for the address, and slow fencing: the address still waits, because only
    fencing can stop it on a node that hangs.
    """
    with configured(
        lab,
        set_meta("ClusterIP", "requires", "nothing"),
        set_parameter("Fencing", "pcmk_delay_base", "5s"),
    ):
        yield


@alternative
def a_timeout_that_pacemaker_ignores(lab: Lab) -> Iterator[None]:
    """stonith-timeout=1s is a parameter of the device, where it has no effect."""
    with configured(lab, set_parameter("Fencing", "stonith-timeout", "1s")):
        yield


@alternative
def machines_by_their_uuid(lab: Lab) -> Iterator[None]:
    """The host map names the machines by their UUIDs."""
    uuids = ";".join(f"{node.name}:{node.identity.uuid}" for node in lab)
    with configured(lab, set_parameter("Fencing", "pcmk_host_map", uuids)):
        yield


@alternative
def a_device_from_a_template(lab: Lab) -> Iterator[None]:
    """The device takes its parameters and its monitor from a template."""
    params = f"pcmk_host_map='{fencing_setup.build_host_map(lab)}'"
    with configured(
        lab,
        DELETE,
        f"crm --force configure rsc_template Fence stonith:fence_xvm params {params} "
        "op monitor interval=60s",
        "crm --force configure primitive Fencing @Fence",
    ):
        yield


@alternative
def options_that_change_nothing_here(lab: Lab) -> Iterator[None]:
    """Options for races and for several lost nodes: priority-fencing-delay, concurrent-fencing and
    a short random delay.
    """
    with configured(
        lab,
        "crm configure property priority-fencing-delay=60s concurrent-fencing=false",
        set_meta("ClusterIP", "priority", "10"),
        set_parameter("Fencing", "pcmk_delay_max", "3s"),
    ):
        yield


@alternative
def a_list_that_is_static(lab: Lab) -> Iterator[None]:
    """pcmk_host_check=static-list with all nodes, and a second set of properties that loses."""
    names = ",".join(node.name for node in lab)
    params = f"pcmk_host_check=static-list pcmk_host_list={names}"
    with configured(
        lab,
        DELETE,
        device("Fencing", "fence_xvm", params),
        properties("second", "stonith-enabled", "false"),
    ):
        yield


@alternative
def a_device_for_each_node(lab: Lab) -> Iterator[None]:
    """Each node has a fence device of its own, kept away from that node, with the machine as the
    agent's parameter.
    """
    commands = [DELETE]
    for node in lab:
        one = f"Fence-{node.name}"
        params = f"port={node.name} pcmk_host_list={node.name}"
        commands.append(device(one, "fence_xvm", params))
        commands.append(f"crm configure location {one}-elsewhere {one} -inf: {node.name}")
    with configured(lab, *commands):
        yield


@alternative
def a_first_start_that_waits_for_all(lab: Lab) -> Iterator[None]:
    """wait_for_all: corosync gives quorum only after all nodes have been there once, so dc-deadtime
    may be short.
    """
    with (
        reloaded(lab, "s/provider:.*/&\\n  wait_for_all: 1/"),
        configured(lab, "crm configure property dc-deadtime=1s"),
    ):
        yield


@alternative
def a_delay_by_a_drop_in(lab: Lab) -> Iterator[None]:
    """A drop-in of corosync's own unit delays its start."""
    seconds = lab.nodes[0].check_output("grep -o '[0-9]*$' %s", fencing_setup.DELAY_FILE).split()[0]
    folder = "/etc/systemd/system/corosync.service.d"
    everywhere(
        lab,
        "mkdir -p %s && printf '[Service]\\nExecStartPre=/bin/sleep %%s\\n' %s > %s/delay.conf",
        folder,
        seconds,
        folder,
    )
    everywhere(lab, "systemctl -q disable %s; systemctl daemon-reload", fencing_setup.DELAY_UNIT)
    yield
    everywhere(
        lab,
        "rm -r %s; systemctl -q enable %s; systemctl daemon-reload",
        folder,
        fencing_setup.DELAY_UNIT,
    )


@alternative
def nodes_by_a_list(lab: Lab) -> Iterator[None]:
    """The device lists its nodes with pcmk_host_list: no map is needed where machines and nodes
    have the same names.
    """
    names = ",".join(node.name for node in lab)
    no_map = "crm_resource --resource Fencing --delete-parameter pcmk_host_map"
    with configured(lab, no_map, set_parameter("Fencing", "pcmk_host_list", names)):
        yield


@mutant("07/key", AFTER_MACHINE, shows="drops packets to TCP port 1229")
def the_devices_answer_blocked(lab: Lab) -> Iterator[None]:
    """One node's packet filter rejects the connection with which the device answers."""
    with with_rules(lab, bystander(lab), "input tcp dport 1229 reject with tcp reset"):
        yield


@mutant("", warns="07/own_machine")
def commas_in_a_map_that_nobody_needs(lab: Lab) -> Iterator[None]:
    """Commas spoil the host map, but the host list names each node, which is really fenced."""
    names = [node.name for node in lab]
    with configured(
        lab,
        set_parameter("Fencing", "pcmk_host_list", ",".join(names)),
        set_parameter("Fencing", "pcmk_host_check", "static-list"),
        set_parameter("Fencing", "pcmk_host_map", ",".join(f"{one}:{one}" for one in names)),
    ):
        yield


@alternative
def a_cloned_device(lab: Lab) -> Iterator[None]:
    """The device is a clone, as older guides advise, so the fencers call it `Fencing:0`."""
    with configured(lab, "crm configure clone Fencing-clone Fencing"):
        yield


@mutant("07/device", shows="because Fencing is banned by `ban`")
def a_device_banned_from_one_node(lab: Lab) -> Iterator[None]:
    """The first node may not use the device, so the other nodes serve its requests."""
    with configured(lab, f"crm configure location ban Fencing -inf: {lab[1].name}"):
        yield


@mutant("07/device 07/watched", AFTER_DEVICE, shows="has lost the device Fencing")
def a_monitor_that_took_its_device_along(lab: Lab) -> Iterator[None]:
    """The monitor was deleted, so each fencer that does not run the device has forgotten it."""
    with configured(lab, DELETE.replace("']", "']/operations")):
        yield


@mutant("07/status", DRILL, shows="With `multicast_address=225.0.1.12`")
def an_agent_that_calls_nobody(lab: Lab) -> Iterator[None]:
    """The device has a wrong multicast address, so its agent hangs."""
    node = lab.nodes[0]
    node.check_output(set_parameter("Fencing", "multicast_address", "225.0.1.12"))
    yield
    node.check_output("crm_resource --resource Fencing --delete-parameter multicast_address")

    def recovered() -> bool:
        everywhere(lab, "pkill --older 2 --exact fence_xvm; crm_resource --cleanup; sleep 2")
        return pacemaker.idle(node) and lab.where("Fencing") and not pacemaker.status(node).failures

    eventually(recovered, within="failover")


@mutant("07/device", AFTER_DEVICE, shows="hangs, although the node answers")
def a_list_that_never_comes(lab: Lab) -> Iterator[None]:
    """The fencer must ask a second device for its nodes, and that agent hangs when it lists."""
    hangs = LIAR + "case $asked in *action=list*) exec sleep 77; esac\n"
    lab.each(lambda node: node.put(hangs, "/usr/sbin/fence_slow", 0o755))
    params = "pcmk_host_check=dynamic-list pcmk_list_timeout=60s"
    with configured(lab, device("Slow", "fence_slow", params)):
        yield
        everywhere(lab, "sed -i '$d' /usr/sbin/fence_slow; pkill -xf 'sleep 77' || true")
    forgotten(lab, "Slow")
    everywhere(lab, "rm /usr/sbin/fence_slow")


@alternative
def a_delay_by_a_timer(lab: Lab) -> Iterator[None]:
    """corosync and pacemaker are disabled, and a timer starts them some seconds after the boot."""
    everywhere(lab, "systemctl -q disable %s", fencing_setup.DELAY_UNIT)
    with started_by_a_timer(lab):
        yield
    everywhere(lab, "systemctl -q enable %s", fencing_setup.DELAY_UNIT)
