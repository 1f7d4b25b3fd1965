"""The practices of chapter 06: what each one needs, and whether the student's commands did it."""

from halab.cluster import pacemaker
from halab.experiments.watch import Watch, is_whole
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.experiments import serve_on


def in_standby(watch: Watch) -> tuple[bool, str]:
    """The goal of `standby`."""
    name = watch.lab.node(2).name
    standby = pacemaker.status(watch.lab.node(1)).standby
    if list(standby) != [name]:
        seen = ", ".join(standby) or "none"
        return False, f"{name} should be the one node in standby, but the cluster lists {seen}."
    if watch.server in (None, name):
        return False, f"{name} is in standby, but no other node serves. Look at `crm status`."
    return True, f"{name} is still a member, but it runs nothing, so you could work on it now."


def has_standby(lab: Lab) -> bool:
    """Whether `online` has anything to do."""
    first = lab.nodes[0]
    return first.answers and bool(pacemaker.status(first).standby)


def online_again(watch: Watch[bool]) -> tuple[bool, str]:
    """The goal of `online`."""
    if standby := pacemaker.status(watch.lab.node(1)).standby:
        return False, f"The cluster still lists {', '.join(standby)} as in standby."
    if not is_whole(watch):
        return False, "Not every node can run resources yet. `crm status` shows which one."
    if not watch.prepared:
        return False, 'No node was in standby, so begin with the exercise "standby".'
    return True, "Every node can run resources again."


def before_the_stop(lab: Lab) -> dict[str, str]:
    """Let the first node serve, and return the runs of its units that the student should end."""
    serve_on(lab, 1)
    return {unit: _invocation(lab.node(1), unit) for unit in ("corosync", "pacemaker")}


def restarted_cleanly(watch: Watch[dict[str, str]]) -> tuple[bool, str]:
    """The goal of `services`."""
    node = watch.lab.node(1)
    for unit, before in watch.prepared.items():
        if not node.run("systemctl is-active %s", unit).ok:
            return False, f"{unit} does not run on {node.name}, so the cell must also start it."
        if _invocation(node, unit) == before:
            return False, f"{unit} has run on {node.name} all the time, but it should stop."
        if node.run("journalctl INVOCATION_ID=%s UNIT_RESULT=signal --quiet", before).stdout:
            return False, f"{unit} was killed, so it could not take leave of the other nodes."
    if not is_whole(watch):
        return False, "Both daemons run again, but not every node is ready. Look at `crm status`."
    return True, f"{node.name} has left the cluster cleanly, and it is a member again."


def _invocation(node: Node, unit: str) -> str:
    """systemd gives each run of a unit a new id (systemd.exec(5), $INVOCATION_ID)."""
    return node.check_output("systemctl show --value --property InvocationID %s", unit).strip()
