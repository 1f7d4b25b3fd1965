from collections.abc import Callable
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from halab.core.capabilities import NodeState
from halab.core.command import Result
from halab.core.errors import HostKeyRefused, Unreachable
from halab.core.timeouts import CHECK_WAITS
from halab.grading import settled
from halab.grading.settled import Settled

Read = Callable[[str], str]
IDLE = '<pacemaker-result><crmd state="S_IDLE"/><status code="0"/></pacemaker-result>'


class FakeNode:
    """Answers as a node at the end of chapter 05. `says` replaces the output of a program."""

    def __init__(self, number: int, read: Read) -> None:
        self.number, self.name = number, f"pacemaker0{number}"
        self.state = NodeState.RUNNING
        self.has_address = True
        self.monitor = 0
        self.says = {
            "systemctl": "active\nactive\n",
            "timeout": read("cmap.txt"),
            "crm_mon": read("crm_mon.xml"),
            "cibadmin": read("cib.xml"),
            "crmadmin": IDLE if number == 1 else IDLE.replace("S_IDLE", "S_NOT_DC"),
            "crm_simulate": read("graph-nothing.xml"),
        }

    def runs(self, program: str) -> bool:
        return program == "sshd"

    def run(self, command: str, *args: object, **options: object) -> Result:
        program = "crm_simulate" if "crm_simulate" in command else command.split()[0]
        if program == "crm_resource":
            return Result(self.name, command, self.monitor, "", "")
        return Result(self.name, command, 0, self.says[program], "")


class FakeLab(list[FakeNode]):
    def node(self, name: str) -> FakeNode:
        return next(node for node in self if node.name == name)

    def each(self, do: Callable, nodes: tuple[FakeNode, ...] | None = None) -> dict:
        return {node.name: do(node) for node in (self if nodes is None else nodes)}


@pytest.fixture
def lab(captured: Read) -> FakeLab:
    return FakeLab(FakeNode(number, captured) for number in (1, 2, 3))


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """The time as `settled` sees it."""
    time = SimpleNamespace(now=100.0)
    time.monotonic = time.time = lambda: time.now
    monkeypatch.setattr(settled, "time", time)
    return time


def ends_after(judge: Settled, clock: SimpleNamespace, answer: Callable[[], object]) -> float:
    """Ask ten times a second; return after how many seconds the judge ends the wait, at most 20."""
    start = clock.now
    while clock.now < start + 20 and not judge(answer()):
        clock.now += 0.1
    return round(clock.now - start)


@pytest.mark.parametrize(("token", "consensus", "after"), [(1650, 1980, 5), (1650, 12000, 15)])
def test_an_idle_cluster_settles_once_it_would_have_noticed_a_loss(
    lab: FakeLab, clock: SimpleNamespace, token: int, consensus: int, after: int
) -> None:
    for node in lab:
        node.says["timeout"] += f"runtime.config.totem.token (u32) = {token}\n"
        node.says["timeout"] += f"runtime.config.totem.consensus (u32) = {consensus}\n"
    assert ends_after(Settled(lab), clock, lambda: {"pacemaker01": "wrong"}) == after


def test_a_lab_without_a_cluster_settles_too(lab: FakeLab, clock: SimpleNamespace) -> None:
    for node in lab:
        node.says["systemctl"] = "inactive\ninactive\n"
    assert ends_after(Settled(lab), clock, lambda: "wrong") == 4


def test_a_cluster_has_three_seconds_although_checks_wait_briefly(
    lab: FakeLab, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", str(CHECK_WAITS))
    for node in lab:
        node.says["systemctl"] = "inactive\ninactive\n"
    start = clock.now
    ends_after(Settled(lab), clock, lambda: "wrong")
    assert clock.now - start > 3


def test_an_answer_that_changes_during_the_last_look_is_awaited(
    lab: FakeLab, clock: SimpleNamespace, monkeypatch: pytest.MonkeyPatch
) -> None:
    last_look = Mock(return_value=True)
    monkeypatch.setattr(settled, "will_stay_unchanged", last_look)
    judge = Settled(lab)
    while not last_look.called:
        assert not judge("wrong")
        clock.now += 0.1
    assert not judge("still wrong, but in another way")


def _the_ids_are_not_the_numbers(lab: FakeLab) -> None:
    for node in lab:
        node.says["timeout"] = node.says["timeout"].replace("runtime.members.", "runtime.members.1")


def _a_node_has_another_address(lab: FakeLab) -> None:
    for node in lab:
        node.says["systemctl"] = "inactive\ninactive\n"
    lab[1].has_address = False
    _a_node_does_not_answer(lab)


def _two_nodes_have_one_address(lab: FakeLab) -> None:
    def run(*args: object, **options: object) -> Result:
        raise HostKeyRefused("pacemaker02 shows a wrong host key")

    _a_node_has_another_address(lab)
    lab[0].run = run  # type: ignore[method-assign]


@pytest.mark.parametrize(
    "mistake",
    [_the_ids_are_not_the_numbers, _a_node_has_another_address, _two_nodes_have_one_address],
)
def test_usual_mistakes_end_the_wait(
    lab: FakeLab, clock: SimpleNamespace, mistake: Callable[[FakeLab], None]
) -> None:
    mistake(lab)
    assert ends_after(Settled(lab), clock, lambda: "wrong") < 11


def test_an_answer_that_changes_is_awaited(lab: FakeLab, clock: SimpleNamespace) -> None:
    assert ends_after(Settled(lab), clock, lambda: clock.now // 2) == 20


def _a_service_starts(lab: FakeLab) -> None:
    lab[1].says["systemctl"] = "apache2.service loaded activating start\nactive\nactive\n"


def _the_dc_works(lab: FakeLab) -> None:
    lab[0].says["crmadmin"] = IDLE.replace("S_IDLE", "S_TRANSITION_ENGINE")


def _a_loss_is_not_noticed_yet(lab: FakeLab) -> None:
    lab[2].state = NodeState.SHUT_OFF


def _a_member_sees_fewer_members(lab: FakeLab) -> None:
    lab[2].says["timeout"] = lab[2].says["timeout"].replace("= joined", "= left", 1)


def _a_resource_has_died(lab: FakeLab) -> None:
    lab[0].monitor = 7


def _a_node_does_not_answer(lab: FakeLab) -> None:
    def run(*args: object, **options: object) -> Result:
        raise Unreachable("pacemaker02 answers")

    lab[1].run = run  # type: ignore[method-assign]


def _a_node_boots(lab: FakeLab) -> None:
    _a_node_does_not_answer(lab)
    lab[1].has_address = False
    lab[1].runs = lambda program: False  # type: ignore[method-assign]


def _a_silent_machine_may_be_rebooting(lab: FakeLab) -> None:
    lab[2].state = NodeState.UNKNOWN
    for node in lab:
        node.says["timeout"] = node.says["timeout"].replace("3.status (str) = joined", "")


def _a_node_has_not_joined(lab: FakeLab) -> None:
    lab[2].says["crmadmin"] = IDLE.replace("S_IDLE", "S_PENDING")


def _a_resource_starts_late(lab: FakeLab) -> None:
    """The DC is idle until transition-delay is over."""
    start = '<synapse id="0"><action_set/></synapse>'
    lab[0].says["crm_simulate"] = f"<transition_graph>{start}</transition_graph>"


@pytest.mark.parametrize(
    "change",
    [
        _a_service_starts,
        _the_dc_works,
        _a_loss_is_not_noticed_yet,
        _a_member_sees_fewer_members,
        _a_resource_has_died,
        _a_node_does_not_answer,
        _a_node_boots,
        _a_silent_machine_may_be_rebooting,
        _a_node_has_not_joined,
        _a_resource_starts_late,
    ],
)
def test_a_cluster_in_motion_gets_all_the_time(
    lab: FakeLab, clock: SimpleNamespace, change: Callable[[FakeLab], None]
) -> None:
    change(lab)
    assert ends_after(Settled(lab), clock, lambda: "wrong") == 20


@pytest.mark.parametrize(("quorum", "is_at_work"), [("true", True), ("false", False)])
def test_only_a_side_with_quorum_is_about_to_fence_unclean_nodes(lab, clock, quorum, is_at_work):
    """Otherwise, an incident that splits the cluster gets no verdict on a busy machine."""
    status = lab[1].says["crm_mon"].replace('unclean="false"', 'unclean="true"', 1)
    lab[1].says["crm_mon"] = status.replace('with_quorum="true"', f'with_quorum="{quorum}"')
    assert (settled.read_views(lab) is None) == is_at_work
    assert ends_after(Settled(lab), clock, lambda: "wrong") == 20


@pytest.mark.parametrize("heals", [True, False])
def test_only_a_split_that_lasts_is_at_rest(lab, monkeypatch, heals):
    """Otherwise, a repaired cluster fails its incident because the machine was busy."""
    split = [settled.View((node.number,)) for node in lab]
    later = [settled.View((1, 2, 3))] * 3 if heals else split
    monkeypatch.setattr(settled, "_read_view", Mock(side_effect=split + later))
    assert (settled.read_views(lab) is None) == heals


def test_a_failure_that_expires_soon_is_awaited(
    lab: FakeLab, clock: SimpleNamespace, captured: Read
) -> None:
    for node in lab:
        node.says["crm_mon"] = captured("crm_mon-failure.xml")
        node.says["crm_simulate"] = f'<transition_graph recheck-by="{clock.now + 600:.0f}"/>'
    assert ends_after(Settled(lab), clock, lambda: "wrong") < 20
    for node in lab:
        node.says["crm_simulate"] = f'<transition_graph recheck-by="{clock.now + 30:.0f}"/>'
    assert ends_after(Settled(lab), clock, lambda: "wrong") == 20
