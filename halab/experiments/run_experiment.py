"""Run an experiment, a cell with `--watch LABEL`: undo the last one, prepare, run, observe.

The student's own command causes the fault, inside this block:

    >>> with run_as_experiment(watch, chapter, label, choose_experiment(chapter, label)):
    ...     run_the_cell()
    A client is watching 192.168.100.100.
"""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from functools import partial
from typing import Any

from halab.core import manifests
from halab.core.errors import DeadlinePassed, HalabError
from halab.core.timeouts import eventually, seconds
from halab.drills.probe import Probe
from halab.experiments import notes, undo
from halab.experiments.address_probe import AddressProbe
from halab.experiments.comparison import compare
from halab.experiments.experiment import Experiment, find
from halab.experiments.watch import Watch
from halab.grading.settled import Settled


@contextmanager
def run_as_experiment(
    watch: Watch, chapter: str, label: str, experiment: Experiment
) -> Iterator[None]:
    """Run the block as this experiment, and put what it has shown into `watch`."""
    lab = watch.lab
    # Undo. The student may look at a fault for as long as they like, and repair it. What is left
    # of it goes only now, before the next experiment, or with `halab.end_experiments`.
    if not experiment.continues:
        undo.undo_experiments(lab)

    # Prepare.
    if experiment.prepare:
        watch.prepared = experiment.prepare(lab)

    with ExitStack() as stack:
        if experiment.noted:
            stack.enter_context(notes.record_cell(lab, chapter, label, units=bool(experiment.goal)))
        if experiment.client:
            client = experiment.client(lab, holders=lab.settings.capabilities.sees_inside)
            watch.names["probe"] = watch.probe = stack.enter_context(client)
            _record_the_start(watch, client, label)

        # Run.
        with experiment.during(watch) if experiment.during else nullcontext():
            for name, value in watch.variables.items():
                print(f"In this cell, ${name} is {value}.")
            watch.began = time.monotonic()
            yield

        # Observe.
        _wait_for_effect(watch, experiment)
    _judge_result(watch, experiment)


def choose_experiment(chapter: str, label: str, **client: str) -> Experiment:
    """Return the chapter's experiment of this label.

    For the student's own label or client, return one that only measures.
    """
    if any(client.values()):
        options: dict[str, Any] = {name: value for name, value in client.items() if value}
        return Experiment(client=partial(Probe, **options), continues=True, noted=False)
    has_page = not chapter or chapter >= manifests.find_first_with_service().name
    measure_only = Experiment(
        client=Probe if has_page else AddressProbe, continues=True, noted=False
    )
    return find(chapter, label) or measure_only


def _record_the_start(watch: Watch, probe: Probe, label: str) -> None:
    """Note who holds the address, and let the client record a moment before the fault."""
    watch.home = watch.lab.holder(probe.address) or ""
    with suppress(DeadlinePassed):
        eventually(lambda: probe.now and probe.clock > 0.5, within=2, every=0.05)
    print(f"A client is watching {probe.address}.")
    probe.mark(label)


def _wait_for_effect(watch: Watch, experiment: Experiment) -> None:
    """Wait for the experiment's effect, or until it is clear that nothing more happens."""
    has_settled, patient_until = Settled(watch.lab), watch.elapsed + seconds(experiment.patience)

    def is_over() -> bool:
        for node in watch.lab:
            if node.state != "running":
                node.close()  # its connection has died without a word
        with suppress(HalabError):
            if experiment.over(watch):
                return True
        return watch.elapsed > patient_until and has_settled(watch.server)

    try:
        eventually(is_over, within="failover", every=0.2)
    except DeadlinePassed:
        print("The cluster has not come to rest, so we stop watching. `crm status` shows more.")


def _judge_result(watch: Watch, experiment: Experiment) -> None:
    """Find out whether a practice has reached its goal, and compare the prediction."""
    answers = watch.guess.said if watch.guess else {}
    try:
        watch.goal = experiment.goal(watch) if experiment.goal else None
        # After a missed goal, we would measure another command than the one that was predicted.
        if experiment.facts and (not watch.goal or watch.goal[0]):
            facts = experiment.facts(watch)
            watch.rows = [compare(fact, answers.get(name)) for name, fact in facts.items()]
    except HalabError as error:  # the cell may have ended the cluster
        print(f"We could not look at the result: {error.one_line}")
