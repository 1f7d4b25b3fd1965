"""The same lab with another address or fewer nodes, for probes and checks."""

import copy
from ipaddress import IPv4Address

from halab.lab.lab import Lab
from halab.lab.node import Node


def address(lab: Lab, number: int) -> str:
    """The address that a cell calls `$PREFIX.NUMBER`."""
    return f"{lab.settings.names['PREFIX']}.{number}"


def at_address(lab: Lab, number: int) -> Lab:
    """The same lab, for probes and observers of another address than the virtual IP."""
    other = IPv4Address(address(lab, number))
    return Lab(lab.settings.model_copy(update={"virtual_ip": other}))


def only(*nodes: Node) -> Lab:
    """The same lab, for checks that ask "every node" and must ask only these."""
    fewer = copy.copy(nodes[0].lab)
    fewer.nodes = nodes
    return fewer
