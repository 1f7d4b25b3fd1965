"""What a command takes along through sudo."""

import os
import subprocess
import sys

import pytest

#: Like sudo with Debian's sudoers, this drops all variables but those that it is asked to keep.
SUDO = """#!/bin/sh
echo "$*" >> arguments
case $1 in --preserve-env=*)
    test -z "$REFUSE" || exit 1
    for name in $(echo "${1#*=}" | tr , ' '); do kept="$kept $name=$(printenv $name)"; done
    shift
esac
test "$2" = true || env -i $kept env
"""
USER = """
import os
from halabctl.cli.lab_host_entry import become_root
os.geteuid = lambda: 1000
become_root()
"""


@pytest.mark.parametrize("refuse", ["", "yes"])
def test_root_gets_the_proxy_if_sudo_allows_that_and_no_command_line_shows_it(tmp_path, refuse):
    (tmp_path / "sudo").write_text(SUDO)
    (tmp_path / "sudo").chmod(0o755)
    proxy = {"http_proxy": "http://me:secret@127.0.0.1:1", "no_proxy": "example.org"}
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "REFUSE": refuse, "TOKEN": "mine", **proxy}
    printed = subprocess.check_output([sys.executable, "-c", USER], env=env, text=True)
    assert dict(line.split("=") for line in printed.split()) == ({} if refuse else proxy)
    assert "secret" not in (tmp_path / "arguments").read_text()
