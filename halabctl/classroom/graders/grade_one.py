"""Grade one student on a lab of their own, which is removed afterwards. Needs root.

    python -m halabctl.classroom.graders.grade_one FOLDER

FOLDER has `job.json` (`halabctl.classroom.job.Job`) and gets `outcome.json`, a log, and the
executed notebooks. The program prints the name of each chapter that it begins.

Each chapter runs on the student's side of the lab, in a sandbox
(`halabctl.classroom.graders.sandbox`). Then its kernel ends, and the checks run on the machine's
side. A chapter begins on the student's own cluster if the chapter before it has full points, and
otherwise on one that our solutions build. A chapter that has lost points may get a second pass
(`halabctl.classroom.graders.second_pass`).
"""

import os
import signal
import sys
import time
from functools import partial
from pathlib import Path

from halab.core.errors import LabError, StudentError
from halab.core.settings import Settings, load
from halab.course import chapters
from halab.grading.report import Chapter
from halabctl.classroom.graders import forks, grading_lab, sandbox, second_pass
from halabctl.classroom.graders.failed_cells import NOTEBOOK_OUT_OF_TIME
from halabctl.classroom.graders.grading_lab import (
    EXECUTED,
    HELD_BACK,
    REPEATED,
    CheckCrashed,
    GradingLab,
)
from halabctl.classroom.job import Job, Outcome
from halabctl.classroom.notes import Note

#: The check that the nodes have started. In this chapter, the student's notebook starts them.
RUNNING = "01-environment/running"
_NOT_COMPARED = "halab cannot look for changed programs on virtual machines"


def grade(folder: Path) -> Outcome:
    """Grade the job in this folder. Raises LabError when the lab failed."""
    began = time.monotonic()
    job = Job.model_validate_json((folder / "job.json").read_text())
    if job.withheld or not job.notebooks:  # without evidence, so that an earlier grade stays
        return Outcome(student=job.student, digest=job.digest, notes=job.notes, error=job.withheld)
    lab_name = f"grade-{job.digest[:6]}-{os.getpid()}"  # another one at each attempt
    lab = GradingLab({"HALAB_NAME": lab_name, **job.variant.environment}, folder)
    grading_lab.write_folder(folder / EXECUTED, {})
    grading_lab.write_folder(folder / REPEATED, {})
    grading_lab.write_folder(folder / HELD_BACK, job.checks)
    outcome = Outcome(student=job.student, digest=job.digest, notes=job.notes)
    try:
        _grade_chapters(lab, job, outcome)
    except CheckCrashed as error:  # without evidence, so that an earlier grade stays
        return Outcome(student=job.student, digest=job.digest, notes=job.notes, error=str(error))
    finally:
        lab.remove()
    outcome.seconds = round(time.monotonic() - began, 1)
    return outcome


def _grade_chapters(lab: GradingLab, job: Job, outcome: Outcome) -> None:
    """Run and check each chapter of a job, and add the verdicts to its outcome.

    Ends early when the student changed a program that the checks run. Raises LabError.
    """
    held_back = lab.folder / HELD_BACK if job.checks else None
    # `passed` has each chapter with full points -> its notebook. These can build the student's own
    # cluster for a later chapter.
    passed, previous = dict(job.passed), None
    for chapter in job.notebooks:
        print(chapter, flush=True)
        usable_notebooks = _select_same_settings(passed, chapter)
        continues_cluster = previous in usable_notebooks and chapters.can_follow(chapter, previous)
        is_own_cluster = continues_cluster or grading_lab.rebuild_own_cluster(
            lab, chapter, usable_notebooks, held_back
        )
        if not is_own_cluster:
            grading_lab.begin_in_new_lab(lab, chapter)
        previous = chapter
        pending_second_pass = second_pass.SecondPass(lab, job, chapter, held_back)
        if is_own_cluster:
            pending_second_pass.keep_start(usable_notebooks)
        grading_lab.fetch_packages(lab, chapter)
        grading_lab.run_notebook(lab, chapter, job.notebooks[chapter], lab.folder / EXECUTED)
        verdicts = _check_chapter(lab, chapter, held_back, outcome)
        if outcome.error or chapter == list(job.notebooks)[-1]:  # a second pass ends this lab
            nodes = Settings(**job.variant.model_dump()).identities[: lab.host.settings.nodes]
            lab.save_node_files([node.name for node in nodes])
            _rule_out_the_machine(lab, outcome)
        if outcome.error:
            return
        if verdicts and verdicts.is_full:
            passed[chapter] = job.notebooks[chapter]
        if verdicts and (note := pending_second_pass.carry_forward(verdicts)):
            outcome.notes.append(Note.about(chapter, note))


def _check_chapter(
    lab: GradingLab, chapter: str, held_back: Path | None, outcome: Outcome
) -> Chapter | None:
    """Check a chapter whose notebook has just run, and add its verdicts to the outcome.

    Returns them, or None if the student's work prevents a grade. Raises LabError.
    """
    if lab.timed_out:
        outcome.notes.append(Note.about(chapter, NOTEBOOK_OUT_OF_TIME, "out of time"))
    try:
        report = lab.grade(chapter, held_back, lab.folder)
    except StudentError as error:
        outcome.notes.append(Note.about(chapter, f"has no points: {error}", separator=" "))
        return None
    if lab.host.settings.capabilities.boots_kernel:
        outcome.notes.append(Note.about(chapter, _NOT_COMPARED))
    elif changed := lab.find_changed_programs():
        outcome.error = f"{chapter}: the student changed Debian's {', '.join(changed[:5])}"
        outcome.report = None
        return None
    report.chapters = [*outcome.chapters, *report.chapters]
    outcome.report = report
    return report.chapter(chapter)


def _select_same_settings(passed: dict[str, str], chapter: str) -> dict[str, str]:
    """Return the passed notebooks whose lab has the settings that this chapter demands."""
    lacking = partial(chapters.find_lacking_settings, settings=load())
    return {name: text for name, text in passed.items() if lacking(name) == lacking(chapter)}


def _rule_out_the_machine(lab: GradingLab, outcome: Outcome) -> None:
    """Raise LabError if the student's nodes did not run, and halab cannot start any either."""
    verdicts = {check.id: check.verdict for chapter in outcome.chapters for check in chapter.checks}
    # `lab.run` returns an exit status, so it is true if the command has failed.
    if verdicts.get(RUNNING, "passed") != "passed" and (lab.run("down", "--yes") or lab.run("up")):
        raise LabError(f"this machine cannot start nodes: {lab.last_output}")


def _interrupt_once(number: int, frame: object) -> None:
    """Raise KeyboardInterrupt for the first signal, so that no later one stops the clean-up.

    A killed parent can cause one signal for each of its threads (PR_SET_PDEATHSIG(2const)).
    """
    signal.signal(number, lambda number, frame: None)
    raise KeyboardInterrupt


def main() -> int:
    """Grade the job in the folder that the command line names. Returns the exit status."""
    signal.signal(signal.SIGTERM, _interrupt_once)
    folder = Path(sys.argv[1])
    os.umask(0o022)  # the student's side must read the notebooks that we write
    forks.preload()
    sandbox.isolate()
    try:
        outcome = grade(folder)
    except LabError as error:
        with (folder / "log").open("a") as log:
            log.write(f"{error.one_line}\n")
        return error.exit_code
    (folder / "outcome.json").write_text(outcome.model_dump_json(by_alias=True, indent=1))
    return 0


if __name__ == "__main__":
    sys.exit(main())
