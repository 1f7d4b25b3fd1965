"""Find out which resources, address and client make up the service that a drill is about."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address

from halab.cluster import effective, pacemaker, resource_tree, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import UsageError, make_unknown_name_error
from halab.drills.client import Client, ClientOptions
from halab.drills.target import PATIENCE
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Agents whose service answers HTTP, usually on port 80.
WEB_AGENT = re.compile("apache|httpd|nginx|haproxy")


@dataclass(frozen=True)
class Service:
    """A service of the cluster, as its client sees it.

    Attributes:
        resources: the ids of its primitives. The first one manages the address.
        address: where clients reach it.
        client: what a client asks for.
        definitions: id -> each primitive of the whole cluster, as pacemaker would start it.
        processes: names of programs, or paths of pid files, if the user has given any.
    """

    resources: tuple[str, ...]
    address: IPv4Address
    client: ClientOptions = field(default_factory=ClientOptions)
    definitions: dict[str, effective.Resource] = field(default_factory=dict, repr=False)
    processes: tuple[str, ...] = ()

    def make_client(self, lab: Lab) -> Client:
        """Return a new client of this service. Raises UsageError."""
        return self.client.make_client(lab, self.address)

    def find_client_problem(self, lab: Lab) -> str:
        """Use the service once, with patience. Return what was wrong; empty if nothing was."""
        return self.make_client(lab).ask(PATIENCE).problem

    def describe_missing_monitors(self) -> list[str]:
        """Return a sentence for each of the service's resources that the cluster never checks."""
        return [
            f"{name} has no monitor, so the cluster does not notice when it fails"
            for name in self.resources
            if not self.definitions[name].monitors
        ]


def find_service(
    node: Node, names: Sequence[str], client: ClientOptions, processes: Sequence[str] = ()
) -> Service:
    """Complete what the user has said about a service, from the CIB on a node.

    Either the resources or the target are enough, unless halab would have to guess. Without both,
    the service is at the address in the command, or at the course's virtual IP. Raises UsageError.
    """
    lab, cib = node.lab, pacemaker.cib(node)
    definitions = effective.resources(node, cib, node.name)
    addresses = {}  # the id of each resource that manages an address -> that address
    for name, resource in definitions.items():
        if resource.agent.endswith((":IPaddr", ":IPaddr2")):
            addresses[name] = resource.params.get("ip", "")
    primitives = _list_primitives(cib, names)
    if primitives:  # keep only the addresses among the named resources, or that move with them
        has_address = addresses.keys() & primitives
        companions = primitives if has_address else _list_moving_with(node, cib, primitives[-1])
        addresses = {name: addresses[name] for name in companions if name in addresses}

    service_name = " and ".join(names)
    if client.target or not primitives:  # we know the address, and look for its resource
        address = client.find_address(lab)
        matching_resources = [name for name in addresses if addresses[name] == str(address)]
        if not matching_resources:
            whose = f"moves with {service_name}" if primitives else "the cluster manages"
            fix = "put the service and its IPaddr2 resource into one group, and name that address"
            raise UsageError(f"{address} is not an address that {whose}", fix=fix)
        address_resource = matching_resources[0]
    else:  # we know only the resources, so they must have exactly one address
        agents = [definitions[name].agent for name in primitives if name not in addresses]
        address_resource = _require_obvious_client(lab, service_name, addresses, agents, client)
        address = IPv4Address(addresses[address_resource])
        if address != lab.virtual_ip and not client.command:
            client = replace(client, target=f"http://{address}/")

    primitives = primitives or _list_moving_with(node, cib, address_resource)
    resources = tuple(dict.fromkeys([address_resource, *primitives]))
    return Service(resources, address, client, definitions, tuple(processes))


def _list_primitives(cib: Element, names: Sequence[str]) -> list[str]:
    """Return the ids of the primitives in these resources. Raises UsageError for an unknown one."""
    primitives = []
    for name in names:
        if not resource_tree.list_member_ids(cib, name):
            known = [resource.get("id", "") for resource in cib.iter(*resource_tree.KINDS)]
            for other in known:
                if other.lower() == name.lower():
                    fix = "write the name with the same capitals"
                    raise UsageError(f'unknown resource "{name}"; did you mean "{other}"?', fix=fix)
            raise make_unknown_name_error("resource", name, known)
        primitives += resource_tree.list_member_ids(cib, name)
    return primitives


def _require_obvious_client(
    lab: Lab, about: str, addresses: dict[str, str], agents: list[str], client: ClientOptions
) -> str:
    """Return the id of a service's only address, if it is clear what a client asks for there."""
    if len(addresses) == 1:
        ((name, address),) = addresses.items()
        is_known_page = bool(agents) or address == str(lab.virtual_ip)
        is_web_site = is_known_page and all(map(WEB_AGENT.search, agents))
        if re.fullmatch(r"[\d.]+", address) and (client.command or is_web_site):
            return name
    choices = " or ".join(sorted(addresses.values())) or "ADDRESS"
    raise UsageError(
        f"halab cannot tell what a client of {about} asks for",
        fix=f"name the target (`--target`): tcp://{choices}:PORT, or http://{choices}/PATH",
    )


def _list_moving_with(node: Node, cib: Element, resource: str) -> list[str]:
    """Return the primitives that move when `resource` moves, in the CIB's order.

    We simulate its move to each node, and collect what would stop on the nodes where it runs now.
    Fence devices are left out.
    """
    status = pacemaker.status(node)
    places = resource_tree.list_active_nodes(status, resource)
    moving = set()
    for destination in node.lab:
        plan = scheduler.simulate(node, scheduler.only_on(cib, resource, destination.name))
        for operation in plan.operations:
            # What stops on another node only makes room.
            if operation.task == "stop" and operation.node in places:
                moving.add(resource_tree.strip_instance_number(operation.resource))
    names = [primitive.get("id", "") for primitive in cib.iter("primitive")]
    return [name for name in names if name in moving and name not in status.devices]
