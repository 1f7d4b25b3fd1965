"""Bring a service to the node that a drill is about to break, or say what forbids that."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from copy import deepcopy

from lxml import etree

from halab.cluster import pacemaker, resource_tree, scheduler
from halab.cluster.pacemaker import Element
from halab.drills import drill_repair
from halab.drills.faults.administration import preferred, undone_with_quorum
from halab.drills.heal import run_with_quorum
from halab.drills.service import Service
lazy from halab.lab.node import Node

#: How the ids of our temporary bans begin.
BAN = "halab-drill-ban"
DELETE_BANS = (
    f"""cibadmin --delete-all --force --xpath '//rsc_location[starts-with(@id, "{BAN}")]'"""
)


@contextmanager
def service_on(node: Node, service: Service) -> Iterator[bool]:
    """Let the service run on this node during the block, if it can. It may still fail over.

    We move it by banning it from all other nodes for a moment. If the cluster would move it away
    again without these bans, a preference for this node holds it until the block ends. The block
    gets True in that case, and False otherwise.
    """
    would_leave = False
    with ExitStack() as stack:
        if node.lab.holder(service.address) != node.name:
            bans = etree.tostring(_make_bans(pacemaker.cib(node), service, node.name)).decode()
            with undone_with_quorum(node, DELETE_BANS):
                create = "cibadmin --create --scope constraints --xml-text %s"
                run_with_quorum(node.lab, create, bans)
                drill_repair.wait_for_actions(node.lab)
                # A preference also pulls the service back after the fault, so avoid it if we can.
                would_leave = node.lab.holder(service.address) == node.name and _would_leave(node)
                if would_leave:
                    stack.enter_context(preferred(node, service.resources[0]))
            drill_repair.wait_for_actions(node.lab)
        yield would_leave


def find_exclusion(member: Node, service: Service, name: str) -> str:
    """Name the permanent constraints that keep the service from the node `name`; else return "".

    We ask the scheduler on `member` whether it would start the service there, if it were banned
    from all other nodes. If not, we leave out constraints until it would: first each one alone,
    then all.
    """
    if member.lab.holder(service.address) == name:
        return ""
    cib = pacemaker.cib(member)

    def can_move(ignored: list[str], is_symmetric: bool = False) -> bool:
        """Tell whether the service would start on the node without the `ignored` constraints."""
        changed = deepcopy(cib)
        constraints = changed.findall("./configuration/constraints")[0]
        for constraint in list(constraints):
            if constraint.get("id") in ignored:
                constraints.remove(constraint)
        constraints.extend(_make_bans(cib, service, name))
        if is_symmetric:
            scheduler.set_option(changed, "symmetric-cluster", "true")
        operations = scheduler.simulate(member, changed).operations
        started = {
            step.resource for step in operations if step.task == "start" and step.node == name
        }
        not_cloned = {resource for resource in service.resources if not _find_clone(cib, resource)}
        return not_cloned <= started

    if can_move([]):
        return ""
    candidates = list_permanent_constraints(cib)
    for candidate in candidates:
        if can_move([candidate]):
            return f"the constraint {candidate}"
    if can_move(candidates):  # several of them rule it out, each by itself
        needed = []
        for candidate in candidates:
            if not can_move([other for other in candidates if other != candidate]):
                needed.append(candidate)
        return f"the constraints {' and '.join(needed)}"
    if can_move([], is_symmetric=True):
        return "symmetric-cluster=false, without a constraint for this node"
    return ""


def list_permanent_constraints(cib: Element) -> list[str]:
    """Return the ids of the constraints that may keep a resource from a node for good.

    These are colocations with a negative score, and locations. A location does not count if its
    rule depends on the date or on a transient node attribute, because those change by themselves.
    """
    transient = {pair.get("name") for pair in cib.iterfind(".//transient_attributes//nvpair")}
    names = []
    for constraint in cib.iterfind("./configuration/constraints/*"):
        attributes = {expression.get("attribute") for expression in constraint.iter("expression")}
        is_temporary = attributes & transient or constraint.find(".//date_expression") is not None
        keeps_apart = constraint.tag == "rsc_colocation" and constraint.get("score", "").startswith(
            "-"
        )
        if keeps_apart or (constraint.tag == "rsc_location" and not is_temporary):
            names.append(constraint.get("id", ""))
    return names


def _make_bans(cib: Element, service: Service, name: str) -> Element:
    """Return constraints that ban the address, and any primary role, from all nodes but one."""
    roles: dict[str, dict[str, str]] = {service.resources[0]: {}}
    for resource in service.resources:
        clone = _find_clone(cib, resource)
        if clone and _is_promotable(cib, clone):
            roles[clone] = {"role": "Promoted"}
    constraints = etree.Element("constraints")
    for node in cib.iterfind("./configuration/nodes/node"):
        other = node.get("uname", "")
        for resource, role in roles.items() if other != name else ():
            ban = {"id": f"{BAN}-{resource}-{other}", "rsc": resource, "node": other}
            etree.SubElement(constraints, "rsc_location", ban | role, score="-INFINITY")
    return constraints


def _find_clone(cib: Element, resource: str) -> str:
    """Return the id of the clone around a primitive; empty if it is in none."""
    for outer in resource_tree.list_parents(cib, resource):
        if outer.tag == "clone":
            return outer.get("id", "")
    return ""


def _is_promotable(cib: Element, clone: str) -> bool:
    path = f".//clone[@id='{clone}']/meta_attributes/nvpair[@name='promotable']"
    return any(pacemaker.parse_boolean(pair.get("value", "")) for pair in cib.iterfind(path))


def _would_leave(node: Node) -> bool:
    """Tell whether the cluster would move anything as soon as our bans are gone."""
    cib = deepcopy(pacemaker.cib(node))
    for constraint in cib.findall("./configuration/constraints/rsc_location"):
        if constraint.get("id", "").startswith(BAN):
            scheduler.remove(constraint)
    return scheduler.has_work(node, cib)
