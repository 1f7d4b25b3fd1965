"""halab: a real three-node Linux HA cluster for notebooks, and the checks that grade it.

Three nouns carry the package: `Lab` (the topology and what runs it), `Node` (one machine) and
`Report` (verdicts of checks). A notebook begins with

    %load_ext halab
    lab = halab.begin("02-corosync")
"""

import sys

if sys.argv[:1] == ["-m"] and not sys.flags.safe_path:
    # `python -m halab` puts the working directory on the path, and that may be a stranger's.
    sys.path.pop(0)

import atexit
import gc
import signal
from importlib import import_module
from typing import TYPE_CHECKING, Any

from halab import _moved

_PROGRAM = sys.orig_argv[-len(sys.argv) :][0].rpartition("/")[2]
if _PROGRAM == "halab":
    # This process is the command `halab` or `python -m halab`. While it loads its modules, Ctrl-C
    # ends it without a traceback. Later, `halab.cli.lab_host_entry.handle_signals` takes over.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
if _PROGRAM.partition(".")[0] == "halab":
    # Our short programs would spend a fifth of their time looking for garbage among their modules.
    gc.set_threshold(50_000)
    atexit.register(gc.freeze)

if TYPE_CHECKING:
    from halab.access.addresses import Sight
    from halab.core.errors import StudentError
    from halab.course.begin import begin, remove_nodes, reset
    from halab.drills.prediction import Prediction
    from halab.grading.expect import require_soon as eventually
    from halab.grading.report import Report
    from halab.lab.lab import Lab
    from halab.lab.lab import current as lab
    from halab.lab.node import Node

#: Name -> where it is defined. A lab host starts many programs that need none of these modules.
_IMPORTED_ON_USE = {
    "Lab": ("halab.lab.lab", "Lab"),
    "Node": ("halab.lab.node", "Node"),
    "Report": ("halab.grading.report", "Report"),
    "Sight": ("halab.access.addresses", "Sight"),
    "StudentError": ("halab.core.errors", "StudentError"),
    "UsageError": ("halab.core.errors", "UsageError"),
    "begin": ("halab.course.begin", "begin"),
    "lab": ("halab.lab.lab", "current"),
    "remove_nodes": ("halab.course.begin", "remove_nodes"),
    "reset": ("halab.course.begin", "reset"),
}
# The first import of the package `halab.lab` sets a name here that would hide the function.
import_module("halab.lab")
globals().pop("lab", None)
_moved.install()

__all__ = [
    "Lab",
    "Node",
    "Report",
    "Sight",
    "StudentError",
    "begin",
    "check",
    "eventually",
    "lab",
    "points",
    "predict",
    "remove_nodes",
    "reset",
    "solution",
]


def __getattr__(name: str) -> Any:
    """Import a public name when it is used (PEP 562). pyproject.toml has the version."""
    if name == "__version__":
        return import_module("importlib.metadata").version("halab")
    if name == "eventually":  # `require_soon`, which also takes the keywords of version 0.1
        return _moved.successor("expect", "become")
    if name in _moved.MODULES:
        return import_module(f"halab.{name}")
    if name not in _IMPORTED_ON_USE:
        raise AttributeError(f"module 'halab' has no attribute {name!r}")
    module, defined_as = _IMPORTED_ON_USE[name]
    return getattr(import_module(module), defined_as)


def __dir__() -> list[str]:
    """The names that a notebook offers after `halab.` and the Tab key."""
    return __all__


def check(chapter: str, only: str | None = None) -> None:
    """Run the checks of a chapter, or only those of one exercise, and show the table of verdicts.

    Raises FellShort when not all pass (`halab.course.checking.check`).
    """
    from halab.course import checking

    checking.check(chapter, only)


def points(chapter: str) -> float:
    """Run the checks of a chapter, show the table of verdicts and return the points."""
    from halab.course import checking

    return checking.points(chapter)


def predict(*unnamed: object, **said: object) -> "Prediction":
    """Say what will happen, and let the lab register it: `halab.predict(seconds=10)`.

    Raises UsageError unless the answers are those that the cell asks for.
    """
    from halab.course import questions

    return questions.predict(*unnamed, **said)


def solution(name: str) -> None:
    """Print a solution of an exercise, once the exercise has been checked in this lab.

    Raises UsageError before that, and for an unknown exercise.
    """
    from halab.course import checking

    checking.solution(name)


def load_ipython_extension(shell) -> None:
    """Add the cell magics and the timer of long cells to a notebook's shell (`%load_ext halab`)."""
    from halab.desk import cell_errors, cell_timer, magics, reset_notice

    magics.register(shell)
    cell_timer.watch(shell)
    cell_errors.explain(shell)
    reset_notice.watch(shell)
