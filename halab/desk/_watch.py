"""`--watch LABEL` in a notebook: the variables and the output of an experiment's cell."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from IPython.display import display

from halab.core.template import render
from halab.course import exercises
from halab.desk._variables import Outages, experiment_of_prediction
from halab.drills.history import History
from halab.drills.lab_lock import lock_lab
from halab.drills.prediction import Prediction
from halab.experiments import run_experiment
from halab.experiments.comparison import Row, describe_outage, measure_outage
from halab.experiments.experiment import Experiment
from halab.experiments.watch import Watch
from halab.host import saved_clusters
from halab.lab.lab import Lab
lazy from halab.desk import figures


@dataclass(frozen=True)
class Summary:
    """What an experiment prints: the outage, the predictions beside the results, and the goal."""

    headline: str
    rows: list[Row]
    #: If the experiment has a goal: whether it was met, and a sentence about it.
    goal: tuple[bool, str] | None

    def __repr__(self) -> str:
        lines = [self.headline] if self.headline else []
        for row in self.rows:
            predicted = f" (you predicted {row.predicted} {row.mark})" if row.mark else ""
            lines.append(f"- {row.question} {row.measured}{predicted}. {row.why}".rstrip())
        if self.goal:
            is_met, sentence = self.goal
            lines.append(f"{'✔' if is_met else '✘'} {sentence}")
        return "\n".join(lines)

    def _repr_html_(self) -> str:
        return render(
            "watch.html.j2", guessed=any(row.predicted for row in self.rows), **vars(self)
        )


def is_skipped(lab: Lab, label: str) -> bool:
    """Tell whether the experiment with this label must not run now. If so, print why."""
    experiment = run_experiment.choose_experiment(exercises.this_kernel.chapter, label)
    reason = experiment.skip(lab) if experiment.skip else ""
    if reason:
        print(f"halab leaves this cell out, because {reason}.")
    return bool(reason)


@contextmanager
def watch_experiment(
    lab: Lab, label: str, variables: dict[str, Any], **client: str
) -> Iterator[Watch]:
    """Run the block as the experiment with this label, and then show what happened.

    From the notebook's `variables`, this reads the prediction `guess`. It sets `probe` there, and
    `outages[label]` in seconds.
    """
    chapter = exercises.this_kernel.chapter
    experiment = run_experiment.choose_experiment(chapter, label, **client)
    watch = Watch(lab, guess=_find_prediction(variables, label, experiment), names=variables)
    with (
        lock_lab(lab, "a notebook's experiment"),
        run_experiment.run_as_experiment(watch, chapter, label, experiment),
    ):
        yield watch
    if watch.probe:
        variables.setdefault("outages", Outages())[label] = watch.history.longest
    _show(watch, experiment, label)


def _find_prediction(
    variables: dict[str, Any], label: str, experiment: Experiment
) -> Prediction | None:
    """Return the notebook's prediction, if it is for this experiment or the one it continues."""
    guess = variables.get("guess")
    if not isinstance(guess, Prediction) or not experiment.facts:
        return None
    # A prediction belongs to the first experiment that runs after it.
    is_for_this_experiment = experiment_of_prediction.setdefault(guess, label) == label
    return guess if is_for_this_experiment or experiment.continues else None


def _summarize_failover(history: History) -> tuple[str | None, str | None, float]:
    """Return the node that answered before the fault, the one at the end, and the outage (s)."""
    servers_before = [
        sample.node for sample in history.samples if sample.node and sample.sent <= history.fault_at
    ]
    last_server = history.samples[-1].node if history.samples else None
    return servers_before[-1] if servers_before else None, last_server, measure_outage(history)


def _make_output_metadata(
    label: str, before: str | None, after: str | None, outage: float, split_brain: bool = False
) -> object:
    """Return what the client saw as output metadata. `split_brain`: two nodes held the address."""
    facts = {"label": label, "before": before, "after": after, "outage": outage}
    if split_brain:
        facts["split_brain"] = True
    return {"halab": {"watch": facts}}


def _show(watch: Watch, experiment: Experiment, label: str) -> None:
    """Display the summary of an experiment, and its pictures."""
    if watch.probe or watch.rows or watch.goal:
        summary = Summary(
            describe_outage(watch.history) if watch.probe else "", watch.rows, watch.goal
        )
        failover = _summarize_failover(watch.history) if watch.probe else watch.failover
        split_brain = bool(watch.probe and watch.history.watched and watch.history.doubles)
        display(
            summary,
            metadata=_make_output_metadata(label, *failover, split_brain) if failover else None,
        )
    draws = watch.probe and experiment.draws
    if not (draws or experiment.picture) or saved_clusters.is_grading_lab(watch.lab.settings.paths):
        return  # a grade needs no picture
    if draws:
        display(figures.timeline(watch.explain_history()))
    if experiment.picture:
        display(experiment.picture(watch))
