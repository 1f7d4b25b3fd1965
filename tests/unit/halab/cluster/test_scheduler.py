from collections.abc import Callable

import pytest
from lxml import etree

from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.cluster.scheduler import Operation, Transition
from halab.core.command import Result
from halab.core.errors import LabError, StudentError

Read = Callable[[str], str]
IN_TURN = ("WebSite", "stop"), ("ClusterIP", "stop"), ("ClusterIP", "start"), ("WebSite", "start")


def transition(text: str) -> Transition:
    """The transition in a graph that `crm_simulate --save-graph` wrote."""
    return scheduler.read_graph(pacemaker.parse(text, "transition_graph"))


def test_a_failed_address_is_recovered_and_apache_with_it_in_order(captured: Read) -> None:
    found = transition(captured("graph-failure.xml"))
    assert len(found.operations) == 4
    assert found.is_in_order(*IN_TURN)
    assert not found.is_in_order(*reversed(IN_TURN))


def test_an_order_is_seen_over_steps_between(captured: Read) -> None:
    found = transition(captured("graph-failure.xml"))
    assert found.is_in_order(("WebSite", "stop"), ("WebSite", "start"))
    assert found.is_in_order(("WebSite", "stop"), ("ClusterIP", "start"))


def test_operations_that_are_not_done_are_in_no_order(captured: Read) -> None:
    assert not transition(captured("graph-alone.xml")).is_in_order(*IN_TURN)


def test_without_constraints_a_stopped_address_stops_nothing_else(captured: Read) -> None:
    found = transition(captured("graph-alone.xml"))
    (stop,) = found.operations
    before = {"ClusterIP": stop.node, "WebSite": stop.node}
    assert found.after(before) == {"ClusterIP": None, "WebSite": stop.node}
    assert str(found) == f"stop ClusterIP on {stop.node}"


def test_after_a_recovery_all_is_where_it_was(captured: Read) -> None:
    found = transition(captured("graph-failure.xml"))
    node = next(iter(found.operations)).node
    assert found.after({"ClusterIP": node, "WebSite": node}) == {"ClusterIP": node, "WebSite": node}


def test_a_cluster_at_rest_does_nothing(captured: Read) -> None:
    found = transition(captured("graph-nothing.xml"))
    assert (found.operations, found.waits, str(found)) == (frozenset(), frozenset(), "nothing")


def test_an_operation_that_waits_for_itself_is_never_done() -> None:
    synapse = (
        "<synapse><action_set><rsc_op id='{0}' operation='start' on_node='n'>"
        "<primitive id='r{0}'/></rsc_op></action_set>"
        "<inputs><trigger><rsc_op id='{1}'/></trigger></inputs></synapse>"
    )
    found = transition(
        "<transition_graph>"
        f"{synapse.format(1, 2)}{synapse.format(2, 1)}{synapse.format(3, 9)}"
        "</transition_graph>"
    )
    assert found.operations == {Operation("r3", "start", "n")}
    assert found.waits == set()


@pytest.mark.parametrize(
    "text", ["", "<transition_graph>", "<cib/>", "crm_simulate: command not found"]
)
def test_any_other_output_is_an_error(text: str) -> None:
    with pytest.raises(StudentError):
        transition(text)


class Scheduler:
    name = "pacemaker01"

    def __init__(self, status: int, stdout: str = "", stderr: str = "") -> None:
        self.status, self.stdout, self.stderr = status, stdout, stderr

    def run(self, command: str, *args: object, timeout: float, input: bytes) -> Result:
        self.command, self.input = command % args, input
        return Result("pacemaker01", "", self.status, self.stdout, self.stderr)


def test_the_scheduler_gets_the_cib_and_the_options() -> None:
    node = Scheduler(0, "<transition_graph/>")
    scheduler.simulate(node, etree.fromstring("<cib/>"), "--node-down", "pacemaker02")
    assert node.input == b"<cib/>"
    assert node.command.endswith("--node-down pacemaker02")


def test_a_cib_that_pacemaker_refuses_is_an_error() -> None:
    with pytest.raises(StudentError, match=r"can compute a transition(?s:.*)not valid"):
        scheduler.simulate(
            Scheduler(78, stderr="The configuration is not valid"), etree.fromstring("<cib/>")
        )


@pytest.mark.parametrize("status", [126, 127, 137])
def test_a_scheduler_that_does_not_run_is_a_lab_error(status: int) -> None:
    with pytest.raises(LabError, match="crm_simulate runs"):
        scheduler.simulate(Scheduler(status), etree.fromstring("<cib/>"))


@pytest.fixture
def cib(captured: Read) -> Element:
    return etree.fromstring(captured("cib.xml"))


def locations(cib: Element) -> list[tuple[str | None, str | None]]:
    return [(c.get("rsc"), c.get("node")) for c in cib.iterfind(".//rsc_location")]


def test_a_cib_without_locations_has_its_other_constraints_and_the_first_is_as_it_was(
    cib: Element,
) -> None:
    before = etree.tostring(cib)
    changed = scheduler.copy_without_locations(cib)
    assert locations(cib) and not locations(changed)
    assert changed.find(".//rsc_colocation") is not None
    assert etree.tostring(cib) == before


def test_only_on_bans_from_all_other_nodes(cib: Element) -> None:
    changed = scheduler.only_on(scheduler.copy_without_locations(cib), "ClusterIP", "pacemaker02")
    assert locations(changed) == [("ClusterIP", "pacemaker01"), ("ClusterIP", "pacemaker03")]


def test_stopped_is_a_set_that_goes_before_the_resources_own(cib: Element) -> None:
    changed = scheduler.copy_with_stopped(cib, "WebSite")
    (added,) = changed.findall(".//meta_attributes[@score='INFINITY']/nvpair")
    assert (added.get("name"), added.get("value")) == ("target-role", "Stopped")


def test_a_cib_without_sections_gets_those_that_it_needs() -> None:
    changed = scheduler.copy_with_preference(
        etree.fromstring("<cib/>"), "ClusterIP", "pacemaker02", 50
    )
    assert locations(changed) == [("ClusterIP", "pacemaker02")]
    assert locations(scheduler.copy_without_locations(etree.fromstring("<cib/>"))) == []


def test_a_favourite_is_added(cib: Element) -> None:
    changed = scheduler.copy_with_preference(
        scheduler.copy_without_locations(cib), "ClusterIP", "pacemaker02", 50
    )
    assert locations(changed) == [("ClusterIP", "pacemaker02")]


def test_a_partition_without_quorum(cib: Element) -> None:
    assert (cib.get("have-quorum"), scheduler.copy_without_quorum(cib).get("have-quorum")) == (
        "1",
        "0",
    )


def test_a_clean_up_leaves_no_last_failure_in_a_forgetful_cib() -> None:
    history = "".join(
        f"<lrm_rsc_op id='WebSite_{name}'/>"
        for name in ("last_0", "last_failure_0", "monitor_5000")
    )
    cib = etree.fromstring(
        f"<cib><status><lrm_resource id='WebSite'>{history}</lrm_resource></status></cib>"
    )
    kept = [op.get("id") for op in scheduler.copy_without_failures(cib).iter("lrm_rsc_op")]
    assert kept == ["WebSite_last_0", "WebSite_monitor_5000"]
    assert len(list(cib.iter("lrm_rsc_op"))) == 3


def test_a_restart_of_all_nodes_leaves_only_the_configuration_and_the_nodes() -> None:
    cib = etree.fromstring(
        "<cib><configuration/><status><node_state><lrm><lrm_resources><lrm_resource/>"
        "</lrm_resources></lrm><transient_attributes/></node_state><tickets/></status></cib>"
    )
    left = [element.tag for element in scheduler.all_restarted(cib).iter()]
    assert left == ["cib", "configuration", "status", "node_state", "lrm", "lrm_resources"]
