"""Fixtures of the unit tests, which need no root, no network and no lab."""

import json
import os
import pickle
import socket
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import pytest

from halab.access import network_guard
from halab.core import manifests
from halab.core.paths import ROOT
from halab.core.settings import Settings, load
from halab.course import chapters, notebook_file
from halab.grading import checked_chapters
from halab.host.host_record import REVISION
from halabctl import course_digest
from halabctl.checker import runner
from halabctl.classroom.graders import leftovers
from halabctl.root_side import overlay_trial, permissions
from tests.unit.halabctl.checker import forked

CAPTURED = Path(__file__).parent / "captured"
RELEASES = ("trixie", "bookworm")
Write = Callable[..., Path]


@pytest.fixture(autouse=True)
def own_settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Ignore the caller's HALAB_* variables and halab.toml, and keep all state below tmp_path."""
    for name in [n for n in os.environ if n.startswith("HALAB_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HALAB_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("HALAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("HALAB_CONFIG", "halab.toml")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("halabctl.cli.run_folder.RUNS", tmp_path / "runs")


@pytest.fixture(autouse=True)
def own_leftovers(tmp_path, monkeypatch):
    """A grading would take another pytest worker for a dead grader, and remove its folders."""
    monkeypatch.setattr(leftovers, "tempfile", SimpleNamespace(gettempdir=lambda: str(tmp_path)))


@pytest.fixture(autouse=True)
def no_network(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fail a test that connects to anything but a Unix socket."""

    def refuse(self: socket.socket, address: object) -> None:
        if self.family == socket.AF_UNIX:
            return connect(self, address)
        raise AssertionError(f"a unit test connects to {address}")

    connect = socket.socket.connect
    monkeypatch.setattr(socket.socket, "connect", refuse)


@pytest.fixture(autouse=True)
def no_waits_for_the_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    """No unit test loses its power, and one class has hundreds of files to sync."""
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)


def once_for_ours(read: Callable) -> Callable:
    """Wrap a function of a path, so that it runs once for each path in the checkout."""
    kept = cache(lambda path: pickle.dumps(read(path)))  # each caller may change its own copy
    return lambda path: pickle.loads(kept(path)) if str(path).startswith(f"{ROOT}/") else read(path)


@pytest.fixture(autouse=True, scope="session")
def the_checkout_is_read_once() -> Iterator[None]:
    """No test changes the checkout. Files in other places are read anew, as usual."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            manifests, "_read_raw_manifests", once_for_ours(manifests._read_raw_manifests)
        )
        patch.setattr(notebook_file, "load", once_for_ours(notebook_file.load))
        patch.setattr(course_digest, "_digest_file", once_for_ours(course_digest._digest_file))
        files = course_digest.walk_files
        patch.setattr(
            course_digest, "walk_files", once_for_ours(lambda folder: list(files(folder)))
        )
        yield


@pytest.fixture(autouse=True)
def past_the_guard(monkeypatch):
    """Let halab try to connect, as in a lab host. `no_network` refuses real connections."""
    monkeypatch.setattr(network_guard, "LAB_HOST_MARKER", Path("/"))


@pytest.fixture(autouse=True)
def no_mounts(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """`halab doctor` mounts nothing in a unit test, except in the test of the mounts."""
    if "test_overlay_trial" not in request.node.nodeid:
        monkeypatch.setattr(overlay_trial, "find_mount_error", lambda cache, state: "")
        monkeypatch.setattr(permissions, "_try_command", lambda *command: "")


@pytest.fixture
def forked_checker(monkeypatch: pytest.MonkeyPatch) -> None:
    """Save the checker's start, a second for each run. Not for tests of its process."""
    monkeypatch.setattr(runner, "run_pytest", forked.run_checker)


@pytest.fixture
def three_chapters(monkeypatch: pytest.MonkeyPatch) -> None:
    """JupyterLab lays out only chapters 01 to 03, which saves a second at each start."""
    monkeypatch.setattr(chapters, "select_runnable", lambda names, settings: names[:3])
    monkeypatch.setattr(chapters, "needs_virtual_machines", lambda name: False)


@pytest.fixture(params=RELEASES)
def captured(request: pytest.FixtureRequest) -> Callable[[str], str]:
    """Read a file of captured output. The test runs once for each Debian release."""
    return lambda name: (CAPTURED / request.param / name).read_text()


@pytest.fixture
def settings() -> Settings:
    return load()


@pytest.fixture
def about(settings: Settings) -> dict:
    """The record that a lab host writes about itself, written to its usual place."""
    facts = {
        "revision": REVISION,
        "settings": settings.model_dump(mode="json"),
        "image": "/nowhere",
        "image_digest": "0123456789ab",
        "uid": os.getuid(),
        "group": "nobody",
        "instance": "cafe0001",
        "versions": {"corosync": "3.1.9"},
        "start": "2026-01-01T00:00:00+00:00",
    }
    settings.paths.records.mkdir(parents=True)
    settings.paths.host_record.write_text(json.dumps(facts))
    return facts


@pytest.fixture
def write(about: dict, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Write:
    """Write a module of checks into a folder that replaces `checks/`."""
    folder = tmp_path / "checks"
    folder.mkdir()
    monkeypatch.setattr(runner, "CHECKS", folder)
    monkeypatch.setattr(checked_chapters, "CHECKS", folder)
    monkeypatch.setenv("PYTHONPATH", str(Path(runner.__file__).parent.parent.parent))

    def put(text: str, name: str = "test_02_corosync") -> Path:
        (folder / f"{name}.py").write_text(text)
        return folder

    return put


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "report.json"
