"""The experiments of chapter 10: what halab does around each cell with `--watch`."""

from halab.cluster import pacemaker
from halab.core.errors import StudentError
from halab.core.timeouts import WAITS, eventually
from halab.drills import until
from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment, announce
from halab.experiments.watch import Watch, has_moved, is_idle, is_whole
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.drill_steps import wait_for_all_nodes
from ..common.experiments import Look, bring_service_to, delete_rules, describe_outage

#: Seconds in which the nodes notice a change of the gateway. Meanwhile the cluster is idle.
PINGS = 30
#: Selects every constraint that names both resources.
BOTH = '//constraints/*[.//@*="ClusterIP" and .//@*="WebSite"]'
#: The two constraints that a cell deletes by name: their ids, and their XML.
CONSTRAINT_IDS = {"website-with-ip", "apache-after-ip"}
CONSTRAINTS = """<constraints>
<rsc_colocation id="website-with-ip" score="INFINITY" rsc="WebSite" with-rsc="ClusterIP"/>
<rsc_order id="apache-after-ip" kind="Mandatory" first="ClusterIP" then="WebSite"/>
</constraints>"""


def read_pingd(node: Node) -> str:
    """Return the node's attribute `pingd`; empty if it has none."""
    query = "crm_attribute --node %s --name pingd --lifetime reboot --query --quiet"
    return node.run(query, node.name).stdout.strip()


def until_pinged(lab: Lab) -> None:
    """Wait until every node has reached the gateway."""
    eventually(
        lambda: lab.each(read_pingd),
        lambda values: not {"", "0"} & set(values.values()),
        within="resource",
        what="every node has a pingd above 0",
    )
    until.idle(lab.nodes[0])


def _wait_for_fenced_node(lab: Lab) -> None:
    """Wait until a fenced node has returned."""
    lab.close()
    if not wait_for_all_nodes(lab):
        until.all_ready(lab)  # says what is missing
    until_pinged(lab)


def _jam_lamp(lab: Lab) -> None:
    """Let the resource Lamp run on the third node, and make its next stop fail.

    An earlier try may have stopped it. Raises StudentError if the resource does not exist.
    """
    first, last = lab.nodes[0], lab[3]
    _wait_for_fenced_node(lab)
    if pacemaker.cib(first).find(".//primitive[@id='Lamp']") is None:
        raise StudentError("the resource Lamp", "none", "run the cell above that makes it")
    if lab.where("Lamp") != last.name:
        first.check_output("crm --wait resource start Lamp", timeout=WAITS["resource"])
    last.check_output("touch /run/jam")


def _install_named_constraints(lab: Lab) -> None:
    """Tie WebSite to ClusterIP with the two constraints that the cell deletes by name.

    The student may have other names, or a group, because chapter 05 accepts those.
    """
    first = lab.nodes[0]
    cib = pacemaker.cib(first)
    for group in cib.iterfind("configuration/resources/group"):
        if group.get("id") != "Site" and group.find("primitive[@id='WebSite']") is not None:
            first.check_output("crm configure delete %s", group.get("id"))  # its members stay
            announce(f"dissolved your group {group.get('id')}")
    ties = set()
    for constraint in pacemaker.cib(first).iterfind("configuration/constraints/*"):
        values = {value for element in constraint.iter() for value in element.values()}
        if {"ClusterIP", "WebSite"} <= values:
            ties.add(constraint.get("id"))
    if ties != CONSTRAINT_IDS:
        first.check_output("cibadmin --delete-all --force --xpath %s", BOTH)
        first.check_output("cibadmin --create --scope constraints --xml-text %s", CONSTRAINTS)
        announce("tied WebSite to ClusterIP with the two constraints that this cell names")


def _report_rolling_update(watch: Watch) -> dict[str, Fact]:
    moves = max(len(watch.history.servers) - 1, 0)
    why = "It moves only when its own node leaves, and then to a node that is already updated."
    return {
        "moves": Fact("How often does the site move?", moves, why),
        "seconds": describe_outage(watch, "A planned move costs only the stops and the starts."),
    }


def _serve_on_first_node(lab: Lab) -> None:
    until_pinged(lab)
    bring_service_to(lab[1])


def _report_move(watch: Watch) -> dict[str, Fact]:
    why = "It does if a rule bans it from a node whose pingd is 0."
    return {"moves": Fact("Does the site move?", watch.server not in (None, watch.home), why)}


def _has_site_stopped(watch: Watch) -> bool:
    return set(watch.lab.each(read_pingd).values()) == {"0"} and is_idle(watch) and not watch.server


def _report_page(watch: Watch) -> dict[str, Fact]:
    why = "A rule with -inf holds even when no other node is left."
    return {"page": Fact("Is the page still served?", bool(watch.server), why)}


def _prepare_failed_stop(lab: Lab) -> int | None:
    """Jam the lamp, and return a number that changes when the third node's machine restarts."""
    _jam_lamp(lab)
    return lab.hypervisor.pid(lab[3].name)


def _is_fenced(watch: Watch[int | None]) -> bool:
    return watch.lab.hypervisor.pid(watch.lab[3].name) != watch.prepared


def _report_fencing(watch: Watch[int | None]) -> dict[str, Fact]:
    why = "Only a power cut makes certain that a resource has stopped."
    return {"fenced": Fact("Does the node lose its power?", _is_fenced(watch), why)}


EXPERIMENTS = {
    "no constraints": Look(_install_named_constraints, over=is_idle),
    "one node without pings": Experiment(
        _serve_on_first_node, over=has_moved, facts=_report_move, undo=delete_rules, patience=PINGS
    ),
    "no pings at all": Experiment(
        over=_has_site_stopped, facts=_report_page, continues=True, patience=PINGS
    ),
    "pings again": Experiment(continues=True, draws=False, noted=False, patience=PINGS),
    "failed stop": Look(_prepare_failed_stop, over=_is_fenced, facts=_report_fencing),
    "afterwards": Look(_wait_for_fenced_node),
    "rolling update": Experiment(_serve_on_first_node, over=is_whole, facts=_report_rolling_update),
}
