"""`--watch LABEL`: prepare an experiment, let a client watch the cell, and show what it saw."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from typing import Any

from IPython.display import display

from halab.core import _course
from halab.core.errors import DeadlinePassed, HalabError
from halab.core.template import render
from halab.core.timeouts import eventually, seconds
from halab.course import _leftovers, exercises
from halab.desk._variables import Outages, made_for
from halab.drills._address_probe import AddressProbe
from halab.drills._comparison import Row, compared, headline
from halab.drills._experiment import Experiment, Watch
from halab.drills.history import History
from halab.drills.prediction import Prediction
from halab.drills.probe import Probe
from halab.grading.settled import Settled
from halab.lab.lab import Lab


@dataclass(frozen=True)
class Summary:
    """The text of a watch's output."""

    headline: str
    rows: list[Row]
    goal: tuple[bool, str] | None

    def __repr__(self) -> str:
        lines = [self.headline] if self.headline else []
        for row in self.rows:
            predicted = f" (you predicted {row.predicted} {row.mark})" if row.mark else ""
            lines.append(f"- {row.question} {row.measured}{predicted}. {row.why}".rstrip())
        if self.goal:
            lines.append(f"{'✔' if self.goal[0] else '✘'} {self.goal[1]}")
        return "\n".join(lines)

    def _repr_html_(self) -> str:
        return render("watch.html.j2", **vars(self))


def is_done(lab: Lab, label: str) -> bool:
    """Whether the cell of this label must not run again. If so, it says why."""
    one = _leftovers.experiment(exercises._kernel.chapter, label)
    if reason := one and one.done and one.done(lab):
        print(f"halab leaves this cell out, because {reason}.")
    return bool(reason)


@contextmanager
def watched(lab: Lab, label: str, names: dict[str, Any]) -> Iterator[Watch]:
    """Run the block as the experiment of this label. `names` are the notebook's variables.

    It reads the prediction `guess` there, and sets `probe`, and `outages[label]` in seconds.
    """
    chapter = exercises._kernel.chapter
    one = _leftovers.experiment(chapter, label) or _own(chapter)
    if not one.continues:
        _leftovers.undo(lab)
    watch = Watch(lab, prepared=one.prepare(lab) if one.prepare else None, names=names)
    watch.guess = _guess(names, label, one)
    with ExitStack() as stack:
        if one.undone:
            stack.enter_context(_leftovers.noted(lab, chapter, label, one))
        if one.client:
            client = one.client(lab, holders=lab.settings.capabilities.sees_inside)
            names["probe"] = watch.probe = stack.enter_context(client)
            _begin(watch, client, label)
        with one.during(watch) if one.during else nullcontext():
            for name, value in watch.variables.items():
                print(f"In this cell, ${name} is {value}.")
            watch.began = time.monotonic()
            yield watch
        _wait(watch, one)
    if watch.probe:
        names.setdefault("outages", Outages())[label] = watch.history.longest
    _show(watch, one, label)


def _own(chapter: str) -> Experiment:
    """For a student's own label. halab prepares nothing, and undoes nothing."""
    has_page = not chapter or chapter >= _course.with_service().name
    return Experiment(client=Probe if has_page else AddressProbe, continues=True, undone=False)


def _guess(names: dict[str, Any], label: str, one: Experiment) -> Prediction | None:
    guess = names.get("guess")
    if not isinstance(guess, Prediction) or not one.facts:
        return None
    return guess if made_for.setdefault(guess, label) == label or one.continues else None


def _begin(watch: Watch, probe: Probe, label: str) -> None:
    """Let the client record a moment of "before". The service may be gone already."""
    watch.home = watch.lab.holder() or ""
    with suppress(DeadlinePassed):
        eventually(lambda: probe.now and probe.clock > 0.5, within=2, every=0.05)
    print(f"A client is watching {watch.lab.virtual_ip}.")
    probe.mark(label)


def _wait(watch: Watch, one: Experiment) -> None:
    """Wait for the experiment's effect, or until it is clear that nothing more happens."""
    settled, patience = Settled(watch.lab), watch.elapsed + seconds(one.patience)

    def is_over() -> bool:
        for node in watch.lab:
            if node.state != "running":
                node.close()  # its connection has died without a word
        with suppress(HalabError):
            if one.over(watch):
                return True
        return watch.elapsed > patience and settled(watch.server)

    try:
        eventually(is_over, within="failover", every=0.2)
    except DeadlinePassed:
        print("The cluster has not come to rest, so we stop watching. `crm status` shows more.")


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
    said = watch.guess.said if watch.guess else {}
    rows, goal = [], None
    try:
        goal = one.goal(watch) if one.goal else None
        # After a missed goal, we would measure another command than the one that was predicted.
        if one.facts and (not goal or goal[0]):
            rows = [compared(fact, said.get(name)) for name, fact in one.facts(watch).items()]
    except HalabError as error:  # the cell may have ended the cluster
        print(f"We could not look at the result: {error.one_line}")
    if watch.probe or rows or goal:
        summary = Summary(headline(watch.history) if watch.probe else "", rows, goal)
        seen = _failover(watch.history) if watch.probe else watch.failover
        split_brain = bool(watch.probe and watch.history.watched and watch.history.doubles)
        display(summary, metadata=_as_metadata(label, *seen, split_brain) if seen else None)
    if watch.probe and one.draws:
        from halab.desk import figures  # matplotlib is slow to import

        display(figures.timeline(watch.explained()))
    if one.picture:
        display(one.picture(watch))
