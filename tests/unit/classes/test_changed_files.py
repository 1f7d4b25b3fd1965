"""Which of Debian's programs differ on a node. `tests/live/hand_ins.py` tries it on a real one."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from halab.classes.changed_files import NO_PRELOAD, changed_programs, checksums

PROGRAM = "/usr/sbin/crm_mon"
MD5 = hashlib.md5(b"true").hexdigest()


@pytest.fixture
def program(tmp_path: Path) -> Path:
    """A program that a student installed on a node."""
    path = tmp_path / f"node{PROGRAM}"
    path.parent.mkdir(parents=True)
    path.write_text("true")
    return path


def changed(top: Path) -> set[str]:
    return changed_programs(str(top / "node"), str(top / "golden"), {PROGRAM: MD5})


def test_a_program_may_be_installed_or_missing(tmp_path: Path, program: Path) -> None:
    assert not changed(tmp_path)
    program.unlink()
    assert not changed(tmp_path)


def test_another_content_of_the_same_size_is_a_change(tmp_path: Path, program: Path) -> None:
    program.write_text("fake")
    assert changed(tmp_path) == {PROGRAM}


def test_a_link_or_a_pipe_is_a_change_and_is_not_read(tmp_path: Path, program: Path) -> None:
    program.symlink_to(program.rename(tmp_path / "elsewhere"))
    assert changed(tmp_path) == {PROGRAM}
    program.unlink()
    os.mkfifo(program)
    assert changed(tmp_path) == {PROGRAM}


def test_a_folder_that_became_a_link_is_a_change(tmp_path: Path, program: Path) -> None:
    shutil.rmtree(program.parent)
    program.parent.symlink_to("/only/on/the/node")
    assert changed(tmp_path) == {"/usr/sbin"}


def test_a_preloaded_library_is_a_change(tmp_path: Path) -> None:
    (tmp_path / "etc").mkdir()
    for text, found in (("", set()), ("/root/forge.so", {"/etc/ld.so.preload"})):
        (tmp_path / "etc/ld.so.preload").write_text(text)
        assert changed_programs(str(tmp_path), str(tmp_path / "golden"), NO_PRELOAD) == found


def test_checksums_come_from_the_image_and_from_its_repository(tmp_path: Path) -> None:
    files = {
        "rootfs/var/lib/dpkg/info/a:amd64.md5sums": f"{MD5}  bin/ip\n{MD5}  usr/share/doc/a\n",
        "repo/b_1/DEBIAN/md5sums": f"{MD5}  usr/sbin/crm_mon\n",
        "repo/b_1/DEBIAN/control": "Package: b\nVersion: 1\nArchitecture: all\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    subprocess.run(["dpkg-deb", "--nocheck", "--build", tmp_path / "repo/b_1"], check=True)
    assert checksums(tmp_path) == {"/usr/bin/ip": MD5, PROGRAM: MD5}
