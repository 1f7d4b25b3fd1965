"""`--watch LABEL` in a notebook: the variables and the output of an experiment's cell."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from IPython.display import display

from halab.core.template import render
from halab.course import exercises
from halab.desk._variables import Outages, made_for
from halab.drills.history import History
from halab.drills.lab_lock import lock_lab
from halab.drills.prediction import Prediction
from halab.experiments import run_experiment
from halab.experiments.comparison import Row, describe_outage
from halab.experiments.experiment import Experiment
from halab.experiments.watch import Watch
from halab.host import saved_clusters
from halab.lab.lab import Lab
lazy from halab.desk import figures


@dataclass(frozen=True)
class Summary:
    """The text of a watch's output."""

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
    """Whether the cell of this label must not run now. If so, it says why."""
    one = run_experiment.choose_experiment(exercises.this_kernel.chapter, label)
    reason = one.skip(lab) if one.skip else ""
    if reason:
        print(f"halab leaves this cell out, because {reason}.")
    return bool(reason)


@contextmanager
def watched(lab: Lab, label: str, names: dict[str, Any], **client: str) -> Iterator[Watch]:
    """Run the block as the experiment of this label. `names` are the notebook's variables.

    It reads the prediction `guess` there, and sets `probe`, and `outages[label]` in seconds.
    """
    chapter = exercises.this_kernel.chapter
    one = run_experiment.choose_experiment(chapter, label, **client)
    watch = Watch(lab, guess=_guess(names, label, one), names=names)
    with (
        lock_lab(lab, "a notebook's experiment"),
        run_experiment.run_as_experiment(watch, chapter, label, one),
    ):
        yield watch
    if watch.probe:
        names.setdefault("outages", Outages())[label] = watch.history.longest
    _show(watch, one, label)


def _guess(names: dict[str, Any], label: str, one: Experiment) -> Prediction | None:
    guess = names.get("guess")
    if not isinstance(guess, Prediction) or not one.facts:
        return None
    is_for_this_experiment = made_for.setdefault(guess, label) == label
    return guess if is_for_this_experiment or one.continues else None


def _failover(history: History) -> tuple[str | None, str | None, float]:
    """Who answered the client before and after, and the seconds between."""
    before = [one.node for one in history.samples if one.node and one.sent <= history.fault_at]
    after = history.samples[-1].node if history.samples else None
    return before[-1] if before else None, after, history.longest


def _as_metadata(
    label: str, before: str | None, after: str | None, outage: float, split_brain: bool = False
) -> object:
    """What the client saw, for programs. `split_brain`: two nodes held the address at once."""
    seen = {"label": label, "before": before, "after": after, "outage": outage}
    if split_brain:
        seen["split_brain"] = True
    return {"halab": {"watch": seen}}


def _show(watch: Watch, one: Experiment, label: str) -> None:
    if watch.probe or watch.rows or watch.goal:
        summary = Summary(
            describe_outage(watch.history) if watch.probe else "", watch.rows, watch.goal
        )
        seen = _failover(watch.history) if watch.probe else watch.failover
        split_brain = bool(watch.probe and watch.history.watched and watch.history.doubles)
        display(summary, metadata=_as_metadata(label, *seen, split_brain) if seen else None)
    draws = watch.probe and one.draws
    if not (draws or one.picture) or saved_clusters.is_grading_lab(watch.lab.settings.paths):
        return  # a grade needs no picture
    if draws:
        display(figures.timeline(watch.explain_history()))
    if one.picture:
        display(one.picture(watch))
