import os
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from halab.core import files
from halab.core.errors import HalabError, UsageError
from halab.core.files import open_file, read_config, read_text, refuse_untrusted, write_text
from halab.core.locks import is_held, lock_or_refuse, lock_or_wait
from halab.core.settings import Settings, load
from halabctl import file_trees
from halabctl.file_trees import list_mounts_below, remove_tree
from tests.needs import needs_mounts

ROOT = pytest.mark.skipif(os.geteuid() != 0, reason="needs root: a file is given to another user")
STRANGER = 12345


# -- who is trusted --------------------------------------------------------------------------------


def test_root_and_this_user_are_trusted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "getuid", lambda: 1000)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setenv("SUDO_UID", "1001")  # anybody may set a variable: only root is told by sudo
    assert files.get_trusted_uids() == {0, 1000}


def test_on_the_students_side_roots_files_are_nobodys(monkeypatch: pytest.MonkeyPatch) -> None:
    assert files.NOBODY not in files.get_trusted_uids()
    monkeypatch.setattr(files, "_is_uid_mapped", lambda uid: False)
    assert files.NOBODY in files.get_trusted_uids()


def test_behind_sudo_its_user_is_trusted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "getuid", lambda: 0)
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setenv("SUDO_UID", "1001")
    assert files.get_trusted_uids() == {0, 1001}
    monkeypatch.setenv("SUDO_UID", "-1; x")
    assert files.get_trusted_uids() == {0}


# -- configuration ---------------------------------------------------------------------------------


@ROOT
def test_a_strangers_configuration_is_refused() -> None:
    Path("halab.toml").write_text('name = "theirs"\n')
    os.chown("halab.toml", STRANGER, STRANGER)
    with pytest.raises(UsageError, match=r"halab.toml belongs to user 12345"):
        load()


@ROOT
def test_a_configuration_that_a_stranger_puts_there_after_the_check_is_refused(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def check_and_lose_the_race(path: Path) -> bytes:
        content = read_config(path)
        path.write_text('name = "theirs"\n')
        os.chown(path, STRANGER, STRANGER)
        monkeypatch.setattr("halab.core.settings.read_config", read_config)
        return content

    monkeypatch.setattr("halab.core.settings.read_config", check_and_lose_the_race)
    with pytest.raises(UsageError, match=r"halab.toml belongs to user 12345"):
        load()


@ROOT
def test_settings_made_without_load_obey_no_stranger_either() -> None:
    Path("halab.toml").write_text('name = "theirs"\n')
    os.chown("halab.toml", STRANGER, STRANGER)
    with pytest.raises(UsageError, match=r"halab.toml belongs to user 12345"):
        Settings()


@pytest.mark.parametrize("mode", [0o646, 0o666])
def test_a_configuration_that_others_may_write_is_refused(mode: int) -> None:
    Path("halab.toml").write_text('name = "mine"\n')
    Path("halab.toml").chmod(mode)
    with pytest.raises(UsageError, match=r"other users may write to halab.toml(?s:.*)chmod go-w"):
        load()


def test_a_configuration_behind_a_link_is_refused(tmp_path: Path) -> None:
    (tmp_path / "other.toml").write_text('name = "other"\n')
    Path("halab.toml").symlink_to("other.toml")
    with pytest.raises(UsageError, match=r"halab.toml cannot be used(?s:.*)a symbolic link"):
        load()


def test_no_configuration_is_an_empty_one(tmp_path: Path) -> None:
    assert read_config(tmp_path / "halab.toml") == b""
    (tmp_path / "halab.toml").mkdir()
    assert read_config(tmp_path / "halab.toml") == b""


def test_a_pipe_in_its_place_holds_nobody_up(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "halab.toml")
    assert read_config(tmp_path / "halab.toml") == b""


# -- folders ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("setting", ["state", "cache"])
@pytest.mark.parametrize("mode", [0o777, 0o1777])
def test_state_and_cache_that_others_may_write_are_refused(
    setting: str, mode: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "open"
    folder.mkdir()
    folder.chmod(mode)
    monkeypatch.setenv(f"HALAB_{setting.upper()}", str(folder))
    with pytest.raises(UsageError, match=rf"{setting}: other users may write to"):
        load()


def test_nobody_is_told_to_close_a_folder_that_is_meant_for_everybody(tmp_path: Path) -> None:
    tmp_path.chmod(0o1777)
    with pytest.raises(UsageError) as raised:
        refuse_untrusted(tmp_path, "working directory")
    assert raised.value.fix == "use a folder of your own"


@ROOT
@pytest.mark.parametrize("setting", ["state", "cache"])
def test_state_and_cache_of_a_stranger_are_refused(
    setting: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "theirs"
    folder.mkdir()
    os.chown(folder, STRANGER, STRANGER)
    monkeypatch.setenv(f"HALAB_{setting.upper()}", str(folder / "below"))
    with pytest.raises(UsageError, match=r"theirs belongs to user 12345"):
        load()


@ROOT
def test_the_labs_own_folder_of_a_stranger_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "state" / "halab").mkdir(parents=True)
    os.chown(tmp_path / "state" / "halab", STRANGER, STRANGER)
    with pytest.raises(UsageError, match=r"halab belongs to user 12345"):
        load()


@ROOT
def test_a_strangers_link_above_is_refused_though_it_leads_to_a_good_folder(tmp_path: Path) -> None:
    (tmp_path / "good").mkdir()
    (tmp_path / "link").symlink_to("good")
    os.lchown(tmp_path / "link", STRANGER, STRANGER)
    with pytest.raises(UsageError, match=r"link belongs to user 12345"):
        refuse_untrusted(tmp_path / "link" / "below", "state")


@ROOT
@pytest.mark.parametrize("absolute", [True, False])
def test_a_strangers_link_on_the_way_is_refused(tmp_path: Path, absolute: bool) -> None:
    """Both ends are good: root's own link, and root's folder. The link between them decides."""
    good, theirs = tmp_path / "good", tmp_path / "theirs"
    good.mkdir()
    theirs.mkdir()
    (theirs / "hop").symlink_to(good if absolute else "../good")
    os.chown(theirs, STRANGER, STRANGER)
    (tmp_path / "link").symlink_to(theirs / "hop" if absolute else "theirs/hop")
    with pytest.raises(UsageError, match=r"theirs belongs to user 12345"):
        refuse_untrusted(tmp_path / "link" / "below", "state")


def test_links_of_ones_own_are_good(tmp_path: Path) -> None:
    (tmp_path / "real" / "deep").mkdir(parents=True)
    (tmp_path / "one").symlink_to("real")
    (tmp_path / "two").symlink_to(tmp_path / "one" / "deep")
    refuse_untrusted(tmp_path / "two" / "below", "state")


def test_links_in_a_circle_are_refused(tmp_path: Path) -> None:
    (tmp_path / "a").symlink_to("b/more")
    (tmp_path / "b").symlink_to("a/more")
    with pytest.raises(UsageError, match=r"state: .*Too many levels of symbolic links"):
        refuse_untrusted(tmp_path / "a", "state")


def test_a_link_that_only_looks_like_a_circle_ends_the_check(tmp_path: Path) -> None:
    """`..` behind a link is the parent of its target."""
    (tmp_path / "elsewhere" / "folder").mkdir(parents=True)
    (tmp_path / "elsewhere" / "link" / "more").mkdir(parents=True)
    (tmp_path / "folder").symlink_to("elsewhere/folder")
    (tmp_path / "link").symlink_to("folder/../link/more")
    with pytest.raises(UsageError, match=r"state: .* leads through too many links"):
        refuse_untrusted(tmp_path / "link", "state")


def test_a_folder_that_is_not_there_yet_is_good(tmp_path: Path) -> None:
    refuse_untrusted(tmp_path / "not" / "there", "state")


# -- locks and records -----------------------------------------------------------------------------


def test_a_lock_that_is_a_link_is_not_opened(tmp_path: Path) -> None:
    victim = tmp_path / "victim"
    victim.write_text("precious")
    (tmp_path / "lock").symlink_to(victim)
    for use in (
        lock_or_wait(tmp_path / "lock", lambda: None),
        lock_or_refuse(tmp_path / "lock", "a run"),
    ):
        with pytest.raises(OSError, match="symbolic links"), use:
            raise AssertionError("locked")
    with pytest.raises(OSError, match="symbolic links"):
        is_held(tmp_path / "lock")
    assert victim.read_text() == "precious"


@ROOT
@pytest.mark.parametrize("umask", [0o022, 0o077])
def test_a_user_takes_a_lock_whose_file_root_has_made(tmp_path, monkeypatch, umask):
    """Root's checks make the drill's lock, and `halab drill` then runs as the student."""
    os.chown(tmp_path, STRANGER, STRANGER)
    monkeypatch.chdir(tmp_path)  # the folders above are root's alone
    path, before = Path("drill.lock"), os.umask(umask)
    try:
        with lock_or_refuse(path, "a drill"):
            os.seteuid(STRANGER)
            with (
                pytest.raises(UsageError, match="already in progress"),
                lock_or_refuse(path, "a drill"),
            ):
                raise AssertionError("locked twice")
        with lock_or_refuse(path, "a drill"):
            assert is_held(path)
    finally:
        os.seteuid(0)
        os.umask(before)


def test_a_record_takes_the_place_of_a_link_and_leaves_its_target(tmp_path: Path) -> None:
    victim = tmp_path / "victim"
    victim.write_text("precious")
    (tmp_path / "record").symlink_to(victim)
    with pytest.raises(OSError, match="symbolic links"):
        read_text(tmp_path / "record")
    write_text(tmp_path / "record", "new", mode=0o600)
    assert victim.read_text() == "precious"
    assert read_text(tmp_path / "record") == "new"
    assert stat.S_IMODE((tmp_path / "record").lstat().st_mode) == 0o600


def test_a_record_that_cannot_be_written_leaves_the_old_one(tmp_path: Path) -> None:
    write_text(tmp_path / "record", "old")
    with pytest.raises(UnicodeEncodeError):
        write_text(tmp_path / "record", "\udcff")
    assert read_text(tmp_path / "record") == "old"
    assert [path.name for path in tmp_path.iterdir()] == ["record"]


def test_only_regular_files_are_opened(tmp_path: Path) -> None:
    with pytest.raises(OSError, match="not a regular file"):
        open_file(tmp_path, os.O_RDONLY)


# -- removing --------------------------------------------------------------------------------------


@needs_mounts
@pytest.mark.parametrize("name", ["plain", "with a blank"])
def test_removing_a_folder_never_removes_files_behind_a_mount(name: str, tmp_path: Path) -> None:
    source, folder = tmp_path / "source", tmp_path / ".building-x"
    point = folder / "rootfs" / name
    source.mkdir()
    point.mkdir(parents=True)
    (source / "precious").write_text("kept")
    mounts = f"mount --bind '{source}' '{point}' && mount --bind '{source}' '{point}'"
    remove = (
        f"import sys; from pathlib import Path; from halabctl.file_trees import "
        f"remove_tree; remove_tree(Path({str(folder)!r}))"
    )
    in_a_namespace = [
        "unshare",
        "--mount",
        "sh",
        "-ec",
        f"{mounts} && exec '{sys.executable}' -c \"$0\"",
        remove,
    ]
    subprocess.run(in_a_namespace, check=True, cwd=Path(files.__file__).parent.parent.parent)
    assert not folder.exists()
    assert (source / "precious").read_text() == "kept"


def test_a_folder_with_a_mount_that_stays_is_left_alone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file_trees, "list_mounts_below", lambda folder: [folder / "proc"])
    monkeypatch.setattr(file_trees.subprocess, "run", lambda *a, **k: None)
    (tmp_path / "tree").mkdir()
    with pytest.raises(HalabError, match=r"tree/proc is still mounted"):
        remove_tree(tmp_path / "tree")
    assert (tmp_path / "tree").is_dir()


def test_a_link_is_removed_and_its_target_stays(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to("real")
    remove_tree(tmp_path / "link")
    remove_tree(tmp_path / "never was")
    assert [path.name for path in tmp_path.iterdir()] == ["real"]


def test_mount_points_are_listed_deepest_first() -> None:
    points = list_mounts_below(Path("/"))
    assert Path("/") in points
    assert points.index(Path("/proc")) < points.index(Path("/"))


def test_a_file_reaches_the_disk_before_it_takes_its_name(tmp_path, monkeypatch):
    path, seen = tmp_path / "notebook", []
    monkeypatch.setattr(os, "fsync", lambda one: seen.append((os.fstat(one), path.exists())))
    files.write_text(path, "answer")
    (file, early), (folder, late) = seen
    assert (file.st_size, early, folder.st_ino, late) == (6, False, tmp_path.stat().st_ino, True)
