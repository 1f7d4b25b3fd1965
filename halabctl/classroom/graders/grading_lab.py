"""The lab in which one hand-in runs, and the commands that a grading gives it. Needs root."""

import json
import os
import resource
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

from halab.core.command import build_python_command
from halab.core.errors import LabError, StudentError
from halab.core.files import get_calling_user, open_file
from halab.core.settings import load
from halab.core.timeouts import seconds
from halab.course import chapters
from halab.grading.report import Report
from halab.host.lab_host import Host
from halabctl import chapter_choice
from halabctl.classroom.graders import changed_files, forks, sandbox
from halabctl.editions import demonstrations
from halabctl.root_side.images import chapter_packages
from halabctl.root_side.images.accelerator import SLOWNESS
from halabctl.root_side.isolation import cgroups
from halabctl.run import other_labs

#: Seconds that the notebook of a chapter may take. Then it is interrupted, and graded as it is.
NOTEBOOK_SECONDS = 900
#: Seconds that any other command may take.
COMMAND_SECONDS = 600
#: Packs the journal of a node and the paths that follow, without keys.
PACK_NODE_FILES = """
cd /; journalctl --boot --no-pager --lines=5000 > /run/journal.txt
tar --create --gzip --ignore-failed-read --exclude=authkey --exclude=*.key run/journal.txt"""
#: In the folder of a job: the executed notebooks, the held-back checks, and the notebook that runs.
EXECUTED, HELD_BACK, SCRATCH = "executed", "checks", "scratch"
#: For the files of the chapters that run only to build the cluster. It is no evidence.
REPEATED = "repeated"
#: So much of an output counts, in bytes.
MOST_BYTES = 50_000_000


class CheckCrashed(LabError):
    """A check has a bug, so a new lab would not help."""


def rebuild_own_cluster(
    lab: GradingLab, chapter: str, passed: dict[str, str], held_back: Path | None
) -> bool:
    """Run the passed notebooks that lead to a chapter again, and tell whether that worked.

    It has not if there are none, or if one now lacks points. Their checks run too, because these
    leave traces, such as a reboot. Their grades stay.
    """
    earlier_chapters = chapters.list_predecessors(chapter, passed)
    if earlier_chapters:
        begin_in_new_lab(lab, earlier_chapters[0])
    for name in earlier_chapters:
        fetch_packages(lab, name)
        run_notebook(lab, name, passed[name], lab.folder / REPEATED)
        try:
            if not lab.grade(name, held_back, lab.folder / REPEATED).chapter(name).is_full:
                return False
        except StudentError:
            return False
    return bool(earlier_chapters)


def begin_in_new_lab(lab: GradingLab, chapter: str) -> None:
    """Bring a new lab to the start of a chapter with our solutions, and confine it.

    In the old lab, a program that the student left behind could read them. Raises LabError.
    """
    if lab.is_used and lab.run("down", "--yes"):
        raise LabError(f"the lab did not reach the start of {chapter}: {lab.last_output}")
    lab.apply_chapter_settings(chapter)
    reset_and_confine(lab, chapter)


def reset_and_confine(lab: GradingLab, chapter: str) -> None:
    """Bring a lab in which no hand-in has run to the start of a chapter. Raises LabError."""
    if lab.run(
        "reset", chapter, limit=COMMAND_SECONDS * len(chapter_choice.list_notebooks_up_to(chapter))
    ):
        raise LabError(f"the lab did not reach the start of {chapter}: {lab.last_output}")
    sandbox.confine(lab.host)


def fetch_packages(lab: GradingLab, chapter: str) -> None:
    """Download a chapter's packages before its notebook runs. Raises LabError.

    A confined notebook cannot ask for them, and a failed download must cost no points.
    """
    manifest = chapters.all_manifests()[chapter]
    if chapter_packages.has_extra_packages(manifest):
        image = Path(lab.host.record.image)
        chapter_packages.fetch(image, lab.host.settings, manifest, lambda text: None)


def get_notebook_limit(chapter: str) -> float:
    """Return the seconds that all cells of a chapter may take together."""
    return 60 * chapters.all_manifests()[chapter].minutes or NOTEBOOK_SECONDS


def run_notebook(lab: GradingLab, chapter: str, notebook: str, into: Path) -> None:
    """Run the student's notebook of a chapter. Raises LabError when not even its first cell ran."""
    file = f"{chapter}.ipynb"
    scratch, executed = lab.folder / SCRATCH, into / file
    with sandbox.mount_scratch(scratch):
        # The notebook may write to these two folders. It sees nothing else of the job.
        write_folder(scratch / "in", {file: demonstrations.skip_ungraded_cells(notebook, chapter)})
        write_folder(scratch / "out", {})
        status = lab.run(
            *("run", "--from", chapter, "--to", chapter),
            *("--notebooks", str(scratch / "in"), "--results", str(scratch / "out")),
            limit=get_notebook_limit(chapter),
            confined=True,
        )
        with suppress(OSError), open_file(scratch / "out" / file, os.O_RDONLY) as result:
            executed.write_bytes(result.read(MOST_BYTES))
    if status and not _has_begun(executed):
        raise LabError(f"{chapter} did not run: {lab.last_output}")


class GradingLab:
    """The lab of one grading. It runs halab's commands, whose output goes to `log` in a folder."""

    #: True if the last command was interrupted at its limit.
    timed_out = False
    #: True if a command may have started the lab, and `remove` has not ended it since.
    is_used = False

    def __init__(self, settings: dict[str, str], folder: Path) -> None:
        self.name, self.folder = settings["HALAB_NAME"], folder
        self.env = self._default_env = {**os.environ, **settings}
        self.host = Host(load().model_copy(update={"name": self.name}))

    def apply_chapter_settings(self, chapter: str) -> None:
        """Give the next lab the settings that a chapter demands."""
        changes = chapters.find_lacking_settings(chapter, load())
        self.env = self._default_env | chapters.make_environment(changes)
        self.host = Host(load().model_copy(update={"name": self.name, **changes}))

    def run(
        self,
        *argv: str,
        limit: float = COMMAND_SECONDS,
        confined: bool = False,
        inside: bool = False,
    ) -> int:
        """Run a command, and interrupt it after `limit` seconds. Returns its exit status.

        `confined`: the limits of the lab are also those of the command. `inside`: start it on the
        machine's side, which saves the start of a Python there.
        """
        steps: list[Callable[[], None]] = [self.join_limits] if confined else []
        steps += [self._enter_machine_side] if inside else []
        with (self.folder / "log").open("a") as log:
            log.write(f"$ halab {' '.join(argv)}\n")
            log.flush()
            self.timed_out, self.is_used = False, True
            process = forks.start("halab", argv, self.env, log, log, steps)
            try:
                forks.wait(process, seconds(limit))
                if process.is_alive():
                    self.timed_out = True
                    log.write(f"interrupted after {seconds(limit):g} s\n")
            finally:
                forks.end(process)  # a command that still runs could start the lab again
        assert process.exitcode is not None
        return process.exitcode

    def remove(self) -> None:
        """Remove the lab, even if the log's disk is full, or if a signal ends this process."""
        if self.is_used:
            other_labs.remove(self.name)
            self.is_used = self.host.folder.exists()  # then the next call tries again

    def _enter_machine_side(self) -> None:
        forks.enter_machine_side(self.host)

    def join_limits(self) -> None:
        """Give this process the lab's limits, and one for files: notebooks can write to the log."""
        cgroups.enter(self.name)
        resource.setrlimit(resource.RLIMIT_FSIZE, (sandbox.ROOM_BYTES, sandbox.ROOM_BYTES))

    def grade(self, chapter: str, held_back: Path | None, into: Path) -> Report:
        """Grade a chapter, also with the checks in `held_back`, and put its files `into` a folder.

        Raises StudentError if the student's work prevents a grade, LabError if the lab failed.
        """
        path = into / f"{chapter}.json"
        options = ["--evidence", str(into / f"{chapter}.answers")]
        options += ["--checks", str(held_back)] if held_back else []
        may_be_emulated = self.host.settings.capabilities.boots_kernel
        limit = COMMAND_SECONDS * SLOWNESS["tcg"] if may_be_emulated else COMMAND_SECONDS
        status = self.run("check", chapter, "--json", str(path), *options, limit=limit, inside=True)
        if status in (0, 1) and path.exists():
            return Report.load(path)
        if status == StudentError.exit_code:
            raise StudentError(self.last_output)
        if path.exists() and (crash := Report.load(path).chapter(chapter).crash_text):
            raise CheckCrashed(f"{chapter}: {crash}")
        raise LabError(f"{chapter} has no verdicts: {self.last_output}")

    @property
    def last_output(self) -> str:
        """What the last command printed, at most its last 300 characters."""
        _, _, last_command = (
            (self.folder / "log").read_text(errors="replace").rpartition("$ halab ")
        )
        return " ".join(last_command.partition("\n")[2].split())[-300:]

    def find_changed_programs(self) -> list[str]:
        """Return the programs of Debian's packages that somebody changed on a node.

        The checks run them. `changed-files.json` gets all files that differ from the golden image.
        Raises LabError.
        """
        path = self.folder / "changed-files.json"
        limit_size = partial(resource.setrlimit, resource.RLIMIT_FSIZE, (MOST_BYTES, MOST_BYTES))
        with path.open("w") as printed, open(os.devnull, "w") as errors:
            steps: list[Callable[[], None]] = [limit_size, self._enter_machine_side]
            process = forks.start(changed_files.__name__, (), self.env, printed, errors, steps)
            try:
                forks.wait(process, seconds(60))
            finally:
                forks.end(process)
        try:
            return changed_files.Changes.model_validate_json(path.read_bytes()).programs
        except ValueError:
            raise LabError("halab could not compare the nodes' programs with Debian's") from None

    def save_node_files(self, nodes: list[str]) -> None:
        """Save the configuration and the logs of each node that answers, in `NODE.tar.gz`.

        They are for the teacher to read; no verdict depends on them.
        """
        paths = [
            path[1:] for manifest in chapters.all_manifests().values() for path in manifest.evidence
        ]

        def save(node: str) -> None:
            ssh = build_python_command("halab", "ssh", node, " ".join([PACK_NODE_FILES, *paths]))
            packed = self._capture_output(self.host.build_command_inside(*ssh, as_root=False))
            (self.folder / f"{node}.tar.gz").write_bytes(packed)

        # A node that does not answer takes seconds. The threads end here, before the next fork.
        with ThreadPoolExecutor() as threads:
            list(threads.map(save, nodes))

    def _capture_output(self, command: list[str]) -> bytes:
        """Run a command for a minute at most, and return the beginning of its output."""
        with subprocess.Popen(
            ["timeout", f"{seconds(60):g}", *command],
            env=self.env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        ) as process:
            assert process.stdout
            printed = process.stdout.read(MOST_BYTES)
            process.terminate()
        return printed


def _has_begun(executed: Path) -> bool:
    """Tell whether any cell of a notebook ran. A failure before that cannot be the student's."""
    try:
        with open_file(executed, os.O_RDONLY) as file:
            cells = json.loads(file.read(MOST_BYTES))["cells"]
        return any(cell.get("execution_count") for cell in cells)
    except OSError:
        return False
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        return True  # only a cell can have written something else there


def write_folder(folder: Path, files: dict[str, str]) -> None:
    """Make a folder with these files. It belongs to the user who called halab, as the lab does."""
    user = get_calling_user()
    folder.mkdir(exist_ok=True)
    os.chown(folder, user.pw_uid, user.pw_gid)
    for name, text in files.items():
        (folder / name).write_text(text)
