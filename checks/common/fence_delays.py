"""How long the fence devices wait before they act, according to the configuration."""

import re

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.lab.node import Node

from . import stonith


def device_delay(params: dict[str, str], target: str) -> int:
    """The longest wait of a fence device before it acts on a node, in seconds.

    pacemaker-fenced(7) describes the two pcmk_delay parameters, and fence_xvm(8) `delay`.
    """
    base = params.get("pcmk_delay_base", "")
    for entry in re.split(r"[;\s]+", base):
        name, colon, value = entry.partition(":")
        if colon and name.lower() == target.lower():
            base = value
            break
    wait = pacemaker.milliseconds(base) // 1000
    # A random delay stays below its maximum, and the maximum also limits the base.
    if most := pacemaker.milliseconds(params.get("pcmk_delay_max", "")) // 1000:
        wait = most - 1 if wait < most else most
    own = re.match(r"\s*([0-9]{1,9})", params.get("delay", ""))
    return wait + (int(own[1]) if own else 0)


def fence_delay(node: Node, cib: Element, devices: dict[str, stonith.Device], target: str) -> int:
    """How long the fencing of a node waits, in seconds."""
    delays = {name: device_delay(one.params, target) for name, one in devices.items()}
    if not any(delays.values()):
        return 0
    levels = cib.findall(f"./configuration/fencing-topology/fencing-level[@target='{target}']")
    if levels:  # all devices of the first level act, one after another
        first = min(levels, key=lambda level: int(level.get("index", "1")))
        return sum(delays.get(name, 0) for name in first.get("devices", "").split(","))
    # The fencer may take any device that knows the node. We count the fastest.
    return min((delays.get(name, 0) for name in stonith.devices_for(node, target)), default=0)
