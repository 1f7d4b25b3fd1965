"""An experiment: a cell with a real command, and what halab does around it (`--watch LABEL`).

A chapter's code lists its experiments in `EXPERIMENTS`, by their labels. A label that it does not
know gets `Experiment()`, which only measures, so students can try faults of their own.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from typing import Any

from halab.cluster import pacemaker, scheduler
from halab.cluster.clock import ClockStepped
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually
from halab.drills._comparison import Fact
from halab.drills.history import History
from halab.drills.measure import explain
from halab.drills.prediction import Prediction
from halab.drills.probe import Probe
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.lab.predictions import timeouts_in_force


@dataclass
class Watch:
    """What is known about the cell that has just run.

    Attributes:
        lab: the lab.
        probe: the client; None if the experiment has none.
        home: the node that held the virtual IP before the cell; empty unless exactly one did.
        guess: the student's prediction for this experiment, if there is one.
        prepared: what the experiment's `prepare` returned.
        output: what the cell printed.
        began: when the cell began, on the monotonic clock.
        variables: further variables for the cell's shell. They name a node that we cannot choose.
        measured: what the experiment's `during` has found.
        failover: from `during`: who served before and after, and the outage in seconds.
        names: the notebook's variables.
    """

    lab: Lab
    probe: Probe | None = None
    home: str = ""
    guess: Prediction | None = None
    prepared: object = None
    output: str = ""
    began: float = field(default_factory=time.monotonic)
    variables: dict[str, str] = field(default_factory=dict)
    measured: Any = None
    failover: tuple[str, str | None, float] | None = None
    names: dict[str, Any] = field(default_factory=dict)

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
        """Token + consensus in seconds. It asks no node without power, for which SSH would wait."""
        return sum(timeouts_in_force(node for node in self.lab if node.state == "running"))

    def explained(self) -> History:
        """The history with the phases of the gap, if corosync had to notice a loss."""
        if self.probe and self.home and self.server and self.history.holders[-1:] != [self.home]:
            with suppress(HalabError, ClockStepped):
                history = self.probe.read_journals(self.lab.node(self.home))
                if explain(history).consensus is not None:
                    return history
        return self.history


# -- when an experiment is over --------------------------------------------------------------------


def moved(watch: Watch) -> bool:
    """Another node answers, and the cluster has nothing left to do."""
    return watch.server not in (None, watch.home) and idle(watch)


def recovered(watch: Watch) -> bool:
    """The service has moved, or it was gone and is back."""
    history = watch.history
    # A busy node can lose a single request before the cluster has begun to act.
    lost = sum(one.node is None and one.sent > history.fault_at for one in history.samples)
    return bool(watch.server) and (lost > 2 or watch.server != watch.home) and idle(watch)


def idle(watch: Watch) -> bool:
    """The cluster has nothing left to do, as the node that serves sees it, or else the first."""
    running = [node for node in watch.lab if node.state == "running"]
    serving = [node for node in running if node.name == watch.server]
    return any(at_rest(node) for node in (serving or running)[:1])


def at_rest(node: Node) -> bool:
    """The DC is idle, and the scheduler has no work either: the DC needs a moment to notice some.

    `crm_resource --wait` asks the same, but always sleeps for two seconds first.
    """
    return pacemaker.idle(node) and not len(scheduler.graph(node, pacemaker.cib(node)))


def until_at_rest(node: Node) -> None:
    """Wait for that. Raises DeadlinePassed."""
    what = "the cluster has nothing left to do"
    eventually(lambda: at_rest(node), within="resource", what=what, retry=(StudentError,))


def whole(watch: Watch) -> bool:
    """Every node is online and ready, and the cluster has nothing left to do."""
    lab = watch.lab
    if not all(node.state == "running" and node.placed for node in lab):
        return False
    names = tuple(node.name for node in lab)
    views = lab.each(pacemaker.status).values()
    return all(view.ready == names and view.dc for view in views) and idle(watch)


@dataclass(frozen=True)
class Experiment:
    """What halab does before and after the commands of one cell.

    Attributes:
        prepare: brings the cluster into the state that the cell assumes, and says what it changed.
        client: makes the client that watches; None for a cell that only needs a wait.
        during: surrounds the cell's commands, for a measurement that needs another client.
        over: whether the expected effect has come. A HalabError counts as "not yet". Without the
            effect, the watch ends when the cluster has settled, or at its deadline.
        facts: the names of a prediction's questions -> what happened, and why.
        goal: for a practice: whether the student's command did what the task asks, and a sentence.
        continues: the cell goes on from the experiment before it, for example as its repair. So
            halab does not undo that one first, and compares with the same prediction.
        draws: show the timeline.
        picture: draws what `during` has measured.
        undone: halab undoes the cell if the student does not (`halab.course._leftovers`). False
            where the repair is a graded exercise, and where the change is meant to stay.
        undo: undoes what halab cannot know about, and returns what it has done, if anything.
        units: further units of systemd that a wrong answer to a practice may start or enable.
        done: why the cell must not run again; empty if it may.
        patience: seconds after which the watch also asks whether the cluster has settled without
            the effect. Asking takes processor time, and so would lengthen a short outage.
    """

    prepare: Callable[[Lab], object] | None = None
    client: Callable[..., Probe] | None = Probe
    during: Callable[[Watch], AbstractContextManager[None]] | None = None
    over: Callable[[Watch], object] = recovered
    facts: Callable[[Watch], dict[str, Fact]] | None = None
    goal: Callable[[Watch], tuple[bool, str]] | None = None
    continues: bool = False
    draws: bool = True
    picture: Callable[[Watch], object] | None = None
    undone: bool = True
    undo: Callable[[Lab], str] | None = None
    units: tuple[str, ...] = ()
    done: Callable[[Lab], str] | None = None
    patience: float = 8
