"""Repair one node as a person would do it: power, cable, SSH, its disk, the cluster's daemons."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, HalabError, LabError, StudentError, Unreachable
from halab.core.timeouts import eventually, stays
from halab.drills import drill_notes, units
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: The names of pacemaker's daemons as programs (pacemakerd(8); Pacemaker Administration,
#: "daemons").
PACEMAKER = (
    "pacemakerd",
    "pacemaker-based",
    "pacemaker-fenced",
    "pacemaker-execd",
    "pacemaker-attrd",
    "pacemaker-schedulerd",
    "pacemaker-controld",
)
DAEMONS = ("corosync", *PACEMAKER)
#: The folders that `faults.disk_full` fills, and the name of the file system that it mounts over
#: them.
WRITTEN_FOLDERS = ("/var/lib/pacemaker", "/var/lib/corosync", "/var/log")
FULL = "halab-full"
#: The files that faults damage. The backup that a fault leaves beside such a file has this suffix.
CONF = "/etc/corosync/corosync.conf"
APACHE = "/etc/apache2/apache2.conf"
BACKUP = ".before"
#: pacemakerd and corosync change into these folders, so their core files are there. A daemon may
#: dump core when another daemon was killed under it.
CORES = "/var/lib/pacemaker/cores /var/lib/corosync"
#: One command, because each one is a login. Only its last line decides the exit status.
_REMOVE_TRACES = f"""pids=$(pidof {" ".join(DAEMONS)}); test -z "$pids" || kill -CONT $pids
for dir in {" ".join(WRITTEN_FOLDERS)}; do
    while findmnt -n -o SOURCE $dir | grep -qx {FULL}; do umount -l $dir; done
done
tc qdisc del dev eth0 root netem 2>/dev/null
find {CORES} -name 'core*' -type f -delete 2>/dev/null
for file in {CONF} {APACHE}; do
    if test -e $file{BACKUP}; then mv $file{BACKUP} $file; fi
done"""


@contextmanager
def repair_after(node: Node) -> Iterator[None]:
    """Repair the node at the end of the block, whatever happened in it."""
    with drill_notes.record_undo(node, drill_notes.REPAIR):
        try:
            yield
        finally:
            repair(node)


def repair(node: Node) -> None:
    """Bring a node up, remove what faults have left on it, and make the cluster's daemons run.

    Starts over if the node is fenced meanwhile. Raises DeadlinePassed if it stays broken."""

    def attempt() -> bool:
        """Do all steps from the beginning."""
        bring_up(node)
        _remove_traces(node)
        _ensure_daemons(node)
        return True

    eventually(
        attempt,
        within="election",
        every=1,
        retry=(Unreachable, DeadlinePassed, StudentError),
        what=f"{node.name} is repaired",
    )


def bring_up(node: Node) -> None:
    """Restore clock, power and cable, and wait until the node answers SSH."""
    if node.state == "paused":
        node.resume()
    node.start()

    def plug_in() -> bool:
        """Plug the cable in, and tell whether that has worked."""
        with suppress(LabError):  # a node that was started just now has no cable yet
            node.lab.network.plug(node.name)
            return True
        return False

    eventually(plug_in, within="daemon", what=f"the cable of {node.name} is plugged in")
    node.wait_for_ssh()


def _remove_traces(node: Node) -> None:
    """Let stopped daemons continue, and undo what faults left on the node, if anything."""
    node.check_output(_REMOVE_TRACES)


# -- the cluster's daemons -------------------------------------------------------------------------


def _ensure_daemons(node: Node) -> None:
    """Restart the cluster's daemons if they do not run or do not answer.

    A node that boots gets the time to start them itself, and running daemons the time to find a DC.
    """
    with suppress(DeadlinePassed):
        eventually(lambda: not _is_booting(node), within=30)

    def is_decided(problem: str) -> bool:
        """Tell whether waiting is over: the daemons are well, or nothing will start them."""
        return not problem or _is_down_for_good(node)

    with suppress(DeadlinePassed):
        if not eventually(lambda: find_daemon_problem(node), is_decided, within=10, every=0.2):
            return
    if find_daemon_problem(node):
        restart(node)


def list_reachable(lab: Lab) -> tuple[Node, ...]:
    """Return the nodes that answer over SSH."""
    answers = lab.each(is_reachable)
    return tuple(node for node in lab if answers[node.name])


def is_reachable(node: Node) -> bool:
    """Tell whether a node answers over SSH. It does not wait for one that is off or booting."""
    return node.state == "running" and bool(node.has_address) and node.answers


def list_healthy(lab: Lab, among: tuple[Node, ...] | None = None) -> list[Node]:
    """Return the nodes on which all daemons of the cluster run, and none is paused."""

    def is_healthy(node: Node) -> bool:
        with suppress(HalabError):
            if node.state == "running" and not describe_missing_daemons(node):
                return not node.run("pgrep --runstates T 'corosync|pacemaker'").ok
        return False

    is_healthy_by_name = lab.each(is_healthy, among)
    return [node for node in lab if is_healthy_by_name.get(node.name)]


def restart_if_down(node: Node) -> None:
    """Restart the cluster's daemons if they have ended and nothing will start them.

    pacemakerd stays down when it learns that its own node was fenced (exit status 100)."""
    if node.state == "running" and not _is_booting(node) and _is_down_for_good(node):
        restart(node)


def _is_booting(node: Node) -> bool:
    state = node.run("systemctl is-system-running").stdout.strip()
    return state in ("initializing", "starting")  # systemctl(1)


def _is_down_for_good(node: Node) -> bool:
    """Tell whether the unit of corosync or pacemaker has ended, and systemd starts neither."""
    states = node.run("systemctl is-active corosync pacemaker").stdout.split()
    is_changing = any(state.endswith("activating") for state in states)
    return len(states) == 2 and states != ["active", "active"] and not is_changing


def find_daemon_problem(node: Node) -> str:
    """Say what is wrong with the cluster's daemons on a node; empty if nothing is."""
    try:
        require_healthy_status(node)
    except StudentError as error:
        return str(error.seen)
    return ""


def require_healthy_status(node: Node) -> pacemaker.Status:
    """Return the cluster's status as this node sees it.

    Raises StudentError if its daemons do not all run, or see no DC."""
    expected = f"the cluster's daemons run on {node.name}, with a DC"
    fix = "systemctl status corosync pacemaker"
    missing = describe_missing_daemons(node)
    if missing:
        raise StudentError(expected, missing, fix)
    status = pacemaker.status(node)
    if not status.dc:
        raise StudentError(expected, "no DC", fix)
    return status


def describe_missing_daemons(node: Node) -> str:
    """Say which of the cluster's daemons do not run on a node; empty if all run."""
    words = node.run(
        "systemctl is-active corosync pacemaker; "
        """ps -e -o args= | awk '{ sub(".*/", "", $1); print $1 }'"""
    ).stdout.split()
    units, running = words[:2], words[2:]
    if len(units) < 2:
        return "systemd does not answer"
    if units != ["active", "active"]:
        return "corosync is {}, pacemaker is {}".format(*units)
    missing = [name for name in DAEMONS if name not in running]
    return f"without {', '.join(missing)}" if missing else ""


def restart(node: Node) -> None:
    """Kill what is left of the cluster on a node, with its resources, and start it again.

    An orderly stop could wait for the other nodes for 30 minutes. All that pacemaker has started is
    in its cgroup, and ends with it. Only the virtual IP would stay, so we remove it.
    """
    node.run(
        "systemctl stop --no-block pacemaker; "
        "systemctl kill --kill-whom=all --signal=KILL pacemaker corosync"
    )
    node.check_output(
        "systemctl stop pacemaker corosync; "
        "systemctl reset-failed pacemaker corosync 2>/dev/null; rm -rf /dev/shm/qb-*"
    )
    remove_address(node)
    units.start(node)


def remove_address(node: Node) -> None:
    """Remove the virtual IP from whichever interface of the node has it; safe if none has."""
    address = str(node.lab.virtual_ip)
    place = (node.seen_addresses or {}).get(address)
    if place:
        node.check_output("ip addr del %s dev %s", f"{address}/{place.prefix}", place.interface)


# -- the CIB on the node's disk --------------------------------------------------------------------


def find_cib_file_problem(node: Node) -> str:
    """Say what is wrong with the CIB on a node's disk; empty if it is the one in force.

    pacemaker-based reads the file before it replaces it. If somebody else changed the file, it
    leaves the file alone and does not write it again before a restart (lib/cib/cib_file.c). Only a
    line in its log says so. Raises StudentError if pacemaker does not answer."""
    live = pacemaker.cib(node)
    try:
        stored = pacemaker.parse(node.get(pacemaker.SAVED), "cib")
    except StudentError, FileNotFoundError:
        return "the CIB on its disk is damaged"
    for version in ("admin_epoch", "epoch"):
        if stored.get(version) != live.get(version):
            return "the CIB on its disk is an old one"
    return ""


def repair_cib_file(node: Node) -> None:
    """Let a node fetch the CIB from the others, if its pacemaker no longer writes the file.

    Call it for one node at a time. It does nothing if the node is just about to write the file, or
    runs no pacemaker.
    """
    with suppress(HalabError):
        if stays(lambda: find_cib_file_problem(node), samples=5):
            _fetch_cib(node)


def _fetch_cib(node: Node) -> None:
    node.check_output(
        "systemctl stop pacemaker && rm -f %s %s && systemctl start pacemaker",
        pacemaker.SAVED,
        f"{pacemaker.SAVED}.sig",
        timeout=120,
    )
    eventually(
        lambda: not find_cib_file_problem(node),
        within="election",
        every=0.5,
        retry=(StudentError,),
        what=f"{node.name} has the CIB on its disk",
    )
