"""A node: what is observed of it, what its disk carries, and when that may be made anew."""

from types import SimpleNamespace

import pytest

from halab.core.command import Result
from halab.core.errors import DeadlinePassed, LabError, UsageError
from halab.core.settings import Settings, load
from halab.lab import node
from halab.lab.disk_files import disk_files
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.host.engines.lxc import Lxc
from tests.unit.halab.core.test_inventory import machine


@pytest.fixture
def lab(settings: Settings) -> Lab:
    return Lab(settings)


def watched(monkeypatch: pytest.MonkeyPatch, outside: bool | None, inside: int) -> None:
    monkeypatch.setattr(Lab, "engine", SimpleNamespace(runs=lambda node, program: outside))
    monkeypatch.setattr(Node, "run", lambda *_, **__: Result("pacemaker01", "", inside, "", ""))


def test_what_runs_is_seen_from_outside_whatever_the_node_says(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    watched(monkeypatch, True, 1)
    assert lab[1].runs("apache2") is True


def test_what_runs_is_asked_where_it_cannot_be_seen(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    watched(monkeypatch, None, 1)
    assert lab[1].runs("apache2") is False


def test_a_question_that_fails_is_not_no(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    watched(monkeypatch, None, 127)
    with pytest.raises(LabError):
        lab[1].runs("apache2")


def test_a_node_that_booted_without_its_address_is_not_waited_for(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    engine = SimpleNamespace(
        addresses=lambda node: {"127.0.0.1": "/8 on lo"},
        runs=lambda node, program: True,
        state=lambda node: "running",
    )
    monkeypatch.setattr(Lab, "engine", engine)
    looks = []

    def stays(poll, **_):
        looks.append(poll())
        return looks[-1]

    monkeypatch.setattr(node, "stays", stays)
    with pytest.raises(DeadlinePassed, match=r"addresses 127\.0\.0\.1"):
        lab[1].wait_for_ssh()
    assert looks == [True]


@pytest.mark.parametrize("broker_knows", [True, False])
def test_a_node_that_does_not_boot_says_what_it_is_doing(lab, monkeypatch, broker_knows):
    def diagnose(node):
        if not broker_knows:
            raise UsageError("unknown verb")
        return "process libvirt_lxc: running, 99% of a core"

    engine = SimpleNamespace(
        addresses=lambda node: {},
        runs=lambda node, program: False,
        state=lambda node: "running",
        diagnose=diagnose,
    )
    monkeypatch.setattr(Lab, "engine", engine)
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.01")
    with pytest.raises(DeadlinePassed, match="pacemaker01 answers SSH") as raised:
        lab[1].wait_for_ssh()
    assert ("\n  process libvirt_lxc: running" in str(raised.value)) is broker_knows


def test_a_node_that_is_asked_for_its_files_gets_them_by_path(lab: Lab) -> None:
    assert set(lab[1].identity_files) == {
        "/etc/hostname",
        "/etc/hosts",
        "/etc/network/interfaces",
        "/etc/resolv.conf",
    }


def test_a_disk_always_has_keys_and_package_source_and_the_identity_only_when_asked(
    lab: Lab,
) -> None:
    bare, configured = (
        disk_files(lab.host, lab[1].identity, "HOST", "USER", configured=configured)
        for configured in (False, True)
    )
    keys = {"/etc/ssh/ssh_host_ed25519_key", "/root/.ssh/authorized_keys"}
    source = {"/etc/apt/sources.list", "/etc/profile.d/halab.sh"}
    assert set(bare) == keys | source
    assert set(configured) == keys | source | set(lab[1].identity_files)
    assert all(configured[path][1] == 0o600 for path in keys)


def test_each_labs_nodes_install_from_its_own_lab_host() -> None:
    sources = []
    for settings in (load(), load(name="b", subnet="10.7.7.0/24", virtual_ip="10.7.7.200")):
        lab = Lab(settings)
        files = disk_files(lab.host, lab[1].identity, "HOST", "USER", configured=False)
        sources.append(files["/etc/apt/sources.list"])
    assert sources == [
        ("deb [trusted=yes] http://192.168.100.1/ ./\n", 0o644),
        ("deb [trusted=yes] http://10.7.7.1/ ./\n", 0o644),
    ]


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


def test_a_node_without_a_screen_shows_none(lab: Lab) -> None:
    assert lab[1].screenshot() is None


def test_an_existing_machine_has_no_console(settings: Settings) -> None:
    machines = (machine("192.168.100.21"), machine("192.168.100.22"))
    lab = Lab(Settings(engine="ssh", machines=machines))
    with pytest.raises(UsageError, match="engine ssh cannot use a hypervisor"):
        lab[1].console()
