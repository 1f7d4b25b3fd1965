"""Bring the cluster of a CIB to rest, so that each simulated loss starts from there."""

import re
from copy import deepcopy
from dataclasses import dataclass

from lxml import etree

from halab.audit import assumptions, configuration, schema_errors
from halab.audit.repairs import read_dc_version
from halab.audit.simulation import (
    TOO_SLOW,
    Outcome,
    Refused,
    list_changes,
    name_of,
    read_state,
    simulate_until_rest,
)
from halab.audit.wording import join_names
from halab.cluster import effective, scheduler
from halab.cluster.pacemaker import Element
from halab.core.shell import Shell

#: For a CIB that names no schema.
DEFAULT_SCHEMA = "pacemaker-3.9"
#: Pacemaker 3 has dropped some schemas of 1.1, and knows none of its successors'.
OTHER_SCHEMAS = ("pacemaker-1.3", "pacemaker-2.10", "pacemaker-3.10", "pacemaker-4.0")
#: Options that pacemaker 3.0.2 has renamed from `stonith-…` to `fencing-…`, and that change a plan.
RENAMED = ("enabled", "action", "watchdog-timeout")


@dataclass(frozen=True)
class StartingPoint:
    """A cluster before any loss.

    `cib` is the saved one, in a form that our pacemaker reads. `at_rest` is its cluster once the
    pending work is done. `notes` say what we assumed, and `not_judged` what stays unknown.
    """

    cib: Element
    at_rest: Outcome
    notes: list[str]
    not_judged: list[str]

    @property
    def members(self) -> list[str]:
        """The names of the cluster nodes, online or not."""
        nodes = self.at_rest.status.iterfind("nodes/node[@type='member']")
        return [node.get("name", "") for node in nodes]

    @property
    def machines(self) -> list[Element]:
        """The cluster nodes and remote nodes, as crm_mon shows them. A guest node is a resource."""
        path = "nodes/node[@type != 'ping' and not(@id_as_resource)]"
        return configuration.select(self.at_rest.status, path)

    @property
    def online_machines(self) -> list[str]:
        """The names of the cluster nodes and remote nodes that can still be lost."""
        return [
            node.get("name", "")
            for node in self.machines
            if node.get("online") == "true" and node.get("unclean") != "true"
        ]

    def list_survivors(self, lost: str) -> list[str]:
        """Return the cluster nodes that are online after the loss of one node."""
        members = self.members
        return [name for name in self.online_machines if name in members and name != lost]


def settle(shell: Shell, saved: Element) -> StartingPoint:
    """Let the cluster finish its pending work, which would look like an effect of each loss.

    Raises StudentError if pacemaker cannot compute with the CIB.
    """
    cib = deepcopy(saved)
    notes = _use_older_names(cib)
    _use_newer_fail_counts(cib)
    not_judged = []
    cib.attrib.pop("crm_feature_set", "")  # pacemaker refuses the file of any newer version
    for key in ("epoch", "num_updates", "admin_epoch"):
        cib.set(key, cib.get(key, "0"))
    own_schema = cib.get("validate-with", DEFAULT_SCHEMA)

    outcomes = _start_with_any_schema(shell, cib, own_schema)
    if cib.get("validate-with") != own_schema:
        notes.append(f"Its own schema did not work here, so we took {cib.get('validate-with')}.")
    if not outcomes[-1].nodes("online"):
        not_judged.append("what runs now, because the status shows no node online")
        etree.strip_elements(cib, "node_state")
        outcomes = _start(shell, cib)
    if not outcomes[-1].is_at_rest and _has_history(cib):
        not_judged.append(f"{_name_restless(outcomes)}, whose history never comes to rest")
        etree.strip_elements(cib, "lrm")
        outcomes = _start(shell, cib)
    if not outcomes[-1].is_at_rest:
        raise Refused(f"its cluster starts or stops {_name_restless(outcomes)} forever")
    at_rest = outcomes[-1]

    if cib.find("status/node_state") is None:
        notes.append("The CIB has no status, so we started all its nodes and resources.")
    saved_state = at_rest
    if not _has_history(cib):
        notes += _assume_what_agents_report(deepcopy(cib))
    elif not outcomes[0].is_at_rest:
        notes.append("The cluster had work to do when this CIB was saved. We let it finish first.")
        saved_state = read_state(shell, _copy_for_speed(cib))
        if pending := sorted(_list_services(at_rest) - _list_services(saved_state)):
            not_judged.append(f"{join_names(pending)}, which did not run when the CIB was saved")
    on_several = configuration.select(
        saved_state.status, ".//resource[@nodes_running_on > 1][@failed='false']"
    )
    if names := join_names(map(name_of, on_several)):
        not_judged.append(f"{names}, which ran on several nodes at once")
    if left_out := sorted(_list_primitive_ids(cib) - _list_primitive_ids(at_rest.cib)):
        not_judged.append(f"{join_names(left_out)}, whose kind this pacemaker no longer has")
    return StartingPoint(cib, at_rest, notes + _describe(cib, at_rest), not_judged)


def name_primary(resource: str) -> str:
    """Return what the audit calls the promoted instance of a resource."""
    return f"the promoted role of {resource}"


def _start_with_any_schema(shell: Shell, cib: Element, own_schema: str) -> list[Outcome]:
    """Run `_start` with the first schema that works, which then stays in the CIB."""
    schemas = list(dict.fromkeys([own_schema, *OTHER_SCHEMAS]))
    refusals = []
    for schema in schemas:
        cib.set("validate-with", schema)
        try:
            return _start(shell, cib)
        except Refused as refusal:
            if refusal.status in (None, TOO_SLOW):  # no other schema would help
                raise
            refusals.append(refusal)
    for schema in (own_schema, DEFAULT_SCHEMA):
        cib.set("validate-with", schema)
        if mistake := schema_errors.locate_mistake(shell, cib):
            raise Refused(mistake)
    raise refusals[0]


def _start(shell: Shell, cib: Element) -> list[Outcome]:
    """Simulate a CIB until its cluster is at rest. Without a status, start all its nodes."""
    simulated = _copy_for_speed(cib)
    if cib.find("status/node_state") is None:
        _start_all_nodes(simulated)
    if not _has_history(cib):
        _assume_what_agents_report(simulated)
    return simulate_until_rest(shell, simulated)


def _start_all_nodes(cib: Element) -> None:
    """Write a status in which each cluster node is online.

    With `--node-up`, crm_simulate would also take each guest and remote node for a cluster node.
    """
    nodes = configuration.select(cib, "configuration/nodes/node[not(@type='remote')]")
    for node in nodes:
        names = {"id": node.get("id", ""), "uname": node.get("uname", "")}
        etree.SubElement(next(cib.iter("status")), "node_state", names | effective.ONLINE)
    for primitive in configuration.list_primitives(cib):
        if configuration.get_agent(primitive) == "ocf:pacemaker:remote":
            # It comes online with its connection, but crm_mon shows that only if it has a state.
            name = primitive.get("id", "")
            remote = {"id": name, "uname": name, "remote_node": "true", "in_ccm": "true"}
            etree.SubElement(next(cib.iter("status")), "node_state", remote)
    cib.set("have-quorum", "1")
    cib.set("dc-uuid", nodes[0].get("id", ""))


def _assume_what_agents_report(cib: Element) -> list[str]:
    """Change a CIB without a history as if its agents had run. Returns the notes that say so."""
    return assumptions.assume_rules_are_met(cib) + assumptions.assume_promotion_scores(cib)


def _copy_for_speed(cib: Element) -> Element:
    """Return a copy without probes, and without the monitors that have never failed.

    They place nothing, but crm_simulate goes through the whole CIB for each operation.
    """
    changed = deepcopy(cib)
    scheduler.set_option(changed, "enable-startup-probes", "false")
    failed = set()
    for history in changed.findall("status//lrm_resource"):
        operations = history.findall("lrm_rsc_op")
        if any("_last_failure_" in operation.get("id", "") for operation in operations):
            failed.add(name_of(history))
        elif all(_is_idle_probe(operation) for operation in operations):
            scheduler.remove(history)
        elif any(operation.get("interval") == "0" for operation in operations):
            for operation in operations:
                if operation.get("interval") != "0" and operation.get("rc-code") == "0":
                    history.remove(operation)
    for primitive in configuration.list_primitives(changed):
        if primitive.get("id") not in failed and primitive.get("type") != "remote":
            for monitor in primitive.findall("operations/op[@name='monitor']"):
                if len(monitor) == 0:  # another element may refer to a set in it
                    scheduler.remove(monitor)
    return changed


def _is_idle_probe(operation: Element) -> bool:
    """Tell whether an entry of the history only says that a resource does not run there."""
    wanted = {"operation": "monitor", "interval": "0", "rc-code": "7"}
    return all(operation.get(key) == value for key, value in wanted.items())


def _use_older_names(cib: Element) -> list[str]:
    """Rename the options that our pacemaker may not know yet. Returns the notes that say so."""
    notes = []
    for name in RENAMED:
        new, old = f"fencing-{name}", f"stonith-{name}"
        pairs = _find_options(cib, new)
        if pairs and () < read_dc_version(cib) < (3, 0, 2):
            notes.append(f"We left {new} out, because your pacemaker knows it only as {old}.")
            for pair in pairs:
                scheduler.remove(pair)
        elif pairs:
            notes.append(f"We read {new} as {old}. Before 3.0.2, pacemaker ignores the new name.")
            for pair in _find_options(cib, old):  # the new name overrides the old one
                scheduler.remove(pair)
            for pair in pairs:
                pair.set("name", old)
    return notes


def _use_newer_fail_counts(cib: Element) -> None:
    """Give each fail count an operation. It had none before 1.1.17, and would now be ignored."""
    for pair in cib.iterfind("status//transient_attributes//nvpair"):
        if re.fullmatch(r"(fail-count|last-failure)-[^#]+", pair.get("name", "")):
            pair.set("name", f"{pair.get('name')}#start_0")


def _find_options(cib: Element, name: str) -> list[Element]:
    return cib.findall(f"configuration/crm_config//nvpair[@name='{name}']")


def _has_history(cib: Element) -> bool:
    return cib.find("status//lrm_resource") is not None


def _name_restless(outcomes: list[Outcome]) -> str:
    """Name the resources and nodes on which the last transition still acted."""
    resources = {change.resource for change in list_changes(outcomes[-1].graph)}
    return join_names(sorted(resources | outcomes[-1].fenced))


def _list_primitive_ids(cib: Element) -> set[str]:
    return {primitive.get("id", "") for primitive in configuration.list_primitives(cib)}


def _list_services(state: Outcome) -> set[str]:
    """Return the names of the services that run, and of their promoted roles."""
    services = {instance.resource for instance in state.running} - state.devices
    return services | {name_primary(item.resource) for item in state.running if item.promoted}


def _describe(cib: Element, at_rest: Outcome) -> list[str]:
    """Return notes on what a reader of the table must know about the cluster before a loss."""
    notes = []
    running = {instance.resource for instance in at_rest.running}
    unmanaged = at_rest.status.iterfind("resources//resource[@managed='false'][@blocked='false']")
    offline = at_rest.status.iterfind("nodes/node[@online='false']")
    for text, names in {
        "Down before any loss": _list_primitive_ids(at_rest.cib) - running,
        "Not recovered after a loss, because of maintenance mode or is-managed=false": {
            name_of(resource) for resource in unmanaged
        },
        "Offline before any loss": {node.get("name", "") for node in offline},
    }.items():
        if names:
            notes.append(f"{text}: {', '.join(sorted(names))}.")
    if at_rest.cib.get("have-quorum") not in ("1", "true"):
        notes.append("The cluster has no quorum even before a loss.")
    values = {pair.get("value", "").lower() for pair in _find_options(cib, "stonith-enabled")}
    if values & {"false", "off", "no", "n", "0"}:
        notes.append(
            "Fencing is off, so the cluster assumes that a lost node is off. If that node is in "
            "fact still running, each resource that moves will run on two nodes at once."
        )
    if cib.find(".//date_expression") is not None:
        when = "the time that the file names" if cib.get("execution-date") else "this moment"
        notes.append(f"Its rules by time were evaluated for {when}, in UTC.")
    return notes
