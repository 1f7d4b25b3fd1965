import pytest

from halab.cluster import fencing
from halab.cluster.fencing import Event
from halab.core.command import Result
from halab.core.errors import StudentError

#: Debian 13, pacemaker 3.0.0, `stonith_admin --history '*' --verbose --output-as=xml`.
HISTORY = """\
<pacemaker-result api-version="2.38" request="stonith_admin --history * --output-as=xml --verbose">
  <list name="fencing history" count="2">
    <fence_event action="reboot" target="pacemaker02" client="pacemaker-controld.104" \
origin="pacemaker01" status="success" \
delegate="pacemaker01" completed="2026-11-25 08:05:10.979286Z"/>
    <fence_event action="reboot" target="pacemaker03" client="stonith_admin.865" \
origin="pacemaker01" status="success" \
delegate="pacemaker01" completed="2026-11-25 08:04:51.103285Z"/>
  </list>
  <status code="0" message="OK"/>
</pacemaker-result>
"""
NOTHING = """\
<pacemaker-result api-version="2.38" request="stonith_admin --history * --output-as=xml --verbose">
  <list name="fencing history" count="0"/>
  <status code="0" message="OK"/>
</pacemaker-result>
"""


#: Debian 13, pacemaker 3.0.0: how `crm_simulate --node-fail pacemaker02` writes the fencing.
FENCED = """<transition_graph><synapse id="0"><action_set>
<crm_event id="1" operation="stonith" operation_key="stonith-pacemaker02-reboot" \
on_node="pacemaker02" on_node_uuid="2">
  <attributes CRM_meta_on_node="pacemaker02" CRM_meta_stonith_action="reboot"/>
</crm_event></action_set><inputs/></synapse></transition_graph>"""


def test_history_newest_first() -> None:
    newest, oldest = fencing.parse_history(HISTORY)
    assert newest == Event(
        "reboot",
        "pacemaker02",
        "pacemaker01",
        "pacemaker-controld.104",
        "pacemaker01",
        "success",
        "2026-11-25 08:05:10.979286Z",
    )
    assert (oldest.target, oldest.client) == ("pacemaker03", "stonith_admin.865")
    assert (
        str(oldest)
        == "reboot of pacemaker03, asked for by pacemaker01, done by pacemaker01: success"
    )


@pytest.mark.parametrize(
    "text",
    [
        "2026-11-25 08:05:10.5Z",
        "2026-11-25 08:05:10.5+00:00",
        "2026-11-25 09:05:10.5 +01:00",
        "2026-11-25 03:05:10.5 -05:00",
    ],
)
def test_the_time_of_an_event_may_have_any_time_zone(text: str) -> None:
    assert Event("off", "a", "b", "c", "d", "success", text).at == 1795593910.5


@pytest.mark.parametrize("text", ["soon", "2026-13-01", "0001-01-01 00:00:00", "\x00", "9" * 5000])
def test_an_invalid_time_is_an_error(text: str) -> None:
    with pytest.raises(StudentError, match="the time when fencing ended"):
        print(Event("off", "a", "b", "c", "d", "success", text).at)


class Fencer:
    name = "pacemaker01"

    def __init__(self, text: str) -> None:
        self.text = text

    def run(self, command: str, *args: object, timeout: float) -> Result:
        return Result(self.name, command, 0, self.text, "")

    def check_output(self, command: str, *args: object, timeout: float) -> str:
        return self.text


def test_a_history_with_a_damaged_time_names_the_node() -> None:
    with pytest.raises(StudentError, match=r"the fencer answers on pacemaker01(?s:.*)'soon'"):
        fencing.read_history(Fencer(HISTORY.replace("2026-11-25 08:05:10.979286Z", "soon")))


def test_only_events_since_a_moment_are_in_the_history() -> None:
    assert [e.target for e in fencing.read_history(Fencer(HISTORY), 1795593900)] == ["pacemaker02"]
    assert len(fencing.read_history(Fencer(HISTORY))) == 2


def test_an_invalid_time_of_a_node_is_an_error() -> None:
    assert fencing.read_clock(Fencer("1795593910.500000000\n")) == 1795593910.5
    with pytest.raises(StudentError, match="the time of pacemaker01 in seconds"):
        fencing.read_clock(Fencer("date: cannot read\n"))


def test_an_event_that_has_not_ended_is_later_than_any_other() -> None:
    assert Event("off", "a", "b", "c", "d", "pending").at > 1e12


def test_history_of_a_cluster_that_never_fenced() -> None:
    assert fencing.parse_history(NOTHING) == ()


@pytest.mark.parametrize(
    "text",
    [
        "",
        "<pacemaker-result",
        "<other/>",
        NOTHING.replace('code="0" message="OK"', 'code="102" message="No"'),
    ],
)
def test_any_other_output_is_an_error(text: str) -> None:
    with pytest.raises(StudentError):
        fencing.parse_history(text)


class Simulating:
    """A node with two nodes in its CIB, whose crm_simulate writes this graph."""

    name = "pacemaker01"

    def __init__(self, graph: str) -> None:
        self.graph = graph

    def run(self, command: str, *args: object, **options: object) -> Result:
        nodes = '<node id="1" uname="pacemaker01"/><node id="2" uname="pacemaker02"/>'
        cib = f"<cib><configuration><nodes>{nodes}</nodes></configuration></cib>"
        text = cib if command.startswith("cibadmin") else self.graph
        return Result(self.name, command, 0 if text else 78, text, "not valid")


def test_what_the_cluster_would_do_with_a_lost_node() -> None:
    node = Simulating(FENCED)
    assert fencing.predict_action(node, "pacemaker02") == "reboot"
    assert fencing.predict_action(node, "pacemaker01") == ""
    assert fencing.is_enabled(node)


def test_a_cluster_that_would_not_fence() -> None:
    assert not fencing.is_enabled(Simulating("<transition_graph/>"))


def test_a_configuration_that_pacemaker_refuses() -> None:
    with pytest.raises(StudentError, match="not valid"):
        fencing.predict_action(Simulating(""), "pacemaker02")


def test_a_node_waits_longer_than_the_others_need_to_miss_it() -> None:
    assert fencing.compute_boot_delay(1650, 1980) == 5
    assert fencing.compute_boot_delay(3650, 4380) == 10
