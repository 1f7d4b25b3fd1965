"""Building blocks for the chapters' experiments, the cells with `--watch`.

`halab.experiments` runs an experiment. Each chapter lists its own in `EXPERIMENTS`.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, StudentError
from halab.drills import faults, until
from halab.drills.node_repair import CORES
from halab.drills.recovery import wait_until_at_rest
from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment, announce
from halab.experiments.undo import RELEASE
from halab.experiments.watch import Watch, is_over_at_once
from halab.lab.lab import Lab
from halab.lab.node import Node

from .starting_state import is_cluster_whole

#: Keeps the address off all other nodes. `crm resource move` would tie with a stickiness of
#: INFINITY, and `clear` would also remove a constraint that is the student's to remove.
ONLY_HERE = """<rsc_location id="halab-experiment" rsc="ClusterIP">
<rule id="halab-experiment-rule" score="-INFINITY">
<expression id="halab-experiment-node" attribute="#uname" operation="ne" value="{}"/>
</rule></rsc_location>"""
FINISH_EXERCISES = "finish the exercises above, and run this cell again"


@dataclass(frozen=True)
class Look(Experiment):
    """An experiment that only observes: it has no client, and nothing to undo afterwards."""

    client: None = None
    over: Callable[[Watch], object] = is_over_at_once
    noted: bool = False


def require_started(unit: str, *nodes: Node) -> None:
    """Raise StudentError if nobody has started a daemon: a wait would only reach its deadline."""
    for node in nodes:
        if node.run("systemctl is-active %s", unit).stdout.strip() in ("inactive", "failed"):
            raise StudentError(f"{unit} does not run on {node.name}", fix=FINISH_EXERCISES)


def bring_service_to(home: Node) -> None:
    """Let this node hold the address, so that a cell can name it. Raises StudentError."""
    wait_until_at_rest(home)
    if pacemaker.cib(home).find(".//primitive") is None:
        raise StudentError(
            "this experiment needs a resource, but there is none", fix=FINISH_EXERCISES
        )
    if until.held(home.lab) == home.name:
        return
    create = "cibadmin --modify --allow-create --scope constraints --xml-text %s"
    try:
        home.check_output(create, ONLY_HERE.format(home.name))
        wait_until_at_rest(home)
    finally:
        home.run(RELEASE)
    wait_until_at_rest(home)
    if (holder := until.held(home.lab)) != home.name:
        raise StudentError(
            f"this experiment needs the service on {home.name}, but the cluster prefers {holder}",
            fix="finish the exercises above; `crm_simulate -sL` on a node shows the scores",
        )
    announce(f"moved the service to {home.name}, where this experiment begins")


def serve_on(lab: Lab, number: int) -> None:
    """Repair the cluster if necessary, and move the service to the node of this number."""
    if not is_cluster_whole(lab):
        faults.heal(lab, settings=False)  # a constraint may be an exercise's to remove
        announce("repaired your cluster, because an experiment needs a healthy one")
    bring_service_to(lab.node(number))


def prepare_serving_on(number: int) -> Callable[[Lab], None]:
    """Return an experiment's `prepare` that moves the service to the node of this number."""
    return partial(serve_on, number=number)


def await_running(lab: Lab) -> None:
    """If all nodes have power, wait until they have joined. This repairs nothing."""
    if all(node.state != "shut off" for node in lab):
        with suppress(DeadlinePassed):  # the cell's own commands will say what is missing
            lab.each(Node.wait_for_ssh)
            until.all_ready(lab)


def describe_outage(watch: Watch, why: str) -> Fact:
    """Return the answer to the question `seconds`: how long the page or address was gone."""
    what = "page" if watch.history.answer == "page" else "address"
    return Fact(
        f"How long is the {what} gone?", watch.history.longest if watch.server else None, why
    )


def describe_outage_after_loss(watch: Watch) -> Fact:
    """Return the answer to the question `seconds`, after corosync has lost a node."""
    why = f"Corosync alone needs {watch.detection_time:.2f} s, token and consensus, to give a "
    return describe_outage(
        watch, why + "node up. Only then can pacemaker start anything elsewhere."
    )


def delete_rules(lab: Lab) -> str:
    """Delete the nft tables that a cell has named halab_fault_*, as an experiment's `undo`.

    Return what was done, for the student; empty if there was no such table.
    """
    if "halab_fault_" not in lab.host.run("nft list tables netdev").stdout:
        return ""
    lab.network.heal(())
    return "deleted the firewall rules of the last experiment"


def skip_if_done(test: str, reason: str, count: int | None = None) -> Experiment:
    """Return the experiment for a cell that would do harm if it ran twice.

    The cell is skipped with this `reason` if the command `test` succeeds on the first `count`
    nodes.
    """

    def skip(lab: Lab) -> str:
        is_done_by_node = lab.each(lambda node: node.run(test).ok, lab.nodes[:count])
        return reason if all(is_done_by_node.values()) else ""

    return Look(skip=skip, continues=True)


def find_reason_not_to_start(node: Node) -> str:
    """Return why a cell must not start this node; empty if the node is off.

    The fence device may have switched it on already.
    """
    return "" if node.state == "shut off" else f"{node.name} is on"


def find_node_without_power(lab: Lab) -> Node | None:
    """Return the first node that is switched off, if there is one."""
    return next((node for node in lab if node.state == "shut off"), None)


def power_on(variable: str, then: Callable[[Node], object] | None = None) -> Experiment:
    """Return the experiment for the cell `virsh start $VARIABLE`.

    The variable names a node that is off. `then` waits for the effect of that node's boot.
    """

    @contextmanager
    def during(watch: Watch) -> Iterator[None]:
        node = find_node_without_power(watch.lab) or watch.lab[1]
        watch.variables[variable] = node.name
        yield
        node.wait_for_ssh()
        if then:
            then(node)

    def skip(lab: Lab) -> str:
        return "" if find_node_without_power(lab) else "all nodes have power"

    return Look(during=during, skip=skip, continues=True)


def remove_cores(lab: Lab) -> str:
    """Remove the core files on all nodes, and return a message if there were any.

    A daemon may dump core when a drill kills or freezes corosync, and that must cost no point.
    """
    remove = f"find {CORES} -name 'core*' -type f -print -delete"
    removed = lab.each(lambda node: node.answers and node.run(remove).stdout)
    return "removed the core files that our drills have caused" if any(removed.values()) else ""
