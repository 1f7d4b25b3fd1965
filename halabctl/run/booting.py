"""Boot a cluster that was stopped or replaced, and wait until a chapter can go on with it."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from halab.cluster import fencing, pacemaker
from halab.core import progress_events
from halab.core.capabilities import NodeState
from halab.core.errors import HalabError
from halab.core.timeouts import eventually, stays
from halab.drills import lab_lock
from halab.drills.drill_notes import undone_by
from halab.grading import settled
from halab.host import saved_clusters
from halab.host.broker import Client
from halab.lab.fence_device import FenceDevice
from halabctl.root_side.broker.cluster_keeper import Resumed
lazy from halab.drills import drill_undo
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node
lazy from halabctl.migrations import experiments

#: Shortens the election in a node's saved CIB. A node that is late for it must not be fenced.
SHORT_ELECTION = """crm_attribute --name startup-fencing --update false
crm_attribute --name dc-deadtime --update 2s"""
#: Undoes `SHORT_ELECTION`. It takes the old dc-deadtime.
RESTORE_ELECTION = """crm_attribute --name dc-deadtime --update %s &&
crm_attribute --name startup-fencing --delete"""
_USE_SAVED_CIB = f"export CIB_file={pacemaker.SAVED}"
#: Prints the saved CIB's version and dc-deadtime. It fails unless corosync still waits for its
#: start after the boot, and startup-fencing is not set.
_READ_SAVED_CIB = f"""set -e; {_USE_SAVED_CIB}; \
test -z "$(pidof corosync; grep startup-fencing $CIB_file)"
systemctl list-jobs --no-legend corosync.service | grep -q start
head -n 1 $CIB_file | grep -o 'epoch="[0-9]*"'
crm_attribute --name dc-deadtime --query --quiet"""


def resume(lab: Lab, line: Callable[[str], None]) -> bool:
    """Boot the lab's cluster if it was stopped. Return whether all nodes then answer.

    The cluster may have been broken before, so only a damaged disk is an error (LabError).
    """
    if not saved_clusters.stopped_mark(lab.settings.paths).exists():
        return False
    line("resuming your lab")
    resumed = Client(lab.settings.paths.broker).ask("resume_cluster", Resumed)
    for note in resumed.notes:
        line(note)
    nodes = tuple(lab.node(name) for name in resumed.nodes)
    answers_ssh_by_node = lab.each(lambda node: _wait_for_boot(node, line), nodes)
    if sum(answers_ssh_by_node.values()) < len(lab.nodes):
        return False
    if not resumed.recorded:
        with suppress(FileNotFoundError):
            FenceDevice(lab).start(lab.nodes[0].get(fencing.KEY))
    lab_lock.undo_killed_drill(lab)
    progress_events.publish(
        progress_events.Step("now", "waiting for pacemaker to start the resources")
    )
    try:
        with _shorten_election(lab):
            wait_until_settled(lab)
        experiments.migrate(lab)
    except HalabError:
        line("the cluster has not settled yet; `crm_mon -1` on a node shows its state")
    return True


def finish_interrupted_boot(lab: Lab) -> None:
    """Boot the lab's cluster, or wait for the nodes that an interrupted command has started."""
    if saved_clusters.stopped_mark(lab.settings.paths).exists():
        resume(lab, lambda text: None)
        return
    if all(node.state is NodeState.RUNNING for node in lab):
        with suppress(HalabError):  # the cluster may have been broken before
            lab.each(lambda node: node.wait_for_ssh())
            wait_until_settled(lab)


@contextmanager
def _shorten_election(lab: Lab) -> Iterator[None]:
    """Shorten the first DC election (dc-deadtime), because all nodes are known to be up.

    Each change raises the version of a node's CIB, so all must have the same one, or an older CIB
    might win. The settings come back after the block, even after a kill.
    """
    results = list(lab.each(lambda node: node.run(_READ_SAVED_CIB)).values())
    # The shortcut needs every node's command to succeed, and all to print the same.
    if not all(results) or len({result.stdout for result in results}) > 1:
        yield
        return
    undo = f"pidof pacemaker-based || {_USE_SAVED_CIB}\n{RESTORE_ELECTION}"
    with drill_undo.record_drill(lab, "a boot"), ExitStack() as stack:
        for node in lab:
            stack.enter_context(undone_by(node, undo, results[0].stdout.splitlines()[-1]))
        lab.each(
            lambda node: node.run(f"pidof corosync && exit; {_USE_SAVED_CIB}\n{SHORT_ELECTION}")
        )
        yield


def _wait_for_boot(node: Node, line: Callable[[str], None]) -> bool:
    """Wait for a node's SSH, tell `line` the result, and return whether the node answers."""
    try:
        node.wait_for_ssh()
    except HalabError as error:
        line(f"{node.name} runs, but does not answer SSH; `halab console {node.name}` reaches it")
        line(f"  seen: {error.seen or error.expected}")
        return False
    line(f"{node.name} answers")
    return True


def wait_until_settled(lab: Lab) -> None:
    """Wait until no service starts and pacemaker has nothing to do. Raises DeadlinePassed."""
    eventually(
        lambda: stays(lambda: settled.read_views(lab), samples=2),
        within="election",
        every=0.3,
        what="the cluster has settled",
    )
