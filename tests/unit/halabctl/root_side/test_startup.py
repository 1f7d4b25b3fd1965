"""What stops a lab host before it starts, and what it records of itself."""

import json
import os
import pwd
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halab.core.command import Result
from halab.core.errors import ImageError, LabError, UsageError
from halab.core.process import Process
from halab.core.settings import Settings
from halab.host.lab_host import Host
from halab.host.user_ids import STUDENTS
from halabctl.migrations import labs
from halabctl.root_side import ending, startup

ME = pwd.getpwuid(os.getuid())


@pytest.fixture
def host(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(Host, "process", None)
    monkeypatch.setattr(
        ending, "remove", lambda self: shutil.rmtree(self.folder, ignore_errors=True)
    )
    if ME.pw_uid != 0:  # only root can give a folder away, and only root runs the tests of that
        monkeypatch.setattr(os, "chown", lambda *args, **kwargs: None)
        monkeypatch.setattr(os, "fchown", lambda *args: None)
    settings.state.mkdir(parents=True, exist_ok=True)
    return Host(settings)


@pytest.fixture
def image(settings: Settings) -> Any:
    return SimpleNamespace(
        folder=settings.cache / "image", contents="abc", versions={"corosync": "3.1.9"}
    )


def test_a_full_disk_is_told_before_anything_is_written(
    host: Any, image: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(startup.shutil, "disk_usage", lambda path: SimpleNamespace(free=63 << 20))
    with pytest.raises(LabError, match=r"63 MiB are left(?s:.*)64 MiB(?s:.*)HALAB_STATE"):
        startup.start(host, image, ME, {})
    assert not host.folder.exists()


def test_a_path_that_no_socket_can_have_is_refused(
    image: Any, settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Host, "process", None)
    long = Host(settings.model_copy(update={"state": Path("/") / ("a" * 90)}))
    with pytest.raises(UsageError, match=r"11 characters too long(?s:.*)HALAB_STATE"):
        startup.start(long, image, ME, {})


@pytest.mark.usefixtures("about")
def test_another_users_lab_is_refused(
    host: Any, image: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Host, "running", True)
    with pytest.raises(UsageError, match=f"belongs to {ME.pw_name}\n(?s:.*)HALAB_NAME"):
        startup.start(
            host, image, pwd.struct_passwd(("other", "x", 12345, 12345, "", "/", "/bin/sh")), {}
        )


def test_it_records_settings_image_versions_and_owner(
    host: Any, image: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(startup, "_launch", lambda host: None)
    startup.start(host, image, ME, {"accel": "tcg", "slowness": 5.0})
    record = host.record
    assert record.load_settings().timeout_scale == 5
    assert (record.image_digest, record.accel) == ("abc", "tcg")
    assert record.versions["corosync"] == "3.1.9"
    modes = {path.name: path.stat().st_mode & 0o777 for path in host.folder.iterdir()}
    private = dict.fromkeys(["checkpoints", "desk", "keys", "locks", "progress"], 0o700)
    assert modes == private | {"records": 0o755, "logs": 0o755}


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: files are given to another user")
def test_notebooks_and_the_owner_read_the_record_and_notebooks_own_the_keys(
    host: Any, image: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(startup, "_launch", lambda host: None)
    startup.start(host, image, pwd.getpwnam("nobody"), {})
    record, keys, desk = (
        path.stat() for path in (host.paths.host_record, host.paths.keys, host.paths.desk)
    )
    assert (record.st_uid, record.st_mode & 0o777) == (0, 0o644)
    assert keys.st_uid == STUDENTS.outside
    assert desk.st_uid == pwd.getpwnam("nobody").pw_uid


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: a file is given to another user")
@pytest.mark.parametrize(
    ("user", "uid", "mode"),
    [("www-data", 0, 0o640), ("nobody", pwd.getpwnam("nobody").pw_uid, 0o600)],
)
def test_the_owner_reads_the_record_and_root_alone_writes_it_where_a_group_allows_that(
    host: Any, image: Any, monkeypatch: pytest.MonkeyPatch, user: str, uid: int, mode: int
) -> None:
    """On this machine itself. Debian's `www-data` has a group of its own, `nobody` has none."""
    owner = pwd.getpwnam(user)
    host = Host(Settings(engine="vm", host="system"))
    monkeypatch.setattr(startup, "_launch", lambda host: None)
    startup.start(host, image, owner, {})
    seen = host.paths.host_record.stat()
    assert (seen.st_uid, seen.st_gid) == (uid, owner.pw_gid)
    assert seen.st_mode & 0o777 == mode


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: a folder is given to another user")
def test_a_link_in_place_of_the_owners_folder_gives_away_nothing(
    host: Any, image: Any, tmp_path: Path
) -> None:
    (tmp_path / "roots").mkdir()
    host.folder.mkdir(parents=True)
    host.paths.keys.symlink_to(tmp_path / "roots")
    startup._make_folders(host, pwd.getpwnam("nobody"))
    assert (tmp_path / "roots").stat().st_uid == 0


def test_what_a_failed_start_left_is_removed(
    host: Any, image: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(host: Any) -> None:
        raise OSError("No space left on device")

    monkeypatch.setattr(startup, "_launch", fail)
    with pytest.raises(LabError, match="No space left"):
        startup.start(host, image, ME, {})
    assert not host.folder.exists()


@pytest.fixture
def running(about: dict, host: Any, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A lab host that runs and is ready; what repairs it is recorded."""
    monkeypatch.setattr(Host, "process", Process.from_pid(os.getpid()))
    host.paths.broker.touch()
    host.commands = []

    def run_here(*argv: str, **_: object) -> Result:
        host.commands.append(argv)
        return Result("host", "repair", 0, "", "")

    monkeypatch.setattr(startup, "run_here", run_here)
    Path(about["image"]).joinpath("rootfs", "sbin").mkdir(parents=True)
    return host


@pytest.fixture
def about(about: dict, tmp_path: Path, settings: Settings) -> dict:
    about["image"] = str(tmp_path / "image")
    settings.paths.host_record.write_text(json.dumps(about))
    return about


def test_a_lab_whose_image_is_gone_is_not_repaired(running: Any, image: Any, about: dict) -> None:
    shutil.rmtree(about["image"])
    with pytest.raises(ImageError, match=r"rootfs/sbin is gone(?s:.*)halab down"):
        startup.start(running, image, ME, {})


@pytest.mark.parametrize("lost", ["keys", "keys/id_ed25519"])
def test_lost_keys_are_told_when_nodes_know_them(running: Any, image: Any, lost: str) -> None:
    paths = running.paths
    (paths.nodes / "pacemaker01").mkdir(parents=True)
    paths.keys.mkdir()
    for name in ("id_ed25519", "known_hosts"):
        (paths.keys / name).touch()
    startup.start(running, image, ME, {})
    path = running.folder / lost
    shutil.rmtree(path) if path.is_dir() else path.unlink()
    with pytest.raises(LabError, match=r"keys/id_ed25519 is missing(?s:.*)halab down"):
        startup.start(running, image, ME, {})


def test_disks_without_a_key_yet_are_no_lost_key(running: Any, image: Any) -> None:
    (running.paths.nodes / "pacemaker01").mkdir(parents=True)
    running.paths.keys.mkdir()
    startup.start(running, image, ME, {})


@pytest.mark.parametrize("damage", ["none", "damaged", "missing", "of version 0.1"])
def test_nodes_of_this_machines_own_outlive_the_first_process_and_their_disks_stay(
    about: dict, monkeypatch: pytest.MonkeyPatch, damage: str
) -> None:
    host, launched = Host(Settings(engine="vm", host="system")), list[object]()
    about["settings"] = host.settings.model_dump(mode="json")
    host.paths.host_record.write_text(json.dumps(about))
    (host.folder / "disk").touch()
    monkeypatch.setattr(
        startup.shutil, "disk_usage", lambda path: SimpleNamespace(free=0)
    )  # no reason not to end it
    monkeypatch.setattr(Host, "process", None)
    monkeypatch.setattr(Host, "running", False)
    monkeypatch.setattr(startup, "_launch", launched.append)
    if damage == "damaged":
        host.paths.host_record.write_text("{")
    if damage == "missing":
        host.paths.host_record.unlink()
    if damage == "of version 0.1":
        host.paths.host_record.rename(host.folder / "host.json")
        labs.migrate(host)
    assert host.nodes_outlive_it
    startup.start(host, None, ME, {})
    assert launched == [host] and (host.folder / "disk").exists()
    known = damage in ("none", "of version 0.1")
    assert (host.record.instance == about["instance"]) == known


@pytest.mark.usefixtures("about")
def test_a_stopped_lab_starts_with_the_course_that_is_asked_for(host, monkeypatch, tmp_path):
    for step in ("_require_keys_and_image", "_launch"):
        monkeypatch.setattr(startup, step, lambda host: None)
    monkeypatch.setattr(ending, "stop", lambda host: None)
    startup._start_again(Host(host.settings.model_copy(update={"course": tmp_path})), ME)
    assert host.record.settings["course"] == str(tmp_path)
