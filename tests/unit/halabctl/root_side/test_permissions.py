"""Each permission that is missing is named with the option of `docker run` that grants it."""

from pathlib import Path

import pytest

from halabctl.root_side import permissions
from halabctl.root_side.isolation import cgroups

#: The bounding set of a container that Docker started without options (capabilities(7)).
DOCKERS = "00000000a80425fb"


def status(tmp_path: Path, bounding: str) -> Path:
    path = tmp_path / "status"
    path.write_text(f"Name:\tpython\nCapBnd:\t{bounding}\n")
    return path


def test_the_capabilities_that_docker_does_not_grant_are_named(tmp_path: Path) -> None:
    found, _ = permissions.check_for_every_lab(status(tmp_path, DOCKERS))
    assert found.refused == "without NET_ADMIN, SYS_ADMIN, SYS_BOOT, SYS_PTRACE"
    assert "--cap-add NET_ADMIN --cap-add SYS_ADMIN" in found.fix


def test_a_privileged_container_has_all_capabilities(tmp_path: Path) -> None:
    found, _ = permissions.check_for_every_lab(status(tmp_path, "000001ffffffffff"))
    assert found.refused == ""


@pytest.mark.parametrize(("allowed", "limited"), [("a *:* rwm\n", False), ("c 1:3 rwm\n", True)])
def test_a_control_group_may_be_kept_from_devices(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, allowed: str, limited: bool
) -> None:
    (tmp_path / "devices").mkdir()
    (tmp_path / "devices" / "devices.list").write_text(allowed)
    monkeypatch.setattr(cgroups, "ROOT", tmp_path)
    assert permissions._has_device_limits() == limited
