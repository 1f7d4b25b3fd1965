import subprocess
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halab.core.capabilities import NodeState
from halab.core.command import Result, quote
from halab.core.errors import LabError
from halab.core.settings import Settings
from halabctl.root_side.engines.lxc import OWN_FILE_SYSTEM, Lxc
from halabctl.root_side.isolation import cgroups
from tests.needs import needs_mounts


class FakeHost:
    """Records what is run as root; answers with one result."""

    def __init__(
        self, settings: Settings, status: int = 0, stdout: str = "", stderr: str = ""
    ) -> None:
        self.settings, self.folder = settings, settings.folder
        self.result = Result("host", "", status, stdout, stderr)
        self.commands: list[str] = []
        self.inputs: list[str] = []

    def run(
        self, command: str, *args: object, timeout: float = 60, input: bytes | None = None
    ) -> Result:
        self.commands.append(command)
        self.inputs.append((input or b"").decode())
        return self.result

    def check_output(self, command: str, *args: object) -> str:
        return self.run(command, *args).check()


def lxc(host: Any, pid: int | None = 42) -> Lxc:
    made = Lxc(host)
    made.hypervisor = SimpleNamespace(pid=lambda name: pid)  # type: ignore[assignment]
    return made


class NamespaceHost(FakeHost):
    """Runs commands in a mount namespace of its own, after commands of the test."""

    before = "true"

    def run(self, command: str, *args: object, **more: Any) -> Result:
        script = f"{self.before}; {quote(command, *args)}"
        argv = ["unshare", "--mount", "sh", "-c", script]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        return Result("host", script, done.returncode, done.stdout, done.stderr)


@needs_mounts
@pytest.mark.parametrize("state", ["plain", "with a blank"])
@pytest.mark.parametrize("stays", [False, True])
def test_removing_a_disk_never_removes_files_behind_a_mount(
    settings: Settings, tmp_path: Path, state: str, stays: bool
) -> None:
    host = NamespaceHost(settings.model_copy(update={"state": tmp_path / state}))
    node, engine = settings.identities[0], lxc(host)
    source, disk = tmp_path / "source", engine.disk(node)
    source.mkdir()
    (source / "precious").write_text("kept")
    point = Path(disk["upper"]) / ("a\\b" if stays else "srv")
    for folder in (point, Path(disk["root"])):
        folder.mkdir(parents=True)
    host.before = " && ".join(
        quote("mount --bind %s %s", source, to) for to in (point, disk["root"])
    )
    if stays or " " in state:  # mountinfo escapes the name, so that a shell cannot unmount it
        with pytest.raises(LabError, match=r"is in the disk of pacemaker01"):
            engine.remove_disk(node)
    else:
        engine.remove_disk(node)
        assert not Path(disk["root"]).parent.exists()
    assert (source / "precious").read_text() == "kept"


def test_a_node_without_power_holds_nothing(settings: Settings) -> None:
    assert lxc(FakeHost(settings), pid=None).addresses(settings.identities[0]) == {}


def test_a_node_that_cannot_be_looked_into_is_unknown(settings: Settings) -> None:
    assert lxc(FakeHost(settings, status=1, stdout="[]")).addresses(settings.identities[0]) is None


@pytest.mark.parametrize(("status", "seen"), [(0, True), (1, False), (2, None), (127, None)])
def test_a_process_runs_or_not_or_cannot_be_known(
    settings: Settings, status: int, seen: bool | None
) -> None:
    assert lxc(FakeHost(settings, status=status)).runs(settings.identities[0], "apache2") is seen


def test_nothing_runs_on_a_node_without_power(settings: Settings) -> None:
    assert lxc(FakeHost(settings), pid=None).runs(settings.identities[0], "apache2") is False


def test_a_container_starts_on_a_machine_where_its_monitor_is_always_late(settings, monkeypatch):
    engine, starts = lxc(FakeHost(settings)), []
    engine.hypervisor.start = lambda name: starts.append(time.monotonic())
    engine.hypervisor.destroy = lambda name: None
    monkeypatch.setattr(engine, "_is_monitored", lambda node: time.monotonic() > starts[-1] + 0.7)
    engine.start(settings.identities[0])
    assert time.monotonic() > starts[-1] + 0.7


V1, V2 = (
    "4:memory:/machine/lxc-7-a.libvirt-lxc\n0::/\n",
    "0::/machine/lxc-7-a.libvirt-lxc/init.scope\n",
)


@pytest.fixture
def frozen(settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A v2 tree with the group of the node; returns its switch."""
    group = tmp_path / "machine" / "lxc-7-a.libvirt-lxc"
    group.mkdir(parents=True)
    monkeypatch.setattr(cgroups, "ROOT", tmp_path)
    monkeypatch.setattr(cgroups, "is_pure_v2", lambda: True)
    (group / "cgroup.freeze").write_text("0\n")
    return group / "cgroup.freeze"


class ShellHost(FakeHost):
    """Runs what it is told here, but for the question about the group."""

    def run(self, command: str, *args: object, **_: Any) -> Result:
        if "/proc/" in command:
            return Result("host", command, 0, V2, "")
        done = subprocess.run(
            ["sh", "-c", quote(command, *args)], capture_output=True, text=True, check=False
        )
        return Result("host", command, done.returncode, done.stdout, done.stderr)


def test_on_v2_a_node_is_suspended_by_its_own_groups_switch(
    settings: Settings, frozen: Path
) -> None:
    made, node = lxc(ShellHost(settings)), settings.identities[0]
    made.hypervisor.state = lambda name: NodeState.RUNNING  # type: ignore[method-assign]
    states = [made.state(node)]
    for act in (made.suspend, made.resume):
        act(node)
        states.append(made.state(node))
    assert states == ["running", "paused", "running"]
    assert frozen.read_text() == "0\n"


def test_a_node_without_a_group_of_its_own_freezes_nobody_else(
    settings: Settings, frozen: Path
) -> None:
    with pytest.raises(LabError, match="pacemaker01 has no cgroup of its own"):
        lxc(FakeHost(settings, stdout=V1)).suspend(settings.identities[0])


def test_a_disk_gets_its_files_with_content_and_mode_quoted(settings: Settings) -> None:
    host = FakeHost(settings)
    lxc(host).write_disk(settings.identities[0], {"/etc/a'b": ("it's $HOME `reboot`\n", 0o600)})
    script = host.inputs[-1].replace(OWN_FILE_SYSTEM, "")
    subprocess.run(["sh", "-c", script[: script.index("chown")]], check=True)
    written = settings.folder / "nodes" / "pacemaker01" / "upper" / "etc" / "a'b"
    assert written.read_text() == "it's $HOME `reboot`\n"
    assert written.stat().st_mode & 0o777 == 0o600
    assert script.index("chown -R 1000000:1000000") < script.index("mount -t overlay")


def test_a_disk_that_cannot_be_made_is_the_labs_failure(settings: Settings) -> None:
    host = FakeHost(settings, status=32, stderr="mount: No space left on device\n")
    with pytest.raises(LabError, match="No space left on device"):
        lxc(host).write_disk(settings.identities[0], {})
