"""The cluster's units of systemd on a node: why they do not run, and how to start them anyway."""

from contextlib import suppress
from typing import NamedTuple

from halab.core.errors import DeadlinePassed
lazy from halab.lab.node import Node

#: Where systemd looks for a unit first (systemd.unit(5)); it is empty after a boot.
FIRST = "/run/systemd/system.control"
#: Starts the cluster's daemons with the units of their packages, without the drop-ins and the
#: environment of the student. Afterwards systemd knows the student's units again.
START = f"""systemctl stop pacemaker corosync
mkdir -p {FIRST}; cd {FIRST} || exit
for unit in corosync.service pacemaker.service; do
    mkdir $unit.d
    for file in $(systemctl show --property=DropInPaths --value $unit); do
        ln -s /dev/null $unit.d/$(basename $file)
    done
    grep -v ^EnvironmentFile= /usr/lib/systemd/system/$unit > $unit
done
systemctl daemon-reload
systemctl reset-failed corosync pacemaker
systemctl start corosync pacemaker
status=$?
rm -r corosync.service* pacemaker.service*
systemctl daemon-reload
exit $status"""


def start(node: Node) -> None:
    """Start corosync and pacemaker on a node.

    If the node's own units do not let them start, those of the packages do. Nothing on its disk is
    changed. Raises CommandFailed if they do not start either.
    """
    with suppress(DeadlinePassed):  # a unit that waits for something
        if node.run("systemctl start corosync && systemctl start pacemaker").ok:
            return
    node.check_output(START, timeout=90)


class DownUnit(NamedTuple):
    """A daemon that does not run. `state` is systemd's word, or "waiting"; `reason` is a clause."""

    name: str
    state: str
    reason: str


def explain_why_down(node: Node) -> str:
    """Say why a daemon of the cluster does not run on a node; empty if all run."""
    unit = find_down_unit(node)
    return unit.reason if unit else ""


def find_down_unit(node: Node) -> DownUnit | None:
    """Return the first daemon of the cluster that does not run on a node; None if all run."""
    properties = "LoadState,ActiveState,SubState,UnitFileState,ControlPID"
    for unit in ("corosync", "pacemaker"):
        lines = node.run(f"systemctl show --property={properties} %s", unit).stdout.splitlines()
        state = dict(line.partition("=")[::2] for line in lines)
        if state.get("ActiveState") == "active":
            continue
        if state.get("LoadState") == "masked":
            return DownUnit(unit, "masked", f"{unit}.service is masked")
        waits_for = node.run("ps -o args= -p %s", state.get("ControlPID")).stdout.strip()
        if waits_for:
            return DownUnit(unit, "waiting", f"{unit}.service waits for `{waits_for}`")
        # The first warning usually names the cause. Without any, take the last line of the log.
        lines_of_log = (
            _read_journal(node, unit, "warning")[:1] or _read_journal(node, unit, "debug")[-1:]
        )
        if lines_of_log:
            activity = state.get("ActiveState", "unknown")
            return DownUnit(unit, activity, f"{unit}.service is {activity}: {lines_of_log[0]}")
        enablement = state.get("UnitFileState", "unknown")
        return DownUnit(unit, enablement, f"{unit}.service is {enablement}")
    return None


def _read_journal(node: Node, unit: str, priority: str) -> list[str]:
    """Return a unit's log since the node's boot, from this priority upwards.

    Containers share the machine's boot, so the age of the first process tells when that was.
    """
    return node.run(
        "journalctl --quiet --output=cat --unit=%s --priority=%s "
        '--since="-$(ps -o etimes= -p 1 | tr -d " ")s"',
        unit,
        priority,
    ).stdout.splitlines()
