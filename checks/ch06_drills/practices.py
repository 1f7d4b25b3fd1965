"""Judge the exercises of chapter 06 that give no points, in which the student types commands.

Each `judge_` function returns whether the commands have reached the task's goal, and a sentence for
the student.
"""

from halab.cluster import pacemaker
from halab.experiments.watch import Watch, is_whole
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.experiments import serve_on


def judge_standby(watch: Watch) -> tuple[bool, str]:
    """Judge the exercise `standby`: only node 2 is in standby, and another node serves."""
    name = watch.lab.node(2).name
    standby = pacemaker.status(watch.lab.node(1)).standby
    if list(standby) != [name]:
        names = ", ".join(standby) or "none"
        return False, f"{name} should be the one node in standby, but the cluster lists {names}."
    if watch.server in (None, name):
        return False, f"{name} is in standby, but no other node serves. Look at `crm status`."
    return True, f"{name} is still a member, but it runs nothing, so you could work on it now."


def has_standby(lab: Lab) -> bool:
    """Tell whether a node is in standby, so that the exercise `online` has something to do."""
    first = lab.nodes[0]
    return first.answers and bool(pacemaker.status(first).standby)


def judge_online(watch: Watch[bool]) -> tuple[bool, str]:
    """Judge the exercise `online`. `watch.prepared` says whether a node was in standby before."""
    if standby := pacemaker.status(watch.lab.node(1)).standby:
        return False, f"The cluster still lists {', '.join(standby)} as in standby."
    if not is_whole(watch):
        return False, "Not every node can run resources yet. `crm status` shows which one."
    if not watch.prepared:
        return False, 'No node was in standby, so begin with the exercise "standby".'
    return True, "Every node can run resources again."


def prepare_restart(lab: Lab) -> dict[str, str]:
    """Let the first node serve, and return unit -> the id of its present run on that node."""
    serve_on(lab, 1)
    return {unit: _read_invocation_id(lab.node(1), unit) for unit in ("corosync", "pacemaker")}


def judge_restart(watch: Watch[dict[str, str]]) -> tuple[bool, str]:
    """Judge the exercise `services`: both daemons have stopped cleanly, and run again."""
    node = watch.lab.node(1)
    for unit, old_id in watch.prepared.items():
        if not node.run("systemctl is-active %s", unit).ok:
            return False, f"{unit} does not run on {node.name}, so the cell must also start it."
        if _read_invocation_id(node, unit) == old_id:
            return False, f"{unit} has run on {node.name} all the time, but it should stop."
        if node.run("journalctl INVOCATION_ID=%s UNIT_RESULT=signal --quiet", old_id).stdout:
            return False, f"{unit} was killed, so it could not take leave of the other nodes."
    if not is_whole(watch):
        return False, "Both daemons run again, but not every node is ready. Look at `crm status`."
    return True, f"{node.name} has left the cluster cleanly, and it is a member again."


def _read_invocation_id(node: Node, unit: str) -> str:
    """Return the id of a unit's present run. Each run has a new one (systemd.exec(5))."""
    return node.check_output("systemctl show --value --property InvocationID %s", unit).strip()
