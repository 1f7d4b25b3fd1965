"""Chapter 15: sbd, and a service on DRBD that loses no acknowledged order."""

import pytest

from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.timeouts import full_waits
from halab.grading.expect import require, require_soon
from halab.lab.lab import Lab, get_current_lab
from halab.lab.node import Node

from ..common import pair, promotions, stonith
from ..common.crash_test import wait_for
from ..common.drill_steps import Verdicts, run_drill
from ..common.facts import check_monitors, find_boot_problem, read_service_state
from ..common.health import require_healthy, require_invariants, require_no_problem
from ..common.lab_views import restrict_to
from ..common.marker import check
from ..common.pair import members
from ..common.pair_findings import explain_cannot_fence
from ..common.problem import Problem, explain_problem
from . import _findings, drbd, sbd, shop, timing
from .sbd import SHARED
from .shop import ADDRESS, DISK, FILES, SERVICE

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker storage"
#: The fixtures that break the cluster. `make mutants` runs only those that a mutant concerns.
FAULTS = ("partition", "power_cut")
GUIDE, SBD = "The DRBD 8.4 User's Guide", "sbd(8)"


@check(
    2,
    "sbd reads its file and the disk's times only when it starts, together with corosync",
    "`journalctl -u sbd` says why it does not start; each node has its own /etc/default/sbd",
    SBD,
)
def test_sbd(lab: Lab) -> None:
    """On both nodes, sbd watches the shared disk, and waits after a boot"""

    def find_problem(node: Node) -> str:
        if (state := read_service_state(node, "sbd")) != "active":
            return f"sbd is {state}"
        return (
            sbd.find_problem(node)
            or find_boot_problem(node, "pacemaker.service")
            or find_boot_problem(node, "sbd.service")
        )

    expected = "sbd runs with the shared disk and the watchdog, and waits after a boot"
    require_no_problem(members(lab), find_problem, expected, "systemctl status sbd", "daemon")


@check(
    2,
    "`pcs stonith describe fence_sbd` lists the parameters of the agent",
    f"`sbd -d {SHARED} list` must show a slot for each node; if `stonith_admin --list-registered` "
    "lacks your device on a node, its fencer has missed the CIB: restart pacemaker there",
    "fence_sbd(8)",
    "sbd",
)
def test_fencing(lab: Lab) -> None:
    """Each node could fence the other one through the disk, and only one would win"""

    def find_problem(node: Node) -> str:
        peer, devices = pair.get_peer(node).name, stonith.read_devices(node)
        usable = [devices[name] for name in stonith.list_devices_for(node, peer) if name in devices]
        by_disk = [device for device in usable if device.agent == "fence_sbd"]
        if not by_disk:
            return f"it has no device with the agent fence_sbd that can fence {peer}"
        power = stonith.read_power_state(node, by_disk[0], peer)
        return "" if power == "on" else f"asked about {peer}, {by_disk[0].name} says: {power}"

    expected = "a device that can fence the other node through the disk"
    require_no_problem(
        members(lab),
        find_problem,
        expected,
        "pcs stonith config",
        "membership",
        says=lambda node, problem: explain_cannot_fence(node, pair.get_peer(node), problem),
    )
    race = timing.find_race_problem(lab[1])
    require(
        not race,
        expected=f"on a cut link, one node has a head start of more than {timing.LEAD} s",
        observed=race,
        command="pcs stonith config; pcs property config",
        says=lambda: explain_problem("On a cut link", race),
    )
    for node in members(lab):
        pair.require_wait_for_peer(node)


@pytest.fixture
def _resynced(lab: Lab) -> None:
    """A resync may outlast a check's time limit, and would look like a settled mistake."""
    with full_waits():
        drbd.await_resync(lab[1])


@pytest.mark.usefixtures("_resynced")
@check(
    3,
    "`drbdadm status` shows the connection and both disks; `journalctl -k` has DRBD's reasons",
    "`drbdadm adjust data` makes the running resource equal to its file, and connects it",
    f"{GUIDE}, Configuring DRBD",
)
def test_copies(lab: Lab) -> None:
    """Both nodes have an equal copy, and a write waits for both"""

    def find_setting_problem(node: Node) -> str:
        options = drbd.read_options(node)
        if options.get("protocol") != "C":
            return f"DRBD runs with {drbd.describe_protocol(options)}"
        if options.get("allow-two-primaries") == "yes":
            return "DRBD allows two primaries"
        differs = drbd.find_unloaded_change(node)
        if not differs:
            return ""
        return Problem(
            f"the files in /etc/drbd.d differ from what runs: {differs}",
            f"both nodes need the same file, with protocol C; {drbd.ADJUST}",
            command=f"drbdadm --dry-run adjust {drbd.NAME}",
        )

    def find_copy_problem(node: Node) -> str:
        return drbd.read_state(node).problem

    expected = "Connected and UpToDate, with protocol C, as in the file"
    require_no_problem(
        members(lab),
        find_copy_problem,
        expected,
        "drbdadm status",
        "resource",
        says=_findings.explain_unequal_copies,
    )
    require_no_problem(members(lab), find_setting_problem, expected, "drbdadm status", "now")


@check(
    1,
    "only a primary can mount the device; a secondary cannot even read it",
    f"`mkfs.ext4 {drbd.DEVICE}` once, on the primary; never use the disk below DRBD",
    f"{GUIDE}, Basic manual fail-over",
    "copies",
)
def test_mounted(lab: Lab) -> None:
    """One node has the replicated device on /srv/data"""

    def read_source(node: Node) -> str:
        source = node.run("findmnt --noheadings --output SOURCE %s", drbd.FOLDER).stdout
        return " ".join(source.split()) or "nothing"

    require_soon(
        lambda: lab.each(read_source, members(lab)),
        lambda sources: sorted(sources.values()) == [drbd.DEVICE, "nothing"],
        within="resource",
        expected=f"{drbd.DEVICE} on one node, and nothing on the other one",
        command=f"findmnt {drbd.FOLDER}",
        says=_findings.explain_mounts,
    )


def _require_files(lab: Lab, prefix: str) -> None:
    """Raise Mismatch unless the replicated disk has a file PREFIX-NODE for each member."""
    wanted = [f"{prefix}-{node.name}" for node in members(lab)]
    present = []
    for node in members(lab):
        if drbd.list_mounts(node):
            present += node.run("ls %s", drbd.FOLDER).stdout.split()
    lacking = [name for name in wanted if name not in present]
    require(
        not lacking,
        expected=f"{drbd.FOLDER} has {' and '.join(wanted)}",
        observed=f"it lacks {' and '.join(lacking)}",
        command=f"ls {drbd.FOLDER}",
        says=lambda: f"On the replicated disk, {drbd.FOLDER} lacks {' and '.join(lacking)}.",
    )


@pytest.mark.check(
    points=1,
    hint="let that node mount the replicated disk, and then write its greeting again; a file that "
    "you write while nothing is mounted stays on the node's own disk",
    more="unmount and demote on the old node, then promote and mount on the new one",
    read=f"{GUIDE}, Basic manual fail-over",
    needs=("mounted",),
)
def test_switched(lab: Lab) -> None:
    """Each node has left its greeting on the replicated disk"""
    _require_files(lab, "hello")


@pytest.mark.check(
    points=2,
    hint="the node that gives way loses all that it wrote during the split; run the cells of the "
    "split again, and save that node's order first",
    more="while both sides are mounted, `scp` the order to the node that keeps its data",
    read=f"{GUIDE}, Manual split brain recovery",
    needs=("mounted",),
)
def test_reunited(lab: Lab) -> None:
    """The orders of both sides have survived the split brain"""
    _require_files(lab, "order")


def _find_resource_problem(node: Node, cib: Element) -> str:
    """Say what is wrong with the resources, their monitors or their units; empty if nothing."""
    resources = effective.resources(node, cib, node.name)
    if absent := [name for name in (DISK, FILES, ADDRESS, SERVICE) if name not in resources]:
        return f"there is no resource {absent[0]}"
    if DISK not in pacemaker.status(node).promotable:
        return f"{DISK} is no promotable clone"
    if unmonitored := promotions.find_unmonitored_roles(node, cib, DISK):
        role, why = next(iter(unmonitored.items()))
        hint = f"give it a frequent monitor with `role={role}` and its own interval"
        return Problem(f"in the role {role}, {DISK} has {why}", hint)
    for name in (FILES, ADDRESS, SERVICE):
        if (result := check_monitors(resources[name])) is not True:
            return f"{name} has {result}"
    for unit in ("drbd.service", "orders.service", "srv-data.mount"):
        if not find_boot_problem(node, unit):
            return f"systemd starts {unit} at boot, behind the cluster's back"
    return ""


@check(
    3,
    "a monitor without a role watches only the secondary; give each role its own interval",
    "`pcs resource config` shows the operations; the cluster alone may start what it manages",
    f"{GUIDE}, Integrating DRBD with Pacemaker clusters",
    "mounted",
)
def test_managed(lab: Lab, cib: Element) -> None:
    """The cluster alone runs DRBD and the service, and monitors all of it"""
    expected = f"the promotable clone {DISK}, and {FILES}, {ADDRESS} and {SERVICE}, all monitored"
    command = "pcs resource config"
    require_no_problem(
        members(lab), lambda node: _find_resource_problem(node, cib), expected, command
    )
    pair.require_recovery(timing.simulate_first_start(lab[1], cib), DISK, FILES, ADDRESS, SERVICE)

    def read_view() -> dict[str, list[str]]:
        status, server = pacemaker.status(lab[1]), pair.fetch_page(lab)
        return {
            "promoted": [place for name, place in status.promoted if name == DISK],
            "the page comes from": [server] if server else [],
        }

    require_soon(
        read_view,
        lambda view: bool(view["promoted"]) and view["promoted"] == view["the page comes from"],
        within="failover",
        expected="the service answers on the promoted node",
        command="pcs status; curl $VIP",
    )


def _find_switch_flaw(server: Node, cib: Element) -> str:
    """Say what would go wrong if the other node became the primary; empty if nothing."""
    heir = pair.get_peer(server).name
    unconstrained = scheduler.copy_without_locations(cib)
    # A high preference holds each resource on the old node, so only a mandatory rule can move it.
    for name in (FILES, ADDRESS, SERVICE):
        unconstrained = scheduler.copy_with_preference(unconstrained, name, server.name, 100_000)
    graph = scheduler.compute_graph(server, promotions.copy_with_primary(unconstrained, heir, DISK))
    steps = promotions.index_steps(graph)
    for name in (FILES, ADDRESS, SERVICE):
        if (name, "start") not in steps or steps[name, "start"].get("on_node") != heir:
            return Problem(
                f"{name} would not follow",
                "it needs a mandatory colocation with the role `Promoted` of the clone, itself or "
                "through its group; the clone alone runs on both nodes",
            )
    for earlier, later in (
        ((SERVICE, "stop"), (FILES, "stop")),
        ((FILES, "stop"), (DISK, "demote")),
        ((DISK, "promote"), (FILES, "start")),
        ((FILES, "start"), (SERVICE, "start")),
    ):
        if not promotions.can_complete(graph, earlier, later):
            return "the switch would never end"
        if not promotions.waits_for(graph, steps[later], steps[earlier]):
            hint = (
                "order the mount after the clone's `promote`, not its `start`; the cluster then "
                "also unmounts before it demotes"
            )
            (first, first_action), (then, then_action) = earlier, later
            return Problem(
                f"the {then_action} of {then} would not wait for the {first_action} of {first}",
                hint if DISK in (first, then) else "",
            )
    return ""


@check(
    3,
    "DRBD runs on both nodes, so both constraints must name its role or action, not only the clone",
    "colocate with `Promoted`, and order after `promote`; a group starts its members in turn",
    "Pacemaker Explained, promotable clone constraints",
    "managed",
)
def test_together(lab: Lab, cib: Element) -> None:
    """The service follows the primary, in the right order"""
    flaw = _find_switch_flaw(pair.wait_for_server(lab), cib)
    require(
        not flaw,
        expected="when the roles change: stop, unmount, demote, promote, mount, start",
        observed=flaw,
        command="pcs constraint --full; pcs resource config",
        says=lambda: explain_problem("If the roles changed", flaw),
    )


@check(
    1,
    "`pcs status --full` shows what is not ready, and what has failed",
    "remove the cause of a failure first; then `pcs resource cleanup` clears it",
    "pcs(8)",
    "fencing",
    "managed",
)
def test_healthy(lab: Lab) -> None:
    """Nothing has failed, and fencing is on"""
    require_healthy(*members(lab))
    require_invariants(restrict_to(*members(lab)))


@pytest.fixture(scope="module")
def partition(lab: Lab) -> Verdicts:
    """The drill tries one node as the primary. Equal files prove the same for the other one."""

    def read_handlers(node: Node) -> list[str]:
        lines = [line.split() for line in node.run("drbdadm dump %s", drbd.NAME).stdout.split("\n")]
        wanted = ("fencing", "fence-peer", "unfence-peer", "after-resync-target")
        return sorted(" ".join(words) for words in lines if words and words[0] in wanted)

    require_soon(
        lambda: lab.each(read_handlers, members(lab)),
        lambda by_node: len({tuple(lines) for lines in by_node.values()}) == 1,
        within="now",
        expected="the same fencing policy and handlers on both nodes",
        command=f"drbdadm dump {drbd.NAME}",
    )
    expected = "the handler's timeout outlasts a fencing, and is 10 s or more below that of promote"
    require_no_problem(members(lab), timing.find_handler_problem, expected, "drbdadm dump", "now")
    # No constraint may bar the other node yet. The drill would take an old one for the work of the
    # student's fence handler.
    spare = pair.get_peer(shop.wait_for_server(lab))
    require(
        wait_for(lambda: shop.could_take_over(spare), "daemon", every=shop.EVERY),
        expected="before the drill, the other node could take over",
        observed=f"{spare.name} would not be promoted; a constraint may be left from earlier",
        command="pcs constraint --full",
        says=lambda: _findings.explain_barred_spare(spare),
    )
    return run_drill(shop.cut_replication, lab, Verdicts)


@check(
    3,
    "one policy holds all writes back until the handler has ended; `journalctl` has its messages",
    "`fencing` belongs into the section `disk`, and `drbdadm adjust data` puts it into force",
    "drbd.conf(5), fencing",
    "together",
    "healthy",
)
def test_stale_copy(partition: Verdicts) -> None:
    """Without replication, the primary goes on only when the old copy cannot take over"""
    require(
        not partition.during,
        expected="an order is acknowledged, and only after the other node is ruled out",
        observed=partition.during,
        command="pcs constraint --full; drbdadm status",
        says=lambda: _findings.explain_stale_copy(get_current_lab(), partition.during),
    )


@check(
    1,
    "a second handler must remove the constraint when the copy has caught up",
    "`pcs constraint --full` shows a leftover; delete it only while both disks are UpToDate",
    f"{GUIDE}, Using resource-level fencing in Pacemaker clusters",
    "stale_copy",
)
def test_forgiven(partition: Verdicts) -> None:
    """When replication is back, the other node could take over again"""
    require(
        not partition.after,
        expected="an equal copy, which the cluster would promote",
        observed=partition.after,
        command="pcs constraint --full; drbdadm status",
        says=lambda: _findings.explain_no_secondary(get_current_lab(), partition.after),
    )


@pytest.fixture(scope="module")
def power_cut(lab: Lab) -> shop.PowerCut:
    return run_drill(shop.lose_the_primary, lab, shop.PowerCut)


@check(
    3,
    "the journal of the other node shows each step: the fencing, the promotion, the mount",
    "`stonith-timeout` must be twice sbd's msgwait, and promote needs more time than the handler",
    f"{SBD}; {GUIDE}, Replication modes",
    "forgiven",
)
def test_no_loss(power_cut: shop.PowerCut) -> None:
    """After a power cut, the other node serves every acknowledged order"""
    require(
        not power_cut.during,
        expected="the other node takes over, and has every acknowledged order",
        observed=power_cut.during,
        command="pcs status",
        says=lambda: _findings.explain_failed_takeover(get_current_lab(), power_cut),
    )


@check(
    1,
    "only the cluster may start DRBD and mount it; see `journalctl -b` on the node that booted",
    "look for a mount at boot, as in /etc/fstab; that node's handler must remove the constraint",
    f"{GUIDE}, Integrating DRBD with Pacemaker clusters",
    "no_loss",
)
def test_returns(power_cut: shop.PowerCut) -> None:
    """The dead node returns as the secondary, and never mounts beside the primary"""
    require(
        not power_cut.after,
        expected="it catches up, and mounts nothing",
        observed=power_cut.after,
        command=f"drbdadm status; findmnt {drbd.FOLDER}",
        says=lambda: _findings.explain_no_secondary(get_current_lab(), power_cut.after),
    )
