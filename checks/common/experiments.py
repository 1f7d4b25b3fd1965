"""What the chapters' experiments share (`halab.experiments`)."""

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

from .second_run import _is_whole

#: Keeps the address off all other nodes. `crm resource move` would tie with a stickiness of
#: INFINITY, and `clear` would also remove a constraint that is the student's to remove.
ONLY_HERE = """<rsc_location id="halab-experiment" rsc="ClusterIP">
<rule id="halab-experiment-rule" score="-INFINITY">
<expression id="halab-experiment-node" attribute="#uname" operation="ne" value="{}"/>
</rule></rsc_location>"""
ABOVE = "finish the exercises above, and run this cell again"


@dataclass(frozen=True)
class Look(Experiment):
    """An experiment without a client: it waits where it must, compares, and leaves all as it is."""

    client: None = None
    over: Callable[[Watch], object] = is_over_at_once
    noted: bool = False


def require_started(unit: str, *nodes: Node) -> None:
    """Raise StudentError if nobody has started a daemon: a wait would only reach its deadline."""
    for node in nodes:
        if node.run("systemctl is-active %s", unit).stdout.strip() in ("inactive", "failed"):
            raise StudentError(f"{unit} does not run on {node.name}", fix=ABOVE)


def bring_service_to(home: Node) -> None:
    """Let this node hold the address, so that a cell can name it. Raises StudentError."""
    wait_until_at_rest(home)
    if pacemaker.cib(home).find(".//primitive") is None:
        raise StudentError("this experiment needs a resource, but there is none", fix=ABOVE)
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
    """Make the cluster whole, and let the page come from the node of this number."""
    if not _is_whole(lab):
        faults.heal(lab, settings=False)  # a constraint may be an exercise's to remove
        announce("repaired your cluster, because an experiment needs a healthy one")
    bring_service_to(lab.node(number))


def serving_on(number: int) -> Callable[[Lab], None]:
    """`serve_on` as an experiment's `prepare`."""
    return partial(serve_on, number=number)


def await_running(lab: Lab) -> None:
    """If all nodes have power, give them the time to join. It repairs nothing."""
    if all(node.state != "shut off" for node in lab):
        with suppress(DeadlinePassed):  # the cell's own commands will say what is missing
            lab.each(Node.wait_for_ssh)
            until.all_ready(lab)


def outage(watch: Watch, why: str) -> Fact:
    """The fact for the question `seconds`."""
    what = "page" if watch.history.answer == "page" else "address"
    return Fact(
        f"How long is the {what} gone?", watch.history.longest if watch.server else None, why
    )


def outage_after_loss(watch: Watch) -> Fact:
    """The same where corosync had to notice that a node is gone."""
    why = f"Corosync alone needs {watch.detection_time:.2f} s, token and consensus, to give a "
    return outage(watch, why + "node up. Only then can pacemaker start anything elsewhere.")


def delete_rules(lab: Lab) -> str:
    """An `undo` for a cell that drops packets in a table whose name begins with halab_fault."""
    if "halab_fault_" not in lab.host.run("nft list tables netdev").stdout:
        return ""
    lab.network.heal(())
    return "deleted the firewall rules of the last experiment"


def once(test: str, reason: str, count: int | None = None) -> Experiment:
    """For a cell whose repeat would do harm: `test` then succeeds on the first `count` nodes."""

    def skip(lab: Lab) -> str:
        answers = lab.each(lambda node: node.run(test).ok, lab.nodes[:count])
        return reason if all(answers.values()) else ""

    return Look(skip=skip, continues=True)


def has_power(node: Node) -> str:
    """Why a cell must not start this node: the fence device may have been faster."""
    return "" if node.state == "shut off" else f"{node.name} is on"


def without_power(lab: Lab) -> Node | None:
    """The first node that is switched off."""
    return next((node for node in lab if node.state == "shut off"), None)


def power_on(variable: str, then: Callable[[Node], object] | None = None) -> Experiment:
    """For the cell `virsh start $VARIABLE`. `then` waits for the effect of that node's boot."""

    @contextmanager
    def during(watch: Watch) -> Iterator[None]:
        node = without_power(watch.lab) or watch.lab[1]
        watch.variables[variable] = node.name
        yield
        node.wait_for_ssh()
        if then:
            then(node)

    def skip(lab: Lab) -> str:
        return "" if without_power(lab) else "all nodes have power"

    return Look(during=during, skip=skip, continues=True)


def remove_cores(lab: Lab) -> str:
    """A daemon may dump core when corosync dies or hangs under it, which must cost no point."""
    remove = f"find {CORES} -name 'core*' -type f -print -delete"
    found = lab.each(lambda node: node.answers and node.run(remove).stdout)
    return "removed the core files that our drills have caused" if any(found.values()) else ""
