"""The fault of each requirement of chapter 17.

A drill gets the node that it concerns, causes its fault, has a `Trial` judge the rules, and repairs
the fault. A grading stores the result under the name of the drill's function.
"""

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
#: Stops a resource with a set of meta attributes that outranks the student's. `RELEASE` deletes
#: that set, so the student's own attributes never change (Pacemaker Explained, rules).
STOPPED = """<primitive id="{0}"><meta_attributes id="halab-paging-{0}" score="INFINITY">
<nvpair id="halab-paging-{0}-role" name="target-role" value="Stopped"/>
</meta_attributes></primitive>"""
RELEASE = """cibadmin --delete-all --force \
--xpath "//meta_attributes[starts-with(@id, 'halab-paging-')]" """
MOVE = f"a planned move takes less than {BRIEF} s"


def run(drill: Drill, node: Node, files: Collection[str]) -> Miss:
    """Run a drill, and judge the rules of these files as another node sees them.

    The Miss that this returns is empty if the rules were right.
    """
    watcher = next(other for other in node.lab if other is not node)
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
    """Block the site with a firewall. Only a visitor notices, because pacemaker asks locally."""
    with drop_packets(node, "tcp sport 80"):
        state = trial.await_sample(site=False)
        trial.require_no_page_if_brief(f"the site is gone for less than {BRIEF} s", state)
        trial.require_page("a firewall began to block the site", state)


def cut_the_power(trial: Trial, node: Node) -> None:
    def is_fenced() -> bool:
        status = pacemaker.status(trial.watcher)
        return node.name not in (*status.online, *status.unclean)

    with faults.power_cut(node):
        wait_for(is_fenced, "fencing")
        trial.require_page(f"{node.name} lost its power", trial.await_sample(dead=[node]))


def end_the_quorum(trial: Trial, node: Node) -> None:
    """Stop one node, which must not page, and then further nodes until the quorum is gone."""
    with ExitStack() as stack:
        stack.enter_context(faults.stopped(node))
        stopped = [node]
        trial.require_silence(
            f"only {node.name} has left, and the others keep their quorum",
            trial.await_sample(stopped=stopped),
            "this alert must mean that the cluster runs nothing, so ask corosync for its quorum",
        )
        for other in node.lab:
            if other not in (node, trial.watcher) and corosync.quorate(trial.watcher):
                stack.enter_context(faults.stopped(other))
                stopped.append(other)
        trial.require_page(
            "the cluster lost its quorum", trial.await_sample(stopped=stopped, site=False)
        )


def forget_a_ban(trial: Trial, node: Node) -> None:
    with faults.moved(node):
        state = trial.await_sample()
        trial.require_no_page_if_brief(MOVE, state)
        trial.require_page(f"somebody banned WebSite from {node.name}", state)


def forget_the_maintenance(trial: Trial, node: Node) -> None:
    with faults.maintenance(node.lab):
        trial.require_page("somebody switched the maintenance mode on", trial.await_sample())


def stop_the_devices(trial: Trial, node: Node) -> None:
    modify = "cibadmin --modify --allow-create --scope resources --xml-text %s"
    with undone_by(node, RELEASE):
        for name in stonith.read_devices(node):
            node.check_output(modify, STOPPED.format(name.partition(":")[0]))
        trial.require_page("somebody stopped the fence device", trial.await_sample())


def kill_apache(trial: Trial, node: Node) -> None:
    def has_recovered() -> bool:
        return node.run("crm_resource --wait").ok and bool(pacemaker.status(node).failures)

    with faults.killed(node, "apache2"):
        # The next monitor would find the same, but nobody should wait for its interval.
        node.check_output("crm_resource --fail --resource WebSite --node %s", node.name)
        wait_for(has_recovered, "resource")
        trial.require_page(
            f"Apache died on {node.name}, and pacemaker restarted it", trial.await_sample()
        )


def _require_silenceable(trial: Trial, node: Node, state: Sample) -> None:
    """Raise Miss if an alert fires that a silence for this node would not match."""
    trial.require_silence(
        f"the standby of {node.name} has the silence `node={node.name}`",
        state,
        "a silence matches labels, so the alert needs the label `node`, which `sum` drops",
        node=node.name,
    )


def park(trial: Trial, node: Node) -> None:
    """Put the node into standby, which must page unless the node has a silence."""
    with faults.standby(node):
        state = trial.await_sample()
        _require_silenceable(trial, node, state)
        trial.require_page(f"{node.name} went into standby", state, lasting=True)


def work_as_planned(trial: Trial, node: Node) -> None:
    """Make a short move, and a standby with a silence. Neither may page."""
    with faults.moved(node):
        state = trial.await_sample()
    # The site is briefly gone during a move, which our sample has missed. So set its probes to 0.
    gap = {name: "0" for name in state.series if name.startswith("probe_success")}
    trial.require_no_page_if_brief(MOVE, Sample(state.at, state.series | gap))
    with faults.standby(node):
        _require_silenceable(trial, node, trial.await_sample())


def stop_pacemaker(trial: Trial, node: Node) -> None:
    try:
        node.check_output("systemctl stop pacemaker", timeout=120)
        trial.require_page(f"pacemaker stopped on {node.name}", trial.await_sample(stopped=[node]))
    finally:
        node.run("systemctl start pacemaker", timeout=120)
