"""An `Experiment` describes a cell with `--watch`. A chapter lists its own in `EXPERIMENTS`."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass

from halab import our_checks
from halab.core import manifests
from halab.drills.probe import Probe
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch, has_recovered
from halab.lab.lab import Lab


@dataclass(frozen=True)
class Experiment:
    """What halab does before and after the commands of one cell.

    Attributes:
        prepare: brings the cluster into the state that the cell assumes, and announces each change.
        skip: why the cell must not run now; empty if it may.
        continues: the cell goes on from the experiment before it, for example as its repair. So
            halab does not undo that one first, and compares with the same prediction.
        client: makes the client that watches; None for a cell that only needs a wait.
        during: surrounds the cell's commands, for a measurement that needs another client.
        over: whether the expected effect has come. A HalabError counts as "not yet". Without the
            effect, the watch ends when the cluster has settled, or at its deadline.
        patience: seconds after which the watch also asks whether the cluster has settled without
            the effect. Asking takes processor time, and so would lengthen a short outage.
        facts: the names of a prediction's questions -> what happened, and why.
        goal: only for a practice, which is an exercise without points. It returns whether the
            student's command did what the task asks, and a sentence that says so.
        draws: show the client's timeline.
        picture: draws what `during` has measured.
        noted: halab keeps a note, and undoes the cell if the student does not. False where the
            repair is a graded exercise, and where the change is meant to stay.
        undo: undoes what a note cannot know about, and returns what it has done, if anything.
    """

    prepare: Callable[[Lab], object] | None = None
    skip: Callable[[Lab], str] | None = None
    continues: bool = False
    client: Callable[..., Probe] | None = Probe
    during: Callable[[Watch], AbstractContextManager[None]] | None = None
    over: Callable[[Watch], object] = has_recovered
    patience: float = 8
    facts: Callable[[Watch], dict[str, Fact]] | None = None
    goal: Callable[[Watch], tuple[bool, str]] | None = None
    draws: bool = True
    picture: Callable[[Watch], object] | None = None
    noted: bool = True
    undo: Callable[[Lab], str] | None = None


def find(chapter: str, label: str) -> Experiment | None:
    """Return the experiment that a chapter has under this label; None if it has none."""
    manifest = manifests.read_all().get(chapter)
    if not manifest or not manifest.code.exists():
        return None
    return getattr(manifests.import_course_module(manifest.code), "EXPERIMENTS", {}).get(label)


def find_undo(chapter: str, label: str) -> Callable[[Lab], str] | None:
    """Return the function that undoes the experiment of this label, if it has one.

    A stored note may name an experiment of an earlier release, which the chapter's `migration.py`
    knows.
    """
    migration = our_checks.get_chapter_folder(chapter) / "migration.py"
    if migration.exists() and label in manifests.import_course_module(migration).UNDO:
        return manifests.import_course_module(migration).UNDO[label]
    experiment = find(chapter, label)
    return experiment.undo if experiment else None


def announce(action: str) -> None:
    """Tell the student what halab has done to the cluster, such as "switched pacemaker01 on"."""
    print(f"halab has {action}.")
