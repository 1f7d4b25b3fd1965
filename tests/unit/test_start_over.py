"""A chapter that starts over asks a person first, and stops its nodes in turn."""

import subprocess
from threading import current_thread, main_thread
from unittest.mock import Mock

import pytest

import halab
from halab.core.command import Result
from halab.core.errors import UsageError
from halab.course import questions
from halab.lab.lab import Lab
from halab.lab.node import Node


@pytest.fixture
def commands(monkeypatch):
    """The commands that ran on nodes, and whether one at a time. All succeed."""
    ran = []

    def run(node, command, *_, **__):
        ran.append((command, current_thread() is main_thread()))
        return Result(node.name, command, 0, "", "")

    monkeypatch.setattr(Node, "run", run)
    return ran


def answer(monkeypatch, text):
    monkeypatch.setattr(questions, "is_interactive", lambda: True)
    monkeypatch.setattr("builtins.input", lambda question: text)


@pytest.mark.parametrize("chapter", ["02", "03", "04", "05", "06", "07"])
def test_work_stays_unless_a_person_says_yes(settings, commands, monkeypatch, chapter):
    answer(monkeypatch, "")
    with pytest.raises(UsageError, match="your work is kept"):
        halab.tools(chapter).start_over(Lab(settings))
    assert all(command.startswith(("true", "cat", "grep", "test")) for command, _ in commands)


@pytest.mark.parametrize("person", [True, False])
def test_a_yes_and_a_batch_run_start_over(settings, commands, monkeypatch, person):
    if person:
        answer(monkeypatch, "Yes")
    halab.tools("02").start_over(Lab(settings))
    assert "rm -f /etc/corosync/corosync.conf" in commands[-1][0]


@pytest.mark.parametrize(
    ("chapter", "files", "asks"),
    [
        ("02", {"corosync.conf": "cluster_name: debian"}, False),
        ("02", {"corosync.conf": "cluster_name: debian", "authkey": "key"}, True),
        ("03", {"cib.xml": '<nvpair name="dc-version"/>'}, False),
        ("03", {"cib.xml": '<nvpair name="stonith-enabled"/>'}, True),
        ("03", {"cib.xml": '<primitive id="ClusterIP"/>'}, True),
    ],
)
def test_any_sign_of_work_brings_the_question(monkeypatch, tmp_path, chapter, files, asks):
    def confirm_start_over(lab, has_work):
        for folder in ("/etc/corosync", "/var/lib/pacemaker/cib"):
            has_work = has_work.replace(folder, str(tmp_path))
        assert (subprocess.run(has_work, shell=True).returncode == 0) == asks
        raise UsageError("your work is kept")

    for name, text in files.items():
        (tmp_path / name).write_text(f"{text}\n")
    monkeypatch.setattr(halab.tools(chapter), "confirm_start_over", confirm_start_over)
    with pytest.raises(UsageError):
        halab.tools(chapter).start_over(None)


def test_pacemaker_stops_on_one_node_after_the_other(settings, commands, monkeypatch):
    tools = halab.tools("03")
    monkeypatch.setattr(tools, "missing", lambda lab: {})
    saved = Mock(restores=True)
    monkeypatch.setattr(tools.notes, "read", lambda lab: [saved])
    monkeypatch.setattr(tools.notes, "write", Mock())
    tools.start_over(Lab(settings))
    assert not saved.restores  # it would replace the new cluster's configuration
    assert commands[:3] == [("systemctl stop pacemaker", True)] * 3


def test_a_pacemaker_that_halab_ends_leaves_no_core_file(tmp_path):
    (tmp_path / "systemctl").write_text(f'#!/bin/sh\n[ "$1" != kill ] || touch {tmp_path}/core.7\n')
    (tmp_path / "systemctl").chmod(0o755)
    command = halab.tools("03").END_PACEMAKER.replace("/var/lib/pacemaker/cores", str(tmp_path))
    subprocess.run(command, shell=True, env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, check=True)
    assert not list(tmp_path.glob("core*"))
