"""A class of hand-ins, graded on real clusters: everybody gets what they deserve."""

import csv
import os
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import nbformat
import psutil
import pytest

from halab.core.command import build_python_command
from halab.core.timeouts import eventually
from halabctl.classroom.records.results import Results
from tests.live import dask_programs
from tests.live.hand_ins import CONNECT, ONE, SAMPLES, added, save, write_all

#: A held-back check, with a command and the output that it expects.
HELD_BACK = """
import pytest
from halab.grading.expect import require

@pytest.mark.check(points=2, hint="ask your teacher")
def test_kernel(lab):
    "The first node runs the right kernel"
    command, expected = %r, %r
    seen = lab.nodes[0].check_output(command).strip()
    require(seen == expected, expected=expected, observed=seen, command=command)
"""


def grade(folder: Path, *options: str, env: dict[str, str] | None = None, status: int = 0) -> str:
    """Grade the hand-ins in a folder, and return what the command prints."""
    download = [] if "--regrade" in options else [str(folder / "in")]
    argv = ["grade", *download, "--out", str(folder / "out"), *options]
    done = subprocess.run(
        build_python_command("halab", *argv),
        env=os.environ | (env or {}),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == status, done.stdout + done.stderr
    assert "Traceback" not in done.stderr, done.stderr
    return done.stdout + done.stderr


def start(folder: Path, *options: str, state: Path) -> subprocess.Popen[str]:
    """Start to grade the hand-ins in a folder, with labs that keep their state in `state`."""
    return subprocess.Popen(
        build_python_command(
            "halab", "grade", str(folder / "in"), f"--out={folder / 'out'}", *options
        ),
        env=os.environ | {"HALAB_STATE": str(state)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def processes(state: Path) -> list[list[str]]:
    """The command lines of the processes that `start` caused with this `state`."""
    found = []
    for process in psutil.process_iter(["environ", "cmdline"]):
        if (process.info["environ"] or {}).get("HALAB_STATE") == str(state):
            found.append(process.info["cmdline"] or [])
    return found


def wait_for_command(name: str, state: Path) -> None:
    """Wait until a grader runs this command of halab."""
    eventually(lambda: any(name in argv for argv in processes(state)), within=600, what=name)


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
    grade(tmp_path, "--labs=2", status=3)  # one student gets no grade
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
def test_a_changed_check_needs_a_new_lab_only_for_a_new_question(tmp_path: Path) -> None:
    write_all(tmp_path / "in", ["no-notebook-at-all", "saved-on-windows"])
    checks = tmp_path / "checks"
    checks.mkdir()
    for command, expected, options, said, score in [
        ("uname", "Linux", [], "graded before: 0", 18),
        ("uname", "Hurd", ["--regrade"], "new labs needed: 0", 16),
        ("uname -o", "GNU/Linux", ["--regrade"], "new labs needed: 1", 18),
    ]:
        (checks / "test_01_environment.py").write_text(HELD_BACK % (command, expected))
        assert said in grade(tmp_path, f"--checks={checks}", *options)
        assert points(tmp_path)["saved-on-windows"] == {ONE: score}
        assert "->" not in grade(tmp_path, "--regrade")  # the last checks still count


@pytest.mark.slow
def test_a_killed_command_leaves_no_lab_and_keeps_its_results(
    tmp_path: Path, small_disk: Callable[[str], Path]
) -> None:
    names, state = ["no-notebook-at-all", "saved-on-windows"], small_disk("2g")
    write_all(tmp_path / "in", names)
    for command in ("reset", "run", "--halab-report"):  # the last one is the checker
        with start(tmp_path, "--labs=1", state=state) as grading:
            wait_for_command(command, state)
            grading.kill()
        eventually(lambda: not processes(state), within=120, what=f"no process after {command}")
        assert list(state.glob("grade-*")) == []
    assert "graded before: 1" in grade(tmp_path)
    assert points(tmp_path) == deserved(names)


@pytest.mark.slow
def test_a_machine_that_cannot_start_nodes_gives_no_grade(
    tmp_path: Path, small_disk: Callable[[str], Path]
) -> None:
    closed = small_disk("1g")
    closed.chmod(0o700)  # root in a node is not the machine's root, and cannot reach its disk
    write_all(tmp_path / "in", ["saved-on-windows"])
    said = grade(tmp_path, env={"HALAB_STATE": str(closed / "state")}, status=3)
    assert "no grade" in said and "this machine cannot start nodes" in said


@pytest.mark.slow
def test_a_disk_that_fills_under_a_lab_costs_no_points(
    tmp_path: Path, small_disk: Callable[[str], Path]
) -> None:
    names, state = ["saved-on-windows"], small_disk("1g")
    write_all(tmp_path / "in", names)
    with start(tmp_path, state=state) as grading:
        eventually(lambda: list(state.glob("*/nodes/*")), within=600, what="a node has a disk")
        subprocess.run(["cp", "--sparse=never", "/dev/zero", state / "other"], check=False)
        said, _ = grading.communicate()
    assert grading.returncode == 3 and "no grade, less than 512 MiB is free" in said, said
    assert list(state.glob("grade-*")) == []
    (state / "other").unlink()
    grade(tmp_path, env={"HALAB_STATE": str(state)})
    assert points(tmp_path) == deserved(names)


@pytest.mark.slow
def test_a_hand_in_that_fills_the_machines_disk_harms_no_other(
    tmp_path: Path, small_disk: Callable[[str], Path]
) -> None:
    names, state = ["nothing-done", "saved-on-windows"], small_disk("1g")
    write_all(tmp_path / "in", names)
    (tmp_path / "in/eve").mkdir()
    fill = "%%node pacemaker01\ndd if=/dev/zero of=/root/x bs=1M oflag=dsync"
    save(added(ONE, fill), tmp_path / "in/eve", ONE)
    grade(tmp_path, "--labs=2", env={"HALAB_STATE": str(state)}, status=3)
    known = Results(tmp_path / "out").outcomes
    assert "less than 512 MiB is free" in known["eve"].error
    assert {name: {ONE: known[name].points} for name in names} == deserved(names)


@pytest.mark.slow
def test_the_same_command_continues_after_the_disk_of_the_results_was_full(
    small_disk: Callable[[str], Path],
) -> None:
    names, folder = ["no-notebook-at-all"], small_disk("20m")
    write_all(folder / "in", names)
    # The student's own files still fit, but the page of the class does not.
    (folder / "other").write_bytes(bytes(shutil.disk_usage(folder).free - 100_000))
    assert "cannot save results" in grade(folder, status=3)
    (folder / "other").unlink()
    grade(folder)
    assert names[0] in (folder / "out/class.html").read_text()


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
