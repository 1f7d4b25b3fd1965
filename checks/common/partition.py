"""A partition that a cell makes with nft, on the lab host's end of one node's cable.

    %%host --watch partition
    nft -f - <<EOF
    table netdev halab_fault_partition {
      chain sent { type filter hook ingress device pacemaker02 priority 0; udp dport 5405 drop; }
      chain heard { type filter hook egress device pacemaker02 priority 0; udp dport 5405 drop; }
    }
    EOF

    %%host --watch reconnect
    nft delete table netdev halab_fault_partition

Only corosync's packets are dropped, so SSH, the page and fence_xvm still work. The first experiment
ends its `prepare` with `expect(node)`, and has `undo=undo`. The second has `prepare=before_repair`.
`heal` knows the table by the start of its name, and a stopped lab keeps no table of this family.
"""

import re
from collections.abc import Collection, Sequence
from contextlib import ExitStack, suppress
from threading import Event, Thread

from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.host.lab_host import Host
from halab.lab.lab import Lab
from halab.lab.node import Node

TABLE = "netdev halab_fault_partition"
#: Corosync's default (corosync.conf(5), mcastport).
PORT = "5405"
#: Seconds between two polls for a new cable. A node needs longer than this to boot.
POLL = 0.2
#: The threads that keep a partition in force, each with the event that ends it.
_keepers: list[tuple[Thread, Event]] = []


def expect(node: Node, ports: Collection[str] = (PORT,), others: Sequence[str] = ()) -> None:
    """Make the next cell's table cut this node off in every lab, and also after its reboot.

    `ports` are those that the table names. `others` are the other members, by default all nodes.
    """
    _stop_keepers()
    reason = _explain_missed_packets(node, ports)
    if reason:
        print(f"{reason}, so halab also drops the packets on the bridge while this table exists.")
    ended = Event()
    peers = list(others) or [peer.name for peer in node.lab if peer.name != node.name]
    thread = Thread(target=_keep_cut_off, args=(node, peers if reason else [], ended), daemon=True)
    _keepers.append((thread, ended))
    thread.start()


def before_repair(lab: Lab) -> None:
    """Stop keeping the partition in force, before the student's cell deletes the table.

    On Open vSwitch, also delete our flows, which outlive the notebook's kernel that has added them.
    """
    _stop_keepers()
    if lab.settings.bridge_type == "openvswitch":
        lab.network.heal(())


def undo(lab: Lab) -> str:
    """End the partition, and say so if it was still there."""
    _stop_keepers()
    was_there = _read_table(lab.host)
    lab.network.heal(())
    return "deleted the firewall rules of the partition" if was_there else ""


def _explain_missed_packets(node: Node, ports: Collection[str] = (PORT,)) -> str:
    """Return why the cell's rules would miss packets of corosync; empty if they catch all."""
    if node.lab.settings.bridge_type == "openvswitch":
        return "Open vSwitch can take a packet before nft sees it"
    sockets = node.run("ss --udp --listening --numeric --processes").stdout
    if set(re.findall(r':(\d+) .*"corosync"', sockets)) != set(ports):
        return f"Your corosync uses another port than {' and '.join(ports)}"
    return ""


def _keep_cut_off(node: Node, others: list[str], ended: Event) -> None:
    """Wait for the table, and keep the node cut off until somebody deletes it.

    The bridge also drops the packets between the node and `others`.
    """
    lab, host = node.lab, node.lab.host
    with suppress(HalabError), ExitStack() as stack:  # the cell has failed, or the lab has ended
        eventually(lambda: ended.is_set() or _read_table(host), within="daemon", every=POLL)
        rules, hooked_cable = _read_table(host), _read_cable_index(node)
        if rules and others:
            stack.enter_context(lab.network.dropping(([node.name], others), (others, [node.name])))
        # A node that restarts gets a new cable, and older kernels remove a chain with its
        # interface. As one transaction, this cannot bring back a table that was just deleted.
        recreate_table = f"delete table {TABLE}\n{rules}".encode()
        while not ended.wait(POLL) and _read_table(host):
            cable = _read_cable_index(node)
            if cable not in ("", hooked_cable) and host.run("nft -f -", input=recreate_table).ok:
                hooked_cable = cable


def _stop_keepers() -> None:
    while _keepers:
        thread, ended = _keepers.pop()
        ended.set()
        thread.join()


def _read_table(host: Host) -> str:
    """Return the partition's nft table as text; empty if it does not exist."""
    return host.run(f"nft list table {TABLE}").stdout


def _read_cable_index(node: Node) -> str:
    """Return the interface index of the node's cable; empty while the node has no power."""
    return node.lab.host.run("ip -oneline link show %s", node.name).stdout.partition(":")[0]
