"""The fault that a chapter plants for a diagnosis.

The student sees its symptom, and has to find its cause. A chapter's code defines a `Trouble`, and
its notebook calls `start` and `end`.
"""

from collections.abc import Callable
from dataclasses import dataclass

from halab.core import answers
from halab.core.errors import StudentError
from halab.course import exercises
from halab.experiments.undo import restore_saved_configuration, undo_experiments
from halab.grading.expect import describe
from halab.lab.lab import Lab

#: While a diagnosis is in progress, the first node has this file, followed by the exercise's key.
_MARK = "/var/lib/halab-trouble-"


def is_diagnosis_running(lab: Lab) -> bool:
    """Tell whether the running check's chapter has a diagnosis in progress.

    A finding must then not name the cause. Marks of other chapters do not count: a student who has
    solved a diagnosis need not end it, so its mark may stay for good.
    """
    first = lab.nodes[0]
    if first.state != "running":
        return False
    for mark in first.run(f"ls {_MARK}*").stdout.split():
        exercise = exercises.read_all().get(mark.removeprefix(_MARK))
        if exercise and exercise.chapter == _get_chapter_of_check():
            return True
    return False


def _get_chapter_of_check() -> str:
    """Return the chapter of the check that runs now; empty in a notebook."""
    return answers.recording.check.partition("/")[0]


@dataclass(frozen=True)
class Trouble:
    """A fault that a chapter causes, and repairs if the student has not.

    Attributes:
        name: the name of the exercise.
        missing: returns what the cluster lacks for this exercise; empty if nothing.
        cause: breaks the cluster, and returns when the symptom shows.
        repair: undoes the fault, waits for a healthy cluster, and returns whether it was there.
    """

    name: str
    missing: Callable[[Lab], dict]
    cause: Callable[[Lab], None]
    repair: Callable[[Lab], bool]

    def start(self, lab: Lab) -> None:
        """Cause the fault, or cause it anew. Raises StudentError if the cluster has another."""
        undo_experiments(lab)
        if lab.nodes[0].run("test -e %s", self.mark_path).ok:
            self.repair(lab)
        if lacking := self.missing(lab):
            raise StudentError(
                "a cluster that works, so that our fault is its only one",
                describe(lacking),
                "finish the exercises above; `tools.trouble.end(lab)` ends a fault of ours",
            )
        lab.nodes[0].put("", self.mark_path)
        self.cause(lab)
        print("We have changed one thing in your cluster.")

    def end(self, lab: Lab) -> None:
        """Repair our fault if it is still there, so that an unsolved diagnosis costs no points."""
        first = lab.nodes[0]
        if not first.run("test -e %s", self.mark_path).ok:
            print("There is no fault of ours in your cluster.")
            return
        # A configuration that was saved with our fault would bring it back later.
        restore_saved_configuration(lab)
        print("We have repaired our fault." if self.repair(lab) else "You have repaired the fault.")
        first.check_output("rm %s", self.mark_path)

    @property
    def mark_path(self) -> str:
        """The file that marks this diagnosis as begun. A reset of the lab removes it."""
        return _MARK + exercises.make_key(self.name, _get_chapter_of_check())
