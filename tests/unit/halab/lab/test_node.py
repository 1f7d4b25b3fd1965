"""A node: what is observed of it, what its disk carries, and when that may be made anew."""

from types import SimpleNamespace

import pytest

from halab.core.command import Result
from halab.core.errors import LabError, UsageError
from halab.core.settings import Settings
from halab.lab.disk_files import render_disk_files
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.root_side.engines.lxc import Lxc
from tests.unit.halab.core.test_inventory import machine


@pytest.fixture
def lab(settings: Settings) -> Lab:
    return Lab(settings)


def watched(monkeypatch: pytest.MonkeyPatch, outside: bool | None, inside: int) -> None:
    monkeypatch.setattr(Lab, "engine", SimpleNamespace(runs=lambda node, program: outside))
    monkeypatch.setattr(Node, "run", lambda *_, **__: Result("pacemaker01", "", inside, "", ""))


def test_a_question_that_fails_is_not_no(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    watched(monkeypatch, None, 127)
    with pytest.raises(LabError):
        lab[1].runs("apache2")


def test_a_disk_always_has_keys_and_package_source_and_the_identity_only_when_asked(
    lab: Lab,
) -> None:
    bare, configured = (
        render_disk_files(lab.host, lab[1].identity, "HOST", "USER", configured=configured)
        for configured in (False, True)
    )
    keys = {"/etc/ssh/ssh_host_ed25519_key", "/root/.ssh/authorized_keys"}
    source = {"/etc/apt/sources.list", "/etc/profile.d/halab.sh"}
    assert set(bare) == keys | source
    assert set(configured) == keys | source | set(lab[1].identity_files)
    assert all(configured[path][1] == 0o600 for path in keys)


@pytest.mark.parametrize(
    ("state", "done"),
    [("running", ["off", "disk"]), ("paused", ["off", "disk"]), ("shut off", ["disk"])],
)
def test_no_disk_is_pulled_out_under_a_machine_that_runs(
    lab: Lab, monkeypatch: pytest.MonkeyPatch, state: str, done: list[str]
) -> None:
    seen: list[str] = []
    engine = Lxc(lab.host)
    monkeypatch.setattr(engine, "state", lambda node: state)
    monkeypatch.setattr(engine, "power_off", lambda node: seen.append("off"))
    monkeypatch.setattr(engine, "write_disk", lambda node, files: seen.append("disk"))
    engine.make_disk(lab[1].identity, "HOST", "USER")
    assert seen == done


def test_an_existing_machine_has_no_console(settings: Settings) -> None:
    machines = (machine("192.168.100.21"), machine("192.168.100.22"))
    lab = Lab(Settings(engine="ssh", machines=machines))
    with pytest.raises(UsageError, match="engine ssh cannot use a hypervisor"):
        lab[1].console()
