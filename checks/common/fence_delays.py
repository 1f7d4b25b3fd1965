"""How long the fence devices wait before they act, according to the configuration."""

import re

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.lab.node import Node

from . import stonith


def compute_device_delay(params: dict[str, str], target: str) -> int:
    """Return the longest wait of a fence device before it acts on a node, in seconds.

    pacemaker-fenced(7) describes the two pcmk_delay parameters, and fence_xvm(8) `delay`.
    """
    base = params.get("pcmk_delay_base", "")
    # The base is one time for all nodes, or a map such as "node1:5s;node2:0".
    for entry in re.split(r"[;\s]+", base):
        name, colon, value = entry.partition(":")
        if colon and name.lower() == target.lower():
            base = value
            break
    wait = pacemaker.parse_duration(base) // 1000
    # With a maximum, the delay is random and stays below it: at most 9 s for `pcmk_delay_max=10`.
    # A base that reaches the maximum leaves nothing to chance, and is cut down to the maximum.
    if maximum := pacemaker.parse_duration(params.get("pcmk_delay_max", "")) // 1000:
        wait = maximum - 1 if wait < maximum else maximum
    agent_delay = re.match(r"\s*([0-9]{1,9})", params.get("delay", ""))
    return wait + (int(agent_delay[1]) if agent_delay else 0)


def compute_fence_delay(
    node: Node, cib: Element, devices: dict[str, stonith.Device], target: str
) -> int:
    """Return how long the fencing of `target` waits, in seconds."""
    delays = {name: compute_device_delay(device.params, target) for name, device in devices.items()}
    if not any(delays.values()):
        return 0
    levels = cib.findall(f"./configuration/fencing-topology/fencing-level[@target='{target}']")
    if levels:  # all devices of the first level act, one after another
        first = min(levels, key=lambda level: int(level.get("index", "1")))
        return sum(delays.get(name, 0) for name in first.get("devices", "").split(","))
    # The fencer may take any device that knows the node. We count the fastest.
    return min((delays.get(name, 0) for name in stonith.list_devices_for(node, target)), default=0)
