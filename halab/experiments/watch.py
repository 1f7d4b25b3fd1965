"""A `Watch` has what halab knows about an experiment's cell. Conditions on it end the wait."""

import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from halab.cluster import pacemaker
from halab.cluster.clock import ClockStepped
from halab.core.errors import HalabError
from halab.drills.history import History
from halab.drills.measure import explain
from halab.drills.prediction import Prediction
from halab.drills.probe import Probe
from halab.drills.recovery import is_at_rest
from halab.experiments.comparison import Row
from halab.lab.lab import Lab
from halab.lab.predictions import read_effective_timeouts


@dataclass
class Watch[Prepared = Any]:
    """What is known about the cell that has just run.

    Attributes:
        lab: the lab.
        probe: the client; None if the experiment has none.
        home: the node that held the virtual IP before the cell; empty unless exactly one did.
        guess: the student's prediction for this experiment, if there is one.
        prepared: what the experiment's `prepare` returned; a `Watch[Node]` has a node here.
        output: what the cell printed.
        began: when the cell began, on the monotonic clock.
        variables: further variables for the cell's shell. They name a node that we cannot choose.
        measured: what the experiment's `during` has found.
        failover: from `during`: who served before and after, and the outage in seconds.
        names: the notebook's variables.
        rows, goal: at the end, the results of the experiment's `facts` and `goal`.
    """

    lab: Lab
    probe: Probe | None = None
    home: str = ""
    guess: Prediction | None = None
    prepared: Prepared = None  # type: ignore[assignment]  # `prepare` sets it before the cell
    output: str = ""
    began: float = field(default_factory=time.monotonic)
    variables: dict[str, str] = field(default_factory=dict)
    measured: Any = None
    failover: tuple[str, str | None, float] | None = None
    names: dict[str, Any] = field(default_factory=dict)
    rows: list[Row] = field(default_factory=list)
    goal: tuple[bool, str] | None = None

    @property
    def elapsed(self) -> float:
        """Seconds since the cell began."""
        return time.monotonic() - self.began

    @property
    def history(self) -> History:
        """What the client and the observer have recorded."""
        return self.probe.history if self.probe else History()

    @property
    def server(self) -> str | None:
        """Who has answered the client's latest request."""
        return self.probe.now if self.probe else None

    @property
    def detection_time(self) -> float:
        """Token + consensus in seconds, from a running node: SSH would wait for the others."""
        return sum(read_effective_timeouts(node for node in self.lab if node.state == "running"))

    def explain_history(self) -> History:
        """Return the history, with the nodes' journals if they explain an outage.

        They do so if the address has left its node, and corosync has formed a new membership.
        """
        if self.probe and self.home and self.server and self.history.holders[-1:] != [self.home]:
            with suppress(HalabError, ClockStepped):  # the plain history will do
                history = self.probe.read_journals(self.lab.node(self.home))
                if explain(history).consensus is not None:
                    return history
        return self.history


@dataclass(frozen=True)
class Series[T]:
    """Results of several cells that one picture compares. They live in a variable of the notebook.

    >>> gaps = Series[float]("gaps")
    >>> watch = Watch(lab=None)
    >>> gaps.add(watch, "power cut", 4.2)
    >>> watch.names
    {'gaps': {'power cut': 4.2}}
    """

    variable: str

    def add(self, watch: Watch, title: str, result: T) -> None:
        """Keep a result. It replaces that of an earlier run with the same title."""
        self.results(watch)[title] = result

    def results(self, watch: Watch) -> dict[str, T]:
        """Return title -> result, for the cells that have run."""
        return watch.names.setdefault(self.variable, {})


# -- when an experiment is over --------------------------------------------------------------------


def is_over_at_once(watch: Watch) -> bool:
    """Return True, for a cell whose own commands do all the waiting."""
    return True


def has_moved(watch: Watch) -> bool:
    """Tell whether another node answers now, and the cluster is at rest."""
    return watch.server not in (None, watch.home) and is_idle(watch)


def has_recovered(watch: Watch) -> bool:
    """Tell whether the service has moved, or was gone and is back, and the cluster is at rest."""
    history = watch.history
    lost = [
        sample
        for sample in history.samples
        if sample.node is None and sample.sent > history.fault_at
    ]
    was_gone = len(lost) > 2  # a busy node can lose single requests before the cluster acts
    return bool(watch.server) and (was_gone or watch.server != watch.home) and is_idle(watch)


def is_idle(watch: Watch) -> bool:
    """Tell whether the cluster is at rest, as the serving node sees it, or else the first one."""
    running = [node for node in watch.lab if node.state == "running"]
    serving = [node for node in running if node.name == watch.server]
    witnesses = serving or running
    return bool(witnesses) and is_at_rest(witnesses[0])


def is_whole(watch: Watch) -> bool:
    """Tell whether every node sees all nodes online and ready, and the cluster is at rest."""
    lab = watch.lab
    if not all(node.state == "running" and node.has_address for node in lab):
        return False
    names = tuple(node.name for node in lab)
    statuses = lab.each(pacemaker.status).values()
    return all(status.ready == names and status.dc for status in statuses) and is_idle(watch)
