"""Jobs in processes of their own: evidence comes back, and nothing outlives its deadline."""

import io
import sys
import tarfile
from concurrent.futures import Future
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from halab.core.errors import DiskFull, LabError
from halab.core.process import Process
from halab.core.timeouts import eventually
from halabctl.classroom.graders import pool
from halabctl.classroom.job import Job
from halabctl.run import other_labs

JOB = Job(student="alice", notebooks={})
GOOD = """
import json, pathlib, sys
folder = pathlib.Path(sys.argv[1])
print("01-environment")
(folder / "outcome.json").write_text(json.dumps({"student": "alice", "digest": "0"}))
(folder / "executed").mkdir()
(folder / "executed/link").symlink_to("/etc/passwd")
"""


def ignore(student: str, chapter: str) -> None:
    """Nobody wants to know which chapter runs."""


def use(monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    """Let this script stand for the program that grades one student."""
    monkeypatch.setattr(
        pool, "build_python_command", lambda module, *argv: [sys.executable, "-c", script, *argv]
    )


def test_the_evidence_has_the_files_and_no_link(monkeypatch: pytest.MonkeyPatch) -> None:
    use(monkeypatch, GOOD)
    began = []
    with pool.open_local_pool(2, lambda *event: began.append(event)) as submit:
        graded = submit(JOB, 1).result()
    assert began == [("alice", "01-environment")]
    assert graded.outcome.student == "alice"
    with tarfile.open(fileobj=io.BytesIO(graded.evidence)) as archive:
        names = archive.getnames()
    assert "./outcome.json" in names and "./executed/link" not in names


def test_a_process_without_an_outcome_is_the_labs_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    use(monkeypatch, "import sys; open(sys.argv[1] + '/log', 'w').write('halab: no memory')")
    with pytest.raises(LabError, match="the lab of alice failed: halab: no memory"):
        pool.grade(JOB, ignore)


def test_a_process_is_ended_at_its_deadline(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    note = tmp_path / "pid"
    use(
        monkeypatch,
        f"import os, time; open({str(note)!r}, 'w').write(str(os.getpid())); time.sleep(60)",
    )
    monkeypatch.setattr(pool, "DEADLINE", 2)
    with pytest.raises(LabError, match="took longer"):
        pool.grade(JOB, ignore)
    eventually(lambda: not alive(int(note.read_text())), within=10)


def test_a_process_is_ended_when_a_disk_gets_full(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    note = tmp_path / "pid"
    use(monkeypatch, f"import os, time; os.symlink(str(os.getpid()), '{note}'); time.sleep(60)")

    def usage(folder: Path) -> SimpleNamespace:
        return SimpleNamespace(free=0 if note.is_symlink() else 10**12)

    monkeypatch.setattr("shutil.disk_usage", usage)
    with pytest.raises(LabError, match="is free on the disk"):
        pool.grade(JOB, ignore)
    assert not alive(int(note.readlink().name))


def test_after_a_full_disk_students_are_graded_again_one_at_a_time() -> None:
    events = []

    def submit(job: Job, attempt: int) -> Future[pool.Graded]:
        events.append(f"attempt {attempt}")
        future: Future[pool.Graded] = Future()
        future.set_exception(DiskFull("no space"))
        return future

    for graded in pool.grade_all([JOB, Job(student="bob", notebooks={})], submit):
        events.append(graded.outcome.error)
    assert events == ["attempt 1", "attempt 1", "attempt 2", "no space", "attempt 2", "no space"]


def test_the_lab_of_a_killed_process_is_removed_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    removed = []
    monkeypatch.setattr(pool.leftovers, "remove_labs", lambda: removed.append(True))
    use(monkeypatch, "import signal; signal.raise_signal(signal.SIGKILL)")
    with pytest.raises(LabError, match="the lab of alice failed"):
        pool.grade(JOB, ignore)
    assert removed


def alive(pid: int) -> bool:
    try:
        return Process.from_pid(pid).alive
    except ProcessLookupError:
        return False


@pytest.mark.parametrize(("memory", "cores", "labs"), [(3e9, 8, 2), (100e9, 2, 4), (1e8, 1, 1)])
def test_memory_and_cores_say_how_many_labs_fit(
    monkeypatch: pytest.MonkeyPatch, memory: float, cores: int, labs: int
) -> None:
    monkeypatch.setattr(psutil, "virtual_memory", lambda: SimpleNamespace(available=memory))
    monkeypatch.setattr("os.sched_getaffinity", lambda pid: range(cores))
    assert other_labs.count_possible_labs() == labs
