"""The recorded runs of `tests.bench.classes`, and their tables."""

from pathlib import Path
from typing import Any

from pydantic import BaseModel, TypeAdapter

from tests.bench.table import grid, number

RESULT = Path(__file__).with_name("CLASSES.json")


class Run(BaseModel):
    """What the grading of one class showed."""

    about: dict[str, Any]
    labs: int
    dask: bool
    students: int
    #: Duration and processor time of the whole class, and the duration of an empty task: seconds.
    seconds: float
    work: float
    task: float
    #: The most that one lab had: MiB, and processes.
    memory: int
    processes: int
    #: Numbers of hand-ins: with a second lab, an unplanned loss of a member, a wrong verdict.
    repeated: int
    flapped: int
    wrong: int

    @property
    def key(self) -> tuple[int, bool, int]:
        """What identifies a run, in the order of the table."""
        return self.labs, self.dask, self.students

    @property
    def rate(self) -> float:
        """Hand-ins per hour."""
        return 3600 * self.students / self.seconds


RUNS = TypeAdapter(list[Run])


def load() -> list[Run]:
    """The recorded runs. The first one has the fewest labs."""
    return RUNS.validate_json(RESULT.read_bytes())


def add(run: Run) -> None:
    """Record a run in place of an earlier one with the same options."""
    runs = {one.key: one for one in [*load(), run]}
    RESULT.write_bytes(RUNS.dump_json([runs[key] for key in sorted(runs)], indent=1) + b"\n")


def markdown(runs: list[Run]) -> str:
    """A table with one column per run. The first run gives the ceiling."""
    if not runs:
        return "No class was recorded."
    columns = [_column(run, runs[0]) for run in runs]
    return grid([[title, *(column[title] for column in columns)] for title in columns[0]])


def _column(run: Run, first: Run) -> dict[str, object]:
    ceiling = 3600 * first.about["cores"] * first.students / first.work
    return {
        "labs side by side": f"{run.labs}, Dask" if run.dask else run.labs,
        "hand-ins": run.students,
        "hand-ins per hour": number(run.rate),
        "speed-up": number(run.rate / first.rate),
        "share of the CPU limit": f"{100 * run.rate / ceiling:.0f} %",
        "processor time per hand-in": f"{run.work / run.students:.0f} s",
        "memory per lab": f"{run.memory} MiB",
        "processes per lab": run.processes,
        "an empty task": f"{number(1000 * run.task)} ms",
        "needed a second lab": run.repeated,
        "lost a member": run.flapped,
        "got a wrong verdict": run.wrong,
    }
