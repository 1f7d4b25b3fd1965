"""Read from a run's folder how each chapter has ended, for the run's page and its JUnit file."""

from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from pydantic import BaseModel, ValidationError
lazy import nbformat

from halab.core.files import read_text
from halab.grading.report import OUTCOMES, Chapter, Check, Report

#: What a run adds to the output of a cell that it has interrupted.
OUT_OF_TIME = "this cell ran out of time, so halab interrupted it"
#: What `halabctl.run.cell_runner` answers when a cell has ended.
CELL_SUCCEEDED, CELL_FAILED = b".", b"!"


class Watched(BaseModel):
    """What the client of a `--watch` cell saw (`halab.desk._watch`), and that cell's id."""

    label: str
    before: str | None
    after: str | None
    outage: float
    split_brain: bool = False
    cell: str = ""


@dataclass
class Outcome:
    """A chapter's verdicts. `error` says why it ended early, unless the verdicts do."""

    chapter: Chapter
    error: str = ""
    failed_cell: str = ""
    notebook: nbformat.NotebookNode | None = None
    seconds: float | None = None
    watched: list[Watched] = field(default_factory=list)

    @property
    def ran(self) -> bool:
        """False if the run ended before this chapter did."""
        return bool(self.error or self.chapter.checks)

    @property
    def failed(self) -> bool:
        """True if the chapter ran and did not pass."""
        return self.ran and bool(self.error or self.chapter.exit_code)

    @property
    def verdict(self) -> str:
        """The outcome in a word or two."""
        if not self.ran:
            return "not run"
        return "stopped early" if self.error else OUTCOMES[self.chapter.exit_code]

    def as_suite(self) -> Chapter:
        """Return the verdicts as a test suite, with one more check if the chapter did not end.

        Without that check, a CI server would take a chapter without verdicts for a pass.
        """
        if self.ran and not self.error:
            return self.chapter
        end = Check(
            id=f"{self.chapter.name}/notebook",
            title="The notebook runs to its end",
            verdict="error" if self.error else "skipped",
            message=self.error or "the run ended before this chapter",
        )
        return self.chapter.model_copy(update={"checks": [end, *self.chapter.checks]})


def read(folder: Path, chapter: Chapter) -> Outcome:
    """Read the error and the executed notebook of a chapter whose verdicts are known.

    Points never come from the notebook.
    """
    outcome = Outcome(chapter)
    with suppress(OSError):
        outcome.error = read_text(folder / f"{chapter.name}.error").strip()
    if not outcome.ran:  # its notebook would be that of an earlier run
        return outcome
    try:
        notebook = nbformat.reads(read_text(folder / f"{chapter.name}.ipynb"), as_version=4)
    except OSError, ValueError, nbformat.ValidationError:
        return outcome
    outcome.notebook = notebook
    outcome.seconds = notebook.metadata.get("papermill", {}).get("duration")
    for cell in notebook.cells:
        _read_cell(cell, outcome)
    return outcome


def _read_cell(cell: nbformat.NotebookNode, outcome: Outcome) -> None:
    """Note in `outcome` whether this cell failed, and what a `--watch` in it saw."""
    has_failed = cell.metadata.get("papermill", {}).get("exception")
    if has_failed:
        outcome.failed_cell = cell.get("id", "")
    has_bad_verdicts = bool(outcome.chapter.checks and outcome.chapter.exit_code)
    for output in cell.get("outputs", []):
        if has_failed and output.get("ename") == "FellShort" and outcome.chapter.exit_code == 1:
            outcome.error = outcome.error.partition("\n")[0]  # the verdicts say the rest
        metadata = output.get("metadata", {}).get("halab", {})
        with suppress(KeyError, TypeError, ValidationError):  # any cell can write such metadata
            if has_failed and "report" in metadata and has_bad_verdicts:
                outcome.error = ""  # it would only repeat the verdicts
            outcome.watched.append(Watched(**metadata["watch"], cell=cell.get("id", "")))


def describe_total(report: Report, names: list[str]) -> str:
    """Return the points of these chapters, in words."""
    graded = [chapter for chapter in report.chapters if chapter.name in names and chapter.checks]
    if not graded:
        return "no chapter was graded"
    points, max_points = (
        sum(chapter.points for chapter in graded),
        sum(chapter.max_points for chapter in graded),
    )
    coverage = f", in {len(graded)} of {len(names)} chapters" if len(graded) < len(names) else ""
    return f"{points:g} of {max_points:g} points{coverage}"
