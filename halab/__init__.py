"""halab: a real three-node Linux HA cluster for notebooks, and the checks that grade it.

A notebook needs no other import than this one; docs/notebook-reference.md shows each name.

    %load_ext halab
    import halab

    lab = halab.begin("02-corosync")
"""

from importlib import import_module
lazy from importlib import metadata

lazy from halab.access.addresses import Sight
lazy from halab.core.errors import StudentError, UsageError  # noqa: F401
lazy from halab.course import incident
lazy from halab.course.begin import begin, remove_nodes, reset, tools
lazy from halab.course.checking import check, points, solution
lazy from halab.course.questions import predict
lazy from halab.desk import figures, tour
lazy from halab.desk.extension import load as load_ipython_extension  # noqa: F401
lazy from halab.drills import faults, until
lazy from halab.drills.drill import run as run_drill
lazy from halab.drills.probe import Probe
lazy from halab.experiments.undo import end_experiments
lazy from halab.grading.expect import require_soon as eventually
lazy from halab.grading.report import Report
lazy from halab.lab.lab import Lab, get_current_lab
lazy from halab.lab.node import Node
lazy from halab.lab.predictions import detection_time

__all__ = [
    "Lab",
    "Node",
    "Probe",
    "Report",
    "Sight",
    "StudentError",
    "begin",
    "check",
    "detection_time",
    "end_experiments",
    "eventually",
    "faults",
    "figures",
    "incident",
    "lab",
    "points",
    "predict",
    "remove_nodes",
    "reset",
    "run_drill",
    "solution",
    "tools",
    "tour",
    "until",
]

# `halab.lab` is both a subpackage and the function below. Importing the subpackage binds that name,
# so we import it now: a later first import would replace the function.
import_module("halab.lab")


def lab(name: str | None = None, *, engine: str | None = None, nodes: int | None = None) -> Lab:
    """Return the lab without changing it. Any argument must match the lab's settings."""
    return get_current_lab(name, engine=engine, nodes=nodes)


def __getattr__(name: str) -> str:
    """Return `halab.__version__` on demand, because it is slow to look up (PEP 562)."""
    if name == "__version__":
        return metadata.version("halab")
    raise AttributeError(f"module 'halab' has no attribute {name!r}")


def __dir__() -> list[str]:
    """Return the names that a notebook offers after `halab.` and the Tab key."""
    return __all__
