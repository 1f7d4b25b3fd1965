"""The fault of each requirement. A drill gets the node that it concerns, and repairs its fault."""

from collections.abc import Callable, Collection
from contextlib import ExitStack

from halab.cluster import corosync, pacemaker
from halab.core.errors import StudentError
from halab.drills import faults
from halab.drills.drill_notes import undone_by
from halab.lab.node import Node

from ..common import stonith
from ..common.crash_test import wait_for
from ..common.drill_steps import drop_packets, forget_failures, wait_for_all_nodes
from .rule_test import BRIEF
from .trial import Miss, Sample, Trial

type Drill = Callable[[Trial, Node], None]
#: A set of our own, which outranks the student's and leaves no trace (Pacemaker Explained, rules).
STOPPED = """<primitive id="{0}"><meta_attributes id="halab-paging-{0}" score="INFINITY">
<nvpair id="halab-paging-{0}-role" name="target-role" value="Stopped"/>
</meta_attributes></primitive>"""
RELEASE = """cibadmin --delete-all --force \
--xpath "//meta_attributes[starts-with(@id, 'halab-paging-')]" """
MOVE = f"a planned move takes less than {BRIEF} s"


def run(drill: Drill, node: Node, files: Collection[str]) -> Miss:
    """Judge the rules of these files, as another node sees them. An empty Miss means a pass."""
    watcher = next(one for one in node.lab if one is not node)
    forget_failures(watcher)
    try:
        drill(Trial(watcher, files), node)
    except Miss as miss:
        return miss
    finally:
        is_whole = wait_for_all_nodes(node.lab)
        forget_failures(watcher)
    if not is_whole:
        raise StudentError(
            "all nodes are ready again after the repair", "some are not", "crm_mon -1"
        )
    return Miss()


def block_the_site(trial: Trial, node: Node) -> None:
    """Pacemaker asks Apache on the node itself, so only a visitor notices."""
    with drop_packets(node, "tcp sport 80"):
        state = trial.settles(site=False)
        trial.forgives(f"the site is gone for less than {BRIEF} s", state)
        trial.pages("a firewall began to block the site", state)


def cut_the_power(trial: Trial, node: Node) -> None:
    def is_fenced() -> bool:
        status = pacemaker.status(trial.watcher)
        return node.name not in (*status.online, *status.unclean)

    with faults.power_cut(node):
        wait_for(is_fenced, "fencing")
        trial.pages(f"{node.name} lost its power", trial.settles(dead=[node]))


def end_the_quorum(trial: Trial, node: Node) -> None:
    with ExitStack() as stack:
        stack.enter_context(faults.stopped(node))
        stopped = [node]
        trial.is_silent(
            f"only {node.name} has left, and the others keep their quorum",
            trial.settles(stopped=stopped),
            "this alert must mean that the cluster runs nothing, so ask corosync for its quorum",
        )
        for other in node.lab:
            if other not in (node, trial.watcher) and corosync.quorate(trial.watcher):
                stack.enter_context(faults.stopped(other))
                stopped.append(other)
        trial.pages("the cluster lost its quorum", trial.settles(stopped=stopped, site=False))


def forget_a_ban(trial: Trial, node: Node) -> None:
    with faults.moved(node):
        state = trial.settles()
        trial.forgives(MOVE, state)
        trial.pages(f"somebody banned WebSite from {node.name}", state)


def forget_the_maintenance(trial: Trial, node: Node) -> None:
    with faults.maintenance(node.lab):
        trial.pages("somebody switched the maintenance mode on", trial.settles())


def stop_the_devices(trial: Trial, node: Node) -> None:
    modify = "cibadmin --modify --allow-create --scope resources --xml-text %s"
    with undone_by(node, RELEASE):
        for name in stonith.read_devices(node):
            node.check_output(modify, STOPPED.format(name.partition(":")[0]))
        trial.pages("somebody stopped the fence device", trial.settles())


def kill_apache(trial: Trial, node: Node) -> None:
    def has_recovered() -> bool:
        return node.run("crm_resource --wait").ok and bool(pacemaker.status(node).failures)

    with faults.killed(node, "apache2"):
        # The next monitor would find the same, but nobody should wait for its interval.
        node.check_output("crm_resource --fail --resource WebSite --node %s", node.name)
        wait_for(has_recovered, "resource")
        trial.pages(f"Apache died on {node.name}, and pacemaker restarted it", trial.settles())


def _silenced(trial: Trial, node: Node, state: Sample) -> None:
    trial.is_silent(
        f"the standby of {node.name} has the silence `node={node.name}`",
        state,
        "a silence matches labels, so the alert needs the label `node`, which `sum` drops",
        node=node.name,
    )


def park(trial: Trial, node: Node) -> None:
    with faults.standby(node):
        state = trial.settles()
        _silenced(trial, node, state)
        trial.pages(f"{node.name} went into standby", state, lasting=True)


def work_as_planned(trial: Trial, node: Node) -> None:
    with faults.moved(node):
        state = trial.settles()
    gap = {name: "0" for name in state.series if name.startswith("probe_success")}
    trial.forgives(MOVE, Sample(state.at, state.series | gap))
    with faults.standby(node):
        _silenced(trial, node, trial.settles())


def stop_pacemaker(trial: Trial, node: Node) -> None:
    try:
        node.check_output("systemctl stop pacemaker", timeout=120)
        trial.pages(f"pacemaker stopped on {node.name}", trial.settles(stopped=[node]))
    finally:
        node.run("systemctl start pacemaker", timeout=120)
