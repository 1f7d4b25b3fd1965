"""Carry a mistake forward: run a chapter again, with our solutions for the answers that are wrong.

The pass has a lab of its own, which begins on the same cluster as the first pass did. A solution
reaches that lab only at its turn, through a pipe. The student's code runs there too, so only each
exercise's verdict and the points leave it: no output, no file, and no message. Needs root.
"""

import os
import secrets
import shutil
from contextlib import suppress
from functools import partial
from pathlib import Path

import nbformat
from nbformat.v4 import new_code_cell

from halab.core import machine_load
from halab.core.errors import HalabError, LabError, StudentError
from halab.core.timeouts import seconds
from halab.course import notebook_file, solution_markers
from halab.grading.report import Chapter, Report
from halab.host.broker import Client, read_answer
from halabctl import chapter_choice
from halabctl.classroom.graders import credit, grading_lab
from halabctl.classroom.graders.grading_lab import GradingLab
from halabctl.classroom.graders.mending import Mending
from halabctl.classroom.graders.remote_kernel import RemoteKernel, start_kernel
from halabctl.classroom.graders.required_exercises import RequiredExercise, find_required
from halabctl.classroom.job import Job
from halabctl.editions import demonstrations, student_edition
from halabctl.editions.cell_matching import make_released_copy
from halabctl.root_side.broker import snapshot_cache
from halabctl.run import snapshots

#: In the folder of a job: the files of the second pass, which are no evidence.
FOLDER = "second-pass"
NO_SOLUTIONS = "your grade may be higher, because a second pass needs your teacher's solutions"
ENDED_EARLY = "the second pass gave no credit, because {}"
#: With these parameters, a notebook takes the lab in which it runs.
THIS_LAB = "lab_name = engine = nodes = None"


class SecondPass:
    """The second pass of one chapter, whose first pass is about to run in the lab `first`."""

    def __init__(self, first: GradingLab, job: Job, chapter: str, held_back: Path | None) -> None:
        self.first, self.job, self.chapter, self.held_back = first, job, chapter, held_back
        text = demonstrations.skip_ungraded_cells(job.notebooks[chapter], chapter)
        self.notebook = nbformat.reads(text, 4)
        self.required = find_required(self.notebook, chapter, job.variant)
        _override_parameters(self.notebook, _find_opening_cells(chapter, job.variant.node_name))
        #: The student's notebooks that lead to this chapter, if it begins on their own cluster.
        self.passed: dict[str, str] = {}
        #: The snapshot of that cluster.
        self.snapshot: Path | None = None

    def keep_start(self, passed: dict[str, str]) -> None:
        """Take a snapshot of the student's own cluster, which the notebooks `passed` have built.

        Without a snapshot, for example on a full disk, a second pass runs these notebooks again.
        """
        self.passed, host = passed, self.first.host
        if self.required and host.settings.capabilities.shares_kernel:
            name = snapshots.make_name(chapter_choice.list_notebooks_up_to(self.chapter)[:-1])
            with suppress(HalabError):
                Client(host.paths.broker).ask("keep_disks", name=name)
                self.snapshot = host.paths.snapshots / name

    def carry_forward(self, verdicts: Chapter) -> str:
        """Add the exercises' verdicts, and the credit if there is any, to those of the first pass.

        A pass removes the first lab. Returns a note for the student, or an empty text. Raises
        LabError when the lab fails.
        """
        credit.judge_by_own_cluster(verdicts, self.required)
        if not credit.can_raise_points(verdicts):
            return ""
        settings = self.first.host.record.load_settings()
        complete = student_edition.read_solved(self.chapter, settings)
        if notebook_file.is_handed_out(complete):
            return NO_SOLUTIONS
        folder = self.first.folder / FOLDER
        grading_lab.write_folder(folder, {})
        name = f"grade-{secrets.token_hex(3)}-{os.getpid()}"
        lab = GradingLab({"HALAB_NAME": name, **self.job.variant.environment}, folder)
        try:
            self._reach_start(lab)
            return self._run_in_secret(lab, _extract_solutions(complete), verdicts)
        finally:
            lab.remove()
            shutil.rmtree(folder)

    def _reach_start(self, lab: GradingLab) -> None:
        """Replace the first lab by this one, on the cluster that the first pass began with."""
        lab.apply_chapter_settings(self.chapter)
        if self.snapshot and self.snapshot.exists():
            if lab.run("up", "--empty"):
                raise LabError(f"the lab for the second pass did not start: {lab.last_output}")
            snapshot_cache.take_over(lab.host, self.snapshot)
            self.first.remove()
            grading_lab.reset_and_confine(lab, self.chapter)
        else:
            self.first.remove()
            grading_lab.write_folder(lab.folder / grading_lab.REPEATED, {})
            if not grading_lab.rebuild_own_cluster(lab, self.chapter, self.passed, self.held_back):
                grading_lab.begin_in_new_lab(lab, self.chapter)
        grading_lab.fetch_packages(lab, self.chapter)

    def _run_in_secret(self, lab: GradingLab, solutions: dict[str, str], verdicts: Chapter) -> str:
        """Call `_mend_and_grade`, but replace each error's words, which could quote a solution."""
        try:
            self._mend_and_grade(lab, solutions, verdicts)
        except _EndedEarly as error:
            return ENDED_EARLY.format(error)
        except StudentError:
            return ENDED_EARLY.format("the checks refused the lab's network")
        except HalabError:
            cause = ", while the machine was overloaded" if machine_load.is_overloaded() else ""
            raise LabError(f"the lab failed in the second pass of {self.chapter}{cause}") from None
        return ""

    def _mend_and_grade(
        self, lab: GradingLab, solutions: dict[str, str], verdicts: Chapter
    ) -> None:
        """Run the notebook, and enter the blame and the credit into `verdicts`."""
        # A wrong answer runs, and then ours does.
        limit = 2 * seconds(grading_lab.get_notebook_limit(self.chapter))
        with start_kernel(lab, limit) as kernel:
            run_cell, find_failing = (
                partial(self._run_cell, kernel),
                partial(self._find_failing, lab),
            )
            wrong = Mending(self.notebook, self.required, solutions, run_cell, find_failing).run()
        credit.enter_blame(verdicts, wrong)
        if 0 < verdicts.right_share < 1:
            mended = lab.grade(self.chapter, self.held_back, lab.folder).chapter(self.chapter)
            if not lab.host.settings.capabilities.boots_kernel and lab.find_changed_programs():
                raise _EndedEarly("a cell changed one of Debian's programs")
            credit.add_credit(verdicts, mended.points)

    def _run_cell(self, kernel: RemoteKernel, source: str) -> None:
        """Run a cell. Raises LabError if the chapter cannot even begin."""
        is_opening = source in _find_opening_cells(self.chapter, self.job.variant.node_name)
        try:
            has_succeeded = kernel.run_cell(source)
        except StudentError as error:
            if not is_opening:
                raise _EndedEarly(error.expected) from None
            has_succeeded = False
        if is_opening and not has_succeeded:
            raise LabError(f"{self.chapter} did not begin")

    def _find_failing(
        self, lab: GradingLab, group: list[RequiredExercise]
    ) -> list[RequiredExercise]:
        """Run the checks of each exercise, and return those exercises that do not pass them."""
        failing = []
        for exercise in group:
            checks = self._run_checks(lab, exercise.checks).checks if exercise.checks else []
            exercise_checks = credit.select_checks(
                Chapter(name=self.chapter, checks=checks), exercise.checks
            )
            is_failed = any(check.verdict == "failed" for check in checks)
            if not is_failed and any(check.verdict == "error" for check in checks):
                raise LabError(f"the checks of {exercise.name} have no verdict")
            if not all(check.is_good for check in exercise_checks):
                failing.append(exercise)
        return failing

    def _run_checks(self, lab: GradingLab, ids: tuple[str, ...]) -> Chapter:
        """Run these checks, and those that they need, as an exercise's locked cell does."""
        broker = Client(lab.host.paths.broker)
        with (
            broker.talk("check", chapters=[self.chapter], only=list(ids)) as link,
            link.makefile("rb") as answers,
        ):
            return Report.model_validate(read_answer(answers, "check")).chapter(self.chapter)


class _EndedEarly(Exception):
    """The student's code has ended the pass. The argument says how, in our own words."""


def _find_opening_cells(chapter: str, node_name: str) -> list[str]:
    """Return the texts of the given cells that only connect a notebook to its lab."""
    cells = [
        cell for cell in make_released_copy(chapter, node_name).cells if cell.cell_type == "code"
    ]
    return [
        cell.source
        for cell in cells[:2]
        if "halab.begin(" in cell.source or "parameters" in cell.metadata.get("tags", [])
    ]


def _override_parameters(notebook: nbformat.NotebookNode, given: list[str]) -> None:
    """Follow an edited cell `parameters` with one that selects the grading's lab.

    The student may have named their own lab there. In the first pass, papermill overrides that.
    """
    for position, cell in enumerate(notebook.cells):
        if "parameters" in cell.metadata.get("tags", []) and cell.source not in given:
            notebook.cells.insert(position + 1, new_code_cell(THIS_LAB))
            return


def _extract_solutions(complete: nbformat.NotebookNode) -> dict[str, str]:
    """Return the id of each cell with a solution -> its text, without a teacher's hidden tests."""
    hidden = solution_markers.match_parts("HIDDEN TESTS", "MARK SCHEME")
    solutions = student_edition.find_solutions(complete)
    return {cell_id: hidden.sub("", text) for cell_id, text in solutions.items()}
