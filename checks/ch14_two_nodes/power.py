"""Check for the empty nodes that chapter 14 needs, and cause its power failure of both nodes."""

from contextlib import suppress

from halab.cluster import corosync, pacemaker
from halab.core import progress_events
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import WAITS
from halab.lab import mutual_pcs
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import boot_delay, pair
from ..common.crash_test import wait_for
from ..common.pair import members

#: This file is on the members once this chapter has begun on empty nodes.
MARK = "/var/lib/halab-two-nodes"
#: Succeeds on a node of this chapter's cluster, also if the student has mistyped its name.
IS_OURS = f"""grep -qs cluster_uuid {pair.FILE} && {{ grep -q 'cluster_name: pair$' {pair.FILE} ||
test -e {MARK} -a $(grep -c ring0_addr {pair.FILE}) -le 2; }}"""
#: Succeeds on a node without a corosync.conf, or with the example that Debian installs.
IS_EMPTY = f"test ! -e {pair.FILE} || grep -q 'cluster_name: debian$' {pair.FILE}"
#: This file is on the first node from the power failure until the second node has power again.
ALONE = "/var/lib/halab-alone"


def require_empty_nodes(lab: Lab) -> None:
    """Prepare the nodes for this chapter. Raises StudentError if one has another cluster.

    halab withdraws its own login for pcs, because setting that up is the student's task.
    """
    running = [node for node in lab if node.state == "running"]  # the chapter switches some off
    if used := [
        node.name for node in running if not (node.run(IS_EMPTY).ok or node.run(IS_OURS).ok)
    ]:
        raise StudentError(
            "nodes without the cluster of another chapter",
            f"there is one on {', '.join(used)}",
            'halab.reset("14-two-nodes") in a cell; it keeps your cluster for `halab restore`',
        )
    lab.each(mutual_pcs.withdraw, tuple(running))
    lab.each(
        lambda node: node.check_output("touch %s", MARK),
        tuple(node for node in members(lab) if node in running),
    )


def fail_and_boot_first(lab: Lab) -> bool:
    """Cut the power of both members, boot only the first, and tell whether it gets quorum."""
    first, _ = members(lab)
    progress_events.report_step("cutting the power of both nodes")
    lab.each(lambda node: node.power_off(), members(lab))
    lab.close()
    progress_events.report_step(f"booting only {first.name}")
    first.start()
    return await_lone_boot(first)


def await_lone_boot(first: Node) -> bool:
    """Wait until the first node has elected itself, and return whether it has quorum."""
    first.wait_for_ssh()
    first.put("", ALONE)
    progress_events.report_step(f"waiting until {first.name} has elected itself")
    if not wait_for(lambda: pacemaker.status(first).dc, "election", patience=90):
        raise StudentError(
            f"{first.name} starts the cluster at boot",
            "its pacemaker does not answer",
            f"run `virsh start {first.lab[2].name}`, and go back to the exercise `start`",
        )
    return bool(corosync.quorate(first))


def power_back(lab: Lab) -> None:
    """Power on both members, and wait until both answer."""
    for node in members(lab):
        node.start()
        node.wait_for_ssh()
        with suppress(HalabError):  # pcsd is ready later than pacemaker
            node.run(boot_delay.BOOTED, timeout=WAITS["boot"])
    lab[1].check_output("rm -f %s", ALONE)
