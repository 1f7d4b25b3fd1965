"""Grade students on the workers of a Dask cluster. Each thread of a worker holds one lab.

Needs `pip install halab[cluster]`. Source of the settings: distributed's "Configuration reference"
and "Scheduling policies".
"""

import hashlib
import logging
import re
import secrets
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import cache
from importlib.metadata import version

import dask
from distributed import Client, Reschedule, get_worker

from halab.core import manifests
from halab.core.errors import DiskFull, LabError, UsageError
from halabctl import course_digest
from halabctl.classroom.graders import pool
from halabctl.classroom.graders.pool import Began, Graded, Submit
from halabctl.classroom.job import Job, digest_course
from halabctl.code_folders import PACKAGES

#: The addresses of schedulers where nobody can listen in: the connection is encrypted, or stays on
#: this machine (distributed, "Communications").
SAFE_ADDRESS = re.compile(r"tls://|inproc://|tcp://(127\.|localhost:|\[::1\])")
#: Settings that the scheduler should have. With the first, students wait at the scheduler until a
#: worker is free. With the second, one more worker tries a student whose worker died.
SETTINGS = {"worker-saturation": 1.0, "allowed-failures": 1}
DIFFERS = "has another version of the course, or nodes of another Debian release"


@contextmanager
def connect(address: str) -> Iterator[Client]:
    """Yield a client of the scheduler at this address.

    Raises UsageError if the connection is not encrypted, or if no scheduler answers. Raises
    LabError if the block fails after the connection was lost.
    """
    if not SAFE_ADDRESS.match(address):
        raise UsageError(
            f"the connection to {address} is not encrypted",
            fix="start the scheduler with --protocol tls, and use its tls:// address",
        )
    try:
        client = Client(address)
    except (OSError, ValueError) as error:
        message = f"no scheduler answers at {address}: {error}"
        raise UsageError(message, fix="dask scheduler --protocol tls") from None
    with client:
        try:
            yield client
        except Exception:  # without a scheduler, Dask raises many kinds
            if client.status == "running":
                raise
            logging.getLogger("distributed.client").disabled = True  # it would add a traceback
            raise LabError(
                "lost the connection to the scheduler",
                fix="start the scheduler and its workers, then run the same command to continue",
            ) from None


def list_warnings(client: Client) -> list[str]:
    """Return a sentence for each wrong setting of the scheduler, and each worker that differs.

    Raises UsageError if all workers differ from this machine.
    """
    settings = client.run_on_scheduler(_read_settings)
    sentences = [
        f"the scheduler has {name} = {settings[name]}; set it to {value}"
        for name, value in SETTINGS.items()
        if settings[name] != value
    ]
    versions = client.run(_digest_installation, on_error="return")
    different = [worker for worker in versions if versions[worker] != _digest_installation()]
    if versions and len(different) == len(versions):
        fix = "use the same commit and settings on all machines"
        raise UsageError(f"every worker {DIFFERS}", fix=fix)
    return sentences + [
        f"the worker {worker} {DIFFERS}, so it grades nobody" for worker in different
    ]


def make_submitter(client: Client, began: Began) -> Submit:
    """Return a function that submits a job to the workers.

    The second attempt runs on another worker than the first one, if possible. If a worker dies, the
    scheduler gives its students to other workers.
    """
    topic = f"halab-{secrets.token_hex(8)}"  # others may use the same scheduler
    executor = client.get_executor(pure=False, retries=0)
    tried: dict[str, str] = {}  # student -> worker

    def on_chapter_began(event: tuple[float, tuple[str, str, str]]) -> None:
        _, (student, chapter, worker) = event
        tried[student] = worker
        began(student, chapter)

    def submit(job: Job, attempt: int) -> Future[Graded]:
        if client.status != "running":  # Dask would accept the job, and cancel it later
            raise ConnectionError(client.status)
        options: dict[str, object] = {"key": f"grade-{job.digest[:16]}-{attempt}"}
        all_workers = client.scheduler_info(n_workers=-1)["workers"]
        untried = [worker for worker in all_workers if worker != tried.get(job.student)]
        if attempt > 1 and untried:
            options |= {"workers": untried, "allow_other_workers": True}
        return executor.submit(_grade, job, topic, _digest_installation(), **options)

    client.subscribe_topic(topic, on_chapter_began)
    return submit


def _read_settings() -> dict[str, object]:
    """Return the scheduler's values for our `SETTINGS`. This function runs on the scheduler."""
    return {name: dask.config.get(f"distributed.scheduler.{name}") for name in SETTINGS}


@cache
def _digest_installation() -> str:
    """Return a digest of what decides a grade here: halab, chapters, checks and the image."""
    own_files = course_digest.digest_teacher_files()
    digest = hashlib.sha256(f"{version('halab')} {digest_course()} {own_files}".encode())
    for package in PACKAGES:
        for path in sorted(package.rglob("*.py")):
            digest.update(path.read_bytes())
    for manifest in manifests.read_all().values():
        digest.update(manifest.notebook.read_bytes())
        digest.update(manifest.model_dump_json(exclude={"folder"}).encode())
    return digest.hexdigest()


def _grade(job: Job, topic: str, expected: str) -> Graded:
    """Grade a student on the worker that runs this, and report each chapter that begins.

    A worker without the `expected` version, or with a full disk, returns the student to the
    scheduler and exits. If it stayed, it would always be idle, and would get every student.
    """
    worker = get_worker()
    if _digest_installation() != expected:
        worker.loop.add_callback(worker.close, reason=f"this worker {DIFFERS}")
        raise Reschedule
    try:
        pool.require_space()
    except DiskFull as error:
        worker.loop.add_callback(worker.close, reason=error.one_line)
        raise Reschedule from None
    return pool.grade(
        job, lambda student, name: worker.log_event(topic, (student, name, worker.address))
    )
