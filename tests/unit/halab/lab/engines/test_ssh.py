"""Engine ssh: power by a fence agent, what can be seen, and what it refuses."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from halab.access.addresses import Place
from halab.core.command import Result
from halab.core.errors import DeadlinePassed, LabError, Unreachable, UsageError
from halab.core.settings import Identity, Settings
from halab.host.lab_host import Host
from halab.lab.engines import ssh
from halab.lab.engines.ssh import ExistingMachines, ReadOnlyNetwork
from halabctl.root_side.engines import selection
from tests.unit.halab.core.test_inventory import machine
from tests.unit.halabctl.root_side.engines.test_lxc import FakeHost

HOLDS = (
    '[{"ifname":"eth0","flags":["UP"],"addr_info":[{"local":"192.168.100.100","prefixlen":24}]}]'
)


@pytest.fixture
def settings() -> Settings:
    return Settings(
        engine="ssh",
        machines=(
            machine("192.168.100.21", power="fence_x --plug 1"),
            machine("192.168.100.22", user="admin"),
        ),
    )


def machines(settings: Settings, *, agent: int = 0, arping: int = 0) -> Any:
    """The engine on a host where the fence agent and arping end with these statuses.

    arping's status 2: it could not ask. `asked` is what the agent was asked."""
    host, asked = FakeHost(settings), list[str]()
    answers = {
        "ip -j route": (0, '[{"dev":"eth0"}]'),
        "arping": (arping, "" if arping else "52:54:00:9b:d5:11"),
        "fence_x": (agent, ""),
    }

    def run(command: str, *args: object, **more: object) -> Result:
        asked.extend([command] if command.startswith("fence_x") else [])
        status, stdout = next(
            answer for start, answer in answers.items() if command.startswith(start)
        )
        return Result("host", command, status, stdout, "why" if status == 2 else "")

    host.run = run  # type: ignore[method-assign]
    made: Any = ExistingMachines(host)
    made.asked = asked
    return made


class Link:
    """A connection whose commands give one output, or none for a machine that is silent."""

    def __init__(self, stdout: str | None) -> None:
        self.stdout, self.commands = stdout, list[str]()

    def run(self, command: str, timeout: float) -> Result:
        self.commands.append(command)
        if self.stdout is None:
            raise Unreachable("it answers")
        return Result("", command, 0, self.stdout, "")

    def close(self) -> None:
        self.commands.append("closed")


def test_the_engine_has_no_hypervisor_and_says_so(settings: Settings) -> None:
    made = selection.make_engine(Host(settings))
    assert isinstance(made, ExistingMachines)
    # An empty URI would be libvirt's default: this machine's own domains.
    with pytest.raises(UsageError, match=r"cannot use a hypervisor(?s:.*)engine lxc or vm"):
        made.hypervisor.names()


def test_what_only_a_hypervisor_can_do_is_refused(settings: Settings) -> None:
    made, node = ExistingMachines(Host(settings)), settings.identities[0]
    refused: dict[str, Callable[[], object]] = {
        "make nodes": lambda: made.domain_xml(node),
        "make disks": lambda: made.write_disk(node, {}),
        "remove disks": lambda: made.remove_disk(node),
        "pause a node": lambda: made.suspend(node),
        "resume a node": lambda: made.resume(node),
        "show a node's screen": lambda: made.screenshot(node),
        "observe the nodes": lambda: made.observer([node.name], "192.168.100.100", 0.1),
    }
    for what, ask in refused.items():
        with pytest.raises(UsageError, match=f"engine ssh cannot {what}"):
            ask()


@pytest.mark.parametrize(
    ("arping", "agent", "first", "second"),
    [
        (0, 0, "running", "running"),
        (1, 2, "shut off", "unknown"),
        (1, 0, "unknown", "unknown"),
        (1, 1, "unknown", "unknown"),
        (2, 0, "unknown", "unknown"),  # arping itself failed
    ],
)
def test_only_a_fence_agent_knows_that_a_silent_machine_is_off(
    settings: Settings, arping: int, agent: int, first: str, second: str
) -> None:
    made = machines(settings, agent=agent, arping=arping)
    assert [made.state(node) for node in settings.identities] == [first, second]


def test_a_machine_that_runs_is_left_alone(settings: Settings) -> None:
    made = machines(settings)
    made.start(settings.identities[0])
    assert not made.asked


def test_an_agent_that_fails_is_told_with_its_command(settings: Settings) -> None:
    with pytest.raises(
        LabError,
        match=r"not switch pacemaker01 off: fence_x ended with status 1(?s:.*)see fence_x\(8\)",
    ):
        machines(settings, agent=1).power_off(settings.identities[0])


def test_an_agent_that_hangs_is_told_without_its_command(settings: Settings) -> None:
    def run(line: str) -> Result:
        raise DeadlinePassed(f"lab host: `{line}` within 60 s", "still running")

    with pytest.raises(DeadlinePassed, match="the fence agent of pacemaker01 did not end") as late:
        ssh.run_fence_agent(run, settings.identities[0], "off")
    assert "fence_x" not in str(late.value)


def test_without_an_agent_it_restarts_at_once_and_says_so(
    settings: Settings, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(ssh, "is_listening", lambda address, port: False)
    made, node = machines(settings), settings.identities[1]
    made._connections[node.name] = link = Link(None)  # it does not answer any more
    made.power_off(node)
    assert link.commands == [ssh.CRASH, "closed"]
    assert "pacemaker02 has no fence agent" in capsys.readouterr().out


def holds(
    settings: Settings, number: int, said: str | None, *, agent: int = 0, arping: int = 0
) -> object:
    """What that machine is seen to hold, when it, its agent's status and ARP answer so."""
    made, node = machines(settings, agent=agent, arping=arping), settings.identities[number]
    made._connections[node.name] = Link(said)
    return made.addresses(node)


@pytest.mark.parametrize(
    ("said", "expected"), [(HOLDS, {"192.168.100.100": Place("eth0", 24)}), ("no json", None)]
)
def test_what_a_machine_holds_is_asked_of_it(
    settings: Settings, said: str, expected: object
) -> None:
    assert holds(settings, 0, said) == expected


@pytest.mark.parametrize(
    ("number", "agent", "arping", "expected"),
    [
        (0, 2, 0, {}),  # its agent says that it is off
        (0, 0, 0, None),  # on, on the wire, and silent
        (1, 0, 0, None),
        (1, 0, 1, {}),  # nobody answers for its own address
        (1, 0, 2, None),  # arping itself failed
    ],
)
def test_a_silent_machine_is_unknown_unless_it_is_off_or_not_on_the_wire(
    settings: Settings, number: int, agent: int, arping: int, expected: object
) -> None:
    assert holds(settings, number, None, agent=agent, arping=arping) == expected


def test_the_machines_network_is_read_and_never_changed(settings: Settings) -> None:
    host: Any = FakeHost(settings, stdout='[{"dst":"192.168.100.21","dev":"ens9"}]')
    network = ReadOnlyNetwork(host)
    assert network.interface == "ens9" and network.faults([]) == {}
    changes: list[Callable[[], object]] = [
        network.up,
        network.down,
        network.create_bridge,
        network.remove_bridge,
        network.dropping,
        lambda: network.set_forwarding(True),
        lambda: network.set_masquerading(True),
        lambda: network.heal([]),
        lambda: network.switch("pacemaker01", on=False),
        lambda: network.disturbed("pacemaker01", 1, 1),
    ]
    for change in changes:
        with pytest.raises(UsageError, match="engine ssh cannot change the network"):
            change()


def test_each_connection_opens_with_the_machines_own_key(
    settings: Settings, tmp_path: Path
) -> None:
    node: Identity = settings.identities[1]
    made = ExistingMachines(FakeHost(settings.model_copy(update={"state": tmp_path})))
    made.host.settings.paths.keys.mkdir(parents=True)
    assert made._get_connection(node) is made._get_connection(node)
    assert made._get_connection(node).key == Path("/k")
    assert (made._get_connection(node).user, made._get_connection(node).root) == (
        "admin",
        "/usr/bin/sudo --non-interactive ",
    )
    assert made._get_connection(settings.identities[0]).root == ""
