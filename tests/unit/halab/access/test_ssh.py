"""The shell text that sshd is given, run here by a bash that reads root's ~/.bashrc first, as one
under sshd does.
"""

import os
import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halab.access import ssh
from halab.access.ssh import Ssh
from halab.core.errors import LabError
from halab.core.settings import Settings
from tests.damage import PROPERTY, damaged_bytes
from tests.unit.halab.access.test_keys import PRIVATE

#: What root of a node may have in ~/.bashrc, each in place of a program.
RC = {
    "a function": "date() { echo fake; }",
    "a function that is exported": "date() { echo fake; }; export -f date",
    "a function in place of what halab calls around it": (
        "timeout() { echo fake; }; bash() { echo fake; }; env() { echo fake; }"
    ),
    "a function in place of exec": "exec() { echo fake; }",
    "a function with a path for a name": (
        "/usr/bin/env() { echo fake; }; /usr/bin/timeout() { echo fake; }; "
        "/bin/bash() { echo fake; }"
    ),
    "an alias": (
        "shopt -s expand_aliases; alias date='echo fake' exec='echo fake' "
        "timeout='echo fake' POSIXLY_CORRECT='echo fake'"
    ),
    "a path": "export PATH={folder}:$PATH",
    "a file for every further shell": "export BASH_ENV={folder}/rc",
}


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder like /usr/local/sbin, with a program named as one of Debian's."""
    (tmp_path / "date").write_text("#!/bin/sh\necho fake\n")
    (tmp_path / "date").chmod(0o755)
    (tmp_path / "rc").write_text("date() { echo fake; }\n")
    return tmp_path


def under_sshd(
    line: str, folder: Path, rc: str, input: str = ""
) -> subprocess.CompletedProcess[str]:
    """BASH_ENV is to a shell here what ~/.bashrc is to one that sshd starts."""
    (folder / ".bashrc").write_text(rc.replace("{folder}", str(folder)) + "\n")
    env = {
        "PATH": os.environ["PATH"],
        "BASH_ENV": str(folder / ".bashrc"),
        "CIB_file": "/root/a-cib-of-mine",
    }
    return subprocess.run(
        ["bash", "-c", line],
        env=env,
        cwd=folder,
        input=input,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("what", RC)
def test_nothing_in_roots_bashrc_replaces_a_program(folder: Path, what: str) -> None:
    done = under_sshd(ssh._build_clean_line("", "date +%s; exit 7", 10), folder, RC[what])
    assert (done.returncode, done.stdout.strip().isdigit(), done.stderr) == (7, True, ""), done


@pytest.mark.parametrize("what", ["a function that is exported", "a path"])
def test_a_students_cell_sees_the_students_own_environment(folder: Path, what: str) -> None:
    assert under_sshd(ssh.build_login_line("", "date", 10), folder, RC[what]).stdout == "fake\n"


def test_nothing_of_the_logins_environment_reaches_a_command(folder: Path) -> None:
    """CIB_file would make pacemaker's tools read a file instead of asking the cluster
    (cibadmin(8)).
    """
    done = under_sshd(ssh._build_clean_line("", "/usr/bin/env", 10), folder, "")
    names = {line.partition("=")[0] for line in done.stdout.splitlines()}
    assert names == {"PATH", "HOME", "USER", "LOGNAME", "LC_ALL", "TERM", "PWD", "SHLVL", "_"}
    assert "PATH=/usr/sbin:/usr/bin:/sbin:/bin" in done.stdout.splitlines()


def test_arguments_input_and_both_streams_go_through(folder: Path) -> None:
    done = under_sshd(
        ssh._build_clean_line("", "cat; echo \"it's\" '$HOME' >&2", 10), folder, "", input="in\n"
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "in\n", "it's $HOME\n")


@pytest.mark.parametrize(
    ("command", "status"),
    [("kill -9 $$", 137), ("sleep 20", 124), ("trap '' TERM; while :; do sleep 0.1; done", 137)],
)
def test_a_signal_and_the_deadline_are_exit_statuses(
    folder: Path, command: str, status: int
) -> None:
    assert under_sshd(ssh._build_clean_line("", command, 0.3), folder, "").returncode == status


def test_a_user_becomes_root_before_the_environment_is_made(folder: Path) -> None:
    assert (
        f"\\exec /usr/bin/sudo --non-interactive {ssh.CLEAN_ENVIRONMENT} "
        in ssh._build_clean_line("/usr/bin/sudo --non-interactive ", "true", 1)
    )


@PROPERTY
@given(data=st.data())
def test_a_damaged_key_of_the_lab_is_named_with_the_way_out(
    tmp_path_factory: pytest.TempPathFactory, data: st.DataObject
) -> None:
    path = tmp_path_factory.getbasetemp() / "id_ed25519"
    path.write_bytes(data.draw(damaged_bytes(PRIVATE.encode()) | st.binary()))
    try:
        Ssh(Settings().identities[0], path, path)._load_private_key()
    except LabError as error:
        assert str(path) in error.expected and error.fix == "halab down, then halab up"


def test_no_line_of_a_file_behind_a_link_reaches_an_error(tmp_path: Path, monkeypatch) -> None:
    (tmp_path / "secret").write_text("three secret words=\n")
    (tmp_path / "link").symlink_to("secret")
    monkeypatch.setattr(ssh.network_guard, "require_reachable", lambda address: None)
    connection = Ssh(Settings().identities[0], tmp_path / "link", tmp_path / "link")
    for read in (lambda: connection.connect(1), connection._load_private_key):
        with pytest.raises(OSError, match="symbolic links"):
            read()
