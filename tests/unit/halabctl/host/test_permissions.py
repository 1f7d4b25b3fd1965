"""Each permission that is missing is named with the option of `docker run` that grants it."""

from pathlib import Path

import pytest

from halabctl.host import permissions
from halabctl.host.isolation import cgroups

#: The bounding set of a container that Docker started without options (capabilities(7)).
DOCKERS = "00000000a80425fb"


def status(tmp_path: Path, bounding: str) -> Path:
    path = tmp_path / "status"
    path.write_text(f"Name:\tpython\nCapBnd:\t{bounding}\n")
    return path


def test_the_capabilities_that_docker_does_not_grant_are_named(tmp_path: Path) -> None:
    found, _ = permissions.for_every_lab(status(tmp_path, DOCKERS))
    assert found.refused == "without NET_ADMIN, SYS_ADMIN, SYS_BOOT, SYS_PTRACE"
    assert "--cap-add NET_ADMIN --cap-add SYS_ADMIN" in found.fix


def test_a_privileged_container_has_all_capabilities(tmp_path: Path) -> None:
    found, _ = permissions.for_every_lab(status(tmp_path, "000001ffffffffff"))
    assert found.refused == ""


def test_read_only_control_groups_are_named_with_the_volume(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cgroups, "pure_v2", lambda: True)
    monkeypatch.setattr(permissions, "_read_only", lambda path: path == cgroups.ROOT)
    _, found = permissions.for_every_lab(status(tmp_path, DOCKERS))
    assert found.refused and "-v /sys/fs/cgroup:/sys/fs/cgroup:rw" in found.fix


@pytest.mark.parametrize(("allowed", "limited"), [("a *:* rwm\n", False), ("c 1:3 rwm\n", True)])
def test_a_control_group_may_be_kept_from_devices(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, allowed: str, limited: bool
) -> None:
    (tmp_path / "devices").mkdir()
    (tmp_path / "devices" / "devices.list").write_text(allowed)
    monkeypatch.setattr(cgroups, "ROOT", tmp_path)
    assert permissions._devices_are_limited() == limited


def test_a_missing_device_is_named_with_its_option(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(permissions, "FUSE", tmp_path / "fuse")
    monkeypatch.setattr(permissions.container, "inside", lambda: True)
    found = {one.what: one for one in permissions.for_containers(tmp_path, tmp_path)}
    fuse = found[f"access to {tmp_path / 'fuse'}"]
    assert fuse.refused == "No such file or directory"
    assert f"--device {tmp_path / 'fuse'}" in fuse.fix
