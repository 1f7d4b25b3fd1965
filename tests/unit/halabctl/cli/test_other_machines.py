"""Stand-ins for machines that differ from ours."""

import os
import subprocess
import sys

import pytest

from halabctl.cli import lab_host_entry
from halabctl.machine import doctor
from halabctl.root_side import inotify
from halabctl.root_side.images import builder
from halabctl.run import other_labs
from tests.needs import needs_mounts


def test_a_low_limit_of_inotify_is_named_and_respected(settings, tmp_path, monkeypatch):
    monkeypatch.setattr(inotify, "LIMIT", tmp_path / "limit")
    inotify.LIMIT.write_text("128\n")
    assert "enough for 6 labs" in [one.seen for one in doctor.examine(settings)]
    inotify.LIMIT.write_text("20\n")
    assert other_labs.count_possible_labs() == 1


def test_a_failed_build_shows_what_the_packages_script_said():
    cause = "dd: failed to open '/dev/urandom': No such file or directory"
    failed = "dpkg: error processing package pacemaker-common (--configure):"
    said = str(
        builder._explain_failure([cause, failed, *["Setting up more"] * 20, "E: setup failed"])
    )
    assert cause in said and "E: setup failed" in said and "network" not in said


def test_after_su_a_command_finds_the_programs_of_root():
    code = "import atexit, shutil; atexit.register(lambda: print(shutil.which('chroot')))\n"
    code += "from halab.__main__ import main; main()"
    argv = [sys.executable, "-c", code, "--version"]
    assert b"/chroot" in subprocess.check_output(argv, env={"PATH": "/nowhere"})


#: Sets the limit of its own user namespace. A namespace below it holds as much as a lab.
CROWDED = """
import pathlib, subprocess, sys
from halabctl.root_side.inotify import has_room_for
pathlib.Path("/proc/sys/user/max_inotify_instances").write_text("41")
print(has_room_for(3), has_room_for(4), has_room_for(5))  # five would leave only 11
hold = "import ctypes; [ctypes.CDLL(None).inotify_init() for _ in range(18)]; input('.')"
pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
with subprocess.Popen(["unshare", "-Ur", sys.executable, "-c", hold], **pipes) as lab:
    lab.stdout.read(1)
    print(has_room_for(3), has_room_for(1))
    lab.kill()
"""


@needs_mounts
def test_the_inotify_instances_of_another_lab_and_the_reserve_count():
    said = subprocess.check_output(["unshare", "-Ur", sys.executable, "-c", CROWDED], text=True)
    assert said == "True True False\nFalse True\n"


@pytest.mark.parametrize(
    ("said", "ok"),
    [
        ("", True),
        ("sudo: a password is required", True),
        ("sudo-rs: interactive authentication is required", True),
        ("Sorry, user ada may not run sudo on laptop.", False),
        ("sudo-rs: I'm sorry ada. I'm afraid I can't do that", False),
    ],
)
def test_doctor_gives_no_tick_if_sudo_refuses(settings, tmp_path, monkeypatch, said, ok):
    (tmp_path / "sudo").write_text(f'#!/bin/sh\necho "{said}" >&2\nexit {int(bool(said))}\n')
    (tmp_path / "sudo").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(os, "geteuid", lambda: 1234)
    finding = doctor.examine(settings)[0]
    assert finding.ok is ok and (ok or finding.seen == said)


def test_no_folder_work_is_made_inside_work(tmp_path, monkeypatch):
    monkeypatch.setattr(lab_host_entry, "IN_CHECKOUT", False)
    monkeypatch.setattr(
        lab_host_entry, "WRITABLE", (tmp_path / "work/runs", tmp_path / "work/work")
    )
    assert lab_host_entry.list_course_folders() == [tmp_path / "work/runs"]
