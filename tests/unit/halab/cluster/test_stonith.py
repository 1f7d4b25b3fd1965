import pytest

from halab.cluster import fencing
from halab.core.command import Result
from halab.core.errors import StudentError
from halab.our_checks.common import stonith
from halab.our_checks.common.stonith import Device

#: Debian 13, pacemaker 3.0.0: the operations of fence devices in the graph of `crm_simulate`.
GRAPH = """<transition_graph>
<synapse id="0"><action_set>
  <rsc_op id="15" operation="monitor" operation_key="Fencing_monitor_60000" on_node="pacemaker02">
    <primitive id="Fencing" class="stonith" type="fence_xvm"/>
    <attributes CRM_meta_interval="60000" CRM_meta_name="monitor" CRM_meta_timeout="240000" \
crm_feature_set="3.20.0" key_file="/etc/cluster/own.key" pcmk_host_map="n1:m1;n2:m2;"/>
  </rsc_op></action_set><inputs/></synapse>
<synapse id="1"><action_set>
  <rsc_op id="14" operation="start" operation_key="Fencing_start_0" on_node="pacemaker02">
    <primitive id="Fencing" class="stonith" type="fence_xvm"/>
    <attributes CRM_meta_on_node="pacemaker02" CRM_meta_timeout="240000" \
crm_feature_set="3.20.0" key_file="/etc/cluster/own.key" pcmk_host_map="n1:m1;n2:m2;"/>
  </rsc_op></action_set><inputs/></synapse>
<synapse id="2"><action_set>
  <rsc_op id="9" operation="monitor" operation_key="Aux_monitor_0" on_node="pacemaker03">
    <primitive id="Aux" class="stonith" type="null"/>
    <attributes CRM_meta_op_target_rc="7" CRM_meta_timeout="240000" hostlist="n1 n2"/>
  </rsc_op></action_set><inputs/></synapse>
<synapse id="3"><action_set>
  <rsc_op id="10" operation="start" operation_key="Aux_start_0" on_node="pacemaker03">
    <primitive id="Aux" class="stonith" type="null"/>
    <attributes CRM_meta_timeout="240000" hostlist="n1 n2"/>
  </rsc_op></action_set><inputs/></synapse>
<synapse id="4"><action_set>
  <rsc_op id="11" operation="start" operation_key="ClusterIP_start_0" on_node="pacemaker03">
    <primitive id="ClusterIP" class="ocf" provider="heartbeat" type="IPaddr2"/>
    <attributes CRM_meta_timeout="240000" ip="192.168.100.100"/>
  </rsc_op></action_set><inputs/></synapse>
</transition_graph>
"""
#: Debian 13, pacemaker 3.0.0: what a fencer writes to the journal.
JOURNAL = """\
 notice: Client pacemaker-controld.138 wants to fence (reboot) pacemaker03 using any device
 notice: Requesting peer fencing (reboot) targeting pacemaker03
 notice: Delaying 'reboot' action targeting pacemaker03 using Fencing for 600s
 error: Operation 'reboot' [1384] targeting pacemaker03 using Fencing could not be executed: \
Timed out (Fence agent did not complete within 1s)
 notice: Operation 'reboot' [12] targeting pacemaker02 using Fencing returned 0
 notice: Couldn't find anyone to fence (reboot) pacemaker03 using Gone
 notice: Operation 'reboot' targeting pacemaker03 by unknown node for \
pacemaker-controld.138@pacemaker02: Error occurred (No fence device)
"""
#: Debian 13, pacemaker 3.0.0, `stonith_admin --list pacemaker02 --output-as=xml`.
LIST = """<pacemaker-result api-version="2.38" \
request="stonith_admin --list pacemaker02 --output-as=xml">
  <list name="registered fence devices" count="2">
    <item name="device">Typo</item>
    <item name="device">Fencing</item>
  </list>
  <status code="0" message="OK"/>
</pacemaker-result>
"""
NONE = """<pacemaker-result api-version="2.38" \
request="stonith_admin --list nobody --output-as=xml">
  <list name="registered fence devices" count="0"/>
  <status code="0" message="OK"/>
</pacemaker-result>
"""


def device(**params: str) -> Device:
    return Device("D", "fence_xvm", params, True)


class Node:
    """A node whose commands answer with these texts, chosen by a word of the command."""

    name = "pacemaker01"

    def __init__(self, **answers: str) -> None:
        self.answers = {"cibadmin": "<cib/>", "crm_simulate": GRAPH, **answers}

    def run(self, command: str, *args: object, **options: object) -> Result:
        (text,) = [text for word, text in self.answers.items() if word in command]
        return Result(self.name, command, 0, text, "")


def test_only_fence_devices() -> None:
    assert stonith.read_devices(Node()) == {
        "Aux": Device("Aux", "null", {"hostlist": "n1 n2"}, False),
        "Fencing": Device(
            "Fencing",
            "fence_xvm",
            {"key_file": "/etc/cluster/own.key", "pcmk_host_map": "n1:m1;n2:m2;"},
            True,
        ),
    }


def test_the_key_file_of_the_first_device() -> None:
    assert stonith.find_key_file(Node()) == "/etc/cluster/own.key"
    assert stonith.find_key_file(Node(crm_simulate="<transition_graph/>")) == fencing.KEY


def test_what_the_fencer_wrote_about_its_devices() -> None:
    assert stonith.read_attempts(Node(journalctl=JOURNAL), "pacemaker03", 0) == [
        "Delaying 'reboot' action targeting pacemaker03 using Fencing for 600s",
        "Operation 'reboot' targeting pacemaker03 using Fencing could not be executed: "
        "Timed out (Fence agent did not complete within 1s)",
        "Couldn't find anyone to fence (reboot) pacemaker03 using Gone",
    ]


def test_a_device_that_was_asked_for_something_else() -> None:
    graph = GRAPH.replace("key_file=", 'pcmk_reboot_action="status" key_file=')
    node = Node(journalctl=JOURNAL, crm_simulate=graph)
    assert stonith.read_attempts(node, "pacemaker02", 0) == [
        "Operation 'reboot' targeting pacemaker02 using Fencing returned 0: "
        "Fencing was asked for `status`"
    ]


@pytest.mark.parametrize("text", ["n1:m1;n2:m2", "n1:m1 n2:m2;", " n2:m2\tn1:m1"])
def test_a_node_is_mapped_to_its_machine(text: str) -> None:
    assert [device(pcmk_host_map=text).port(name) for name in ("n1", "n2", "n3")] == [
        "m1",
        "m2",
        "n3",
    ]


def test_a_map_may_have_equals_signs_and_names_in_capitals() -> None:
    mapped = device(pcmk_host_map="N1=m1;n2:m2")
    assert [mapped.port(name) for name in ("n1", "N2", "n3")] == ["m1", "m2", "n3"]


def test_a_machine_that_is_given_goes_before_the_map() -> None:
    assert device(port="m7", pcmk_host_map="n1:m1").port("n1") == "m7"


def test_what_the_agent_reads() -> None:
    asked = device(key_file="/k", pcmk_host_map="n1:m1", pcmk_delay_base="5s").request(
        "status", "n1"
    )
    assert asked == "action=status\nkey_file=/k\nport=m1\n"
    assert device(pcmk_host_argument="none").request("off", "n1") == "action=off\n"
    assert device(pcmk_host_argument="plug").request("off", "n1") == "action=off\nplug=n1\n"


def test_lists() -> None:
    assert stonith.parse_items(LIST) == ("Fencing", "Typo")
    assert stonith.parse_items(NONE) == ()
    with pytest.raises(StudentError):
        stonith.parse_items("stonith_admin: no")
