"""Find an address or a file system that does not follow its primary.

The constraints only tell us what belongs to which primary. Whether it follows is the scheduler's
answer to a switchover.
"""

from copy import deepcopy
from dataclasses import dataclass

from lxml import etree

from halab.audit import configuration, repairs
from halab.audit.assumptions import is_set_by_agent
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

    `links` are the constraints between its group, or itself, and that clone. `is_guess` says
    that the configuration may also be meant otherwise.
    """

    primitive: Element
    clone: Element
    links: list[Element]
    is_guess: bool

    @property
    def name(self) -> str:
        return self.primitive.get("id", "")

    def is_apart(self, running: list[Instance]) -> bool:
        """Tell whether it runs, and a primary runs, but on different nodes."""
        in_clone = configuration.list_ids(self.clone)
        primaries = {item.node for item in running if item.promoted and item.resource in in_clone}
        own = {item.node for item in running if item.resource == self.name}
        return bool(own and primaries) and not own & primaries


def find_separated(
    shell: Shell, cluster: StartingPoint, after_losses: list[list[Instance]]
) -> tuple[list[Follower], list[Follower]]:
    """Return the followers that leave their primary: those that are faults, and those of a remark.

    A finite score that loses only a switchover is a remark, since vendors' guides have that.
    """
    followers = _list_followers(cluster.cib)
    after_switchover = _switch_over(shell, cluster) if followers else []
    faults, remarks = [], []
    for follower in followers:
        is_apart = any(map(follower.is_apart, [cluster.at_rest.running, *after_losses]))
        if is_apart or follower.is_apart(after_switchover):
            is_bound = any(_is_with_role(link, PROMOTED) for link in follower.links)
            if follower.is_guess or (is_bound and not is_apart):
                remarks.append(follower)
            else:
                faults.append(follower)
    return faults, remarks


def make_finding(follower: Follower, saved: Element, *, is_fault: bool) -> Finding:
    """Name the constraints that fail to keep a follower with its primary."""
    colocations = [link for link in follower.links if link.tag == "rsc_colocation"]
    names = join_names(link.get("id", "") for link in colocations or follower.links)
    why = "no constraint ties them together"
    if colocations:
        why = f"the colocation {names} does not force it to"
    elif follower.links:
        why = f"it has no colocation, and its order ({names}) does not place it"
    consequence = "It can run on another node, where nobody can write."
    if follower.is_guess:
        consequence += " That is right only if it has another purpose."
    elif not is_fault:
        consequence = "Its stickiness outweighs that score, so it stays behind in a switchover."
    return Finding(
        "not-with-primary",
        follower.name,
        f"{follower.name} does not follow the primary of {follower.clone.get('id')}: {why}",
        consequence,
        _bind_to_primary(follower, colocations, saved) if is_fault else Repair(),
        is_fault,
    )


def _bind_to_primary(follower: Follower, colocations: list[Element], saved: Element) -> Repair:
    """Add a mandatory colocation with the promoted role, and only then delete the old ones."""
    resource = configuration.get_outermost(follower.primitive).get("id", "")
    clone, role = follower.clone.get("id", ""), repairs.name_promoted_role(saved)
    name = repairs.make_new_id(saved, f"{resource}-with-{clone}")
    pcs = "pcs constraint colocation add %s with %s %s INFINITY id=%s"
    pcs += " --force" if colocations else ""  # pcs may take it for a duplicate
    repair = Repair(
        (quote("crm configure colocation %s inf: %s %s", name, resource, f"{clone}:{role}"),),
        (quote(pcs, resource, role.lower() if role == "Master" else role, clone, name),),
    )
    for colocation in colocations:
        if colocation.find("resource_set") is None:  # a set also concerns other resources
            repair += repairs.delete_constraint(colocation.get("id", ""))
    return repair


def _list_followers(cib: Element) -> list[Follower]:
    """Return one address or file system of each resource that seems to belong to a primary."""
    resources = cib.findall("configuration/resources/*")
    clones = list(filter(configuration.is_promotable, resources))
    path = "configuration/constraints/*[self::rsc_colocation or self::rsc_order]"
    named = {tie: configuration.list_named_ids(tie) for tie in configuration.select(cib, path)}
    candidates: dict[Element, Element] = {}  # resource -> its first address or file system
    for resource in resources:
        if resource.tag in ("primitive", "group") and not _is_placed_by_agent(cib, resource):
            for primitive in resource.iter("primitive"):
                if configuration.get_agent_type(primitive) in (*ADDRESSES, *STORAGE):
                    candidates.setdefault(resource, primitive)

    followers = []
    for clone in clones:
        of_clone = [tie for tie in named if named[tie] & configuration.list_ids(clone)]
        is_followed = any(_is_with_role(tie, PROMOTED) for tie in of_clone)
        is_disk = "drbd" in _list_agent_types(clone)
        is_only_disk = is_disk and sum("drbd" in _list_agent_types(other) for other in clones) == 1
        for resource, primitive in candidates.items():
            own = [tie for tie in named if named[tie] & configuration.list_ids(resource)]
            links = [tie for tie in own if tie in of_clone]
            if any(map(_is_for_readers, links)):
                continue
            types = _list_agent_types(resource)
            is_bare_address = types <= set(ADDRESSES)
            is_alone = not own and len(candidates) == 1
            is_certain = (
                any(_is_with_role(link, PROMOTED) for link in links)
                or (is_disk and bool(links) and not types.isdisjoint(STORAGE))
                or (is_only_disk and _mounts_drbd(resource))
                or (not is_followed and any(link.tag == "rsc_colocation" for link in links))
                or (not is_followed and is_bare_address and (bool(links) or is_alone))
            )
            # It may be an application with an address of its own, which only uses the primary.
            is_possible = not is_followed and (bool(links) or (is_bare_address and not own))
            if is_certain or is_possible:
                followers.append(Follower(primitive, clone, links, is_guess=not is_certain))
    return followers


def _list_agent_types(resource: Element) -> set[str]:
    return set(map(configuration.get_agent_type, resource.iter("primitive")))


def _mounts_drbd(resource: Element) -> bool:
    return bool(resource.xpath(".//nvpair[@name='device'][starts-with(@value, '/dev/drbd')]"))


def _is_for_readers(constraint: Element) -> bool:
    """Tell whether a constraint is a colocation that keeps a resource away from the primary."""
    is_negative = constraint.tag == "rsc_colocation" and parse_score(constraint.get("score")) < 0
    return is_negative or _is_with_role(constraint, UNPROMOTED)


def _is_with_role(constraint: Element, roles: tuple[str, ...]) -> bool:
    """Tell whether a constraint is a colocation that names one of these roles."""
    words = [
        part.get(key) for part in constraint.iter() for key in ("role", "rsc-role", "with-rsc-role")
    ]
    return constraint.tag == "rsc_colocation" and any(word in roles for word in words)


def _is_placed_by_agent(cib: Element, resource: Element) -> bool:
    """Tell whether a rule draws a resource to a node attribute that moves with a role."""
    for location in cib.iterfind("configuration/constraints/rsc_location"):
        if location.get("rsc") in configuration.list_ids(resource):
            for expression in location.iter("expression"):
                attribute = expression.get("attribute", "")
                is_of_network = attribute.startswith(("#", "ping", "ethmonitor", "ifspeed"))
                if not is_of_network and is_set_by_agent(cib, attribute):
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
