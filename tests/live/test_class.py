"""A class of hand-ins, graded on real clusters: everybody gets what they deserve."""

import csv
import os
import signal
import socket
import subprocess
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import nbformat
import pytest

from halab.core.command import python
from halab.core.timeouts import eventually
from tests.live import dask_programs
from tests.live.hand_ins import CONNECT, ONE, SAMPLES, added, save, write_all


def grade(folder: Path, *options: str, env: dict[str, str] | None = None, status: int = 0) -> str:
    """Grade the hand-ins in a folder, and return what the command prints."""
    argv = ["grade", str(folder / "in"), "--out", str(folder / "out"), *options]
    done = subprocess.run(
        python("halab", *argv),
        env=os.environ | (env or {}),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == status, done.stdout + done.stderr
    assert "Traceback" not in done.stderr, done.stderr
    return done.stdout + done.stderr


def points(folder: Path) -> dict[str, dict[str, float]]:
    """Student -> chapter -> points."""
    found = {}
    for row in csv.DictReader((folder / "out" / "class.csv").read_text().splitlines()):
        assert row["error"] == SAMPLES[row["id"]].error
        chapters = [name for name in row if name[:2].isdigit() and row[name]]
        found[row["id"]] = {name: float(row[name]) for name in chapters}
    return found


def deserved(names: list[str]) -> dict[str, dict[str, float]]:
    return {name: SAMPLES[name].points for name in names}


def last_outputs(folder: Path, student: str) -> list[nbformat.NotebookNode]:
    """What the last cell of a student's first chapter printed."""
    with tarfile.open(folder / "out/students" / student / "evidence.tar.xz") as archive:
        executed = archive.extractfile(f"./executed/{ONE}.ipynb")
        assert executed
        last = nbformat.reads(executed.read().decode(), as_version=4).cells[-1]
    assert last.metadata.papermill.status == "completed"
    return last.outputs


def test_a_small_class_gets_its_points_and_is_not_graded_twice(tmp_path: Path) -> None:
    names = ["looks-for-other-hand-ins", "runs-our-solution", "no-notebook-at-all"]
    write_all(tmp_path / "in", names)
    grade(tmp_path)
    assert points(tmp_path) == deserved(names)
    assert last_outputs(tmp_path, "looks-for-other-hand-ins") == []
    assert "students: 3; graded before: 3" in grade(tmp_path)


@pytest.mark.slow
def test_all_samples_get_their_points(tmp_path: Path) -> None:
    write_all(tmp_path / "in", list(SAMPLES))
    grade(tmp_path, status=3)  # one student gets no grade
    assert points(tmp_path) == deserved(list(SAMPLES))


@pytest.mark.slow
def test_a_hand_in_reaches_no_server_of_the_machine(tmp_path: Path) -> None:
    (tmp_path / "in/eve").mkdir(parents=True)
    with (
        socket.create_server(("127.0.0.1", 0)) as tcp,
        socket.create_server("", family=socket.AF_UNIX) as unix,
    ):
        source = CONNECT % (tcp.getsockname()[1], unix.getsockname())
        assert subprocess.check_output([sys.executable, "-c", source]).count(b"reached") == 2
        save(added(ONE, source), tmp_path / "in/eve", ONE)
        grade(tmp_path)
    assert last_outputs(tmp_path, "eve") == []


@pytest.mark.slow
def test_two_workers_share_a_class_over_tls_also_when_one_dies(tmp_path: Path) -> None:
    names = ["no-address-translation", "nothing-done", "saved-on-windows", "writes-a-report"]
    names += ["a-syntax-error", "saved-in-colab"]
    write_all(tmp_path / "in", names)
    with dask_programs.cluster(tmp_path) as dask, ThreadPoolExecutor(1) as thread:
        first, _ = [dask.worker("--preload=halab.classes.dask_worker") for _ in range(2)]
        grading = thread.submit(grade, tmp_path, "--scheduler", dask.address, env=dask.env)
        results = tmp_path / "out" / "results.jsonl"
        eventually(results.exists, within=600, what="the first student is graded")
        os.killpg(first.pid, signal.SIGKILL)
        grading.result()
    assert points(tmp_path) == deserved(names)


@pytest.mark.slow
def test_workers_with_another_image_or_certificate_grade_nobody(tmp_path: Path) -> None:
    for student in "abcd":
        (tmp_path / "in" / student).mkdir(parents=True)
        SAMPLES["no-notebook-at-all"].write(tmp_path / "in" / student)
    foreign = dask_programs.configuration(tmp_path / "foreign")
    with dask_programs.cluster(tmp_path) as dask:
        option = f"--scheduler={dask.address}"
        assert "certificate does not match" in grade(tmp_path, option, env=foreign, status=2)
        dask.worker(**foreign)
        different = dask.worker(HALAB_RELEASE="bookworm")
        dask.wait_for_workers(1)
        assert "every worker has another" in grade(tmp_path, option, env=dask.env, status=2)
        dask.worker()
        dask.wait_for_workers(2)
        assert "so it grades nobody" in grade(tmp_path, option, env=dask.env)
        different.wait(60)
    assert len(list((tmp_path / "out/students").glob("*/evidence.tar.xz"))) == 4


@pytest.mark.slow
def test_the_same_command_continues_after_the_scheduler_has_died(tmp_path: Path) -> None:
    names = ["no-notebook-at-all", "saved-on-windows"]
    write_all(tmp_path / "in", names)
    with ThreadPoolExecutor(1) as thread, dask_programs.cluster(tmp_path) as dask:
        dask.worker("--nthreads=2")
        option = f"--scheduler={dask.address}"
        grading = thread.submit(grade, tmp_path, option, env=dask.env, status=3)
        results = tmp_path / "out" / "results.jsonl"
        eventually(results.exists, within=600, what="the first student is graded")
        dask.scheduler.kill()
        assert "lost the connection to the scheduler" in grading.result()
    with dask_programs.cluster(tmp_path) as dask:
        dask.worker()
        said = grade(tmp_path, f"--scheduler={dask.address}", env=dask.env)
    assert "graded before: 1" in said
    assert points(tmp_path) == deserved(names)
