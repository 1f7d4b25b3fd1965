"""Which of Debian's programs differ on a node. `tests/live/hand_ins.py` tries it on a real one."""

import hashlib
import json
import os
import shutil
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from halabctl.classroom.graders import changed_files
from halabctl.classroom.graders.changed_files import (
    NO_PRELOAD,
    find_changed_programs,
    read_checksums,
)
from tests.unit.mirror import package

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
    return find_changed_programs(str(top / "node"), str(top / "golden"), {PROGRAM: MD5})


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


def test_a_folder_that_becomes_a_link_meanwhile_leads_nowhere(tmp_path, program, monkeypatch):
    (tmp_path / "machine").mkdir()
    (tmp_path / "machine" / program.name).write_text("true")
    program.write_text("fake")
    differs = changed_files._is_changed

    def swap_first(*arguments):
        program.parent.rename(tmp_path / "moved")
        program.parent.symlink_to(tmp_path / "machine")
        return differs(*arguments)

    monkeypatch.setattr(changed_files, "_is_changed", swap_first)
    assert changed(tmp_path) == {PROGRAM}


def test_a_preloaded_library_is_a_change(tmp_path: Path) -> None:
    (tmp_path / "etc").mkdir()
    for text, found in (("", set()), ("/root/forge.so", {"/etc/ld.so.preload"})):
        (tmp_path / "etc/ld.so.preload").write_text(text)
        assert find_changed_programs(str(tmp_path), str(tmp_path / "golden"), NO_PRELOAD) == found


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
    assert read_checksums(tmp_path) == {"/usr/bin/ip": MD5, PROGRAM: MD5}


@pytest.mark.parametrize("installed", [False, True])
def test_each_version_of_debian_is_no_change_but_any_other_is(tmp_path, installed):
    package(tmp_path / "repo", "apache2", "1")
    package(tmp_path / "repo/chapter", "apache2", "2")
    if installed:
        path = tmp_path / "rootfs/var/lib/dpkg/info/apache2.md5sums"
        path.parent.mkdir(parents=True)
        path.write_text(f"{hashlib.md5(b'1').hexdigest()}  usr/bin/apache2\n")
    (tmp_path / "node/usr/bin").mkdir(parents=True)
    expected = read_checksums(tmp_path)
    for content, found in (("1", set()), ("2", set()), ("3", {"/usr/bin/apache2"})):
        (tmp_path / "node/usr/bin/apache2").write_text(content)
        assert find_changed_programs(f"{tmp_path}/node", f"{tmp_path}/rootfs", expected) == found


def test_a_repository_that_comes_after_the_first_look_counts(tmp_path, monkeypatch, capsys):
    host = SimpleNamespace(record=SimpleNamespace(image=tmp_path))
    host.paths = SimpleNamespace(records=tmp_path)
    lab = SimpleNamespace(host=host, engine=SimpleNamespace(own_files=lambda node: []))
    lab.settings = SimpleNamespace(identities=[SimpleNamespace(name="pacemaker01")])
    monkeypatch.setattr(changed_files, "get_current_lab", lambda: lab)
    monkeypatch.setattr(changed_files, "find_first_process", lambda name: 1)
    monkeypatch.setattr(
        changed_files, "find_changed_programs", lambda root, golden, known: set(known)
    )
    for looked_at in (False, True):
        changed_files.main()
        assert ("/usr/bin/haproxy" in json.loads(capsys.readouterr().out)["programs"]) == looked_at
        (tmp_path / "repo/chapter").mkdir(parents=True, exist_ok=True)
        (tmp_path / "repo/chapter/Packages").write_text(
            package(tmp_path / "repo/chapter", "haproxy")
        )
