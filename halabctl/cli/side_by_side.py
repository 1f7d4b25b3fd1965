"""Run branches of the course side by side, and gather their results in one folder. Needs root.

Each branch is a `halab run` of its own, a *part*: in the user's lab, or in a lab that exists only
for this branch. `halabctl.run.branching` says which.
"""

import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from pydantic import BaseModel, ValidationError

from halab.core.command import build_python_command
from halab.core.errors import LabError, StudentError, UsageError
from halab.core.timeouts import eventually
from halab.course import chapters, clusters
from halab.grading.report import Chapter, Report, make_lab_facts
from halabctl.cli.lab_host_entry import as_owner
from halabctl.file_trees import remove_tree
from halabctl.root_side import lent_folders
from halabctl.run import other_labs
lazy from halab.host.lab_host import Host
lazy from halabctl.run.branching import Branch, Schedule

#: The lab of a branch: the number of its first chapter, and the id of the run's process.
NAME = re.compile(r"branch-[0-9]{2}-pid([0-9]{1,7})")
#: Seconds that a run waits for one of its parts to end. Each cell has a deadline of its own.
LONGEST = 24 * 3600


class Part(BaseModel):
    """What a run tells the `halab run` that executes one of its branches."""

    #: The run's id (`halab.course.clusters`).
    command: str
    #: Bring the lab to the start of the branch first?
    reset: bool
    #: Copy the disks after each chapter, for quick resets? Only a run from an empty lab may.
    keeps_disks: bool
    #: In a lab of its own: the name of the user's lab.
    beside: str = ""


class Cell(BaseModel):
    """A line in which a part says how far it is. Its other lines are text for the user."""

    chapter: str
    done: int
    cells: int
    section: str = ""


@dataclass
class _Started:
    """A part that runs. Closing `stack` ends it, and removes its lab if that is not the user's."""

    branch: Branch
    process: subprocess.Popen[str]
    stack: ExitStack


class SideBySide:
    """A run in several labs. `halabctl.cli.run_progress` shows it as it shows a `chain.Run`."""

    def __init__(
        self, host: Host, schedule: Schedule, folder: Path, notebooks: Path | None
    ) -> None:
        self.names = [name for branch in schedule.waiting for name in branch.names]
        self.folder = folder
        self.on_cell: Callable[[str, int, int], None] = lambda chapter, done, cells: None
        self.sections: dict[str, str] = {}
        self.report = Report(schema=1, lab=make_lab_facts(host.record.model_dump()), is_copy=True)
        self._host, self._schedule, self._notebooks = host, schedule, notebooks
        self._command = clusters.make_command_id()
        self._running: list[_Started] = []
        #: The chapter that the user's lab ran last, and the verdicts of the other labs.
        self._ended_here: str | None = None
        self._elsewhere: list[Chapter] = []

    def execute(self, line: Callable[[str], None]) -> int:
        """Run the branches. Returns the exit code of the earliest one that did not pass, or 0."""
        other_labs.remove_orphans(NAME)
        self._forget_earlier_results()
        codes = {}
        try:
            self._begin_all(line)
            while self._running:
                part = eventually(self._ended, within=LONGEST, what="a branch has ended")[0]
                self._running.remove(part)
                part.stack.close()
                codes[part.branch.names[0]] = part.process.returncode
                self._schedule.end(part.branch, passed=not part.process.returncode)
                self._begin_all(line)
        finally:
            self._end_all()
            self._gather_verdicts()
        code = next((codes[name] for name in self.names if codes.get(name)), 0)
        known = (0, StudentError.exit_code, UsageError.exit_code)
        return code if code in known else LabError.exit_code

    def _ended(self) -> list[_Started]:
        return [part for part in self._running if part.process.poll() is not None]

    def _end_all(self) -> None:
        """Interrupt the parts that still run. A second Ctrl-C must not leave their labs behind."""
        before = signal.signal(signal.SIGINT, lambda number, frame: None)
        with ExitStack() as stacks:
            stacks.callback(signal.signal, signal.SIGINT, before)
            for part in self._running:
                part.process.terminate()
                stacks.push(part.stack)

    # -- one branch -----------------------------------------------------------------------------

    def _begin_all(self, line: Callable[[str], None]) -> None:
        while chosen := self._schedule.begin_next():
            branch, here = chosen
            with ExitStack() as stack:
                begin = self._begin_here if here else self._begin_elsewhere
                process = begin(branch, stack, self._reader(branch, line))
                self._running.append(_Started(branch, process, stack.pop_all()))

    def _begin_here(
        self, branch: Branch, stack: ExitStack, line: Callable[[str], None]
    ) -> subprocess.Popen[str]:
        first = branch.names[0]
        goes_on = first == self.names[0] or chapters.can_follow(first, self._ended_here)
        self._ended_here = branch.names[-1]
        command = self._part(branch, self.folder, reset=not goes_on)
        return stack.enter_context(other_labs.run_in_background(command, line))

    def _begin_elsewhere(
        self, branch: Branch, stack: ExitStack, line: Callable[[str], None]
    ) -> subprocess.Popen[str]:
        name = f"branch-{branch.names[0][:2]}-pid{os.getpid()}"
        folder = self.folder / f".{name}"
        stack.callback(other_labs.remove, name)
        with self._results() as results:
            (results / folder.name).mkdir(0o755, exist_ok=True)
        stack.callback(self._take_results, branch, name, folder)
        other = f", with {chapters.format_settings(branch.settings)}" if branch.settings else ""
        line(f"in a lab of its own{other}")
        # `bridge` may be the shorthand for a type of bridge, which would win.
        bridge = self._host.settings.model_dump(include={"bridge", "bridge_type"})
        env = chapters.make_environment({"name": name, **bridge, **branch.settings})
        command = self._part(branch, folder, reset=True, beside=self._host.settings.name)
        return stack.enter_context(other_labs.run_in_background(command, line, env=env))

    def _part(self, branch: Branch, folder: Path, *, reset: bool, beside: str = "") -> list[str]:
        """The command line of a part."""
        keeps_disks = self.names[0] == chapters.names()[0]
        part = Part(command=self._command, reset=reset, keeps_disks=keeps_disks, beside=beside)
        options = ["--from", branch.names[0], "--to", branch.names[-1], "--results", str(folder)]
        if self._notebooks:
            options += ["--notebooks", str(self._notebooks)]
        return build_python_command("halab", "run", *options, "--part", part.model_dump_json())

    def _reader(self, branch: Branch, line: Callable[[str], None]) -> Callable[[str], None]:
        """A function that shows a line of a part. Each line names its chapter or its branch."""

        def read(text: str) -> None:
            with suppress(ValidationError):
                cell = Cell.model_validate_json(text)
                if cell.chapter in branch.names:
                    self.sections[cell.chapter] = cell.section
                    self.on_cell(cell.chapter, cell.done, cell.cells)
                    return
            named = text.startswith(tuple(branch.names))
            line(text if named else f"  {branch.names[0]}: {text.strip()}")

        return read

    # -- results --------------------------------------------------------------------------------

    @contextmanager
    def _results(self) -> Iterator[Path]:
        """Work in the run's folder as its owner. A notebook could replace it by a link."""
        with as_owner(), lent_folders.pinned(self.folder) as folder:
            yield folder

    def _forget_earlier_results(self) -> None:
        """Remove what another run left in the folder about these chapters, as `chain.Run` does."""
        with self._results() as results:
            path = results / "report.json"
            earlier = Report.load(path) if path.exists() else self.report
            if earlier.lab == self.report.lab:
                others = [one for one in earlier.chapters if one.name not in self.names]
                self.report.chapters = others
            self.report.save(path)
            for name in self.names:
                (results / f"{name}.error").unlink(missing_ok=True)

    def _take_results(self, branch: Branch, lab: str, folder: Path) -> None:
        """Take the notebooks of another lab, and the verdicts that its machine's side gave."""
        graded = self._host.settings.model_copy(update={"name": lab}).paths.report
        if graded.exists():  # it also has the chapters that a reset ran again
            found = Report.load(graded).chapters
            self._elsewhere += [one for one in found if one.name in branch.names]
        with self._results() as results:
            for name in branch.names:
                for file in (f"{name}.ipynb", f"{name}.error"):
                    with suppress(FileNotFoundError), lent_folders.pinned(folder) as own:
                        (own / file).rename(results / file)
            remove_tree(results / folder.name)

    def _gather_verdicts(self) -> None:
        """Add the verdicts of the other labs to the run's report, and to the user's lab's own."""
        others = Report(schema=1, lab=self.report.lab, chapters=self._elsewhere)
        with self._results() as results:
            path = results / "report.json"
            both = [*Report.load(path).chapters, *others.chapters]
            self.report.chapters = sorted(both, key=lambda chapter: chapter.name)
            self.report.save(path)
        if self._host.paths.records.exists():  # somebody may have removed the lab meanwhile
            others.keep(self._host.paths.report)
