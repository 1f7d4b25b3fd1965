import json
import os
import pwd
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import psutil
import pytest

from halab.core.errors import DeadlinePassed, HostDown, LabError, UsageError
from halab.core.files import get_calling_user
from halab.core.paths import ROOT
from halab.core.process import Process
from halab.core.records import write_record
from halab.core.settings import Settings, load
from halab.core.timeouts import eventually
from halab.host import cgroup_tree
from halab.host.host_record import REVISION
from halab.host.lab_host import INSIDE_VARIABLE, Host
from halab.lab.lab import Lab, get_current_lab
from halabctl.cli import lab_host_entry
from halabctl.migrations import labs
from halabctl.root_side import ending, lending


def record(settings: Settings, process: Process) -> None:
    settings.paths.records.mkdir(parents=True, exist_ok=True)
    write_record(settings.paths.process_record, process)


@pytest.fixture
def holder(
    settings: Settings, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Iterator[Process]:
    """A process in the lab's cgroup with the lab's folder among its arguments.

    In the same group: another process, one of a lab of this name elsewhere, and one that is gone.
    """
    wait = [sys.executable, "-c", "import sys; sys.stdin.read()", "halabctl.root_side.supervisor"]
    group = tmp_path / "group"
    (group / "daemon").mkdir(parents=True)
    monkeypatch.setattr(
        cgroup_tree, "list_folders", lambda lab: [group, tmp_path / "no-such-group"]
    )
    with ExitStack() as stack:
        pids = [2**22 + 1]
        for arguments in (["hold"], [str(settings.folder)], [str(tmp_path / settings.name)]):
            child = stack.enter_context(
                subprocess.Popen([*wait, *arguments], stdin=subprocess.PIPE)
            )
            assert child.stdin
            stack.callback(child.stdin.close)
            pids.append(child.pid)
        eventually(lambda: all(_arguments(pid) for pid in pids[1:]), within=10)
        (group / "cgroup.procs").write_text("")
        (group / "daemon" / "cgroup.procs").write_text("".join(f"{pid}\n" for pid in pids))
        yield Process.from_pid(pids[2])


def _arguments(pid: int) -> bool:
    return b"halabctl.root_side.supervisor" in Path(f"/proc/{pid}/cmdline").read_bytes()


@pytest.fixture
def supervisor(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Iterator[SimpleNamespace]:
    """A lab host that is this machine itself, for an ordinary user.

    Its socket gives one prepared line and keeps the request.
    """
    monkeypatch.setattr(Host, "inside", True)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    settings.folder.mkdir(parents=True)
    said = SimpleNamespace(answer=b"", request={})
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(settings.paths.socket))
        server.listen()

        def serve() -> None:
            link, _ = server.accept()
            with link:
                said.request = json.loads(link.makefile("rb").readline())
                link.sendall(said.answer)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield said


def answer(**fields: Any) -> bytes:
    return json.dumps({"status": 0, "stdout": "", "stderr": "", **fields}).encode() + b"\n"


def test_a_command_is_quoted_and_its_result_comes_back(
    supervisor: SimpleNamespace, settings: Settings
) -> None:
    supervisor.answer = answer(status=3, stdout="out", stderr="err")
    result = Host(settings).run("cat %s", "a file", timeout=7, input=b"x")
    assert (result.status, result.stdout, result.stderr) == (3, "out", "err")
    assert supervisor.request == {
        "argv": ["sh", "-c", "cat 'a file'"],
        "timeout": 7,
        "input": "eA==",
    }


def test_a_command_of_the_lab_host_that_fails_is_never_the_students_fault(
    supervisor: SimpleNamespace, settings: Settings
) -> None:
    supervisor.answer = answer(status=1, stderr="no bridge")
    with pytest.raises(LabError, match="no bridge"):
        Host(settings).check_output("ip link")


@pytest.mark.parametrize(
    ("told", "error"), [("DeadlinePassed", DeadlinePassed), ("FileNotFoundError", LabError)]
)
def test_a_failure_in_the_lab_host_keeps_its_kind(
    supervisor: SimpleNamespace, settings: Settings, told: str, error: type[Exception]
) -> None:
    supervisor.answer = json.dumps({"error": told, "message": "why"}).encode() + b"\n"
    with pytest.raises(error, match="why"):
        Host(settings).run("sleep 9", timeout=1)


def test_a_lab_host_that_closes_the_connection_is_no_answer(
    supervisor: SimpleNamespace, settings: Settings
) -> None:
    with pytest.raises(HostDown, match="neither its owner nor root"):
        Host(settings).run("true")


def test_a_lab_host_that_does_not_run_takes_no_command(settings: Settings) -> None:
    with pytest.raises(HostDown, match=r"fix: halab up"):
        Host(settings).run("true")


def test_a_socket_that_nobody_serves_is_not_running(settings: Settings) -> None:
    settings.folder.mkdir(parents=True)
    with socket.socket(socket.AF_UNIX) as left_over:
        left_over.bind(str(settings.paths.broker))
    record(settings, Process.from_pid(os.getpid()))
    assert not Host(settings).running
    assert repr(Host(settings)) == "<lab host halab: not running>"


def test_what_was_recorded_is_told(about: dict, settings: Settings) -> None:
    found = Host(settings).record
    assert found.model_dump(include=set(about)) == about
    assert found.load_settings() == settings


DAMAGES = [None, "", "{", "[]", '{"pid": 1, "uid": 1}', '{"pid": 1, "started": 1.5}', "\0\xff"]


@pytest.mark.parametrize("text", DAMAGES)
def test_without_a_whole_record_and_a_process_there_is_no_lab_host(
    settings: Settings, text: str | None
) -> None:
    damage(settings.paths.host_record, text)
    with pytest.raises(HostDown, match=r"lab halab is not running\n  fix: halab up"):
        _ = Host(settings).record


@pytest.mark.parametrize("text", DAMAGES)
@pytest.mark.parametrize("name", ["record", "process"])
def test_a_damaged_record_of_a_lab_host_that_runs_is_named_with_the_way_out(
    about: dict, settings: Settings, holder: Process, name: str, text: str | None
) -> None:
    host = Host(settings)
    record(settings, holder)
    assert host.process == holder and host.record.uid == about["uid"]
    path = {"record": settings.paths.host_record, "process": settings.paths.process_record}[name]
    damage(path, text)
    end = "stop" if name == "process" else "down"
    with pytest.raises(LabError, match=f"{path}(?s:.*)fix: halab {end}, then halab up") as told:
        getattr(host, name)
    assert not isinstance(told.value, HostDown)
    if name == "process":
        with pytest.raises(LabError, match="halab stop"):
            host.build_command_inside("true")
        assert repr(host) == "<lab host halab: damaged>"


@pytest.mark.parametrize("version", ["0.1", "0.7"])
def test_a_lab_that_an_older_halab_runs_gets_one_message_until_it_has_stopped(
    about, settings, holder, version
):
    host = Host(settings)
    assert not host.outdated
    del about["revision"], about["settings"]["course"]
    settings.paths.host_record.write_text(json.dumps(about))
    if version == "0.1":
        old(settings, about, holder)
    labs.migrate(host)
    message = r"older version(?s:.*)`halab stop` and then `halab up`"
    with pytest.raises(LabError, match=message):
        host.build_command_inside("true")
    with pytest.raises(LabError, match=message):
        lab_host_entry.start_host(host)
    assert Lab(settings).status().items() >= {"running": True, "outdated": True}.items()
    ending.end(host)
    assert not host.outdated
    labs.migrate(host)
    assert (host.record.revision, host.record.instance) == (REVISION, about["instance"])
    assert host.record.settings == settings.model_dump(mode="json")


def test_a_kernel_in_a_lab_of_an_older_halab_gets_that_message_too(about, settings, monkeypatch):
    monkeypatch.setattr(Host, "inside", True)
    settings.paths.host_record.write_text(json.dumps(about | {"revision": REVISION - 1}))
    with pytest.raises(LabError, match="older version"):
        get_current_lab()


def old(settings: Settings, about: dict, process: Process) -> None:
    """The lab's folder as version 0.1 left it."""
    shutil.rmtree(settings.folder)
    settings.paths.keys.mkdir(parents=True)
    for name, content in {
        "host.json": about,
        "process.json": {"pid": process.pid, "started": 1795000000.25},
        "keys/attempts.json": {"02-corosync/nodes": [2, 1]},
        "keys/drills.json": [],
    }.items():
        (settings.folder / name).write_text(json.dumps(content))
    (settings.folder / "keys" / "run.lock").touch()


def damage(path: Path, text: str | None) -> None:
    """Put this text in the place of a record; None: nothing."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    if text is not None:
        path.write_text(text, encoding="latin-1")


@pytest.mark.parametrize("version", ["0.1", "now", "no record"])
def test_a_lab_host_is_ended_whatever_its_records_say(
    about: dict,
    settings: Settings,
    holder: Process,
    monkeypatch: pytest.MonkeyPatch,
    version: str,
) -> None:
    monkeypatch.setattr(ending, "_try_remove_cgroups", lambda self: True)
    if version == "0.1":
        old(settings, about, holder)
    if version == "no record":
        shutil.rmtree(settings.folder)
    others = cgroup_tree.list_pids("halab") - {holder.pid}
    ending.remove(Host(settings))
    assert not holder.alive and not settings.folder.exists()
    assert sorted(pid for pid in others if psutil.pid_exists(pid)) == sorted(others)[:2]


def test_the_oldest_process_with_the_labs_folder_is_the_holder(
    settings: Settings, holder: Process
) -> None:
    assert Host(settings).find_holder() == holder
    group = cgroup_tree.list_folders("halab")[0]
    eventually(lambda: holder.age > 0.05, within=10)
    argv = [sys.executable, "-c", "import sys; sys.stdin.read()", str(settings.folder)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE) as younger:
        (group / "cgroup.procs").write_text(f"{younger.pid}\n")
        assert Host(settings).find_holder() == holder
        younger.kill()


def test_the_recorded_process_is_found(settings: Settings) -> None:
    me = Process.from_pid(os.getpid())
    record(settings, me)
    assert Host(settings).process == me


def test_another_process_with_the_recorded_pid_is_not_taken_for_it(settings: Settings) -> None:
    record(settings, replace(Process.from_pid(os.getpid()), ticks=7))
    assert Host(settings).process is None


@pytest.mark.parametrize("text", DAMAGES)
def test_a_damaged_record_of_a_process_that_is_gone_is_none(
    settings: Settings, text: str | None
) -> None:
    damage(settings.paths.process_record, text)
    assert Host(settings).process is None


def test_a_record_that_is_a_link_is_not_followed(settings: Settings, tmp_path: Path) -> None:
    elsewhere = tmp_path / "elsewhere.json"
    write_record(elsewhere, Process.from_pid(os.getpid()))
    settings.paths.records.mkdir(parents=True)
    settings.paths.process_record.symlink_to(elsewhere)
    assert Host(settings).process is None


def test_a_process_that_is_gone_or_was_never_recorded_is_none(settings: Settings) -> None:
    assert Host(settings).process is None
    record(settings, replace(Process.from_pid(os.getpid()), pid=2**22 + 1))
    assert Host(settings).process is None


def test_without_a_lab_host_nothing_runs_inside(settings: Settings) -> None:
    with pytest.raises(HostDown, match=r"lab halab is not running(?s:.*)halab up"):
        Host(settings).build_command_inside("true")


@pytest.fixture
def runs(about: dict, monkeypatch: pytest.MonkeyPatch) -> dict:
    """The record of a lab host whose first process is 77 and whose supervisor is 78."""
    monkeypatch.setattr(Host, "_first_process", SimpleNamespace(pid=77, children=[78]))
    return about


@pytest.fixture
def command(runs: dict) -> list[str]:
    """The command line that would run `true` inside a lab host with settings from halab.toml."""
    Path("halab.toml").write_text("timeout_scale = 3.0\n")
    return Host(load()).build_command_inside("true", "-x")


def test_a_command_inside_enters_the_first_process_and_comes_last(command: list[str]) -> None:
    assert command.index("nsenter") < command.index("--target=77")
    assert command[-2:] == ["true", "-x"]


def test_a_command_inside_enters_the_students_side(command: list[str]) -> None:
    kept = "/proc/78/fd"
    assert {f"--user={kept}/10", f"--mount={kept}/11", f"--ipc={kept}/12"} < set(command)
    assert "--mount" not in command and "--ipc" not in command
    assert "HOME=/run/home" in command


def test_a_command_inside_gets_no_secrets_of_the_caller(
    runs: dict, settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("GITHUB_TOKEN", "a secret")
    monkeypatch.setenv("LANG", "de_DE.UTF-8")
    command = Host(settings).build_command_inside("true")
    assert command[:2] == ["env", "--ignore-environment"]
    assert "LANG=de_DE.UTF-8" in command
    assert not any("a secret" in word for word in command)


def test_not_even_root_gets_the_callers_proxy_inside(runs, settings, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://ada:secret@127.0.0.1:3128")
    command = Host(settings).build_command_inside("printenv", as_root=True)
    inside = subprocess.check_output(command[command.index("env") :], text=True)
    assert "HALAB_INSIDE" in inside and "ada:secret" not in inside


def test_a_folder_that_is_no_labs_is_not_removed(settings: Settings) -> None:
    settings.folder.mkdir(parents=True)
    thesis = settings.folder / "thesis"
    thesis.touch()
    with pytest.raises(UsageError, match="is not the folder of a lab"):
        ending.remove(Host(settings))
    assert thesis.exists()


def test_notebooks_get_no_folder_with_something_that_halab_runs(
    runs: dict, settings: Settings, tmp_path: Path
) -> None:
    link = tmp_path / "link"
    (tmp_path / "folder").mkdir()
    link.symlink_to(tmp_path / "folder")
    for folder, why in (
        (ROOT, "contains halab"),
        *((ROOT / name, "contains halab") for name in ("halab", "halabctl", "checks", "install")),
        (ROOT / "halabctl/root_side", "is a part of halab"),
        (Path(sys.prefix), "contains halab's Python"),
        (Path(get_calling_user().pw_dir), "contains your home|contains halab"),
        (link, "is a link"),
    ):
        with pytest.raises(UsageError, match=why):
            lending.share(Host(settings), folder)


def test_root_enters_the_machines_side(runs: dict, settings: Settings) -> None:
    settings.paths.host_record.write_text(json.dumps(runs | {"uid": 1000}))
    command = Host(settings).build_command_inside("true", as_root=True)
    assert {"--mount", "--ipc", "--net"} < set(command)
    assert not [word for word in command if word.startswith(("--user", "--reuid", "LIBVIRT"))]
    assert f"HOME={pwd.getpwuid(0).pw_dir}" in command


def test_a_command_inside_knows_where_it_is_and_the_settings_of_halab_toml(
    command: list[str],
) -> None:
    told = dict(word.split("=", 1) for word in command if word.startswith("HALAB_"))
    assert told[INSIDE_VARIABLE] == told["HALAB_NAME"] == "halab"
    assert told["HALAB_STATE"] == os.environ["HALAB_STATE"]
    assert told["HALAB_TIMEOUT_SCALE"] == "3.0"


def test_a_command_inside_keeps_the_working_directory_where_the_side_has_it(
    command: list[str], tmp_path: Path
) -> None:
    shell = command[command.index("sh") :][:3]
    assert command[command.index("sh") + 3] == os.getcwd()
    for folder, seen in ((tmp_path, f"{tmp_path}\n"), (tmp_path / "hidden", "/\n")):
        assert subprocess.check_output([*shell, str(folder), "pwd"], text=True) == seen


def test_a_process_elsewhere_is_not_inside_whatever_its_environment_says(
    settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(INSIDE_VARIABLE, "another")
    assert not Host(settings).inside


def test_two_commands_that_change_a_lab_go_one_after_the_other(settings: Settings) -> None:
    order: list[str] = []

    def second() -> None:
        with Host(settings).locked():
            order.append("second")

    thread = threading.Thread(target=second)
    with Host(settings).locked():
        thread.start()
        time.sleep(0.1)
        order.append("first")
    thread.join(10)
    assert order == ["first", "second"]


def test_nodes_ask_the_name_server_outside_or_that_of_this_machine(
    about: dict, settings: Settings
) -> None:
    assert (Host(settings).nameserver, Host(settings).nodes_outlive_it) == (
        settings.outside_address,
        False,
    )
    given = about["settings"] | {"engine": "vm", "host": "system"}
    for known, asked in (("10.0.0.53", "10.0.0.53"), (None, settings.outside_address)):
        settings.paths.host_record.write_text(
            json.dumps(about | {"settings": given, "nameserver": known})
        )
        assert Host(load(engine="vm", host="system")).nameserver == asked
        assert Host(settings).nodes_outlive_it  # whatever the settings of who asks


def test_a_first_process_that_nobody_reaps_has_ended_too(settings: Settings) -> None:
    child = os.fork()
    if not child:
        time.sleep(60)
        os._exit(0)
    record(settings, Process.from_pid(child))
    host = Host(settings)
    assert host.process
    ending.end(host)
    assert psutil.Process(child).status() == "zombie"
    os.waitpid(child, 0)


def test_what_root_makes_can_be_read_whatever_the_callers_umask_is(
    settings: Settings, tmp_path: Path
) -> None:
    before = os.umask(0o077)
    try:
        host = Host(settings.model_copy(update={"state": tmp_path / "state"}))
        with host.locked():
            assert host.settings.state.stat().st_mode & 0o777 == 0o755
        assert os.umask(0o077) == 0o077
    finally:
        os.umask(before)
