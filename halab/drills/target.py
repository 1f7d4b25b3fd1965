"""What a client asks for in a drill of your own service, and which address a resource has."""

import re
import socket
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from ipaddress import IPv4Address
from urllib.parse import urlsplit

from halab.access import network_guard
from halab.cluster import effective, pacemaker, resource_tree, scheduler
from halab.core.errors import UsageError, unknown
from halab.core.timeouts import seconds
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Agents whose service answers HTTP, usually on port 80.
WEB = re.compile("apache|httpd|nginx|haproxy")


@dataclass(frozen=True)
class Target:
    """A page, or without a `path` a TCP port."""

    url: str
    address: IPv4Address
    port: int
    path: str = ""

    @classmethod
    def parse(cls, lab: Lab, url: str) -> Target:
        """Raises UsageError unless this is a URL with an address of the lab."""
        fix = "write http://ADDRESS[:PORT]/PATH or tcp://ADDRESS:PORT"
        try:
            parts = urlsplit(url)
            address = IPv4Address(parts.hostname or "")
            port = parts.port or (80 if parts.scheme == "http" else 0)
        except ValueError:
            port = 0
        if not port or parts.scheme not in ("http", "tcp") or not re.fullmatch("[!-~]+", url):
            raise UsageError(f'"{url}" is not a target', fix=fix)
        if address not in lab.settings.subnet:
            raise UsageError(f"{address} is not in the lab's subnet {lab.settings.subnet}", fix=fix)
        path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        return cls(url, address, port, path if parts.scheme == "http" else "")

    def answers(self, timeout: float = 0.5) -> bool:
        """Whether the port accepts a connection, and a page comes with a status below 400."""
        network_guard.before_connecting(self.address)
        try:
            if not self.path:
                socket.create_connection((str(self.address), self.port), seconds(timeout)).close()
                return True
            with closing(HTTPConnection(str(self.address), self.port, seconds(timeout))) as client:
                client.request("GET", self.path)
                return client.getresponse().status < 400
        except OSError, HTTPException:
            return False


def of_service(
    node: Node, names: tuple[str, ...], url: str | None
) -> tuple[tuple[str, ...], Target | None]:
    """The primitives of a service, and what its client asks for; None is the course's page.

    One of `names` and `url` is enough, unless that would leave a guess. Raises UsageError.
    """
    lab, cib = node.lab, pacemaker.cib(node)
    resources = effective.resources(node, cib, node.name)
    addresses = {name: one.params.get("ip") for name, one in resources.items() if _is_address(one)}
    service: list[str] = []
    for name in names:
        if not (members := resource_tree.members(cib, name)):
            raise unknown("resource", name, [one.get("id", "") for one in cib.iter("primitive")])
        service += members
    own = {name: addresses[name] for name in service if name in addresses}
    if service and not own:
        own = {name: addresses[name] for name in _moving_with(node, service) if name in addresses}
    about = " and ".join(names)
    if url:
        target = Target.parse(lab, url)
        known = own if service else addresses
        found = [name for name in known if known[name] == str(target.address)]
        if not found:
            whose = f"moves with {about}" if service else "the cluster manages"
            fix = "put the service and its IPaddr2 resource into one group, and name that address"
            raise UsageError(f"{target.address} is not an address that {whose}", fix=fix)
        return tuple(dict.fromkeys(found + service)), target
    agents = [resources[name].agent for name in service if name in resources and name not in own]
    if len(own) == 1 and all(map(WEB.search, agents)):
        ((name, address),) = own.items()
        whole = tuple(dict.fromkeys([name, *service]))
        if address == str(lab.virtual_ip):
            return whole, None
        if agents:
            return whole, Target.parse(lab, f"http://{address}/")
    address = " or ".join(sorted(map(str, own.values()))) or "ADDRESS"
    raise UsageError(
        f"halab cannot tell what a client of {about} asks for",
        fix=f"name the target (`--target`): tcp://{address}:PORT, or http://{address}/PATH",
    )


def _is_address(resource: effective.Resource) -> bool:
    return resource.agent.endswith((":IPaddr", ":IPaddr2"))


def _moving_with(node: Node, service: list[str]) -> set[str]:
    """The resources that pacemaker would take along, by a group or by any kind of constraint."""
    cib, found = pacemaker.cib(node), set()
    for place in node.lab:
        plan = scheduler.simulate(node, scheduler.only_on(cib, service[-1], place.name))
        found |= {one.resource for one in plan.operations if one.task == "stop"}
    return found
