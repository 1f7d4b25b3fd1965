"""Find an address or a file system that does not follow its primary.

The constraints only tell us what belongs to which primary. Whether it follows is the scheduler's
answer to a switchover.
"""

from copy import deepcopy
from dataclasses import dataclass

from lxml import etree

from halab.audit import configuration, repairs
from halab.audit.configuration import PROMOTED, UNPROMOTED
from halab.audit.findings import Finding
from halab.audit.repairs import Repair
from halab.audit.simulation import Instance, simulate_until_rest
from halab.audit.starting_point import StartingPoint
from halab.audit.wording import join_names
from halab.cluster import scheduler
from halab.cluster.pacemaker import Element, parse_score
from halab.core.command import quote
from halab.core.shell import Shell

#: The agents that bring clients to a node.
ADDRESSES = (
    *("IPaddr", "IPaddr2", "IPv6addr", "awsvip", "awseip", "aws-vpc-move-ip", "azure-lb"),
    *("gcp-vpc-move-vip", "gcp-vpc-move-route", "gcp-ilb", "aliyun-vpc-move-ip", "ocivip"),
)
#: The agents that need a promoted disk on their own node.
STORAGE = ("Filesystem", "LVM", "LVM-activate")


@dataclass(frozen=True)
class Follower:
    """A primitive that belongs on the node of a promotable clone's primary.

    `links` are the constraints between its group, or itself, and that clone.
    """

    primitive: Element
    clone: Element
    links: list[Element]

    @property
    def name(self) -> str:
        return self.primitive.get("id", "")

    def is_apart(self, running: list[Instance]) -> bool:
        """Tell whether it runs, and a primary runs, but on different nodes."""
        in_clone = configuration.list_ids(self.clone)
        primaries = {item.node for item in running if item.promoted and item.resource in in_clone}
        own = {item.node for item in running if item.resource == self.name}
        return bool(own and primaries) and not own & primaries


def find_strays(
    shell: Shell, cluster: StartingPoint, after_losses: list[list[Instance]]
) -> list[Follower]:
    """Return the followers that are apart from their primary now, after a loss or a switchover."""
    followers = _list_followers(cluster.cib)
    if not followers:
        return []
    states = [cluster.at_rest.running, *after_losses, _switch_over(shell, cluster)]
    return [follower for follower in followers if any(map(follower.is_apart, states))]


def make_finding(stray: Follower, saved: Element) -> Finding:
    """Name the constraints that fail to keep a follower with its primary, and replace them."""
    unit, clone = (
        configuration.get_outermost(stray.primitive).get("id", ""),
        stray.clone.get("id", ""),
    )
    colocations = [link for link in stray.links if link.tag == "rsc_colocation"]
    names = join_names(link.get("id", "") for link in colocations or stray.links)
    why = "no constraint ties them together"
    if colocations:
        why = f"the colocation {names} does not bind it to the promoted role"
    elif stray.links:
        why = f"it has no colocation, and its order ({names}) does not place it"

    repair = Repair()
    for colocation in colocations:
        if colocation.find("resource_set") is None:  # a set also concerns other resources
            repair += repairs.delete_constraint(colocation.get("id", ""))
    name, role = (
        repairs.make_new_id(saved, f"{unit}-with-{clone}"),
        repairs.name_promoted_role(saved),
    )
    pcs = "pcs constraint colocation add %s with %s %s INFINITY id=%s"
    repair += Repair(
        (quote("crm configure colocation %s inf: %s %s", name, unit, f"{clone}:{role}"),),
        (quote(pcs, unit, role.lower() if role == "Master" else role, clone, name),),
    )
    return Finding(
        "not-with-primary",
        stray.name,
        f"{stray.name} does not follow the primary of {clone}: {why}",
        "It can run on another node, where nobody can write.",
        repair,
    )


def _list_followers(cib: Element) -> list[Follower]:
    """Return one address or file system of each resource that seems to belong to a primary."""
    resources = cib.findall("configuration/resources/*")
    ties = configuration.select(
        cib, "configuration/constraints/*[self::rsc_colocation or self::rsc_order]"
    )
    named = {tie: configuration.list_named_ids(tie) for tie in ties}
    candidates: dict[Element, Element] = {}  # resource -> its first address or file system
    for resource in resources:
        if resource.tag in ("primitive", "group") and not _is_placed_by_attribute(cib, resource):
            for primitive in resource.iter("primitive"):
                if configuration.get_agent_type(primitive) in (*ADDRESSES, *STORAGE):
                    candidates.setdefault(resource, primitive)

    followers = []
    for clone in filter(configuration.is_promotable, resources):
        of_clone = [tie for tie in ties if named[tie] & configuration.list_ids(clone)]
        is_followed = any(_is_with_role(tie, PROMOTED) for tie in of_clone)
        for resource, primitive in candidates.items():
            own = [tie for tie in ties if named[tie] & configuration.list_ids(resource)]
            links = [tie for tie in own if tie in of_clone]
            is_alone = not own and len(candidates) == 1
            if _belongs_to_primary(resource, links, is_followed, is_alone):
                followers.append(Follower(primitive, clone, links))
    return followers


def _belongs_to_primary(
    resource: Element, links: list[Element], is_followed: bool, is_alone: bool
) -> bool:
    """Tell whether a resource with an address or a file system is meant for a clone's primary.

    `is_followed` says that the clone has a follower already, and `is_alone` that the resource is
    the cluster's only address, and tied to nothing.
    """
    colocations = [link for link in links if link.tag == "rsc_colocation"]
    for colocation in colocations:
        if parse_score(colocation.get("score")) < 0 or _is_with_role(colocation, UNPROMOTED):
            return False  # it is meant for the readers
    if any(_is_with_role(colocation, PROMOTED) for colocation in colocations):
        return True
    # Anything else may be an application with an address of its own, which only uses the primary.
    types = {configuration.get_agent_type(primitive) for primitive in resource.iter("primitive")}
    if is_followed:
        return False
    waits_for_promotion = any(link.xpath(".//@*[. = 'promote']") for link in links)
    is_bare_address = types <= set(ADDRESSES)
    return (
        bool(colocations) or waits_for_promotion or (is_bare_address and (is_alone or bool(links)))
    )


def _is_with_role(constraint: Element, roles: tuple[str, ...]) -> bool:
    """Tell whether a constraint is a colocation that names one of these roles."""
    words = [
        part.get(key) for part in constraint.iter() for key in ("role", "rsc-role", "with-rsc-role")
    ]
    return constraint.tag == "rsc_colocation" and any(word in roles for word in words)


def _is_placed_by_attribute(cib: Element, resource: Element) -> bool:
    """Tell whether a rule draws a resource to a node attribute, which an agent may move."""
    for location in cib.iterfind("configuration/constraints/rsc_location"):
        if location.get("rsc") in configuration.list_ids(resource):
            for expression in location.iter("expression"):
                if not expression.get("attribute", "").startswith(("#", "ping", "ethmonitor")):
                    return True
    return False


def _switch_over(shell: Shell, cluster: StartingPoint) -> list[Instance]:
    """Return what runs after each primary has had to leave its node, which stays online."""
    cib = deepcopy(cluster.at_rest.cib)
    constraints = next(cib.iter("constraints"))
    primitives = {
        primitive.get("id"): primitive for primitive in configuration.list_primitives(cib)
    }
    for number, instance in enumerate(cluster.at_rest.running):
        if instance.promoted and instance.resource in primitives:
            clone = configuration.get_outermost(primitives[instance.resource]).get("id", "")
            ban = {"rsc": clone, "node": instance.node, "role": "Promoted", "score": "-INFINITY"}
            etree.SubElement(constraints, "rsc_location", ban, id=f"switchover-{number}")
    scheduler.set_option(cib, "have-watchdog", "true")  # without a device, nothing would start
    return simulate_until_rest(shell, cib)[-1].running
