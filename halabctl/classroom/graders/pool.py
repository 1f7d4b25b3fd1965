"""Grade students side by side, each in a separate process and a separate lab."""

import io
import os
import signal
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, CancelledError, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, NamedTuple

from halab.core import manifests
from halab.core.command import build_python_command
from halab.core.errors import DiskFull, LabError
from halab.core.files import get_calling_user
from halab.core.settings import load
from halab.core.timeouts import seconds
from halabctl.classroom.graders import disk_space, leftovers
from halabctl.classroom.job import Job, Outcome
from halabctl.root_side.broker import space_guard
from halabctl.run import other_labs
from halabctl.run.other_labs import CLEAN_UP_SECONDS

#: Seconds after which the process of one student is killed, for each chapter.
DEADLINE = 2400
#: How often a student is graded whose lab fails.
ATTEMPTS = 2
#: Larger files do not belong to the evidence, in bytes.
LARGEST = 100_000_000
#: The processes that grade somebody now.
_running: set[subprocess.Popen] = set()


class Graded(NamedTuple):
    """The outcome of a job, and its evidence: a tar archive, compressed with xz."""

    outcome: Outcome
    evidence: bytes


#: Called with a student and a chapter when the chapter begins to run.
Began = Callable[[str, str], None]
#: Submits a job for grading, and returns at once. The number is 1 for the first attempt, then 2.
Submit = Callable[[Job, int], Future[Graded]]


@contextmanager
def open_local_pool(labs: int, began: Began) -> Iterator[Submit]:
    """Yield a function that submits jobs to this machine, which runs `labs` labs side by side."""
    threads = ThreadPoolExecutor(labs, thread_name_prefix="lab")
    try:
        yield lambda job, attempt: threads.submit(grade, job, began)
    finally:
        threads.shutdown(wait=False, cancel_futures=True)
        for process in list(_running):  # after Ctrl-C
            process.terminate()
        threads.shutdown()


def grade_all(jobs: list[Job], submit: Submit) -> Iterator[Graded]:
    """Grade these students; yield each as soon as it is graded.

    A student whose lab fails is graded once more. After that the outcome says what failed.
    Students who met a full disk come last and one at a time, as one of them may have filled it.
    """
    running = {submit(job, 1): (job, 1) for job in jobs}
    after_full_disk: list[tuple[Job, int]] = []
    while running or after_full_disk:
        if not running:
            job, attempt = after_full_disk.pop(0)
            running[submit(job, attempt)] = (job, attempt)
        done = wait(running, return_when=FIRST_COMPLETED).done
        for future in sorted(done, key=Future.cancelled):  # results first: `submit` may fail
            job, attempt = running.pop(future)
            # A student's mistake gives verdicts, never an exception.
            # A lost scheduler cancels all futures.
            error = CancelledError("lost") if future.cancelled() else future.exception()
            if not error:
                yield future.result()
            elif attempt < ATTEMPTS and isinstance(error, DiskFull):
                after_full_disk.append((job, attempt + 1))
            elif attempt < ATTEMPTS:
                running[submit(job, attempt + 1)] = (job, attempt + 1)
            else:
                why = (str(error) or type(error).__name__).splitlines()[0]
                facts = {"student": job.student, "digest": job.digest, "notes": job.notes}
                yield Graded(Outcome(**facts, error=why), b"")


def grade(job: Job, began: Began) -> Graded:
    """Grade a student in a process of its own. Raises LabError when there are no verdicts."""

    def on_chapter(name: str) -> None:
        began(job.student, name)

    require_space()
    with tempfile.TemporaryDirectory(prefix=f"halab-grade-{os.getpid()}-") as name:
        folder = Path(name)
        user = get_calling_user()  # halab writes reports as this user
        os.chown(folder, user.pw_uid, user.pw_gid)
        (folder / "job.json").write_text(job.model_dump_json())
        # Twice the time, because each chapter may get a second pass.
        deadline = 2 * _compute_deadline([*job.notebooks, *job.passed])
        try:
            command = build_python_command("halabctl.classroom.graders.grade_one", str(folder))
            with (folder / "log").open("a") as log:
                _run(command, deadline, on_chapter, log)
            outcome = Outcome.model_validate_json((folder / "outcome.json").read_text())
        except subprocess.TimeoutExpired:
            why = f"the lab of {job.student} took longer than {deadline:g} s"
            raise LabError(why, fix="halab doctor") from None
        except OSError, ValueError:
            last = _read_last_line(folder / "log")
            raise LabError(f"the lab of {job.student} failed: {last}", fix="halab doctor") from None
        if outcome.error and not outcome.has_evidence:  # that of an earlier grade stays
            return Graded(outcome, b"")
        return Graded(outcome, _pack_evidence(folder, list(job.notebooks)))


def _compute_deadline(names: list[str]) -> float:
    """Return the seconds that these chapters may take, with the time that their manifests add."""
    chapter_manifests = manifests.read_all()
    extra_seconds = sum(
        60 * chapter_manifests[name].minutes for name in names if name in chapter_manifests
    )
    return seconds(DEADLINE * max(1, len(names)) + extra_seconds)


def require_space() -> None:
    """Raise DiskFull if a disk is almost full, and is still so when the running labs have ended."""
    state = load().state
    try:
        disk_space.refuse_full(state)
    except DiskFull:
        for process in list(_running):  # `_wait` ends them
            with suppress(subprocess.TimeoutExpired):
                process.wait(CLEAN_UP_SECONDS)
        disk_space.refuse_full(state)


def _pack_evidence(folder: Path, chapters: list[str]) -> bytes:
    """Pack the files of a graded student into the evidence.

    Notebooks may have written anything into `executed`: links, endless files, deep folders.
    """
    executed = [folder / "executed" / f"{chapter}.ipynb" for chapter in chapters]
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:xz", preset=1) as archive:
        for path in [*sorted(folder.iterdir()), *executed]:
            if path.is_file() and not path.is_symlink() and path.stat().st_size <= LARGEST:
                archive.add(path, f"./{path.relative_to(folder)}")
    return packed.getvalue()


def _run(
    command: list[str], deadline: float, on_line: Callable[[str], None], errors: IO[str]
) -> None:
    """Run a command in a session of its own, and end all of it at the deadline or on a full disk.

    `on_line` gets each line that the command prints, and `errors` what it writes to stderr.
    """
    process = None
    try:
        with other_labs.run_in_background(command, on_line, errors=errors) as process:
            _running.add(process)
            _wait(process, deadline)
    finally:
        if process:
            _running.discard(process)
            if process.returncode == -signal.SIGKILL:
                leftovers.remove_labs()


def _wait(process: subprocess.Popen, deadline: float) -> None:
    """Wait for a process. Raises TimeoutExpired, or DiskFull as soon as a disk is almost full."""
    state, end = load().state, time.monotonic() + deadline
    while process.poll() is None:
        if time.monotonic() > end:
            raise subprocess.TimeoutExpired(process.args, deadline)
        disk_space.refuse_full(state)
        time.sleep(space_guard.POLL_INTERVAL)


def _read_last_line(log: Path) -> str:
    lines = log.read_text(errors="replace").splitlines() if log.exists() else []
    return lines[-1] if lines else "it has no log"
