"""Bring a cluster back after a drill, a check or an experiment has broken it.

The caller describes in a `Baseline` what was well before. `recover` repairs only that, so whatever
was wrong before stays wrong, and halab does none of the student's graded work.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass

from halab.access.addresses import Sight
from halab.cluster import pacemaker, scheduler
from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.drills import end_standby, node_repair
from halab.host import packet_filter
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


@dataclass(frozen=True, kw_only=True)
class Baseline:
    """What was well before a fault. Nodes are given by their names.

    Attributes:
        reachable: the nodes that answered over SSH.
        members: the nodes on which corosync and pacemaker ran.
        online: the nodes that pacemaker must show as online again.
        ready: the nodes that were neither in standby nor in maintenance before. If one of them is
            now, the fault has caused that, and `recover` ends it.
        damaged: the nodes that need a repair even if their daemons run, as with a full disk.
        had_failures: pacemaker listed failed actions already, so the list must stay.
        repairs_network: the fault may have cut cables or added packet filters.
        foreign_tables: the nft tables that dropped packets on the lab host already before. They
            belong to somebody else's fault, such as a student's partition, so they stay.
        reprobes: the fault may have started or stopped a resource behind pacemaker's back.
    """

    reachable: Collection[str]
    members: Collection[str]
    online: Collection[str]
    ready: Collection[str] = ()
    damaged: Collection[str] = ()
    had_failures: bool = False
    repairs_network: bool = False
    foreign_tables: Collection[str] = ()
    reprobes: bool = False


def recover(
    lab: Lab,
    baseline: Baseline,
    *,
    undo_on_nodes: Callable[[], object] = lambda: None,
    undo_in_cluster: Callable[[], object] = lambda: None,
    announce: Callable[[str], object] = lambda action: None,
) -> None:
    """Bring the cluster back to its baseline. Raises HalabError if it does not recover.

    Args:
        lab: the lab of the cluster.
        baseline: what was well before.
        undo_on_nodes: undoes the caller's changes on the nodes, before any daemon is restarted.
        undo_in_cluster: undoes the caller's changes in the CIB, once the nodes have joined. It
            also runs if one does not join.
        announce: gets each action in words that follow "halab has".
    """
    if baseline.repairs_network:
        _repair_network(lab, baseline)
    switched_on = _bring_up_nodes(lab, baseline)
    for node in switched_on:
        announce(f"switched {node.name} on again")
    undo_on_nodes()

    members = _select_nodes(lab, baseline.members)
    healthy = node_repair.list_healthy(lab)
    stopped_members = [node.name for node in members if node not in healthy]
    broken = _select_nodes(lab, [*baseline.damaged, *stopped_members])
    try:
        lab.each(node_repair.repair, broken)
        for node in broken:
            if node not in switched_on:
                announce(f"brought {node.name} back into the cluster")
        if members:
            _wait_until_online(members[0], baseline.online)
    finally:  # the caller's changes, such as a ban, must go even if a node stays broken
        undo_in_cluster()
    if not members:  # there was no cluster
        return

    member = members[0]
    _end_standby_and_maintenance(member, baseline.ready, announce)
    for node in broken:  # one at a time, because a node fetches the CIB from the others
        node_repair.repair_cib_file(node)
    wait_until_at_rest(member)
    if baseline.had_failures:  # a cleanup would also erase the failures from before the fault
        return
    if baseline.reprobes:
        # Unlike a cleanup, a refresh also probes the resources that have no recorded failure.
        member.run("crm_resource --refresh")
        wait_until_at_rest(member)
        if broken:
            remove_stray_addresses(member)
    elif pacemaker.status(member).failures:
        member.run("crm_resource --cleanup")
        wait_until_at_rest(member)
        announce("cleaned up the failures of the last experiment")


def is_at_rest(node: Node) -> bool:
    """Tell whether the DC is idle, and the scheduler has no work that the DC has yet to notice.

    `crm_resource --wait` asks the same, but always sleeps for two seconds first.
    """
    return pacemaker.idle(node) and not scheduler.has_work(node, pacemaker.cib(node))


def wait_until_at_rest(node: Node, within: str | float = "resource") -> None:
    """Wait until the cluster has nothing left to do. Raises DeadlinePassed."""
    what = "the cluster has nothing left to do"
    eventually(lambda: is_at_rest(node), within=within, what=what, retry=(HalabError,))


def find_address_resource(node: Node) -> str:
    """Return the name of the resource that manages the virtual IP; empty if there is none."""
    path = f"instance_attributes/nvpair[@name='ip'][@value='{node.lab.virtual_ip}']"
    for primitive in pacemaker.cib(node).iter("primitive"):
        if primitive.find(path) is not None:
            return primitive.get("id", "")
    return ""


def remove_stray_addresses(member: Node) -> None:
    """Remove the virtual IP from each node where the idle cluster has not placed it.

    If `member` sees the address placed nowhere, all nodes keep it.
    """
    placed_on = pacemaker.status(member).resources.get(find_address_resource(member), ())
    if not placed_on:
        return
    for node in member.lab:
        is_stray = node.name not in placed_on and member.lab.sight(node) is Sight.HELD
        if is_stray and pacemaker.idle(member):
            node_repair.remove_address(node)


def _select_nodes(lab: Lab, names: Collection[str]) -> tuple[Node, ...]:
    """Return the lab's nodes with these names, and ignore any name that no node has.

    The names may come from a note on disk, into which a student's notebook can write anything.
    """
    return tuple(node for node in lab if node.name in names)


def _repair_network(lab: Lab, baseline: Baseline) -> None:
    """Remove the drop rules and the delays that faults have added, except the foreign tables."""
    if not lab.settings.capabilities.owns_network:
        return
    # `network.heal` removes every drop rule, and would end somebody else's fault, too. So if there
    # is such a fault, we only delete the other tables, with `packet_filter.heal`.
    if not baseline.foreign_tables:
        lab.network.heal(node.name for node in _select_nodes(lab, baseline.damaged))
    packet_filter.heal(lab.host, but=baseline.foreign_tables)


def _bring_up_nodes(lab: Lab, baseline: Baseline) -> tuple[Node, ...]:
    """Make the baseline's nodes answer over SSH again, and return those that did not run."""
    nodes = _select_nodes(lab, baseline.reachable)
    not_running = tuple(node for node in nodes if node.state != "running")
    # `bring_up` also plugs in the cable, which a running node may have lost for another reason.
    lab.each(node_repair.bring_up, nodes if baseline.repairs_network else not_running)
    return not_running


def _wait_until_online(member: Node, names: Collection[str]) -> None:
    """Wait until `member` sees a DC, and these nodes online."""

    def are_online() -> bool:
        node_repair.restart_if_down(member)
        status = pacemaker.status(member)
        return bool(status.dc) and set(names) <= set(status.online)

    what = f"{', '.join(names) or 'the nodes'} are online again"
    eventually(are_online, within="election", every=0.3, what=what, retry=(HalabError,))


def _end_standby_and_maintenance(
    member: Node, ready_before: Collection[str], announce: Callable[[str], object]
) -> None:
    status = pacemaker.status(member)
    for state, names in (("standby", status.standby), ("maintenance", status.maintenance)):
        for name in sorted(set(names) & set(ready_before)):
            end_standby.end(member, name, state)
            announce(f"ended the {state} of {name}")
