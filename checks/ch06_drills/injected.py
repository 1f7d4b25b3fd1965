"""The faults that the checks of chapter 06 inject, measure and repair, each once per run.

A fault is injected into a healthy cluster (the checks that it needs have passed) and leaves a
healthy cluster behind. The student's configuration stays as it is, so `halab.drills.faults.heal`,
which would tidy it, is not used. A cluster that does not recover is an error of the lab and not a
finding, except when a node stays away because of the student's own configuration.
"""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

from halab.access.addresses import Sight
from halab.access.http import ask
from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import DeadlinePassed, StudentError, as_lab_errors
from halab.core.timeouts import eventually, full_waits
from halab.drills import faults, measure, until
from halab.drills.drill_notes import undone_by
from halab.drills.history import History
from halab.drills.node_repair import remove_address
from halab.drills.probe import Probe
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.lab.observations import Double
from halab.lab.predictions import read_effective_timeouts

from ..common import drill_progress
from . import spares

#: Seconds after which a page that is not back counts as lost.
LOST_AFTER = 40.0


@dataclass(frozen=True)
class Injected:
    """What a fault did to the node that served, `victim`. Times are in seconds.

    `gap`: time without a page. `detection`: token + consensus. `start`: start of the resources.
    `doubles`: times at which two nodes held the address. `home`: where the cluster runs the address
    at the end. `failures`: operations that failed.
    """

    victim: str
    gap: float
    detection: float
    start: float
    doubles: tuple[Double, ...]
    home: str
    failures: tuple[pacemaker.Failure, ...]


@dataclass(frozen=True)
class Cut:
    """A power cut of `measured.victim`, at which only the node `successor` could take over.

    `servers`: who served the page while the victim had no power. `unserved`: why the successor did
    not serve it; empty if it did. `absent`: why the victim did not come back as a node that can run
    resources; empty if it did. `powered_on`: when it got its power back (s).
    """

    measured: Injected
    successor: str
    servers: frozenset[str]
    unserved: str
    absent: str
    powered_on: float


@dataclass(frozen=True)
class Move:
    """The service was moved to `node`, which had lost its power before.

    `unserved`: why the node did not serve; empty if it did. `doubles`: times at which two nodes
    held the address.
    """

    node: str
    unserved: str
    doubles: tuple[Double, ...]


def move_to_each_node(lab: Lab) -> list[Move]:
    """Move the service to every node in turn, and at last back to where it was.

    What a node lost at its power cut shows only when it serves again.
    """
    moves = []
    with full_waits():
        home_index = lab.nodes.index(lab.node(until.held(lab)))
        try:
            for node in lab.nodes[home_index + 1 :] + lab.nodes[: home_index + 1]:
                progress_events.report_step(f"moving the service to {node.name}")
                others = [other for other in lab if other is not node]
                with _in_standby(node, others), Probe(lab, holders=True) as probe:
                    unserved = spares.await_serving(probe, node, detection=0)
                moves.append(Move(node.name, unserved, tuple(probe.history.doubles)))
        finally:
            _recover(lab)
    return moves


def cut_each_node(lab: Lab) -> list[Cut]:
    """Cut the power of every node once, and have the next node serve each time.

    The first victim is the node that serves now. So every node has to serve once, and the service
    ends where it was. The round ends early when a node cannot be brought back.
    """
    cuts: list[Cut] = []
    is_node_lost = False
    with full_waits():
        home_index = lab.nodes.index(lab.node(until.held(lab)))
        victims = lab.nodes[home_index:] + lab.nodes[:home_index]
        node_settings = spares.read_node_settings(lab.nodes[0])
        try:
            for victim, successor in zip(victims, victims[1:] + victims[:1], strict=True):
                cut = _cut_power(lab, victim, successor)
                cuts.append(cut)
                if cut.absent:
                    is_node_lost = not spares.bring_back(lab, victim, successor, node_settings)
                if is_node_lost:
                    break
        finally:
            if not is_node_lost:
                spares.restore_settings(lab.nodes[0], node_settings)
                _recover(lab)
    return cuts


def _cut_power(lab: Lab, victim: Node, successor: Node) -> Cut:
    """Cut the power of one node while all others except its successor are in standby."""
    others = [node for node in lab if node not in (victim, successor)]
    detection = sum(read_effective_timeouts(lab))
    with ExitStack() as standbys, Probe(lab, holders=True) as probe:
        standbys.enter_context(_in_standby(successor, others))
        with suppress(DeadlinePassed):  # an operation that hangs was reported at the last cut
            patience = spares.SETTLES_WITHIN
            eventually(lambda: pacemaker.idle(successor), within=patience, retry=(StudentError,))
        progress_events.report_step(f"cutting the power of {victim.name}")
        cut_at, began = probe.mark("power cut"), time.monotonic()
        try:
            victim.power_off()
            unserved = spares.await_serving(probe, successor, detection)
            drill_progress.report_elapsed(
                began, f"{successor.name} {'does not serve' if unserved else 'serves'}"
            )
            samples = probe.history.samples
            servers = {sample.node for sample in samples if sample.node and sample.sent > cut_at}
            standbys.close()  # ends the standby of the other nodes
            if unserved:
                _move_away(lab, successor)
        finally:
            powered_on = probe.mark("power on")
            absent = spares.await_return(victim, successor)
    drill_progress.report_elapsed(began, f"{victim.name} is {'not ' if absent else ''}back")
    history = probe.read_journals(victim)
    return Cut(
        measured=_measure(successor, history),
        successor=successor.name,
        servers=frozenset(servers),
        unserved=unserved,
        absent=absent,
        powered_on=powered_on,
    )


def _move_away(lab: Lab, node: Node) -> None:
    """Move the service off a node that has failed to serve, if another node can take it."""
    with _in_standby(node, [node]), suppress(DeadlinePassed):
        eventually(lambda: lab.holder() not in (None, node.name), within=spares.SETTLES_WITHIN)


@contextmanager
def _in_standby(node: Node, others: list[Node]) -> Iterator[None]:
    """Keep resources off the nodes `others` during the block. The commands run on `node`.

    The attribute is a transient one: the configuration stays as it is (crm_attribute(8)).
    """
    command = "crm_attribute --node %s --name standby --lifetime reboot"
    with ExitStack() as stack:
        for other in others:
            stack.enter_context(undone_by(node, f"{command} --delete", other.name))
            node.check_output(f"{command} --update on", other.name)
        yield


def kill_apache(lab: Lab) -> Injected:
    """Kill Apache on the serving node and wait until there is a page again."""
    with full_waits():
        victim = lab.node(until.held(lab))
        try:
            with Probe(lab, holders=True) as probe:
                until.served(probe, by=victim)
                progress_events.report_step(f"killing Apache on {victim.name}")
                probe.mark("apache killed")
                with faults.killed(victim, "apache2"), suppress(DeadlinePassed):
                    until.silent(probe)
                    eventually(lambda: probe.now, within=LOST_AFTER)
                    drill_progress.report_result("the page is back", probe.longest)
                until.idle(lab.nodes[0])
            return _measure(lab.nodes[0], probe.read_journals(victim, elsewhere=False))
        finally:
            _recover(lab)


def _measure(node: Node, history: History) -> Injected:
    """Return what a fault did, from the client's history and this node's view of the cluster."""
    drill_progress.offer_timeline(history)
    status = pacemaker.status(node)
    places = status.resources.get("ClusterIP", ())
    return Injected(
        victim=history.victim,
        gap=history.longest,
        detection=sum(history.timeouts),
        start=measure.explain(history).start or 0.0,
        doubles=tuple(history.doubles),
        home=places[0] if len(places) == 1 else "",
        failures=status.failures,
    )


@as_lab_errors()
def _recover(lab: Lab) -> None:
    """Clean up the failures that the fault left behind, and restart what it stopped unnoticed."""
    node = lab.nodes[0]

    def is_healthy() -> bool:
        return (
            not pacemaker.status(node).failures
            and pacemaker.idle(node)
            and ask(f"http://{lab.virtual_ip}/") is not None
        )

    until.all_ready(lab)
    _remove_stray_addresses(lab)
    node.check_output("crm_resource --cleanup")
    with suppress(DeadlinePassed):  # if the cleanup is not enough, the refresh below follows
        eventually(is_healthy, within=20, retry=(StudentError,))
        return
    node.check_output("crm_resource --refresh")
    eventually(
        is_healthy,
        within="resource",
        what="the service is back after the drill",
        retry=(StudentError,),
    )


def _remove_stray_addresses(lab: Lab) -> None:
    """Remove the virtual IP from each node on which the cluster does not run it."""
    home = lab.where("ClusterIP")
    for name, sight in lab.holders().items():
        if home and sight is Sight.HELD and name != home:
            remove_address(lab.node(name))
