"""Views of a lab with another virtual IP or with fewer nodes, for probes and checks."""

import copy
from ipaddress import IPv4Address

from halab.lab.lab import Lab
from halab.lab.node import Node


def make_address(lab: Lab, number: int) -> str:
    """Return the address that a cell calls `$PREFIX.NUMBER`."""
    return f"{lab.settings.names['PREFIX']}.{number}"


def with_virtual_ip(lab: Lab, number: int) -> Lab:
    """Return a view of the lab whose virtual IP is `$PREFIX.NUMBER`, for probes of that one."""
    other = IPv4Address(make_address(lab, number))
    return Lab(lab.settings.model_copy(update={"virtual_ip": other}))


def restrict_to(*nodes: Node) -> Lab:
    """Return a view of the lab with only these nodes, for checks that ask "every node"."""
    view = copy.copy(nodes[0].lab)
    view.nodes = nodes
    return view
