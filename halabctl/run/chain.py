"""Run the chapters in order with papermill, each to its graded end.

A run happens inside the lab host. Its folder is `runs/START/`: the executed notebooks under their
own names, `CHAPTER.error` for a chapter that stopped early, and `report.json`. `runs/latest` points
to the newest run. Each chapter finds out from the lab itself what the chapters before it left
there.
"""

import os
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import papermill
from jupyter_client.manager import AsyncKernelManager
from jupyter_client.utils import run_sync
from nbclient.exceptions import CellTimeoutError, DeadKernelError
from papermill.exceptions import PapermillExecutionError
lazy from jupyter_client.asynchronous import AsyncKernelClient
lazy from nbformat import NotebookNode

from halab.core.errors import HalabError, LabError, StudentError
from halab.core.paths import IN_CHECKOUT, NOTEBOOKS, RUNS
from halab.core.settings import Settings
from halab.core.timeouts import seconds
from halab.course import batch_runs, bookmarks, chapters, clusters
from halab.grading.report import Report, make_lab_facts
from halab.host import saved_clusters, student_side
from halabctl import chapter_choice
from halabctl.editions import lessons, student_edition
from halabctl.run import folders, health, papermill_engine, snapshots
from halabctl.run.outcomes import OUT_OF_TIME
lazy from halab.lab.lab import Lab
lazy from halabctl.run.failure_cause import CellFailure

#: Seconds that one cell may take.
CELL_DEADLINE = 300
#: Seconds for a cell that only runs checks, which may cause one fault after the other.
CHECKS_DEADLINE = 900
#: Seconds for a `%%node` cell. It ends itself much earlier, unless an installation goes on.
_NODE_CELL_DEADLINE = 1800
#: What a kernel imports while it waits for its chapter. A reset or a grading draws no figures.
_FOR_A_RUN, FOR_A_RESET = "halab.desk.figures", "halab.desk.magics, halab.course.begin"
#: A run shows so many lines of `CHAPTER.error`.
_MAX_ERROR_LINES = 28
#: What a run says about a chapter, by its exit code.
VERDICTS = {0: "passed", 1: "falls short", 2: "wrong use", 3: "the lab failed"}


class Run:
    """One run of chapters, with a folder and a report that grows with each chapter."""

    def __init__(
        self,
        lab: Lab,
        names: list[str],
        *,
        folder: Path | None = None,
        notebooks: Path | None = None,
    ) -> None:
        """`folder` takes the results. `notebooks` has a student's copies, which run instead."""
        self.lab = lab
        self.names = names
        self.notebooks = notebooks
        self.folder = folder.absolute() if folder else folders.create(RUNS)  # kernels run elsewhere
        self.path = self.folder / "report.json"
        #: Whether to take a snapshot after each chapter. The run must begin with an empty lab.
        self.keeps_disks = names[:1] == chapters.names()[:1]
        #: Whether to run only the cells that build lasting state, as a reset does
        #: (`halabctl.editions.lessons`).
        self.skips_lessons = False
        #: Called before each cell, with the chapter, the cells that are done, and all its cells.
        self.on_cell: Callable[[str, int, int], None] = lambda chapter, done, cells: None
        #: Chapter -> the title of the section that runs.
        self.sections: dict[str, str] = {}
        #: Called before a chapter that does not build on the one which ran before it.
        self.on_branch: Callable[[str], None] = lambda chapter: None

    @property
    def report(self) -> Report:
        """The verdicts so far; before the first one, an empty report about this lab."""
        if self.path.exists():
            return Report.load(self.path)
        facts = make_lab_facts(self.lab.host.record.model_dump())
        return Report(schema=1, lab=facts, is_copy=student_side.is_here())

    def execute(self, line: Callable[[str], None]) -> int:
        """Run the chapters and stop at the first that does not pass.

        Return the exit code: 0, 1, 2 or 3.

        `line` is called with each line of progress. Each chapter has a kernel of its own. The
        kernel of the next chapter starts halfway through this one: by then nothing is being
        installed any more, and most of the time goes into waiting for the cluster.
        """
        self.folder.mkdir(parents=True, exist_ok=True)
        folders.point_latest(self.folder, RUNS)
        self._forget_earlier_results()
        with send_verdicts_to(self.path), clusters.act_as_command(), ExitStack() as stack:
            is_grading_lab = saved_clusters.is_grading_lab(self.lab.settings.paths)
            imports = FOR_A_RESET if self.skips_lessons or is_grading_lab else _FOR_A_RUN
            kernels = Kernels(stack, len(self.names), safe_path=not self.notebooks, imports=imports)
            for index, name in enumerate(self.names):
                if index and not chapters.can_follow(name, self.names[index - 1]):
                    self.on_branch(name)
                line(f"{name} …")
                code = self._run_chapter(
                    name, kernels.get(index), halfway=partial(kernels.get, index + 1)
                )
                line(f"{name}: {self._describe_result(name, code)}")
                if code:
                    for text in self._read_error_lines(name)[1:_MAX_ERROR_LINES]:
                        line(f"  {text.strip()[:300]}")
                    return code
                self._write_bookmark(name)
                # A snapshot must come from our own chapters, and never from a student's copies.
                if self.keeps_disks and not self.notebooks:
                    snapshots.take(self.lab, chapter_choice.list_notebooks_up_to(name), line)
                kernels.end(index)
        return 0

    def _write_bookmark(self, name: str) -> None:
        """Set the bookmark of halab's own cluster, for a student who opens a chapter on it."""
        paths, manifest = self.lab.settings.paths, chapters.all_manifests().get(name)
        if manifest and saved_clusters.read_maker(paths):
            built = manifest.after if manifest.anytime else name
            solved = bookmarks.read(paths).last_solved_chapter if self.notebooks else name
            bookmarks.write(paths, bookmarks.Bookmark(built=built or "", solved=solved))

    def _forget_earlier_results(self) -> None:
        """Remove the verdicts and errors that another run of these chapters left in the folder."""
        report = self.report
        report.chapters = [chapter for chapter in report.chapters if chapter.name not in self.names]
        report.save(self.path)
        for name in self.names:
            (self.folder / f"{name}.error").unlink(missing_ok=True)

    def _run_chapter(
        self, name: str, kernel: AsyncKernelManager | None, halfway: Callable[[], object]
    ) -> int:
        """Execute one chapter and return its exit code."""
        settings = self.lab.settings
        without_lessons = self._strip_lessons(name) if self.skips_lessons else None
        try:
            papermill.execute_notebook(
                without_lessons or self._choose_notebook(name),
                _escape_braces(self.folder / f"{name}.ipynb"),
                km=kernel,
                kernel_name="python3",
                language="python",  # a teacher's notebook may name none
                engine_name=papermill_engine.NAME,
                progress_bar=False,
                log_output=False,
                execution_timeout=int(seconds(CELL_DEADLINE)),
                timeout_func=get_deadline,
                interrupt_on_timeout=True,
                halfway=halfway,
                on_cell=partial(self.on_cell, name),
                on_section=lambda title: self.sections.update({name: title}),
                parameters={
                    "lab_name": settings.name,
                    "engine": settings.engine,
                    "nodes": settings.nodes,
                },
            )
        except PapermillExecutionError as error:
            return self._handle_failed_cell(name, error)
        except (DeadKernelError, CellTimeoutError, RuntimeError) as error:
            reason = f"{type(error).__name__}: {str(error).splitlines()[0]}"
            return self._record_early_end(name, LabError, reason)
        graded = self.report.chapter(name)
        if graded.checks:
            return graded.exit_code
        if not without_lessons:
            return self._record_early_end(
                name, StudentError, "the chapter ended without being graded"
            )
        try:
            health.wait_until_healthy(self.lab, name)
        except HalabError as error:
            return self._record_early_end(name, LabError, error.one_line)
        finally:
            self.lab.close()  # the next chapter may restart a node
        return 0

    def _strip_lessons(self, name: str) -> NotebookNode | None:
        """Return a chapter with only the cells that a reset runs; None if it marks no lesson."""
        notebook = student_edition.read_solved(name, self.lab.settings)
        if not any(map(lessons.is_lesson, notebook.cells)):
            return None
        notebook.cells = lessons.list_building_cells(notebook)
        return notebook

    def _choose_notebook(self, name: str) -> str | NotebookNode:
        """Return the notebook of a chapter that this run executes, or its path."""
        if self.notebooks:
            return _escape_braces(self.notebooks / f"{name}.ipynb")
        settings = self.lab.settings
        has_other_node_names = settings.node_name != Settings.model_fields["node_name"].default
        if has_other_node_names or student_edition.draw_solutions(name, settings):
            return student_edition.read_solved(name, self.lab.settings)
        return _escape_braces(chapters.path(name))

    def _handle_failed_cell(self, name: str, error: PapermillExecutionError) -> int:
        """Grade a chapter whose cell failed, unless the lab is to blame. Return the exit code."""
        failure = CellFailure(self.lab, name, error.ename, self.folder / f"{name}.ipynb")
        # `halab grade` checks a hand-in itself, and must find the cluster as its notebook left it.
        is_hand_in = saved_clusters.is_grading_lab(self.lab.settings.paths)
        if is_hand_in or self.skips_lessons or self.report.chapter(name).checks:
            error_class = failure.error_class
        else:
            error_class = failure.assign_blame(self.path)
        was_interrupted = error.ename == "KeyboardInterrupt"
        reason = OUT_OF_TIME if was_interrupted else f"{error.ename}: {error.evalue}"
        message = f"{failure.describe_cell()}: {reason}\n{failure.explanation}"
        return self._record_early_end(name, error_class, message.strip())

    def _record_early_end(self, name: str, error_class: type[HalabError], message: str) -> int:
        """Write into the run's folder why a chapter stopped, and return its exit code."""
        (self.folder / f"{name}.error").write_text(message + "\n")
        graded = self.report.chapter(name)
        return (
            max(error_class.exit_code, graded.exit_code) if graded.checks else error_class.exit_code
        )

    def _describe_result(self, name: str, code: int) -> str:
        """Return one line about a chapter: verdict, points, and why it ended early if it did."""
        chapter = self.report.chapter(name)
        text = f"{VERDICTS[code]}, {chapter.points:g} of {chapter.max_points:g} points"
        if self.skips_lessons and not chapter.checks:
            text = VERDICTS[code] if code else "built"
        reasons = self._read_error_lines(name)
        return f"{text} ({reasons[0]})" if reasons else text

    def _read_error_lines(self, name: str) -> list[str]:
        """Return the lines that say why a chapter ended early, if it did."""
        error = self.folder / f"{name}.error"
        return error.read_text().splitlines() if error.exists() else []


@contextmanager
def send_verdicts_to(report: Path) -> Iterator[None]:
    """Let the kernels that start in this block write to `report`. Runs can nest: a reset is one."""
    outer = os.environ.get("HALAB_REPORT")
    os.environ["HALAB_REPORT"] = str(report)
    try:
        yield
    finally:
        os.environ.pop("HALAB_REPORT", None)
        if outer is not None:
            os.environ["HALAB_REPORT"] = outer


def get_deadline(cell: NotebookNode) -> int:
    """Return the seconds after which a run interrupts this cell."""
    if re.fullmatch(r'halab\.(check|points)\("[\w-]+"\)', cell.source.strip()):
        return int(seconds(CHECKS_DEADLINE))
    return int(seconds(_NODE_CELL_DEADLINE if cell.source.startswith("%%node") else CELL_DEADLINE))


class Kernels:
    """The kernels of a run, one for each chapter, each started when it is first asked for."""

    def __init__(
        self, stack: ExitStack, count: int, *, safe_path: bool = False, imports: str = _FOR_A_RUN
    ) -> None:
        """`stack` ends, when it is closed, the kernels that still run then."""
        self._start = partial(start_kernel, safe_path=safe_path, imports=imports)
        self._ends = [stack.enter_context(ExitStack()) for _ in range(count)]
        self._started: dict[int, AsyncKernelManager] = {}

    def get(self, number: int) -> AsyncKernelManager | None:
        """Return the kernel of this number, from 0; None behind the last chapter."""
        if number >= len(self._ends):
            return None
        if number not in self._started:
            self._started[number] = self._start(self._ends[number])
        return self._started[number]

    def end(self, number: int) -> None:
        """End the kernel of this number."""
        self._ends[number].close()


class _Manager(AsyncKernelManager):
    """A kernel manager that closes its clients with `stack`.

    nbclient leaves its client open, which would try to reconnect for the rest of the run.
    """

    stack: ExitStack

    def client(self, **kwargs: Any) -> AsyncKernelClient:  # type: ignore[override]
        client = super().client(**kwargs)
        self.stack.callback(client.stop_channels)
        return client


def start_kernel(
    stack: ExitStack, *, safe_path: bool = False, imports: str = _FOR_A_RUN
) -> AsyncKernelManager:
    """Start a kernel of this project that listens on no port; it ends when `stack` is closed.

    The kernels that are installed in the user's home are not considered (JUPYTER_PREFER_ENV_PATH).
    With `safe_path`, it imports nothing from the working directory, which may be a student's.
    """
    os.environ["JUPYTER_PREFER_ENV_PATH"] = "1"
    sockets = stack.enter_context(TemporaryDirectory())
    # nbclient awaits the kernel's answers. Without a named file, the paths of the sockets would be
    # relative, and the kernel's working directory is another one than ours.
    kernel = _Manager(
        kernel_name="python3", transport="ipc", connection_file=f"{sockets}/kernel.json"
    )
    kernel.stack = stack
    # Cells write files, and the notebooks' folder of an installed package is no place for them.
    folder = NOTEBOOKS if IN_CHECKOUT else Path.cwd()
    options = [f"--IPKernelApp.exec_lines=import {imports}"]
    env = dict(os.environ)
    env.pop(batch_runs.RELAYED, None)  # a cell of such a kernel may have started this run
    if safe_path:  # Python and IPython each add the working directory
        env["PYTHONSAFEPATH"] = "1"
        options.append("--IPKernelApp.ignore_cwd=True")
    run_sync(kernel.start_kernel)(cwd=str(folder), extra_arguments=options, env=env)
    stack.callback(run_sync(kernel.shutdown_kernel), now=True)
    return kernel


def _escape_braces(path: Path) -> str:
    """Escape the braces in a path: papermill formats it."""
    return str(path).replace("{", "{{").replace("}", "}}")
