import json
import subprocess
from pathlib import Path

import pytest

from halab.core.errors import LabError
from halab.core.settings import Settings
from halab.host.lab_host import Host
from halabctl import file_trees
from halabctl.cli import machine_commands
from halabctl.machine import uninstalling
from halabctl.root_side import ending
from tests.unit.halabctl.cli.invoke import halab

IMAGE = "trixie-0123456789ab"


@pytest.fixture
def made(about: dict, settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Settings:
    """A lab, what is left of another one, two images, and files that halab did not make."""
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr(ending, "_try_remove_cgroups", lambda self: True)
    (settings.state / "other" / "keys").mkdir(parents=True)
    (settings.state / "somebody").mkdir()
    (settings.state / "somebody" / "file").write_text("not ours")
    for image in (IMAGE, "trixie-vm-0123456789ab", ".building-x1"):
        (settings.cache / image).mkdir(parents=True)
    (settings.cache / IMAGE / "image.json").write_text("{}")
    (settings.cache / "accelerator.json").write_text("{}")
    (settings.cache / "trixie-backup").mkdir()
    return settings


def names(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


def test_uninstall_removes_labs_and_images_and_keeps_the_files_of_others(made: Settings) -> None:
    result = halab("uninstall", "--yes")
    assert result.exit_code == 0
    assert (names(made.state), names(made.cache)) == (["somebody"], ["trixie-backup"])
    assert (made.state / "somebody" / "file").read_text() == "not ours"
    for folder in (made.state, made.cache):
        assert f"{folder} stays: it has files that halab did not make" in result.output


def test_uninstall_removes_the_folders_themselves_when_they_are_empty(made: Settings) -> None:
    (made.state / "somebody" / "file").unlink()
    (made.state / "somebody").rmdir()
    (made.cache / "trixie-backup").rmdir()
    assert halab("uninstall", "--yes").exit_code == 0
    assert (made.state.exists(), made.cache.exists()) == (False, False)
    assert "nothing to remove" in halab("uninstall").output


def test_uninstall_lists_what_it_will_remove_with_sizes_and_asks(made: Settings) -> None:
    (made.cache / IMAGE / "disk").write_bytes(b"x" * 3_000_000)
    result = halab("uninstall", input="n\n")
    assert (result.exit_code, "nothing was removed" in result.output) == (0, True)
    lines = [line.split() for line in result.output.splitlines()]
    listed = {line[1]: line[0] for line in lines if len(line) > 1}
    assert listed[str(made.cache / IMAGE)].startswith(("2.9M", "3.0M", "2,9M", "3,0M"))
    assert {str(made.state / "halab"), str(made.state / "other")} <= set(listed)
    assert str(made.state / "somebody") not in listed
    assert (made.cache / IMAGE).exists()
    assert (made.state / "halab" / "records" / "host.json").exists()


def test_a_lab_that_cannot_be_ended_keeps_the_images(
    made: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(host: Host) -> None:
        raise LabError("the lab does not end")

    monkeypatch.setattr(machine_commands, "remove_lab", fail)
    assert halab("uninstall", "--yes").exit_code == 3
    assert (made.cache / IMAGE).exists()


def test_uninstall_never_removes_files_behind_a_mount(
    made: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    mounted = made.cache / IMAGE / "proc"
    mounted.mkdir()
    (mounted / "file").write_text("somebody's")
    monkeypatch.setattr(file_trees, "read_mount_points", lambda: iter([mounted]))
    monkeypatch.setattr(
        file_trees.subprocess, "run", lambda argv, **_: subprocess.CompletedProcess(argv, 32)
    )
    monkeypatch.setattr(uninstalling, "measure_size", lambda path: "0")
    result = halab("uninstall", "--yes")
    assert result.exit_code == 3
    assert f"{mounted} is still mounted" in result.output
    assert (mounted / "file").read_text() == "somebody's"


def test_links_in_the_folders_are_not_followed(made: Settings, tmp_path: Path) -> None:
    (tmp_path / "data" / "keys").mkdir(parents=True)
    (made.state / "linked").symlink_to(tmp_path / "data")
    (made.cache / "bookworm-0123456789ab").symlink_to(tmp_path / "data")
    assert halab("uninstall", "--yes").exit_code == 0
    assert (tmp_path / "data" / "keys").is_dir()


def test_uninstall_is_refused_inside_the_lab_host(inside: list[list[str]]) -> None:
    result = halab("uninstall", "--yes")
    assert result.exit_code == 2
    assert "cannot run inside the lab host" in result.output


def test_a_damaged_record_of_a_lab_does_not_stop_uninstall(made: Settings) -> None:
    (made.folder / "host.json").write_text(json.dumps({})[:1])
    assert halab("uninstall", "--yes").exit_code == 0
    assert not made.folder.exists()


def test_uninstall_takes_no_answer_for_a_no(made: Settings) -> None:
    result = halab("uninstall")
    assert result.exit_code == 2 and "add --yes" in result.output
    assert uninstalling.find_cache_files(made)
