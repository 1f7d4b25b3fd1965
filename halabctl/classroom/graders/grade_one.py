"""Grade one student on a lab of their own, which is removed afterwards. Needs root.

    python -m halabctl.classroom.graders.grade_one FOLDER

FOLDER has `job.json` (`halabctl.classroom.job.Job`) and gets `outcome.json`, a log, and the
executed notebooks. The program prints the name of each chapter that it begins.

Each chapter runs on the student's side of the lab, in a sandbox
(`halabctl.classroom.graders.sandbox`). Then its kernel ends, and the checks run on the machine's
side. A chapter begins on the student's own cluster if the chapter before it has full points, and
otherwise on one that our solutions build.
"""

import json
import os
import resource
import signal
import subprocess
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

from halab.core.command import python
from halab.core.errors import LabError, StudentError
from halab.core.files import caller, open_file
from halab.core.settings import Settings, load
from halab.core.timeouts import seconds
from halab.course import chapters
from halab.grading.report import Report
from halab.host.lab_host import Host
from halabctl import chapter_choice
from halabctl.classroom.graders import sandbox
from halabctl.classroom.graders.changed_files import Changes
from halabctl.classroom.job import Job, Outcome
from halabctl.editions import demonstrations
from halabctl.root_side.images import chapter_packages
from halabctl.root_side.images.accelerator import SLOWNESS
from halabctl.root_side.isolation import cgroups
from halabctl.run import other_labs

#: Seconds that the notebook of a chapter may take. Then it is interrupted, and graded as it is.
NOTEBOOK = 900
#: Seconds that any other command may take.
COMMAND = 600
#: Packs the journal of a node and the paths that follow, without keys.
FILES = """
cd /; journalctl --boot --no-pager --lines=5000 > /run/journal.txt
tar --create --gzip --ignore-failed-read --exclude=authkey --exclude=*.key run/journal.txt"""
#: In the folder of a job: the executed notebooks, the held-back checks, and the notebook that runs.
EXECUTED, HELD_BACK, SCRATCH = "executed", "checks", "scratch"
#: For the files of the chapters that run only to build the cluster. It is no evidence.
REPEATED = "repeated"
#: The check that the nodes have started. In this chapter, the student's notebook starts them.
RUNNING = "01-environment/running"
_NOT_COMPARED = "halab cannot look for changed programs on virtual machines"
_OUT_OF_TIME = "the notebook ran out of time, so halab interrupted a cell and left out the rest"
#: So much of an output counts, in bytes.
MOST = 50_000_000


class _CheckCrashed(LabError):
    """A check has a bug, so a new lab would not help."""


def grade(folder: Path) -> Outcome:
    """Grade the job in this folder. Raises LabError when the lab failed."""
    began = time.monotonic()
    job = Job.model_validate_json((folder / "job.json").read_text())
    if job.withheld or not job.notebooks:  # without evidence, so that an earlier grade stays
        return Outcome(student=job.student, digest=job.digest, notes=job.notes, error=job.withheld)
    lab_name = f"grade-{job.digest[:6]}-{os.getpid()}"  # another one at each attempt
    lab = Commands({"HALAB_NAME": lab_name, **job.variant.environment}, folder)
    _write(folder / EXECUTED, {})
    _write(folder / REPEATED, {})
    _write(folder / HELD_BACK, job.checks)
    outcome = Outcome(student=job.student, digest=job.digest, notes=job.notes)
    try:
        _grade_chapters(lab, job, outcome)
        nodes = Settings(**job.variant.model_dump()).identities[: lab.host.settings.nodes]
        lab.keep_files([node.name for node in nodes])
        _rule_out_the_machine(lab, outcome)
    except _CheckCrashed as error:  # without evidence, so that an earlier grade stays
        return Outcome(student=job.student, digest=job.digest, notes=job.notes, error=str(error))
    finally:
        lab.remove()
    outcome.seconds = round(time.monotonic() - began, 1)
    return outcome


def _grade_chapters(lab: Commands, job: Job, outcome: Outcome) -> None:
    """Run and check each chapter of a job, and add the verdicts to its outcome.

    Ends early when the student changed a program that the checks run. Raises LabError.
    """
    held_back = lab.folder / HELD_BACK if job.checks else None
    passed, last = dict(job.passed), None
    for chapter in job.notebooks:
        print(chapter, flush=True)
        usable = _with_same_settings(passed, chapter)
        is_there = last in usable and chapters.goes_on(chapter, last)
        if not (is_there or _rebuild_own_cluster(lab, chapter, usable, held_back)):
            _begin_in_new_lab(lab, chapter)
        last = chapter
        _fetch_packages(lab, chapter)
        _run_notebook(lab, chapter, job.notebooks[chapter], lab.folder / EXECUTED)
        if lab.timed_out:
            outcome.notes.append(f"{chapter}: {_OUT_OF_TIME}")
        try:
            report = lab.grade(chapter, held_back, lab.folder)
        except StudentError as error:
            outcome.notes.append(f"{chapter} has no points: {error}")
            continue
        if lab.host.settings.capabilities.boots_kernel:
            outcome.notes.append(f"{chapter}: {_NOT_COMPARED}")
        elif changed := lab.changed_programs():
            outcome.error = f"{chapter}: the student changed Debian's {', '.join(changed[:5])}"
            outcome.report = None
            return
        if report.chapter(chapter).is_full:
            passed[chapter] = job.notebooks[chapter]
        report.chapters = [*outcome.chapters, *report.chapters]
        outcome.report = report


def _with_same_settings(passed: dict[str, str], chapter: str) -> dict[str, str]:
    """The passed notebooks whose lab has the settings that this chapter demands."""
    lacking = partial(chapters.lacking_settings, settings=load())
    return {name: text for name, text in passed.items() if lacking(name) == lacking(chapter)}


def _rebuild_own_cluster(
    lab: Commands, chapter: str, passed: dict[str, str], held_back: Path | None
) -> bool:
    """Repeat the passed notebooks that lead to a chapter. False if none does, or one now fails.

    Their checks run too, because these leave traces, such as a reboot. Their grades stay.
    """
    way = chapters.leading_to(chapter, passed)
    if way:
        _begin_in_new_lab(lab, way[0])
    for name in way:
        _fetch_packages(lab, name)
        _run_notebook(lab, name, passed[name], lab.folder / REPEATED)
        try:
            if not lab.grade(name, held_back, lab.folder / REPEATED).chapter(name).is_full:
                return False
        except StudentError:
            return False
    return bool(way)


def _rule_out_the_machine(lab: Commands, outcome: Outcome) -> None:
    """Raise LabError if the student's nodes did not run, and halab cannot start any either."""
    verdicts = {one.id: one.verdict for chapter in outcome.chapters for one in chapter.checks}
    if verdicts.get(RUNNING, "passed") != "passed" and (lab.run("down", "--yes") or lab.run("up")):
        raise LabError(f"this machine cannot start nodes: {lab.said}")


def _begin_in_new_lab(lab: Commands, chapter: str) -> None:
    """Bring a new lab to the start of a chapter with our solutions, and confine it.

    In the old lab, a program that the student left behind could read them. Raises LabError.
    """
    limit = COMMAND * len(chapter_choice.up_to(chapter))
    failed = lab.is_used and lab.run("down", "--yes")
    lab._fit(chapter)
    if failed or lab.run("reset", chapter, limit=limit):
        raise LabError(f"the lab did not reach the start of {chapter}: {lab.said}")
    sandbox.confine(lab.host)


def _fetch_packages(lab: Commands, chapter: str) -> None:
    """A confined notebook cannot ask for them, and a failed download must cost no points.

    Raises LabError.
    """
    record = chapters.all_records()[chapter]
    if chapter_packages.wanted(record):
        image = Path(lab.host.record.image)
        chapter_packages.fetch(image, lab.host.settings, record, lambda text: None)


def _run_notebook(lab: Commands, chapter: str, notebook: str, into: Path) -> None:
    """Run the student's notebook of a chapter. Raises LabError when not even its first cell ran."""
    file = f"{chapter}.ipynb"
    scratch, executed = lab.folder / SCRATCH, into / file
    with sandbox.in_memory(scratch):
        # The notebook may write to these two folders. It sees nothing else of the job.
        _write(scratch / "in", {file: demonstrations.skipped(notebook, chapter)})
        _write(scratch / "out", {})
        status = lab.run(
            *("run", "--from", chapter, "--to", chapter),
            *("--notebooks", str(scratch / "in"), "--results", str(scratch / "out")),
            limit=60 * chapters.all_records()[chapter].minutes or NOTEBOOK,
            confined=True,
        )
        with suppress(OSError), open_file(scratch / "out" / file, os.O_RDONLY) as result:
            executed.write_bytes(result.read(MOST))
    if status and not _began(executed):
        raise LabError(f"{chapter} did not run: {lab.said}")


class Commands:
    """The commands of halab on one lab. Their output goes to `log` in a folder."""

    #: True if the last command was interrupted at its limit.
    timed_out = False
    #: True once a command has run, which may have started the lab.
    is_used = False

    def __init__(self, settings: dict[str, str], folder: Path) -> None:
        self.name, self.folder = settings["HALAB_NAME"], folder
        self.env = self._usual = {**os.environ, **settings}
        self.host = Host(load().model_copy(update={"name": self.name}))

    def _fit(self, chapter: str) -> None:
        """Give the next lab the settings that a chapter demands."""
        other = chapters.lacking_settings(chapter, load())
        self.env = self._usual | chapters.as_variables(other)
        self.host = Host(load().model_copy(update={"name": self.name, **other}))

    def run(
        self, *argv: str, limit: float = COMMAND, confined: bool = False, inside: bool = False
    ) -> int:
        """Run a command, and interrupt it after `limit` seconds. Returns its exit status.

        `confined`: the limits of the lab are also those of the command. `inside`: start it on the
        machine's side, which saves the start of a second Python. Raises HostDown.
        """
        command = self._inside("halab", *argv) if inside else python("halab", *argv)
        with (self.folder / "log").open("a") as log:
            log.write(f"$ halab {' '.join(argv)}\n")
            log.flush()
            process = subprocess.Popen(
                command,
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                preexec_fn=self._confine if confined else None,
            )
            self.timed_out, self.is_used = False, True
            try:
                process.wait(seconds(limit))
            except subprocess.TimeoutExpired:
                self.timed_out = True
                log.write(f"interrupted after {seconds(limit):g} s\n")
            finally:
                _end(process)  # a command that still runs could start the lab again
        return process.returncode

    def remove(self) -> None:
        """Remove the lab, even if the log's disk is full, or if a signal ends this process."""
        other_labs.remove(self.name)

    def _inside(self, module: str, *argv: str) -> list[str]:
        """The command line that runs a module on the machine's side. Raises HostDown."""
        return self.host.command_inside(*python(module, *argv), as_root=True)

    def _confine(self) -> None:
        """Give this process the lab's limits, and one for files: notebooks can write to the log."""
        cgroups.enter(self.name)
        resource.setrlimit(resource.RLIMIT_FSIZE, (sandbox.ROOM, sandbox.ROOM))

    def grade(self, chapter: str, more: Path | None, into: Path) -> Report:
        """Grade a chapter, also with the checks in `more`.

        Raises StudentError if the student's work prevents a grade, LabError if the lab failed.
        """
        path = into / f"{chapter}.json"
        options = ["--evidence", str(into / f"{chapter}.answers")]
        options += ["--checks", str(more)] if more else []
        may_be_emulated = self.host.settings.capabilities.boots_kernel
        limit = COMMAND * SLOWNESS["tcg"] if may_be_emulated else COMMAND
        status = self.run("check", chapter, "--json", str(path), *options, limit=limit, inside=True)
        if status in (0, 1) and path.exists():
            return Report.load(path)
        if status == StudentError.exit_code:
            raise StudentError(self.said)
        if path.exists() and (crash := Report.load(path).chapter(chapter).crash_text):
            raise _CheckCrashed(f"{chapter}: {crash}")
        raise LabError(f"{chapter} has no verdicts: {self.said}")

    @property
    def said(self) -> str:
        """What the last command printed, at most its last 300 characters."""
        _, _, said = (self.folder / "log").read_text(errors="replace").rpartition("$ halab ")
        return " ".join(said.partition("\n")[2].split())[-300:]

    def changed_programs(self) -> list[str]:
        """Return the programs of Debian's packages that somebody changed on a node.

        The checks run them. `changed-files.json` gets all files that differ from the golden image.
        Raises LabError.
        """
        printed = self._output(self._inside("halabctl.classroom.graders.changed_files"))
        (self.folder / "changed-files.json").write_bytes(printed)
        try:
            return Changes.model_validate_json(printed).programs
        except ValueError:
            raise LabError("halab could not compare the nodes' programs with Debian's") from None

    def keep_files(self, nodes: list[str]) -> None:
        """Save the configuration and the logs of each node that answers, in `NODE.tar.gz`.

        They are for the teacher to read; no verdict depends on them.
        """
        paths = [path[1:] for record in chapters.all_records().values() for path in record.evidence]
        for node in nodes:
            ssh = python("halab", "ssh", node, " ".join([FILES, *paths]))
            packed = self._output(self.host.command_inside(*ssh, as_root=False))
            (self.folder / f"{node}.tar.gz").write_bytes(packed)

    def _output(self, command: list[str]) -> bytes:
        """Run a command for a minute at most, and return what it prints, up to `MOST` bytes."""
        with subprocess.Popen(
            ["timeout", f"{seconds(60):g}", *command],
            env=self.env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        ) as process:
            assert process.stdout
            printed = process.stdout.read(MOST)
            process.terminate()
        return printed


def _end(process: subprocess.Popen) -> None:
    """End a process if it still runs."""
    process.terminate()
    try:
        process.wait(60)
    except subprocess.TimeoutExpired:  # a notebook may have stopped it (signal(7))
        process.kill()
        process.wait()


def _began(executed: Path) -> bool:
    """True when a cell of this notebook ran. What a student can cause only happens after that."""
    try:
        with open_file(executed, os.O_RDONLY) as file:
            cells = json.loads(file.read(MOST))["cells"]
        return any(cell.get("execution_count") for cell in cells)
    except OSError:
        return False
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return True  # only a cell can have written something else there


def _write(folder: Path, files: dict[str, str]) -> None:
    """Make a folder with these files. It belongs to the user who called halab, as the lab does."""
    user = caller()
    folder.mkdir(exist_ok=True)
    os.chown(folder, user.pw_uid, user.pw_gid)
    for name, text in files.items():
        (folder / name).write_text(text)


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
