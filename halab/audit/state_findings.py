"""Find what somebody has left behind: maintenance, a standby, a failure, a ban, ignored quorum.

Most of these are remarks. If one of them causes an outage, that outage is a fault of its own.
"""

from collections.abc import Iterator

from halab.audit import configuration, repairs
from halab.audit.findings import Finding
from halab.audit.obstacles import FAIL_COUNT, RESTRICTIVE_VALUES
from halab.audit.repairs import Repair
from halab.audit.starting_point import StartingPoint
from halab.audit.votes import Votes
from halab.cluster.pacemaker import parse_boolean, parse_score

#: crm_mon also reports standby for a node that still joins, or after a failure with that on-fail.
LIKE_STANDBY = ("pending", "standby_onfail")


def list_findings(cluster: StartingPoint, options: dict[str, str], votes: Votes) -> list[Finding]:
    findings = [*_check_nodes(cluster), *_check_unmanaged(cluster), *_check_leftovers(cluster)]
    if parse_boolean(options.get("maintenance-mode", "")):
        findings.append(
            Finding(
                "maintenance-mode",
                "maintenance-mode",
                "The whole cluster is in maintenance (maintenance-mode)",
                "It monitors and recovers nothing.",
                repairs.set_option("maintenance-mode", "false"),
            )
        )
    if options.get("no-quorum-policy", "").lower() == "ignore":
        findings.append(_make_quorum_ignored(cluster, votes))
    return findings


def _make_quorum_ignored(cluster: StartingPoint, votes: Votes) -> Finding:
    """For a pair this is only a remark: older guides do so, and two_node has the same effect."""
    is_pair = len(cluster.members) <= 2 and not votes.of_device
    consequence = "In a partition, each side fences the other or starts everything."
    repair = Repair()
    if is_pair:
        consequence += " A pair needs `two_node: 1` in corosync.conf instead, so set that first."
    for node in cluster.members:
        if node not in cluster.online_machines:  # without its vote, the cluster might stop
            repair += repairs.start_node(node)
    repair += repairs.set_option("no-quorum-policy", "stop")
    return Finding(
        "quorum-ignored",
        "no-quorum-policy",
        "The cluster ignores quorum (no-quorum-policy)",
        consequence,
        Repair() if is_pair and not votes.is_two_node else repair,
        is_fault=not is_pair,
    )


def _check_nodes(cluster: StartingPoint) -> Iterator[Finding]:
    idle = "It can take nothing over."
    for machine in cluster.machines:
        node = machine.get("name", "")
        if machine.get("type") == "member" and machine.get("online") != "true":
            repair = repairs.start_node(node)
            yield Finding("node-offline", node, f"{node} is offline", idle, repair, is_fault=False)
        elif machine.get("standby") == "true" and "true" not in map(machine.get, LIKE_STANDBY):
            repair = repairs.end_standby(node)
            yield Finding("standby", node, f"{node} is in standby", idle, repair, is_fault=False)
        if machine.get("maintenance") == "true":
            yield Finding(
                "node-maintenance",
                node,
                f"{node} is in maintenance",
                "The cluster neither monitors nor recovers what runs there.",
                repairs.end_node_maintenance(node),
            )


def _check_unmanaged(cluster: StartingPoint) -> Iterator[Finding]:
    """Name the primitive, group, clone or defaults that have the setting, as a repair must."""
    if cluster.at_rest.status.find("resources//resource[@managed='false']") is None:
        return
    owners = "configuration/resources//*[meta_attributes] | configuration/rsc_defaults"
    for owner in configuration.select(cluster.cib, owners):
        values = configuration.get_pairs(owner, "meta_attributes")
        repair = Repair()
        for name in ("is-managed", "maintenance"):
            if values.get(name, "").lower() in RESTRICTIVE_VALUES[name]:
                repair += repairs.delete_meta_attribute(owner, name)
        if repair.crm:
            name = owner.get("id", "rsc_defaults")
            what = owner.get("id", "the resources, because of rsc_defaults")
            problem = f"The cluster does not manage {what}"
            yield Finding("unmanaged", name, problem, "It recovers nothing of that.", repair)


def _check_leftovers(cluster: StartingPoint) -> Iterator[Finding]:
    for constraint in cluster.cib.iterfind("configuration/constraints/rsc_location"):
        name = constraint.get("id", "")
        if name.startswith("cli-") and constraint.find(".//date_expression") is None:
            yield Finding(
                "forgotten-move",
                name,
                f"A move or a ban has left the constraint {name}",
                "It keeps the resource on or off that node for good, which can prolong an outage.",
                repairs.delete_constraint(name),
                is_fault=False,
            )
    defined = {primitive.get("id") for primitive in configuration.list_primitives(cluster.cib)}
    for pair in cluster.cib.iterfind("status/node_state/transient_attributes//nvpair"):
        counted = FAIL_COUNT.fullmatch(pair.get("name", ""))
        if counted and counted[1] in defined and parse_score(pair.get("value")) > 0:
            name = counted[1]
            yield Finding(
                "failure",
                name,
                f"{name} has failed, and nobody has cleared that",
                "At its migration-threshold, or after one failed start, it no longer runs on that "
                "node. Mend the cause first.",
                repairs.clean_up(name, is_device=name in cluster.at_rest.devices),
                is_fault=False,
            )
