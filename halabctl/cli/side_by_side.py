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
BRANCH_LAB_NAME = re.compile(r"branch-[0-9]{2}-pid([0-9]{1,7})")
#: Seconds that a run waits for one of its parts to end. Each cell has a deadline of its own.
PART_TIMEOUT = 24 * 3600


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


class CellProgress(BaseModel):
    """A line in which a part says how far it is. Its other lines are text for the user."""

    chapter: str
    done: int
    cells: int
    section: str = ""


@dataclass
class _RunningPart:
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
        self._running: list[_RunningPart] = []
        #: The chapter that the user's lab ran last, and the verdicts of the other labs.
        self._ended_here: str | None = None
        self._elsewhere: list[Chapter] = []

    def execute(self, print_line: Callable[[str], None]) -> int:
        """Run the branches. Returns the exit code of the earliest one that did not pass, or 0."""
        other_labs.remove_orphans(BRANCH_LAB_NAME)
        self._forget_earlier_results()
        codes = {}
        try:
            self._start_ready_branches(print_line)
            while self._running:
                part = eventually(
                    self._list_ended_parts, within=PART_TIMEOUT, what="a branch has ended"
                )[0]
                self._running.remove(part)
                part.stack.close()
                codes[part.branch.names[0]] = part.process.returncode
                self._schedule.end(part.branch, passed=not part.process.returncode)
                self._start_ready_branches(print_line)
        finally:
            self._end_all()
            self._gather_verdicts()
        code = next((codes[name] for name in self.names if codes.get(name)), 0)
        codes_to_pass_on = (0, StudentError.exit_code, UsageError.exit_code)
        return code if code in codes_to_pass_on else LabError.exit_code

    def _list_ended_parts(self) -> list[_RunningPart]:
        return [part for part in self._running if part.process.poll() is not None]

    def _end_all(self) -> None:
        """Interrupt the parts that still run. A second Ctrl-C must not leave their labs behind."""
        old_handler = signal.signal(signal.SIGINT, lambda number, frame: None)
        with ExitStack() as stacks:
            stacks.callback(signal.signal, signal.SIGINT, old_handler)
            for part in self._running:
                part.process.terminate()
                stacks.push(part.stack)

    # -- one branch -----------------------------------------------------------------------------

    def _start_ready_branches(self, print_line: Callable[[str], None]) -> None:
        """Start each branch that the schedule allows now."""
        while chosen := self._schedule.begin_next():
            branch, is_in_users_lab = chosen
            with ExitStack() as stack:
                begin = self._start_in_users_lab if is_in_users_lab else self._start_in_new_lab
                process = begin(branch, stack, self._make_line_reader(branch, print_line))
                self._running.append(_RunningPart(branch, process, stack.pop_all()))

    def _start_in_users_lab(
        self, branch: Branch, stack: ExitStack, print_line: Callable[[str], None]
    ) -> subprocess.Popen[str]:
        first = branch.names[0]
        continues_cluster = first == self.names[0] or chapters.can_follow(first, self._ended_here)
        self._ended_here = branch.names[-1]
        command = self._make_part_command(branch, self.folder, reset=not continues_cluster)
        return stack.enter_context(other_labs.run_in_background(command, print_line))

    def _start_in_new_lab(
        self, branch: Branch, stack: ExitStack, print_line: Callable[[str], None]
    ) -> subprocess.Popen[str]:
        name = f"branch-{branch.names[0][:2]}-pid{os.getpid()}"
        folder = self.folder / f".{name}"
        stack.callback(other_labs.remove, name)
        with self._open_results_folder() as results:
            (results / folder.name).mkdir(0o755, exist_ok=True)
        stack.callback(self._take_results, branch, name, folder)
        settings_note = (
            f", with {chapters.format_settings(branch.settings)}" if branch.settings else ""
        )
        print_line(f"in a lab of its own{settings_note}")
        # `bridge` may be the shorthand for a type of bridge, which would win.
        bridge = self._host.settings.model_dump(include={"bridge", "bridge_type"})
        env = chapters.make_environment({"name": name, **bridge, **branch.settings})
        command = self._make_part_command(
            branch, folder, reset=True, beside=self._host.settings.name
        )
        return stack.enter_context(other_labs.run_in_background(command, print_line, env=env))

    def _make_part_command(
        self, branch: Branch, folder: Path, *, reset: bool, beside: str = ""
    ) -> list[str]:
        """Return the command line of the `halab run` that executes this branch."""
        keeps_disks = self.names[0] == chapters.names()[0]
        part = Part(command=self._command, reset=reset, keeps_disks=keeps_disks, beside=beside)
        options = ["--from", branch.names[0], "--to", branch.names[-1], "--results", str(folder)]
        if self._notebooks:
            options += ["--notebooks", str(self._notebooks)]
        return build_python_command("halab", "run", *options, "--part", part.model_dump_json())

    def _make_line_reader(
        self, branch: Branch, print_line: Callable[[str], None]
    ) -> Callable[[str], None]:
        """Return a function that shows a part's progress, and its text with a chapter's name."""

        def read(text: str) -> None:
            with suppress(ValidationError):
                cell = CellProgress.model_validate_json(text)
                if cell.chapter in branch.names:
                    self.sections[cell.chapter] = cell.section
                    self.on_cell(cell.chapter, cell.done, cell.cells)
                    return
            has_chapter_name = text.startswith(tuple(branch.names))
            print_line(text if has_chapter_name else f"  {branch.names[0]}: {text.strip()}")

        return read

    # -- results --------------------------------------------------------------------------------

    @contextmanager
    def _open_results_folder(self) -> Iterator[Path]:
        """Yield the run's folder, as its owner, and safe from a notebook that makes it a link."""
        with as_owner(), lent_folders.pin_folder(self.folder) as folder:
            yield folder

    def _forget_earlier_results(self) -> None:
        """Remove what another run left in the folder about these chapters, as `chain.Run` does."""
        with self._open_results_folder() as results:
            path = results / "report.json"
            earlier = Report.load(path) if path.exists() else self.report
            if earlier.lab == self.report.lab:
                others = [chapter for chapter in earlier.chapters if chapter.name not in self.names]
                self.report.chapters = others
            self.report.save(path)
            for name in self.names:
                (results / f"{name}.error").unlink(missing_ok=True)

    def _take_results(self, branch: Branch, lab: str, folder: Path) -> None:
        """Take the notebooks of another lab, and the verdicts that its machine's side gave."""
        report_path = self._host.settings.model_copy(update={"name": lab}).paths.report
        if report_path.exists():  # it also has the chapters that a reset ran again
            graded_chapters = Report.load(report_path).chapters
            self._elsewhere += [
                chapter for chapter in graded_chapters if chapter.name in branch.names
            ]
        with self._open_results_folder() as results:
            for name in branch.names:
                for file in (f"{name}.ipynb", f"{name}.error"):
                    with (
                        suppress(FileNotFoundError),
                        lent_folders.pin_folder(folder) as part_folder,
                    ):
                        (part_folder / file).rename(results / file)
            remove_tree(results / folder.name)

    def _gather_verdicts(self) -> None:
        """Add the verdicts of the other labs to the run's report, and to the user's lab's own."""
        others = Report(schema=1, lab=self.report.lab, chapters=self._elsewhere)
        with self._open_results_folder() as results:
            path = results / "report.json"
            both = [*Report.load(path).chapters, *others.chapters]
            self.report.chapters = sorted(both, key=lambda chapter: chapter.name)
            self.report.save(path)
        if self._host.paths.records.exists():  # somebody may have removed the lab meanwhile
            others.keep(self._host.paths.report)
