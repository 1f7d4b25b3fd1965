"""Ask whether one of two members could fence the other one, and go on alone.

A drill lets only one of them survive, so the checks ask this of both.
"""

from halab.cluster import effective, pacemaker, scheduler
from halab.core import manifests
from halab.lab.node import Node

from . import stonith


def find_fencing_problem(node: Node, other: Node) -> str:
    """Return why a node could not fence the other one; empty if it could."""
    devices = stonith.read_devices(node)
    usable = [
        devices[name] for name in stonith.list_devices_for(node, other.name) if name in devices
    ]
    problem = f"it has no device that can fence {other.name}"
    for device in usable:
        machine = device.port(other.name)
        if machine not in (other.name, other.identity.uuid):
            return f"to fence {other.name}, {device.name} would switch the machine {machine}"
        power = stonith.read_power_state(node, device, other.name)
        if power == "on":
            return ""
        problem = f"asked about the power of {other.name}, {device.name} says: {power}"
    return problem


def find_takeover_problem(node: Node, other: Node) -> str:
    """Return what a node would not run after the loss of the other one; empty if it runs all."""
    lost = ("--quorum", "true", "--node-fail", other.name)
    transition = scheduler.simulate(node, pacemaker.cib(node), *lost)
    places = transition.after(pacemaker.status(node).places)
    stopped = [
        name
        for name in manifests.find_first_with_service().service
        if places.get(name) != node.name
    ]
    return f"without {other.name}, it would not run {' and '.join(stopped)}" if stopped else ""


def ignores_quorum(node: Node) -> bool:
    """Tell whether a node without quorum would go on, and fence the other one."""
    options = effective.options(node, pacemaker.cib(node))
    return options.get("no-quorum-policy", "").lower() == "ignore"
