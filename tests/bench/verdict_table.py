"""The recorded runs of `tests.bench.verdicts`, and their tables."""

from pathlib import Path
from statistics import median
from typing import Any

from pydantic import BaseModel, TypeAdapter

from halab.core.files import write_text
from tests.bench.table import grid, number

RESULT = Path(__file__).with_name("VERDICTS.json")
#: Seconds within which a check that breaks nothing should answer.
AIM = 10


class Wait(BaseModel):
    """Seconds until the verdict of an exercise. `wrong` is None if no check failed without it."""

    exercise: str
    breaks: bool
    right: float
    wrong: float | None


class Times(BaseModel):
    """The exercises of one chapter, and the `seconds` of all its cells, with the final check."""

    waits: list[Wait]
    seconds: float | None = None


class Run(Times):
    """The times of one chapter, and the bytes of the packages that it downloads."""

    about: dict[str, Any]
    download: int = 0


RUNS = TypeAdapter(dict[str, Run])


def load() -> dict[str, Run]:
    """Chapter -> its last recorded run."""
    return RUNS.validate_json(RESULT.read_bytes()) if RESULT.exists() else {}


def record(chapter: str, run: Run) -> None:
    """Replace the run of one chapter."""
    runs = dict(sorted((load() | {chapter: run}).items()))
    write_text(RESULT, RUNS.dump_json(runs, indent=1).decode() + "\n")


def markdown(runs: dict[str, Run]) -> str:
    """A table of the chapters, and the share of quick verdicts."""
    if not runs:
        return "No chapter was measured."
    lines = [["chapter", "time", "download", "right", "wrong", "load"]]
    quiet = []
    for name, run in runs.items():
        right, wrong = [one.right for one in run.waits], [one.wrong for one in run.waits]
        download = f"{number(run.download / 1e6)} MB" if run.download else "none"
        verdicts = _usual(right), _usual(wrong)
        lines.append([name, _seconds(run.seconds), download, *verdicts, run.about["load"]])
        for one in run.waits:
            quiet += [] if one.breaks else _measured([one.right, one.wrong])
    quick = sum(spent <= AIM for spent in quiet)
    share = f"Checks that break nothing gave {quick} of {len(quiet)} verdicts within {AIM} s."
    return f"{grid(lines)}\n\n{share}"


def _measured(times: list[float | None]) -> list[float]:
    return [spent for spent in times if spent is not None]


def _usual(times: list[float | None]) -> str:
    known = _measured(times)
    return f"{_seconds(median(known))} ({_seconds(max(known))})" if known else _seconds(None)


def _seconds(spent: float | None) -> str:
    return "none" if spent is None else f"{number(spent)} s"
