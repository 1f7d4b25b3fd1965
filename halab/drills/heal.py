"""`heal` makes the course's cluster healthy, whatever has happened to it, and verifies that.

It is `recovery.recover` for all nodes. Unlike that, it ends every standby, and restarts daemons as
a last resort.
"""

from collections.abc import Iterator
from contextlib import suppress

from halab.access.addresses import Sight
from halab.access.http import ask
from halab.cluster import corosync, pacemaker
from halab.core.errors import DeadlinePassed, HalabError, LabError, StudentError, as_lab_errors
from halab.core.timeouts import eventually, seconds, stays
from halab.drills import end_standby, recovery
from halab.drills.node_repair import (
    CORES,
    find_cib_file_problem,
    find_daemon_problem,
    require_healthy_status,
    restart,
    restart_if_down,
)
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Prints a digest of all that a start of corosync reads; `%s` is its configuration file.
_DIGEST_COROSYNC_FILES = """{ systemctl cat corosync
find %s /etc/corosync /etc/default/corosync /etc/hosts -type f -exec sha256sum {} +
} | sha256sum"""
#: A cache for `_differs_from_its_file`. Each entry is (node, digest of its files, running values)
#: of a moment at which corosync ran with just what its file says.
_in_force: set[tuple[str, str, str]] = set()


@as_lab_errors()
def heal(lab: Lab, *, settings: bool = True) -> None:
    """Bring the cluster back to health.

    Afterwards every fault is undone, all nodes are members and ready, no failure is left, and one
    node holds the address and serves its page.

    Args:
        lab: the lab of the cluster.
        settings: also undo what may be the student's own setting: the constraints that `move` and
            `ban` left, and values of corosync that differ from its file. A check leaves them.

    Raises LabError with what is still wrong after the daemons were restarted: on the nodes that
    have a problem, or on all nodes if none has one (then a DC that stays busy for minutes may be to
    blame)."""
    names = [node.name for node in lab]
    all_is_well = recovery.Baseline(
        reachable=names, members=names, online=names, damaged=names, repairs_network=True
    )

    def undo_administration() -> None:
        with suppress(HalabError):  # the verification tries again
            node = find_quorate_node(lab)
            _undo_administration(node, pacemaker.status(node), settings=settings)

    patience = 60  # seconds
    try:
        recovery.recover(lab, all_is_well, undo_in_cluster=undo_administration)
    except HalabError:  # it has waited already, and the verification says what is wrong
        patience = 20
    try:
        _verify(lab, patience, settings=settings)
    except LabError:
        broken = tuple(node for node in lab if find_daemon_problem(node))
        lab.each(restart, broken or lab.nodes)
        _verify(lab, "election", settings=settings)
    if settings and _load_corosync_files(lab):
        _verify(lab, "election", settings=settings)


def _load_corosync_files(lab: Lab) -> bool:
    """Make corosync run with what its file says on every node. Return True if a node differed.

    A reload comes first. Nodes where it is not enough are restarted.
    Raises StudentError if corosync would not start with the file."""

    def list_differing() -> tuple[Node, ...]:
        differs = lab.each(_differs_from_its_file)
        return tuple(node for node in lab if differs[node.name])

    if not list_differing():
        return False
    lab.nodes[0].check_output("corosync-cfgtool -R")
    lab.each(restart, list_differing())
    return True


def _differs_from_its_file(node: Node) -> bool:
    """Tell whether corosync would start with other values than it runs with.

    The trial start takes a second. It is not repeated while files and values stay the same.
    """
    files = node.run(_DIGEST_COROSYNC_FILES, corosync.find_config_path(node)).stdout
    running = corosync.parse_settings(
        node.run("timeout 5 sh -c %s", corosync.SETTINGS_COMMAND).stdout
    )
    state = (node.name, files, repr(running))
    if state not in _in_force:
        if corosync.find_pending_changes(node):
            return True
        _in_force.add(state)
    return False


def _verify(lab: Lab, within: str | float, *, settings: bool) -> None:
    """Wait until the cluster has no problems, cleaning up meanwhile.

    Raises LabError with those that are left."""

    def clean_up_and_look() -> list[str]:
        """The problems, after a clean-up if there are any."""
        # Two samples: a clean-up starts its probes a moment later, and they may find that a
        # resource is gone.
        problems = stays(
            lambda: list(list_problems(lab)),
            lambda problems: not problems,
            samples=2,
            every=seconds(0.5),
        )
        if problems:
            with suppress(HalabError):
                lab.each(restart_if_down)
                _clean_up(lab, settings=settings)
        return problems

    try:
        eventually(
            clean_up_and_look,
            lambda problems: not problems,
            within=within,
            every=seconds(0.2),  # each poll is work for the nodes, more so for slow ones
            what="the cluster is healthy again",
            retry=(HalabError,),
        )
    except DeadlinePassed as passed:
        problems = "; ".join(passed.seen) if isinstance(passed.seen, list) else passed.seen
        raise DeadlinePassed(
            "the cluster is healthy again", problems, "halab reset 06, or halab down and halab run"
        ) from None


def find_quorate_node(lab: Lab) -> Node:
    """Return a node of the partition that has quorum, to run a command on.

    Raises StudentError if there is none."""
    for node in lab:
        with suppress(HalabError):
            if node.state == "running" and pacemaker.status(node).quorum:
                return node
    raise StudentError("a node that sees quorum", "none", "corosync-quorumtool -s, on every node")


def run_with_quorum(lab: Lab, command: str, *args: object) -> None:
    """Run a command on a node that has quorum; wait for one if there is none yet."""
    node = eventually(lambda: find_quorate_node(lab), within="election", retry=(HalabError,))
    node.check_output(command, *args)


def _clean_up(lab: Lab, *, settings: bool) -> None:
    """Undo standby and maintenance, clean up failures, and remove stray addresses.

    With `settings`, also undo moves.
    """
    try:
        node = eventually(lambda: find_quorate_node(lab), within="election", retry=(StudentError,))
    except DeadlinePassed:
        return
    status = pacemaker.status(node)
    _undo_administration(node, status, settings=settings)
    if status.failures:
        if _is_steadily_idle(node):
            node.run("crm_resource --cleanup")
    elif not ask(f"http://{lab.virtual_ip}/") and _is_steadily_idle(node):
        # Something ended and nobody noticed: find it now, not at the next monitor.
        node.run("crm_resource --refresh")
    recovery.remove_stray_addresses(node)


def _undo_administration(node: Node, status: pacemaker.Status, *, settings: bool) -> None:
    """Undo standby, maintenance and, with `settings`, moves; the commands run on `node`."""
    for name in status.standby:
        end_standby.end(node, name)
    for name in status.maintenance:
        end_standby.end(node, name, "maintenance")
    cib = pacemaker.cib(node)
    if "maintenance-mode" in pacemaker.get_nvpairs(cib, "crm_config"):
        node.check_output("crm_attribute --type crm_config --name maintenance-mode --delete")
    if settings:
        for constraint in pacemaker.list_constraints(cib):
            if constraint.get("id", "").startswith("cli-"):
                node.check_output("crm_resource --clear --resource %s", constraint["rsc"])


def _is_steadily_idle(node: Node) -> bool:
    """Tell whether the DC is idle twice in a row.

    A moment after a clean-up the DC probes everything. Another clean-up would start that again."""
    return stays(lambda: pacemaker.idle(node), samples=2, every=seconds(1))


def list_problems(lab: Lab) -> Iterator[str]:
    """Give a sentence for each thing that is wrong with the cluster or the course's page."""
    yield from list_cluster_problems(lab)
    sights = lab.holders()
    if list(sights.values()).count(Sight.HELD) != 1 or Sight.UNKNOWN in sights.values():
        seen = ", ".join(f"{sight} by {name}" for name, sight in sights.items())
        yield f"{lab.virtual_ip} is {seen}"
    page = ask(f"http://{lab.virtual_ip}/")
    if page is None or page != lab.holder():
        yield f"the page is served by {page or 'nobody'}"


def list_cluster_problems(lab: Lab) -> Iterator[str]:
    """Give a sentence for each node whose network, daemons or view of the cluster are wrong."""
    for name, fault in lab.network.faults(node.name for node in lab).items():
        yield f"{name}: {fault}"
    for name, problem in lab.each(_find_node_problem).items():
        if problem:
            yield f"{name}: {problem}"


def _find_node_problem(node: Node) -> str:
    """Say what is wrong with a node, or with its view of the cluster; empty if nothing is."""
    if node.state != "running":
        return node.state
    members = corosync.joined(node)
    if members != [other.number for other in node.lab]:
        return f"sees members {members}"
    try:
        status = require_healthy_status(node)
    except StudentError as error:
        return str(error.seen)
    if status.ready != tuple(other.name for other in node.lab):
        return f"sees ready {', '.join(status.ready) or 'nobody'}"
    state = pacemaker.read_controller_state(node, status)
    if state != "S_IDLE":
        return f"the DC is busy: {state}"
    cores = node.run(f"find {CORES} -name 'core*' -type f 2>/dev/null").stdout.split()
    leftovers = [*status.failures, *status.orphans, *status.unmanaged, *cores]
    return find_cib_file_problem(node) or ", ".join(leftovers)
