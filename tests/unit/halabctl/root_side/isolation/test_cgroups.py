from pathlib import Path

import pytest

from halabctl.root_side.isolation import cgroups
from halabctl.root_side.isolation.limits import Limits


@pytest.fixture
def v1(tmp_path: Path) -> Path:
    """A machine with some v1 hierarchies, and the mixed `unified` one."""
    root = tmp_path / "v1"
    for name in ("cpu", "cpuset", "memory", "systemd"):
        (root / name).mkdir(parents=True)
        (root / name / "cgroup.procs").write_text("1\n")
    (root / "unified").mkdir()
    (root / "unified" / "cgroup.controllers").write_text("")
    (root / "pids").mkdir()  # a folder, nothing mounted on it
    return root


@pytest.fixture
def v2(tmp_path: Path) -> Path:
    root = tmp_path / "v2"
    root.mkdir()
    (root / "cgroup.controllers").write_text("cpuset cpu io memory pids\n")
    (root / "cgroup.procs").write_text("1\n")
    return root


def test_a_limit_is_for_the_whole_lab_on_v1_and_v2(
    v1: Path, v2: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for root, file in ((v1 / "memory", "memory.limit_in_bytes"), (v2, "memory.max")):
        folder = root / "halab-ha"
        folder.mkdir()
        for name in (file, "pids.max"):
            (folder / name).write_text("max")
        monkeypatch.setattr(cgroups, "list_folders", lambda lab, folder=folder: [folder])
        cgroups.apply_limits("ha", Limits(memory=1000, processes=10, node_processes=5))
        assert (folder / file).read_text() == "1000"
        assert (folder / "pids.max").read_text() == "10"


def test_only_controllers_that_the_machine_has_are_enabled(v2: Path) -> None:
    (v2 / "cgroup.controllers").write_text("memory\n")
    cgroups._enable_controllers(v2)
    assert (v2 / "cgroup.subtree_control").read_text() == "+memory"


def test_without_any_controller_nothing_is_written(v2: Path) -> None:
    (v2 / "cgroup.controllers").write_text("rdma\n")
    cgroups._enable_controllers(v2)
    assert not (v2 / "cgroup.subtree_control").exists()


def test_in_a_container_the_processes_leave_the_group_that_gives_controllers(v2: Path) -> None:
    (v2 / "cgroup.type").write_text("domain\n")  # every group has it but the machine's root group
    cgroups._delegate(v2)
    assert (v2 / "init" / "cgroup.procs").read_text() == "1"
    assert (v2 / "cgroup.subtree_control").exists()


def test_on_a_machine_the_processes_stay_in_the_root_group(v2: Path) -> None:
    cgroups._delegate(v2)
    assert not (v2 / "init").exists()


def test_removing_takes_this_labs_folders_deepest_first_and_no_other(
    v2: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for path in ("halab-ha/machine/lxc-1", "halab-ha/daemon", "halab-hab/machine"):
        (v2 / path).mkdir(parents=True)
    folders = cgroups.list_folders
    monkeypatch.setattr(cgroups, "list_folders", lambda lab: folders(lab, v2))
    cgroups.remove("ha")
    assert [p.name for p in v2.iterdir() if p.is_dir()] == ["halab-hab"]
    cgroups.remove("ha")  # safe when there is none


def test_a_folder_in_use_is_an_error_and_not_skipped(
    v2: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (v2 / "halab-ha").mkdir()
    (v2 / "halab-ha" / "busy").write_text("")
    folders = cgroups.list_folders
    monkeypatch.setattr(cgroups, "list_folders", lambda lab: folders(lab, v2))
    with pytest.raises(OSError, match="not empty"):
        cgroups.remove("ha")
