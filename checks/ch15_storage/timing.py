"""Test whether the delays and timeouts of chapter 15 fit together when the link is cut.

A drill sees only one outcome of a race, so these functions compute the worst case.
"""

import re

from halab.cluster import corosync, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.lab.node import Node

from ..common import pair, promotions, stonith
from ..common.problem import Problem
from . import sbd
from .shop import DISK

#: The seconds of `--timeout` that crm-fence-peer.sh takes by default.
HANDLER_DEFAULT = 90
#: A head start must exceed these seconds. A node that does not run the fence device first starts
#: and monitors it, which takes up to 20 s on emulated machines.
LEAD = 25
#: The seconds that a promotion needs at least, besides the handler's wait.
MARGIN = 10
#: The seconds that a node waits at least and at most before it fences.
Wait = tuple[int, int]


def find_lead_problem(first: Wait, second: Wait, priority: int) -> str:
    """Say why both nodes could fence each other at once; empty if one has a safe head start.

    With sbd, a node fences by writing a message, the poison pill, to the shared disk. `first` and
    `second` are the (shortest, longest) seconds that each node waits before that. The head start is
    the gap between the longest wait of one node and the shortest of the other: (0, 0) against (30,
    40) gives 30 s. It must exceed `LEAD`.

    `priority` is a further delay for the node with the lower priority. That may be either node, so
    we try both.
    """
    first_least, first_most = first
    second_least, second_most = second
    for shift in (priority, -priority):
        head_start = max(first_least + shift - second_most, second_least - shift - first_most)
        if head_start > LEAD:
            continue
        if first_least < first_most or second_least < second_most:
            return "the delay is random, so both nodes may write their pills at the same time"
        if priority and first != second:
            return "the fixed delay and the priority delay can cancel each other, so keep only one"
        if head_start:
            return f"the head start is only {head_start} s"
        return Problem(
            "both nodes could write their pills at the same time",
            "one node must wait before it fences, as in chapter 14",
            "`pcmk_delay_base=NODE:TIME` protects one node; a priority delay also needs a priority",
        )
    return ""


def find_race_problem(node: Node) -> str:
    """Say why a cut link could reset both nodes; empty if it could not."""
    cib, members = pacemaker.cib(node), pair.members(node.lab)
    first, second = (pair.compute_device_delays(member, cib) for member in members)
    for place in members:  # a fence device counts for the priority of the node that runs it
        moved = cib
        for device in stonith.read_devices(node):
            moved = scheduler.only_on(moved, device, place.name)
        state = scheduler.apply_transition(node, moved)
        priority = max(_simulate_priority_delay(member, state) for member in members)
        if problem := find_lead_problem(first, second, priority):
            return problem
    return ""


def _simulate_priority_delay(target: Node, cib: Element) -> int:
    """Return the seconds that the scheduler would wait before it fences this node."""
    graph = scheduler.compute_graph(target, cib, "--quorum", "true", "--node-fail", target.name)
    fences = graph.iterfind(".//crm_event[@operation='stonith']/attributes")
    return max(
        (int(fence.get("CRM_meta_priority_fencing_delay", "0")) for fence in fences), default=0
    )


def parse_handler_timeout(dump: str) -> int | None:
    """Return the timeout of crm-fence-peer.sh in `drbdadm dump`; None without that script.

    The last line and the last option count. A value that is no number counts as 0.
    """
    handlers = re.findall(r"(?m)^\s*fence-peer\s+(.*);", dump)
    if not handlers or "crm-fence-peer.sh" not in handlers[-1]:
        return None
    values = re.findall(r'\s(?:--timeout=|--timeout\s+|-t\s+)([^\s"]+)', handlers[-1])
    if not values:
        return HANDLER_DEFAULT
    return int(values[-1]) if re.fullmatch("[0-9]{1,9}", values[-1]) else 0


def simulate_first_start(node: Node, cib: Element) -> Element:
    """Return the transition graph that would start everything, with this node as the primary."""
    empty = scheduler.all_restarted(
        scheduler.copy_without_locations(promotions.copy_as_managed(cib))
    )
    return scheduler.compute_graph(node, promotions.copy_with_primary(empty, node.name, DISK))


def find_handler_problem(node: Node) -> str:
    """Say why the timeout of this node's fence handler is too short or too long, if it is.

    DRBD's handler must wait longer than a fencing of this node can take: token, consensus, the
    delays and sbd's `msgwait`. It must also end `MARGIN` seconds before a promotion times out. All
    these times are in seconds.
    """
    # Only the dump of all resources has the section `common`, which comes first.
    timeout = parse_handler_timeout(node.run("drbdadm dump all").stdout)
    if timeout is None:  # the drill shows what happens then
        return ""
    cib, cmap = pacemaker.cib(node), corosync.cmap(node)
    fencing = sum(int(cmap[f"runtime.config.totem.{key}"]) for key in ("token", "consensus")) / 1e3
    priority_delay = pair.read_priority_delay(node, cib)
    _, longest_device_delay = pair.compute_device_delays(pair.get_peer(node), cib)
    fencing += priority_delay + longest_device_delay
    fencing += sbd.parse_timeouts(node.run("sbd -d %s dump", sbd.SHARED).stdout).get("msgwait", 0)
    if timeout <= fencing:
        return Problem(
            f"its handler gives up after {timeout} s, but fencing this node takes {fencing:g} s",
            "raise the handler's `--timeout` on both nodes; a fencing takes token and consensus, "
            "your delay, and `msgwait`",
        )
    promote = promotions.index_steps(simulate_first_start(node, cib)).get((DISK, "promote"))
    if promote is None:
        return ""
    for attributes in promote.iterfind("attributes"):
        allowed = int(attributes.get("CRM_meta_timeout", "0")) // 1000
        if fencing + MARGIN >= allowed:
            return f"a fencing takes {fencing:g} s; shorten your delay, or give promote more time"
        if timeout + MARGIN > allowed:
            return Problem(
                f"its handler waits for {timeout} s, but a promotion may take only {allowed} s",
                f"set the handler's `--timeout` at least {MARGIN} s below that of `promote`",
                f"it must still outlast a fencing, which takes {fencing:g} s",
            )
    return ""
