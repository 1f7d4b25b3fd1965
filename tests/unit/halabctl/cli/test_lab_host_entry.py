import json
import os
import pwd
import signal
import socket
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halab.core.errors import UsageError
from halab.core.files import get_calling_user
from halab.core.settings import Settings
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halab.lab.lab import Lab
from halabctl.cli import lab_host_entry
from halabctl.jupyter.proxy import SOCKET
from halabctl.migrations import labs
from halabctl.root_side import ending
from tests.unit.halabctl.cli.invoke import ends, halab, inside_of


def test_without_root_and_sudo_a_command_exits_3_and_says_what_is_missing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(lab_host_entry.shutil, "which", lambda name: None)
    found = halab("up")
    assert found.exit_code == 3
    assert "sudo is not installed" in found.output


def test_a_user_continues_through_sudo_with_the_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[Any] = []
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(lab_host_entry.shutil, "which", lambda name: "/usr/bin/sudo")
    monkeypatch.setattr(
        lab_host_entry.subprocess, "run", lambda argv, check: subprocess.CompletedProcess(argv, 0)
    )
    monkeypatch.setattr(os, "execvp", ends(seen))
    monkeypatch.setattr(sys, "argv", ["halab", "up", "--empty"])
    monkeypatch.setenv("HALAB_NODES", "4")
    halab("up", "--empty")
    argv = seen[0]
    assert argv[:2] == ["sudo", "env"]
    assert "HALAB_NODES=4" in argv
    assert argv[-6:] == [sys.executable, "-P", "-m", "halab", "up", "--empty"]


def test_the_record_does_not_say_where_root_writes(
    about: dict, settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The lab's owner may have changed the record; its folder is the one that was checked."""
    recorded = Settings(engine="vm", host="system", name="other", state=tmp_path / "theirs")
    about["settings"] = recorded.model_dump(mode="json")
    settings.paths.host_record.write_text(json.dumps(about))
    seen: list[Path] = []
    monkeypatch.setattr(lab_host_entry.system_host, "admit_again", lambda *_, **__: None)
    monkeypatch.setattr(lab_host_entry, "start", lambda host, *_: seen.append(host.folder))
    monkeypatch.setattr(Lab, "down", lambda self, line: None)
    monkeypatch.setattr(ending, "end", lambda self: None)
    monkeypatch.setattr(lab_host_entry.system_host, "RUN", tmp_path / "run")
    lab_host_entry._remove_survivors(Host(settings))
    assert seen == [settings.folder]


def test_a_second_run_in_the_same_lab_is_refused(tmp_path: Path) -> None:
    lab: Any = inside_of(tmp_path)
    lab.settings.paths.locks.mkdir()
    with (
        lab_host_entry.hold_lab(lab),
        pytest.raises(UsageError, match="already in progress"),
        lab_host_entry.hold_lab(lab),
    ):
        pass
    with lab_host_entry.hold_lab(lab):
        pass


def test_settings_that_differ_from_those_of_a_running_lab_are_refused(about: dict) -> None:
    from halab.core.settings import load

    with pytest.raises(UsageError, match=r"nodes=3(?s:.*)nodes=5(?s:.*)halab down"):
        lab_host_entry.require_same_settings(Host(load()), load(nodes=5))


def test_another_timeout_scale_is_accepted(about: dict) -> None:
    from halab.core.settings import load

    lab_host_entry.require_same_settings(Host(load()), load(timeout_scale=3))  # raises nothing
    with pytest.raises(UsageError):
        lab_host_entry.require_same_settings(Host(load()), load(timeout_scale=3, memory=2048))


def test_a_setting_that_is_not_recorded_had_its_default(about: dict, settings: Settings) -> None:
    del about["settings"]["host"]
    settings.paths.host_record.write_text(json.dumps(about))
    labs.migrate(Host(settings))
    lab_host_entry.require_same_settings(Host(settings), settings)  # raises nothing
    with pytest.raises(UsageError, match="host=private"):
        lab_host_entry.require_same_settings(
            Host(settings), settings.model_copy(update={"host": "system"})
        )


def test_the_caller_is_the_user_behind_sudo(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_UID", str(pwd.getpwnam("nobody").pw_uid))
    assert get_calling_user().pw_name == "nobody"
    monkeypatch.delenv("SUDO_UID")
    assert get_calling_user().pw_uid == os.getuid()


def test_an_open_jupyterlab_is_found_by_its_socket(settings: Settings) -> None:
    # The path of a socket has at most 107 bytes, and pytest's folder may be longer.
    settings = settings.model_copy(update={"state": Path("state")})
    lab = Lab(settings)
    assert not lab_host_entry.is_jupyterlab_open(lab)
    (settings.paths.desk / "tmp1").mkdir(parents=True)
    assert not lab_host_entry.is_jupyterlab_open(lab)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(settings.paths.desk / "tmp1" / SOCKET))
        server.listen()
        assert lab_host_entry.is_jupyterlab_open(lab)
    assert not lab_host_entry.is_jupyterlab_open(lab)  # the file stays when JupyterLab is killed


def test_a_stopped_lab_gives_way_to_other_settings_only_without_work(about, monkeypatch):
    host = Host(Settings(nodes=4))
    (host.paths.nodes / "pacemaker01").mkdir(parents=True)
    monkeypatch.setattr(ending, "stop", lambda self: None)
    with pytest.raises(UsageError, match="nodes=3"):
        lab_host_entry._can_resume(host)
    assert host.paths.nodes.exists()
    saved_clusters.untouched_mark(host.paths).touch()
    assert not lab_host_entry._can_resume(host)
    assert not host.folder.exists()


@pytest.mark.parametrize("apart", [True, False])
def test_ctrl_c_is_passed_on_unless_the_terminal_has_sent_it_there_too(monkeypatch, apart):
    """The command of `halab run | tee log` has our stdin, but not our terminal's signals."""
    handlers = {}
    monkeypatch.setattr(signal, "signal", handlers.__setitem__)
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True))
    script = "sh -c 'echo; exec head -c 1'; exit $?"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(["sh", "-c", script], start_new_session=apart, **pipes) as nsenter:
        nsenter.stdout.readline()
        lab_host_entry.forward_signals(nsenter.pid)
        handlers[signal.SIGINT](signal.SIGINT, None)
        nsenter.communicate()
    assert nsenter.returncode == (128 + signal.SIGTERM if apart else 0)
