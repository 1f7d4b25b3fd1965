from collections.abc import Callable

import pytest
from lxml import etree

from halab.cluster import effective
from halab.cluster.effective import Monitor
from halab.cluster.pacemaker import Element
from halab.core.command import Result
from halab.core.errors import CommandFailed
from halab.our_checks.ch03_pacemaker import option_names

Read = Callable[[str], str]


class Node:
    """Answers each command with the first text whose key is a part of it, and remembers it."""

    name = "pacemaker01"

    def __init__(self, **answers: str) -> None:
        self.answers = answers
        self.inputs: list[bytes] = []

    def run(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> Result:
        line = command % args if args else command
        self.inputs.append(input or b"")
        for key, answer in self.answers.items():
            if key in line:
                return Result(self.name, line, 0, answer, "")
        return Result(self.name, line, 1, "", "no such command")

    def check_output(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> str:
        return self.run(command, *args, timeout=timeout, input=input).check()


@pytest.fixture
def cib(captured: Read) -> Element:
    return etree.fromstring(captured("cib.xml"))


def test_a_resource_has_all_monitors_that_run_while_it_runs(captured: Read) -> None:
    """The CIB has a third one, with `role=Stopped`."""
    found = effective.parse_resources(etree.fromstring(captured("graph-first.xml")))
    address = found["ClusterIP"]
    assert address.agent == "ocf:heartbeat:IPaddr2"
    assert address.params == {"ip": "192.168.100.100", "cidr_netmask": "32"}
    assert address.monitors == (Monitor(10_000, 240_000), Monitor(600_000, 60_000))


def test_a_plain_resource_shows_the_defaults(captured: Read) -> None:
    plain = effective.parse_resources(etree.fromstring(captured("graph-first.xml")))[
        effective.PLAIN
    ]
    assert (plain.timeout, plain.monitors) == (240_000, (Monitor(60_000, 240_000),))


def test_the_scheduler_is_asked_about_one_node_where_nothing_runs_yet(
    captured: Read, cib: Element
) -> None:
    node = Node(crm_simulate=captured("graph-first.xml"))
    assert "ClusterIP" in effective.resources(node, cib, "pacemaker02")
    asked = etree.fromstring(node.inputs[0])
    assert [one.get("uname") for one in asked.iterfind(".//nodes/node")] == ["pacemaker02"]
    assert not asked.findall(".//lrm_resource")
    assert not asked.findall("./configuration/constraints/*")
    started = {"target-role": "Started", "is-managed": "true", "maintenance": "false"}
    for primitive in asked.iter("primitive"):  # whatever the defaults of all resources say
        pairs = primitive.iterfind("./meta_attributes/nvpair")
        assert started.items() <= {one.get("name"): one.get("value") for one in pairs}.items()


def test_the_first_set_of_options_comes_before_those_with_a_score(
    captured: Read, cib: Element
) -> None:
    node = Node(crm_simulate=captured("graph-first.xml"))
    effective.options(node, cib)
    asked = etree.fromstring(node.inputs[0])
    (options,) = asked.iterfind(f".//primitive[@id='{effective.PLAIN}']/instance_attributes")
    assert (options.get("id"), options.get("score")) == ("cib-bootstrap-options", "INFINITY")


#: Debian 13, pacemaker 3.0.0: `crm_resource --meta --get-parameter`, with and without a value.
FOUND = """<pacemaker-result api-version="2.38" request="crm_resource">
  <list name="attributes" count="1">
    <item name="resource-stickiness">100</item>
  </list>
  <status code="0" message="OK"/>
</pacemaker-result>"""
NOT_FOUND = """<pacemaker-result api-version="2.38" request="crm_resource">
  <status code="0" message="OK">
    <errors>
      <error>Attribute 'failure-timeout' not found for 'WebSite'</error>
    </errors>
  </status>
</pacemaker-result>"""


def test_a_meta_attribute_is_empty_if_nothing_sets_it() -> None:
    stickiness = effective.meta(Node(crm_resource=FOUND), "WebSite", "resource-stickiness")
    failure_timeout = effective.meta(Node(crm_resource=NOT_FOUND), "WebSite", "failure-timeout")
    assert (stickiness, failure_timeout) == ("100", "")


def test_the_timeouts_of_all_operations(captured: Read, cib: Element) -> None:
    node = Node(crm_simulate=captured("graph-first.xml"))
    found = effective.compute_timeouts(node, cib)
    assert found["ClusterIP", "start"] == 240_000
    assert {name for name, _ in found} >= {"ClusterIP", "WebSite"}


DESCRIPTION = "<resource-agent><parameters><parameter name='%s'/></parameters></resource-agent>"


def test_a_name_that_no_daemon_describes_is_unknown() -> None:
    text = "<cib><configuration><crm_config><nvpair name='%s'/></crm_config></configuration></cib>"
    node = Node(metadata=DESCRIPTION % "stonith-enabled")
    for name, unknown in (
        ("stonith-enabled", []),
        ("last-lrm-refresh", []),
        ("stonith-enable", ["stonith-enable (did you mean stonith-enabled?)"]),
        ("zzz", ["zzz"]),
    ):
        assert (
            list(map(str, option_names.list_unknown(node, etree.fromstring(text % name))))
            == unknown
        )


def test_a_default_is_unknown_only_where_pacemaker_lists_them() -> None:
    cib = etree.fromstring(
        "<cib><configuration><rsc_defaults><nvpair name='x'/></rsc_defaults></configuration></cib>"
    )
    listed = f"<pacemaker-result>{DESCRIPTION % 'priority'}<status code='0'/></pacemaker-result>"
    old = Node(metadata=DESCRIPTION % "a")
    new = Node(metadata=DESCRIPTION % "a", crm_resource=listed)
    assert option_names.list_unknown(old, cib) == []
    assert list(map(str, option_names.list_unknown(new, cib))) == ["x"]


def test_daemons_that_describe_nothing_are_an_error(cib: Element) -> None:
    with pytest.raises(CommandFailed):
        option_names.list_unknown(Node(), cib)


class Scores(Node):
    """A scheduler for which a location constraint `x` or `y` adds to one node's score."""

    def run(
        self, command: str, *args: object, timeout: float = 30, input: bytes | None = None
    ) -> Result:
        scores = [5 if name in (input or b"") else 0 for name in (b'id="x"', b'id="y"')]
        weight = "".join(
            f"<node_weight id='ClusterIP' node='node{number}' score='{score}'/>"
            for number, score in enumerate(scores)
        )
        text = f"<pacemaker-result><allocations>{weight}</allocations></pacemaker-result>"
        return Result(self.name, command, 0, text, "")


def test_a_location_counts_if_it_changes_a_score(cib: Element) -> None:
    constraints = cib.find("./configuration/constraints")
    assert constraints is not None
    assert effective.find_effective_locations(Scores(), cib, "ClusterIP") == []
    etree.SubElement(constraints, "rsc_location", id="x")
    assert effective.find_effective_locations(Scores(), cib, "ClusterIP") == ["x"]
    etree.SubElement(constraints, "rsc_location", id="y")  # now all nodes are equal again
    assert effective.find_effective_locations(Scores(), cib, "ClusterIP") == []


def test_a_node_that_the_status_does_not_know_can_start_resources(captured):
    cib = etree.fromstring(captured("cib.xml").encode())
    cib.find("status").clear()
    (state,) = effective._copy_for_fresh_start(cib, "pacemaker02").iter("node_state")
    assert (state.get("uname"), state.get("crmd")) == ("pacemaker02", "online")
