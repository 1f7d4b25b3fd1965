"""How long the fence devices wait before they act, according to the configuration."""

from halab.cluster.fence_device import compute_device_delay
from halab.cluster.pacemaker import Element
from halab.lab.node import Node

from . import stonith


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
