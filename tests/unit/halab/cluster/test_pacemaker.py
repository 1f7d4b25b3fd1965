from collections.abc import Callable
from pathlib import Path

import pytest
from lxml import etree

from halab.cluster import pacemaker
from halab.core.command import Result
from halab.core.errors import StudentError

Read = Callable[[str], str]
ALL = ("pacemaker01", "pacemaker02", "pacemaker03")


class Answers:
    name = "pacemaker01"

    def __init__(self, stdout: str, stderr: str = "", status: int = 0) -> None:
        self.result = Result(self.name, "", status, stdout, stderr)

    def run(self, command: str, *args: object, timeout: float) -> Result:
        return self.result


def test_a_healthy_cluster_has_a_dc_quorum_and_all_online(captured: Read) -> None:
    found = pacemaker.parse_status(captured("crm_mon.xml"))
    assert (found.dc, found.quorum, found.online, found.standby, found.failures) == (
        "pacemaker01",
        True,
        ALL,
        (),
        (),
    )


def test_each_resource_has_the_nodes_where_it_runs(captured: Read) -> None:
    found = pacemaker.parse_status(captured("crm_mon.xml"))
    assert found.resources == {"ClusterIP": ("pacemaker01",), "WebSite": ("pacemaker01",)}


def test_an_inactive_resource_runs_nowhere_even_with_a_node_in_it(
    captured: Read,
) -> None:
    found = pacemaker.parse_status(
        captured("crm_mon.xml").replace('active="true"', 'active="false"')
    )
    assert found.resources == {"ClusterIP": (), "WebSite": ()}


def test_a_fail_count_without_a_listed_failure_is_a_failure() -> None:
    history = '<node name="n1"><resource_history id="R" fail-count="3"/></node>'
    text = (
        f"<pacemaker-result><node_history>{history}</node_history>%s<status code='0'/>"
        "</pacemaker-result>"
    )
    assert pacemaker.parse_status(text % "").failures == ("R on n1: fail count 3",)
    listed = '<failures><failure op_key="R_start_0" node="n1" exitstatus="error"/></failures>'
    assert pacemaker.parse_status(text % listed).failures == ("R_start_0 on n1: error",)


def test_before_the_first_election_there_is_no_dc_and_nobody_online(captured: Read) -> None:
    found = pacemaker.parse_status(captured("crm_mon-no-dc.xml"))
    assert (found.dc, found.quorum, found.online, found.resources) == (None, False, (), {})


def test_a_failed_start_names_its_node_and_its_resource_runs_nowhere(captured: Read) -> None:
    found = pacemaker.parse_status(captured("crm_mon-failure.xml"))
    assert len(found.failures) == 1
    assert found.failures[0].startswith("Broken_start_0 on pacemaker0")
    assert found.failures[0].lower().endswith(": not configured")
    assert found.resources["Broken"] == ()


def test_a_node_in_standby_is_online_too(captured: Read) -> None:
    found = pacemaker.parse_status(captured("crm_mon-failure.xml"))
    assert found.standby == ("pacemaker03",)
    assert found.online == ALL


def test_without_quorum_the_rest_is_offline_and_nothing_runs(captured: Read) -> None:
    found = pacemaker.parse_status(captured("crm_mon-no-quorum.xml"))
    assert (found.quorum, found.online) == (False, ("pacemaker01",))
    assert set(found.resources.values()) == {()}


def test_pacemakers_own_error_is_an_error(captured: Read) -> None:
    with pytest.raises(StudentError, match="Not connected"):
        pacemaker.parse_status(captured("crm_mon-down.xml"))


@pytest.mark.parametrize(
    "text",
    ["", "crm_mon: Connection to cluster failed", "<pacemaker-result>", "<crm_mon version='2'/>"],
)
def test_any_other_output_is_an_error(text: str) -> None:
    with pytest.raises(StudentError, match="XML answer"):
        pacemaker.parse_status(text)


@pytest.mark.parametrize(
    "text",
    [
        "\x00",
        "\udcff",
        "<a>" * 100_000,
        '<!DOCTYPE a [<!ENTITY x SYSTEM "file:///etc/hostname">]><pacemaker-result>&x;<a',
        '<?xml version="1.0" encoding="no-such"?><pacemaker-result/>',
    ],
)
def test_xml_of_any_other_kind_is_an_error(text: str) -> None:
    with pytest.raises(StudentError, match="XML answer"):
        pacemaker.parse_result(text)


def test_xml_may_declare_its_encoding_and_have_comments() -> None:
    text = (
        '<?xml version="1.0" encoding="UTF-8"?><pacemaker-result><!-- é --><a/></pacemaker-result>'
    )
    assert [element.tag for element in pacemaker.parse_result(text)] == ["a"]


def test_no_file_is_read_through_an_entity(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("secret")
    entity = f'<!DOCTYPE cib [<!ENTITY x SYSTEM "file://{tmp_path}/secret">]>'
    found = pacemaker.parse(f"{entity}<cib><a>&x;</a></cib>", "cib")
    assert b"secret" not in etree.tostring(found[0])


def test_status_of_a_node_without_pacemaker_names_node_and_reason(captured: Read) -> None:
    with pytest.raises(
        StudentError,
        match=r"pacemaker runs on pacemaker01(?s:.*)Not connected(?s:.*)systemctl status pacemaker",
    ):
        pacemaker.status(Answers(captured("crm_mon-down.xml"), status=102))


def test_the_status_of_a_node_without_crm_mon_shows_stderr() -> None:
    with pytest.raises(StudentError, match="command not found"):
        pacemaker.status(Answers("", "bash: crm_mon: command not found", 127))


@pytest.fixture
def cib(captured: Read) -> pacemaker.Element:
    return pacemaker.cib(Answers(captured("cib.xml")))


def test_the_cib_that_is_no_xml_is_an_error() -> None:
    with pytest.raises(StudentError, match="Could not connect to the CIB"):
        pacemaker.cib(
            Answers("", "Could not connect to the CIB: Transport endpoint is not connected", 102)
        )


def test_properties_and_defaults_are_read_by_section(cib: pacemaker.Element) -> None:
    assert pacemaker.get_nvpairs(cib, "crm_config")["stonith-enabled"] == "false"
    assert pacemaker.get_nvpairs(cib, "rsc_defaults") == {"resource-stickiness": "100"}
    assert pacemaker.get_nvpairs(cib, "op_defaults") == {"timeout": "240s"}


def test_a_section_that_is_not_there_is_empty(cib: pacemaker.Element) -> None:
    assert pacemaker.get_nvpairs(cib, "tags") == {}


def test_constraints_have_their_type_and_attributes(cib: pacemaker.Element) -> None:
    found = {c["id"]: c for c in pacemaker.list_constraints(cib)}
    assert set(found) == {"website-with-ip", "apache-after-ip", "cli-prefer-ClusterIP"}
    assert found["website-with-ip"] == {
        "type": "rsc_colocation",
        "id": "website-with-ip",
        "score": "INFINITY",
        "rsc": "WebSite",
        "with-rsc": "ClusterIP",
    }
    assert (found["apache-after-ip"]["type"], found["apache-after-ip"]["kind"]) == (
        "rsc_order",
        "Mandatory",
    )
    assert found["cli-prefer-ClusterIP"]["node"] == "pacemaker02"


def test_a_time_of_the_cib_is_read_in_any_unit() -> None:
    assert [
        pacemaker.parse_duration(text)
        for text in ("240s", "4min", "240", "240000ms", "nothing", "")
    ] == [240_000] * 4 + [0, 0]


@pytest.mark.parametrize(
    "text", ["9" * 5000, "9" * 5000 + "min", f"PT{'9' * 5000}S", "٣", "1" * 19]
)
def test_a_time_that_is_too_large_for_pacemaker_counts_as_no_time(text: str) -> None:
    assert pacemaker.parse_duration(text) == 0


def test_a_resource_in_maintenance_is_unmanaged_and_a_standby_node_is_not_ready() -> None:
    nodes = (
        '<nodes><node name="a" online="true"/><node name="b" online="true" standby="true"/></nodes>'
    )
    resources = (
        '<resources><resource id="x" active="true" managed="false"/><resource '
        'id="y" active="true" managed="true"/></resources>'
    )
    seen = pacemaker.parse_status(
        f"<pacemaker-result>{nodes}{resources}<status code='0'/></pacemaker-result>"
    )
    assert (seen.ready, seen.unmanaged) == (("a",), ("x",))


def test_fence_devices_and_unclean_nodes_are_listed() -> None:
    nodes = (
        '<nodes><node name="a" online="true" unclean="false"/><node name="b" '
        'online="false" unclean="true"/></nodes>'
    )
    resources = "".join(
        f'<resource id="{name}" resource_agent="{agent}" active="true"/>'
        for name, agent in AGENTS.items()
    )
    seen = pacemaker.parse_status(
        f"<pacemaker-result>{nodes}<resources>{resources}</resources><status "
        f"code='0'/></pacemaker-result>"
    )
    assert (seen.devices, seen.unclean) == (("Fencing",), ("b",))
    assert set(seen.resources) == set(AGENTS)


AGENTS = {"ClusterIP": "ocf:heartbeat:IPaddr2", "Fencing": "stonith:fence_xvm"}


def test_a_healthy_cluster_has_no_orphans(captured: Read) -> None:
    assert pacemaker.parse_status(captured("crm_mon.xml")).orphans == ()


def test_resources_that_the_configuration_does_not_know_are_orphans_each_once(
    captured: Read,
) -> None:
    text = captured("crm_mon.xml")
    assert pacemaker.parse_status(text.replace('orphaned="false"', 'orphaned="true"')).orphans == (
        "ClusterIP",
        "WebSite",
    )
    assert pacemaker.parse_status(
        text.replace('orphaned="false"', 'orphaned="true"', 1)
    ).orphans == ("ClusterIP",)
    twice = text.replace('id="WebSite" resource_agent', 'id="ClusterIP" resource_agent').replace(
        'orphaned="false"', 'orphaned="true"'
    )
    assert pacemaker.parse_status(twice).orphans == ("ClusterIP",)


def test_the_digest_is_short_and_that_of_the_answer() -> None:
    digest = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
    assert pacemaker.read_digest(Answers(f"{digest}  -\n")) == "9f86d081884c"


def test_a_digest_that_cannot_be_read_names_the_node_and_the_reason() -> None:
    empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855  -\n"
    with pytest.raises(
        StudentError,
        match=r"can be read on pacemaker01(?s:.*)Could not connect(?s:.*)status pacemaker",
    ):
        pacemaker.read_digest(
            Answers(
                empty, "Could not connect to the CIB: Transport endpoint is not connected\n", 102
            )
        )


class Controller:
    """A node that answers `crm_mon` and `crmadmin`; `asked` keeps the names that `crmadmin` got."""

    name = "pacemaker02"

    def __init__(self, status: str, answer: str) -> None:
        self.status, self.answer = status, answer
        self.asked: list[object] = []

    def run(self, command: str, *args: object, timeout: float) -> Result:
        self.asked += args
        return Result(
            self.name,
            command,
            0,
            self.answer if "crmadmin" in command else self.status,
            "",
        )


def controller(state: str, code: int = 0) -> str:
    crmd = f'<crmd node_name="pacemaker01" state="{state}" result="ok"/>'
    return (
        f'<pacemaker-result request="crmadmin">{crmd}<status code="{code}" '
        f'message="Disconnected"/></pacemaker-result>'
    )


def test_the_cluster_is_idle_when_the_dcs_controller_is_and_only_then(captured: Read) -> None:
    states = (
        "S_IDLE",
        "S_TRANSITION_ENGINE",
        "S_POLICY_ENGINE",
        "S_INTEGRATION",
        "S_NOT_DC",
        "",
        "s_idle",
    )
    nodes = [Controller(captured("crm_mon.xml"), controller(state)) for state in states]
    assert [pacemaker.idle(node) for node in nodes] == [
        True,
        False,
        False,
        False,
        False,
        False,
        False,
    ]
    assert [node.asked for node in nodes] == [["pacemaker01"]] * len(states)


#: What crmadmin of pacemaker 3.0.0 has printed.
ELECTED = """<pacemaker-result api-version="2.38" request="crmadmin --output-as=xml --dc_lookup">
  <dc node_name="pacemaker02"/>
  <status code="0" message="OK"/>
</pacemaker-result>"""


@pytest.mark.parametrize(("lookup", "state"), [(ELECTED, "S_IDLE"), ("", "S_NOT_DC")])
def test_the_elected_dc_counts_if_the_cib_still_names_the_old_one(captured, lookup, state):
    class AfterAPartition(Controller):
        def run(self, command, *args, timeout):
            self.answer = controller("S_IDLE" if args == ("pacemaker02",) else "S_NOT_DC")
            if "--dc_lookup" in command:
                self.answer = lookup
            return super().run(command, *args, timeout=timeout)

    assert pacemaker.read_controller_state(AfterAPartition(captured("crm_mon.xml"), "")) == state


def test_an_answer_without_a_controller_is_not_idle(captured: Read) -> None:
    assert (
        pacemaker.idle(
            Controller(
                captured("crm_mon.xml"), '<pacemaker-result><status code="0"/></pacemaker-result>'
            )
        )
        is False
    )


@pytest.mark.parametrize(
    "answer", ["", "Status of crmd@pacemaker01: S_IDLE (ok)", controller("S_IDLE", 107)]
)
def test_a_controller_that_does_not_answer_is_an_error_and_never_idle(
    captured: Read, answer: str
) -> None:
    with pytest.raises(StudentError):
        pacemaker.idle(Controller(captured("crm_mon.xml"), answer))


def test_without_pacemaker_nothing_is_idle(captured: Read) -> None:
    with pytest.raises(StudentError, match="pacemaker runs on pacemaker02"):
        pacemaker.idle(Controller(captured("crm_mon-down.xml"), controller("S_IDLE")))


def test_a_time_may_be_written_as_iso_8601_writes_it() -> None:
    assert [
        pacemaker.parse_duration(text) for text in ("PT4M", "PT240S", "P1DT1H", "30S", "PT", "P")
    ] == [
        240_000,
        240_000,
        90_000_000,
        30_000,
        0,
        0,
    ]


@pytest.mark.parametrize(
    ("text", "truth"),
    [
        ("true", True),
        ("Yes", True),
        ("1", True),
        ("on", True),
        ("no", False),
        ("0", False),
        ("", False),
    ],
)
def test_a_truth_value_has_many_forms(text: str, truth: bool) -> None:
    assert pacemaker.parse_boolean(text) is truth


def test_two_entries_of_one_node_stay_two() -> None:
    nodes = '<node name="a" online="true"/>' * 2 + '<node online="true"/>'
    status = pacemaker.parse_status(
        f"<pacemaker-result><nodes>{nodes}</nodes><status code='0'/></pacemaker-result>"
    )
    assert status.online == ("", "a", "a")


def test_a_node_that_still_joins_is_not_online(captured: Read) -> None:
    text = captured("crm_mon-failure.xml")
    joining = text.replace('pending="false"', 'pending="true"', 1)
    assert pacemaker.parse_status(text).online[1:] == pacemaker.parse_status(joining).online


@pytest.mark.parametrize("task", ["start", "migrate_to", "migrate_from"])
def test_a_failure_names_its_resource_and_its_task(task):
    failure = pacemaker.Failure(f"my_web_site_{task}_0", "node01", "error")
    assert (failure.resource, failure.task) == ("my_web_site", task)
