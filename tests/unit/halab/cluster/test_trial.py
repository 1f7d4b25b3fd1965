from lxml import etree

from halab.core.command import Result
from halab.our_checks.common import trial_resources

NODES = ["n1", "n2"]
CIB = etree.fromstring(
    "<cib><configuration><nodes><node uname='n1'/><node uname='n2'/></nodes></configuration></cib>"
)


def operation(task: str, name: str, node: str) -> str:
    """A synapse of a transition graph."""
    interval = "_monitor_0" if task == "monitor" else f"_{task}_0"
    return (
        f"<synapse><action_set><rsc_op id='{task}{name}' operation='{task}' on_node='{node}' "
        f"operation_key='{name}{interval}'><primitive id='{name}'/></rsc_op></action_set></synapse>"
    )


class Scheduler:
    """Answers with one graph while the CIB has trial resources, and with another one after that."""

    name = "n1"

    def __init__(self, added: str, deleted: str = "") -> None:
        self.added, self.deleted = added, deleted

    def run(self, command: str, *args: object, timeout: float, input: bytes) -> Result:
        if "--save-output" in command:
            return Result("n1", "", 0, input.decode(), "")
        operations = self.added if trial_resources.TRIAL.encode() in input else self.deleted
        return Result("n1", "", 0, f"<transition_graph>{operations}</transition_graph>", "")


STARTS = "".join(operation("start", trial_resources.TRIAL + name, name) for name in NODES)
PROBE = operation("monitor", trial_resources.TRIAL + "n1", "n1")
STOP = operation("stop", trial_resources.TRIAL + "n1", "n1")


def test_nothing_hinders_a_cluster_that_probes_starts_and_stops() -> None:
    assert trial_resources.list_hindrances(Scheduler(PROBE + STARTS, STOP), CIB, NODES) == []


def test_each_hindrance_is_named() -> None:
    only_one = operation("start", trial_resources.TRIAL + "n1", "n1")
    assert trial_resources.list_hindrances(Scheduler(PROBE + only_one, STOP), CIB, NODES) == [
        "a new resource does not start on n2"
    ]
    assert trial_resources.list_hindrances(Scheduler(STARTS, STOP), CIB, NODES) == [
        "pacemaker does not ask the nodes whether a new resource already runs"
    ]
    assert trial_resources.list_hindrances(Scheduler(PROBE + STARTS), CIB, NODES) == [
        "a deleted resource goes on running"
    ]
    assert trial_resources.list_hindrances(Scheduler(""), CIB, NODES) == [
        "a new resource does not start on n1, n2"
    ]


def test_what_no_operation_stops_is_kept_without_quorum() -> None:
    running: dict[str, str | None] = {"ClusterIP": "n1", "WebSite": None}
    assert trial_resources.list_kept_without_quorum(Scheduler(""), CIB, running) == [
        "ClusterIP",
        "a new resource",
    ]
    stops = STOP + operation("stop", "ClusterIP", "n1")
    assert trial_resources.list_kept_without_quorum(Scheduler(stops), CIB, running) == []
