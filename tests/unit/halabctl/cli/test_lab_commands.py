import json
import os
from types import SimpleNamespace

import pytest

from halab.core.settings import Settings
from halab.host import saved_clusters
from halabctl.cli import lab_commands
from halabctl.root_side import ending
from tests.unit.halabctl.cli.invoke import halab


@pytest.mark.usefixtures("root")
def test_status_without_a_lab_says_so_and_exits_3() -> None:
    found = halab("status")
    assert (found.exit_code, found.output) == (3, "lab halab (lxc, trixie): not running\n")


@pytest.mark.usefixtures("root")
def test_status_for_a_program_is_json() -> None:
    found = halab("status", "--json")
    assert found.exit_code == 3
    assert json.loads(found.output) == {
        "name": "halab",
        "engine": "lxc",
        "release": "trixie",
        "running": False,
        "outdated": False,
        "instance": None,
        "start": None,
        "image_digest": None,
        "nodes": [],
        "run": False,
        "command": "",
        "faults_of": "",
        "stopped": False,
        "size": None,
        "incident": False,
        "replaced": [],
    }


@pytest.mark.usefixtures("root")
@pytest.mark.parametrize(
    "argv", [["ssh", "pacemaker01"], ["console", "pacemaker01"], ["exec", "true"]]
)
def test_a_command_that_needs_a_lab_exits_3_and_says_how_to_start_one(argv: list[str]) -> None:
    found = halab(*argv)
    assert found.exit_code == 3
    assert "fix: halab up" in found.output


@pytest.mark.usefixtures("root")
def test_down_without_a_lab_succeeds_every_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ending, "_try_remove_cgroups", lambda self: True)
    assert [halab("down").exit_code, halab("down").exit_code] == [0, 0]


@pytest.mark.usefixtures("root")
def test_status_is_incomplete_when_only_machines_of_the_systems_libvirtd_are_left(
    about: dict, settings: Settings
) -> None:
    about["settings"] |= {"host": "system", "engine": "vm"}
    settings.paths.host_record.write_text(json.dumps(about))
    found = halab("status")
    assert (found.exit_code, "incomplete" in found.output) == (3, True)


def test_options_after_the_node_belong_to_the_command_on_it(inside: list[list[str]]) -> None:
    halab("ssh", "pacemaker01", "crm_mon", "-1", "--help", "--verbose")
    assert inside[0][-5:] == ["root@192.168.100.10", "crm_mon", "-1", "--help", "--verbose"]


@pytest.mark.parametrize("argv", [["ls", "-h", "--json"], ["--", "ls", "-h", "--json"]])
def test_options_after_exec_belong_to_the_program(inside: list[list[str]], argv: list[str]) -> None:
    halab("exec", *argv)
    assert inside == [["ls", "-h", "--json"]]


def test_ssh_accepts_only_the_known_host_key_and_the_labs_own_key(inside: list[list[str]]) -> None:
    halab("ssh", "pacemaker02")
    assert {"-oStrictHostKeyChecking=yes", "-oIdentitiesOnly=yes"} < set(inside[0])
    assert any(
        o.startswith("-oUserKnownHostsFile=") and o.endswith("/halab/keys/known_hosts")
        for o in inside[0]
    )


@pytest.mark.usefixtures("inside")
def test_an_unknown_node_exits_2_and_the_message_lists_the_nodes() -> None:
    found = halab("ssh", "pacemaker09")
    assert found.exit_code == 2
    assert "pacemaker01, pacemaker02, pacemaker03" in found.output


@pytest.mark.usefixtures("inside")
def test_a_program_that_cannot_be_run_exits_2(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "execvp", lambda name, argv: os.execvpe(name, argv, os.environ))
    monkeypatch.setattr(lab_commands, "enter", lambda machine: SimpleNamespace())
    found = halab("exec", "no-such-program")
    assert found.exit_code == 2
    assert "cannot run no-such-program: No such file or directory" in found.output


@pytest.mark.parametrize("name", ["resume", "start"])
def test_a_student_who_wants_to_go_on_is_not_sent_to_reset(name):
    found = halab(name)
    assert found.exit_code == 2 and "`halab up`" in found.output and "reset" not in found.output


@pytest.mark.usefixtures("inside")
def test_stop_refuses_to_end_the_lab_host_that_it_runs_in():
    assert halab("stop").exit_code == 2


@pytest.mark.usefixtures("root")
@pytest.mark.parametrize("left", ["nodes/pacemaker01", "replaced/1"])
@pytest.mark.parametrize(
    ("is_used", "options", "ends"), [(True, [], False), (True, ["--yes"], True), (False, [], True)]
)
def test_without_a_terminal_down_needs_yes_for_a_students_work(
    settings, monkeypatch, left, is_used, options, ends
):
    ended = []
    monkeypatch.setattr(lab_commands, "remove_lab", ended.append)
    for folder in (settings.paths.folder / left, settings.paths.records):
        folder.mkdir(parents=True, exist_ok=True)
    if not is_used:
        saved_clusters.untouched_mark(settings.paths).touch()
    done = halab("down", *options)
    assert (bool(ended), done.exit_code) == (ends, 0 if ends else 2)
    assert ends or "add --yes" in done.output
