"""Find roles where there are none, and no roles where an agent needs them."""

from collections.abc import Iterator
from copy import deepcopy

from lxml import etree

from halab.audit import configuration, repairs
from halab.audit.agents import Metadata
from halab.audit.configuration import PROMOTED, UNPROMOTED
from halab.audit.findings import Finding
from halab.audit.repairs import Repair
from halab.cluster.effective import Resource
from halab.cluster.pacemaker import Element
from halab.core.command import quote

#: The agents that serve nobody until they are promoted. Others with roles, such as mysql or
#: SAPInstance, also work as plain resources.
NEEDS_ROLES = ("drbd", "pgsqlms", "SAPHana", "SAPHanaController", "galera", "ag", "Stateful")
#: An attribute of a constraint that names a resource -> those with its role or its action.
ROLE_ATTRIBUTES = {
    "rsc": ("role", "rsc-role"),
    "with-rsc": ("with-rsc-role",),
    "first": ("first-action",),
    "then": ("then-action",),
}
ROLE_WORDS = (*PROMOTED, *UNPROMOTED, "promote", "demote")


def check_promotable(
    primitive: Element, resource: Resource, metadata: Metadata | None, saved: Element
) -> Finding | None:
    """Return a finding if an agent with roles runs outside a promotable clone."""
    if configuration.is_promotable(primitive):
        return None
    name, outermost = primitive.get("id", ""), configuration.get_outermost(primitive)
    roles = [monitor.get("role") for monitor in configuration.list_monitors(primitive)]
    is_cloned = outermost.tag == "clone"
    has_roles = metadata.has_roles if metadata else any(role in PROMOTED for role in roles)
    needs_roles = (
        configuration.get_agent_type(primitive) in NEEDS_ROLES
        or resource.params.get("rep_mode", "none") != "none"  # pgsql with replication
        or (has_roles and is_cloned and any(role in PROMOTED for role in roles))
        or (has_roles and is_cloned and outermost.get("id") in _list_ids_with_roles(saved))
    )
    if not needs_roles and not (has_roles and is_cloned):
        return None
    problem = f"The agent of {name} has roles, but {name} is in no promotable clone"
    if is_cloned:
        problem = (
            f"The agent of {name} has roles, but its clone {outermost.get('id')} is not promotable"
        )
    return Finding(
        "not-promotable",
        name,
        problem,
        "So the cluster never makes an instance the primary."
        + ("" if needs_roles else " That is right only if its instances need none."),
        _make_promotable(primitive, saved) if needs_roles else Repair(),
        is_fault=needs_roles,
    )


def _make_promotable(primitive: Element, saved: Element) -> Repair:
    name, outermost = primitive.get("id", ""), configuration.get_outermost(primitive)
    if outermost.tag == "bundle" or repairs.find_version(saved) < (2,):
        return Repair()  # there it takes a new definition, not one command
    if outermost.tag == "clone":
        crm, pcs = (
            "crm resource meta %s set promotable true",
            "pcs resource meta %s promotable=true",
        )
        return repairs.make_repair(crm, pcs, outermost.get("id"))
    if outermost.tag == "group":
        return Repair()  # the other members need constraints in place of the group
    clone = repairs.make_new_id(saved, f"{name}-clone")
    return Repair(
        (quote("crm configure clone %s %s meta promotable=true notify=true", clone, name),),
        (quote("pcs resource promotable %s meta notify=true", name),),
    )


def check_constraints(cib: Element, lacking_clone: set[str]) -> Iterator[Finding]:
    """Yield the constraints that give a role to a resource without roles.

    `lacking_clone` are the primitives that should have roles, and have a finding for that.
    """
    plain = set()
    for resource in cib.iterfind("configuration/resources/*"):
        ids = configuration.list_ids(resource)
        if not configuration.is_promotable(resource) and not ids & lacking_clone:
            plain |= ids
    for constraint in cib.iterfind("configuration/constraints/*"):
        corrected = deepcopy(constraint)
        if constraint.get("first-action") in ROLE_WORDS and not constraint.get("then-action"):
            corrected.set("then-action", constraint.get("first-action", ""))  # pacemaker's default
        wrong = [use for use in _list_role_uses(corrected) if use[0] in plain]
        if not wrong:
            continue
        name, (resource_id, element, attribute) = constraint.get("id", ""), wrong[0]
        word = element.get(attribute)
        for _, element, attribute in wrong:
            if element.attrib.pop(attribute, "") == "demote":
                element.set(attribute, "stop")
            elif attribute.endswith("action"):
                element.set(attribute, "start")
        etree.indent(corrected, space="")
        xml = etree.tostring(corrected, encoding="unicode", with_tail=False).replace("\n", "")
        yield Finding(
            "role-without-roles",
            name,
            f"The constraint {name} says {word} of {resource_id}, which has no roles",
            "Pacemaker does not apply such a constraint as it was meant.",
            repairs.make_common_repair("cibadmin --replace --scope constraints --xml-text %s", xml),
        )


def _list_ids_with_roles(cib: Element) -> set[str]:
    """Return the resources to which any constraint gives a role."""
    constraints = cib.iterfind("configuration/constraints/*")
    return {use[0] for constraint in constraints for use in _list_role_uses(constraint)}


def _list_role_uses(constraint: Element) -> list[tuple[str, Element, str]]:
    """Return (resource, element, attribute) wherever a constraint speaks of a resource's role."""
    places = []
    for key, attributes in ROLE_ATTRIBUTES.items():
        if name := constraint.get(key):
            places += [(name, constraint, attribute) for attribute in attributes]
    for rule in constraint.iterfind("rule"):
        places.append((constraint.get("rsc", ""), rule, "role"))
    for resource_set in constraint.iterfind("resource_set"):
        for reference in resource_set:
            places += [(reference.get("id", ""), resource_set, key) for key in ("role", "action")]
    return [place for place in places if place[1].get(place[2]) in ROLE_WORDS]
