"""The container image, built and used as docs/container.md says.

Building takes some minutes. The slow test runs all seven chapters.
"""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import warnings
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import nbformat
import pytest
from playwright.sync_api import expect, sync_playwright

from halab.core.timeouts import eventually
from halabctl.editions import student_edition
from halabctl.root_side.isolation import cgroups
from tests.browser.desk import Desk
from tests.chromium import FLAGS
from tests.install import course_image
from tests.install.course_image import ADDRESS, address, documented_options
from tests.install.course_image import NAME as IMAGE
from tests.install.docker import Container, Engine, engine_with_bridge
from tests.install.remote_kernel import RemoteKernel

pytestmark = pytest.mark.usefixtures("image")
FULL = re.compile(r"\b(\d+) of \1 points")
#: The user who owns the folder of notebooks on the machine.
OWNER = 1234
#: Options whose absence shows only on some machines: with AppArmor, or on cgroup v2.
ELSEWHERE = ("--security-opt apparmor", "--security-opt seccomp", "--cgroupns")
NAMED = [option for option in documented_options() if not option.startswith(ELSEWHERE)]
NAME = f"box-{os.getpid()}"


@pytest.fixture(scope="module")
def image(engine: Engine) -> Iterator[str]:
    """The name of the image, built from this checkout."""
    course_image.build(engine)
    yield IMAGE
    for lab in (NAME, f"{NAME}-2"):  # a killed container leaves the empty cgroups of its lab
        with suppress(OSError):
            cgroups.remove(lab)


@pytest.fixture(scope="module")
def options(engine: Engine, image: str) -> list[str]:
    """`--privileged`; where the engine refuses it, the documented options and a warning."""
    name = ["--env", f"HALAB_NAME={NAME}"]
    done = engine.run("run", "--rm", "--privileged", IMAGE, "bash", "-c", "true")
    if done.returncode == 0:
        return ["--privileged", *name]
    warnings.warn(
        "--privileged is NOT tested, because this engine refuses it. The tests use the other "
        f"options of docs/container.md. The engine said: {done.stderr.strip()}",
        stacklevel=1,
    )
    return [*shlex.split(" ".join(documented_options())), *name]


@pytest.fixture
def volume(engine: Engine) -> Iterator[str]:
    """A new volume, removed at the end."""
    name = engine.output("volume", "create").strip()
    yield name
    engine.output("volume", "rm", name)


@pytest.fixture
def work(tmp_path: Path) -> Path:
    """The folder of notebooks on the machine, which belongs to an ordinary user."""
    return owned(tmp_path / "work")


def owned(folder: Path) -> Path:
    folder.mkdir()
    os.chown(folder, OWNER, OWNER)
    return folder


Course = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture
def course(engine: Engine, options: list[str], volume: str, work: Path) -> Course:
    """Run `docker run … ha-workbook ARGV` without any network."""

    def run(*argv: str, minutes: float = 10) -> subprocess.CompletedProcess[str]:
        mounts = ["-v", f"{volume}:/var/lib/halab", "-v", f"{work}:/work"]
        command = ["run", "--rm", "--network", "none", *options, *mounts, IMAGE, *argv]
        return engine.run(*command, minutes=minutes)

    return run


def test_the_image_is_as_small_as_the_page_says(engine: Engine) -> None:
    assert course_image.size(engine) < 1.4e9


def test_a_first_start_needs_no_network_and_grades_a_chapter(course: Course, work: Path) -> None:
    done = course("run", "--to", "01")
    assert done.returncode == 0, done.stdout + done.stderr
    report = work / "runs" / "latest" / "report.json"
    assert [chapter["name"] for chapter in json.loads(report.read_text())["chapters"]] == [
        "01-environment"
    ]
    assert report.stat().st_uid == OWNER


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["", "--mirror=0:1000 --chown-ignore --chgrp-ignore"])
def test_a_chapter_passes_on_a_share(course: Course, work: Path, tmp_path: Path, kind: str) -> None:
    """bindfs stands in for a Mac's share. The image's `student` has the id 1000."""
    (tmp_path / "mac" / "runs").mkdir(parents=True)
    subprocess.run(["bindfs", *kind.split(), tmp_path / "mac", work], check=True)
    try:
        done = course("run", "--to", "01")
    finally:
        subprocess.run(["umount", "--lazy", work], check=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert (tmp_path / "mac/runs/latest/report.json").exists()


def test_the_next_container_on_the_volume_has_the_same_nodes(course):
    done = course("bash", "-c", "halab up && halab ssh pacemaker02 'echo mine > /root/notes'")
    assert done.returncode == 0, done.stdout + done.stderr
    done = course("bash", "-c", "halab up && halab ssh pacemaker02 cat /root/notes")
    assert done.stdout.endswith("mine\n"), done.stdout + done.stderr


@pytest.mark.parametrize(("answered", "status"), [(True, 0), (False, 1)])
def test_check_grades_the_students_own_copies(
    course: Course, work: Path, answered: bool, status: int
) -> None:
    name = "01-environment"
    chapter = student_edition.add_check_cells(student_edition.read(name), name)
    nbformat.write(
        chapter if answered else student_edition.remove_solutions(chapter), work / f"{name}.ipynb"
    )
    done = course("check", "--to", "01")
    assert done.returncode == status, done.stdout + done.stderr


# -- `make run` and `make lab` on another system --------------------------------------------------


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """An ordinary user's copy of the files that the image was built from."""
    folder = tmp_path / "my workbook"
    made = shutil.ignore_patterns(".venv", ".git", ".*_cache", "build", "runs", "work")
    shutil.copytree(course_image.ROOT, folder, ignore=made)
    os.chown(folder, OWNER, OWNER)
    return folder


@pytest.fixture
def make(engine: Engine, options: list[str], checkout: Path, tmp_path: Path) -> list[str]:
    """The command `make` in that copy, on this machine with Fedora's /etc/os-release."""
    about = tmp_path / "os-release"
    about.write_text("ID=fedora\n")
    script = 'mount --bind "$0" /etc/os-release && exec make "$@"'
    return [
        *("unshare", "--mount", "sh", "-c", script, str(about), "-C", str(checkout)),
        f"ENGINE={shlex.join(engine.command)}",
        "OPTIONS=--network host",
        f"RUN_OPTIONS={shlex.join(options)} --network none",
    ]


def test_make_run_on_another_system_leaves_the_results_in_the_checkout(
    engine: Engine, make: list[str], checkout: Path
) -> None:
    (checkout / "halab.toml").write_text('node_name = "mine"\n')
    os.chown(checkout / "halab.toml", OWNER, OWNER)
    subprocess.run([*make, "run", "TO=01"], check=True)
    engine.output("volume", "rm", "ha-workbook")  # its stopped lab has these settings
    latest = checkout / "runs" / "latest"
    assert (latest / "report.json").stat().st_uid == OWNER
    assert "mine01" in (latest / "01-environment.ipynb").read_text()
    assert not (checkout / ".venv").exists()


def test_make_lab_on_another_system_leaves_the_chapters_in_the_checkout(
    engine: Engine, make: list[str], checkout: Path, tmp_path: Path
) -> None:
    running = ("ps", "--quiet", "--filter", "volume=ha-workbook")
    log = tmp_path / "log"
    with log.open("w") as output:
        lab = subprocess.Popen([*make, "lab", "PORT=9000"], stdout=output, process_group=0)

    def printed() -> re.Match[str] | None:
        assert lab.poll() is None, log.read_text()
        return ADDRESS.search(log.read_text())

    try:
        found = eventually(printed, within=600, every=1, what="make prints the address")
        assert found
        page = f"http://127.0.0.1:9000/api/contents/01-environment.ipynb?token={found[2]}"
        container = engine.output(*running).strip()
        assert "cells" in engine.output("exec", container, "curl", "--fail", page)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(lab.pid, signal.SIGINT)  # Ctrl-C
        lab.wait(120)
    assert (checkout / "work" / "01-environment.ipynb").stat().st_uid == OWNER
    assert engine.output(*running) == ""


# -- a container that cannot run a lab ------------------------------------------------------------


@pytest.mark.parametrize("left_out", NAMED)
def test_an_option_that_is_missing_is_named(engine: Engine, left_out: str) -> None:
    given = [option for option in documented_options() if option != left_out]
    done = engine.run("run", "--rm", *shlex.split(" ".join(given)), IMAGE, "doctor")
    assert done.returncode == 3 and left_out in done.stdout, done.stdout + done.stderr


def test_without_any_option_all_of_them_are_named_before_anything_starts(engine: Engine) -> None:
    done = engine.run("run", "--rm", IMAGE, "run", "--to", "01")
    assert done.returncode == 3
    for option in NAMED:
        assert option.split()[1] in done.stderr, done.stderr


def test_a_folder_that_cannot_hold_an_overlay_is_named(
    engine: Engine, options: list[str], tmp_path: Path
) -> None:
    for name in ("lower", "upper", "work", "root"):
        (tmp_path / name).mkdir()
    layers = f"lowerdir={tmp_path}/lower,upperdir={tmp_path}/upper,workdir={tmp_path}/work"
    subprocess.run(
        ["mount", "-t", "overlay", "-o", layers, "overlay", str(tmp_path / "root")], check=True
    )
    try:
        mount = f"{tmp_path / 'root'}:/var/lib/halab"
        done = engine.run("run", "--rm", *options, "-v", mount, IMAGE, "run", "--to", "01")
    finally:
        subprocess.run(["umount", str(tmp_path / "root")], check=True)
    assert done.returncode == 3
    assert "disks for containers" in done.stderr


# -- JupyterLab -----------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def opened(
    engine: Engine, options: list[str], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Container]:
    """A container with JupyterLab and the complete chapters, on a port of this machine."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])
    work = owned(tmp_path_factory.mktemp("jupyter") / "work")
    command = [
        *(*options, "--network=host", f"--volume={work}:/work", IMAGE),
        *("lab", "--solved", "--port", port),
    ]
    with engine.started(*command) as container:
        address(container)
        yield container


@pytest.fixture(scope="module")
def kernel(opened: Container) -> RemoteKernel:
    """A kernel, reached as VS Code's notebook editor reaches it."""
    port, token = address(opened).groups()
    return RemoteKernel(f"http://127.0.0.1:{port}", token, "01-environment.ipynb")


def test_a_notebook_editor_runs_a_chapter_through_the_address(kernel: RemoteKernel) -> None:
    outputs = [kernel.run(cell) for cell in kernel.cells("01-environment.ipynb")]
    assert FULL.search(outputs[-1]), outputs[-1]


def test_the_files_of_notebooks_are_their_own(kernel: RemoteKernel) -> None:
    """They are root in a user namespace of their own (user_namespaces(7))."""
    assert "0 0" in kernel.run(
        "import os; print(os.getuid(), os.stat('01-environment.ipynb').st_uid)"
    )


def test_commands_work_beside_jupyterlab(opened: Container, kernel: RemoteKernel) -> None:
    assert opened.run("ha-workbook", "exec", "true").returncode == 0  # the health check
    assert "lab" in opened.run("ha-workbook", "status").stdout


def test_a_second_container_on_the_same_volume_is_refused(
    engine: Engine, opened: Container
) -> None:
    done = engine.run("run", "--rm", "--volumes-from", opened.name, IMAGE, "doctor")
    assert done.returncode == 3
    assert "another container uses this volume" in done.stderr


def test_a_browser_opens_jupyterlab_through_a_published_port(
    engine: Engine, options: list[str], tmp_path: Path
) -> None:
    if not shutil.which("chromium"):
        pytest.skip("chromium is not installed")
    with engine_with_bridge() as (second, inside):
        saved = tmp_path / "image.tar"
        engine.output("save", f"--output={saved}", IMAGE, minutes=10)
        second.output("load", f"--input={saved}", minutes=10)
        chromium = tmp_path / "chromium"
        chromium.write_text(f'#!/bin/sh\nexec {shlex.join(inside)} chromium "$@"\n')
        chromium.chmod(0o755)
        # The lab of `opened` still runs.
        publish = ["--env", f"HALAB_NAME={NAME}-2", "-p", "127.0.0.1:8888:8888"]
        with (
            second.started(*options, *publish, IMAGE) as container,
            sync_playwright() as play,
        ):
            browser = play.chromium.launch(executable_path=chromium, args=FLAGS)
            desk = Desk.open(browser, address(container).group())
            desk.new_notebook()
            expect(desk.type_and_run("print(6 * 7)")).to_contain_text("42")
            desk.shot("container")
            browser.close()
