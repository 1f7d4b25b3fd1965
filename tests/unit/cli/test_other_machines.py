"""Stand-ins for machines that differ from ours."""

import subprocess
import sys

from halab.cli import doctor
from halab.host import _inotify, student_mounts
from halab.lab import _other_labs
from halab.lab.images import builder


def test_a_low_limit_of_inotify_is_named_and_respected(settings, tmp_path, monkeypatch):
    monkeypatch.setattr(_inotify, "LIMIT", tmp_path / "limit")
    _inotify.LIMIT.write_text("128\n")
    assert "enough for 7 labs" in [one.seen for one in doctor.examine(settings)]
    _inotify.LIMIT.write_text("20\n")
    assert _other_labs.labs_here() == 1


def test_a_group_that_the_lab_host_cannot_look_up_has_its_id():
    record = student_mounts.HostRecord(settings={}, uid=1, group="root", instance="", start="")
    assert student_mounts._gid(record) == 0
    assert student_mounts._gid(record.model_copy(update={"group": "unseen", "gid": 60100})) == 60100


def test_a_failed_build_shows_what_the_packages_script_said():
    cause = "dd: failed to open '/dev/urandom': No such file or directory"
    failed = "dpkg: error processing package pacemaker-common (--configure):"
    said = str(builder._failure([cause, failed, *["Setting up more"] * 20, "E: setup failed"]))
    assert cause in said and "E: setup failed" in said and "network" not in said


def test_after_su_a_command_finds_the_programs_of_root():
    code = "import atexit, shutil; atexit.register(lambda: print(shutil.which('chroot')))\n"
    code += "from halab.__main__ import main; main()"
    argv = [sys.executable, "-c", code, "--version"]
    assert b"/chroot" in subprocess.check_output(argv, env={"PATH": "/nowhere"})
