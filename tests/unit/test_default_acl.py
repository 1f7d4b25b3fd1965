"""halab accepts what it has made below a default ACL that opens new files to all (Codespaces)."""

import os
import struct

import pytest

from halab.core.files import read_config, refuse_untrusted
from halab.course.variant import Variant
from halabctl.editions.student_edition import write_student
from halabctl.file_trees import make_folder
from halabctl.jupyter.jupyterlab import make_server_folder


@pytest.fixture(autouse=True)
def default_acl(tmp_path):
    # linux/posix_acl_xattr.h: version 2, then rwx for the user, the group and others.
    entries = b"".join(struct.pack("<HHi", tag, 7, -1) for tag in (0x01, 0x04, 0x20))
    try:
        os.setxattr(tmp_path, "system.posix_acl_default", struct.pack("<I", 2) + entries)
    except OSError as error:
        pytest.skip(f"this file system has no ACLs: {error}")
    (tmp_path / "plain").mkdir()
    assert (tmp_path / "plain").stat().st_mode & 0o777 == 0o777


def test_jupyterlab_starts_in_a_new_folder(tmp_path):
    make_folder(tmp_path / "course/work")
    assert not make_server_folder(tmp_path / "course/work").stat().st_mode & 0o022


def test_a_new_edition_and_its_settings_are_accepted(tmp_path):
    write_student(tmp_path / "class/ada", Variant.for_student("ada"))
    refuse_untrusted(tmp_path / "class/ada", "notebooks")
    assert b"subnet" in read_config(tmp_path / "class/ada/halab.toml")
