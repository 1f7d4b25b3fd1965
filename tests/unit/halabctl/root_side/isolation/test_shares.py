"""The image's entry point and the notebooks' mounts, with bindfs in the place of a Mac's share."""

import os
import pwd
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from halab.core.paths import ROOT
from halab.host.user_ids import STUDENTS
from tests.needs import needs_mounts

pytestmark = [
    needs_mounts,
    pytest.mark.skipif(
        not (shutil.which("bindfs") and os.access("/dev/fuse", os.W_OK)), reason="needs bindfs"
    ),
]
#: This account stands in for the image's `student`.
USER = pwd.getpwnam("games")
MIRRORS = "bindfs --mirror=root:games --chown-ignore --chgrp-ignore"
REMEMBERS = "bindfs"
LEND = f"""
from pathlib import Path
from halabctl.root_side.isolation import idmap, student_mounts as mounts
record = mounts.HostRecord(settings=dict(), uid={USER.pw_uid}, gid={USER.pw_gid},
    group="games", instance="", start="")
mounts.ROOT = Path.cwd()
print(mounts._is_foreign(Path("runs"), record))
idmap.attach(mounts._lend(Path.cwd(), record), Path("../side"))
"""
ENTER = "sh ../entrypoint"
NOTEBOOK = (
    f'"{sys.executable}" ../lend.py; cd ../side; '
    f"setpriv --reuid={STUDENTS.outside} --regid={STUDENTS.outside} --clear-groups "
    "sh -ec 'mkdir -m 700 .jupyter runs/checks; touch .jupyter/a; echo new > answer'"
)


@pytest.fixture
def disk(tmp_path: Path) -> Path:
    """The folder behind the share, with root's files."""
    for name in ("disk", "disk/runs", "work", "side", "bin"):
        (tmp_path / name).mkdir(mode=0o755)
    (tmp_path / "disk/answer").write_text("old\n")
    (tmp_path / "lend.py").write_text(LEND)
    script = (ROOT / "install/entrypoint").read_text()
    (tmp_path / "entrypoint").write_text(script.replace("student", USER.pw_name))
    for name in ("getent", "groupmod", "usermod", "tini"):
        (tmp_path / "bin" / name).symlink_to("/bin/true")
    return tmp_path / "disk"


def on_share(disk: Path, mount: str, *commands: str) -> subprocess.CompletedProcess[str]:
    """Run commands in the share. Each bindfs ends with the process namespace."""
    script = "; ".join([f"{mount} disk work", "cd work", *commands, "exit"])
    argv = ["unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", script]
    env = os.environ | {"PATH": f"{disk.parent}/bin:{os.environ['PATH']}", "LC_ALL": "C"}
    return subprocess.run(argv, cwd=disk.parent, env=env, capture_output=True, text=True)


@pytest.mark.parametrize("owner", [0, USER.pw_uid], ids=["first start", "later start"])
@pytest.mark.parametrize("mount", [MIRRORS, REMEMBERS], ids=["mirrors", "remembers"])
def test_notebooks_write_to_a_share(disk: Path, mount: str, owner: int) -> None:
    os.chown(disk, owner, USER.pw_gid if owner else 0)
    done = on_share(disk, mount, ENTER, NOTEBOOK)
    assert (done.returncode, done.stdout, done.stderr) == (0, "False\n", "")
    assert (disk / "answer").read_text() == "new\n"
    assert STUDENTS.outside not in {path.stat().st_uid for path in disk.rglob("*")}


def test_a_folder_that_really_is_roots_stays_closed(disk: Path) -> None:
    done = on_share(disk, REMEMBERS, NOTEBOOK)
    assert done.stdout == "True\n" and "Permission denied" in done.stderr


def test_the_entry_point_follows_no_link_and_takes_no_other_users_file(disk: Path) -> None:
    (disk / "link").symlink_to(disk.parent / "side")
    os.chown(disk / "answer", 1234, 1234)
    assert on_share(disk, REMEMBERS, ENTER).returncode == 0
    assert [(disk / name).stat().st_uid for name in ("link", "answer")] == [0, 1234]


def test_on_a_local_disk_only_the_folder_itself_changes_its_owner(disk: Path) -> None:
    assert on_share(disk, "mount --bind", ENTER).returncode == 0
    assert [path.stat().st_uid for path in (disk, disk / "answer")] == [USER.pw_uid, 0]
