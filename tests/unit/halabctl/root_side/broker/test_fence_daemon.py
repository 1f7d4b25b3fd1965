"""The fence device's configuration, and how it starts: without privileges, with a handle."""

from types import SimpleNamespace
from typing import Any, Literal

import pytest

from halab.core.command import Result, quote
from halab.core.settings import Settings
from halab.core.shell import ThisMachine
from halab.core.timeouts import eventually
from halabctl.root_side.broker import fence_daemon
from halabctl.root_side.broker.fence_daemon import (
    CONF,
    KEY,
    SOCKET,
    STRANGER,
    STRANGER_FILE,
    USER,
    FenceDaemon,
)


class FakeHost:
    """Records commands and inputs. All succeed, but the daemon runs only once it was started."""

    def __init__(self) -> None:
        self.settings = Settings(name="mine", nodes=2, engine="vm")
        self.commands: list[str] = []
        self.started = False
        self.files: dict[str, bytes] = {}

    def run(self, command: str, *args: object, input: bytes | None = None, **_: Any) -> Result:
        line = quote(command, *args)
        self.commands.append(line)
        if input is not None:
            self.files[line.split("cat > ")[1].split(";")[0].split(" ")[0]] = input
        if "setsid" in line or "kill -KILL" in line:
            self.started = "setsid" in line
        alive = not line.startswith("read pid") or self.started
        return Result(
            "host", line, 0 if alive else 1, "UNCONN" if line.startswith("ss ") else "", ""
        )

    def check_output(self, command: str, *args: object, **more: Any) -> str:
        return self.run(command, *args, **more).stdout


@pytest.fixture
def device() -> FenceDaemon:
    return FenceDaemon(FakeHost())


def test_the_configuration_names_this_labs_nodes_and_their_machines(device: FenceDaemon) -> None:
    text = device.config
    for node in device.settings.identities:
        assert f'ip = "{node.address}";' in text
        assert f'uuid = "{node.name}";' in text and f'uuid = "{node.uuid}";' in text
    assert text.count("ip = ") == 2 and text.count("uuid = ") == 4
    assert f'uri = "qemu+unix:///system?socket={SOCKET}";' in text
    assert f'interface = "{device.settings.bridge}";' in text and f'key_file = "{KEY}";' in text
    assert text.count("{") == text.count("}")


def test_started_as_nobody_with_the_key_and_a_handle(device: FenceDaemon) -> None:
    device.start(b"secret")
    host: Any = device.host
    assert host.files == {KEY: b"secret", CONF: device.config.encode()}
    (daemon,) = [c for c in host.commands if "/usr/sbin/fence_virtd" in c]
    assert (
        f"--reuid={USER} --regid={USER} --clear-groups --no-new-privs --bounding-set=-all" in daemon
    )
    assert "stat) > /run/halab/fence/fence_virtd.pid" in daemon
    assert 0 < USER < 1_000_000  # below the nodes' own ids


def test_a_daemon_survives_sigpipe_and_starts_again_until_it_is_stopped(tmp_path, monkeypatch):
    monkeypatch.setattr(fence_daemon, "FOLDER", str(tmp_path))
    host = ThisMachine()
    host.settings = SimpleNamespace(paths=SimpleNamespace(logs=tmp_path))
    device = FenceDaemon(host)
    crashes_once = "kill -PIPE $$; mkdir once 2> /dev/null && exit 7; touch again; exec sleep 60"
    device._spawn("fence_virtd", "sh", "-c", crashes_once)
    try:
        eventually((tmp_path / "again").exists, within="daemon")
        assert device.running
    finally:
        device.stop()
    assert not device.running and not device._is_alive("fence_virtd.loop")
    (line,) = (tmp_path / "fence_virtd.log").read_text().splitlines()
    assert "fence_virtd ended with status 7" in line


@pytest.mark.parametrize(
    ("engine", "kind", "way_in"),
    [
        ("lxc", "lxc", "lxc-enter-namespace --noseclabel pacemaker01"),
        ("vm", "qemu", "qemu-agent-command pacemaker01"),
    ],
)
def test_the_stranger_and_the_way_into_a_node_are_those_of_the_labs_libvirt(
    device: FenceDaemon, engine: Literal["lxc", "vm"], kind: str, way_in: str
) -> None:
    device.settings = Settings(engine=engine)
    assert device.stranger.startswith(f"<domain type='{kind}'>\n<name>{STRANGER}</name>")
    device.start(b"secret")
    device.powers()
    host: Any = device.host
    assert sum(way_in in command for command in host.commands) == 1
    assert host.files[STRANGER_FILE] == device.stranger.encode()
