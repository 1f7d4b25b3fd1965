"""Pause a node that fills the machine's disk, before the disk is full for everybody.

The lab's broker watches the free space while it runs. `node.resume()` lets the node run on.
"""

import shutil
import threading
from contextlib import suppress

from halab.core.capabilities import NodeState
from halab.core.errors import HalabError
lazy from halab.core.settings import Identity
lazy from halab.lab.engines.base import Engine

#: Bytes that the nodes leave to the machine; half of what is free at the start, where that is less.
RESERVE_BYTES = 256 << 20
#: Seconds between two measurements. A fast disk takes 200 MB in this time.
POLL_INTERVAL = 0.1


def watch(engine: Engine, ended: threading.Event) -> None:
    """Pause a node each time that too little space is left, until `ended` is set."""
    state = engine.host.settings.state
    threshold = min(RESERVE_BYTES, shutil.disk_usage(state).free // 2)
    while not ended.wait(POLL_INTERVAL):
        free = shutil.disk_usage(state).free
        with suppress(HalabError):  # such as a node that has just ended
            if free < threshold and pause_largest(engine):
                print(f"{free >> 20} MiB are left on the disk of {state}", flush=True)
                threshold = free  # pause the next node only if the space shrinks further


def pause_largest(engine: Engine) -> bool:
    """Pause the running node with the largest disk. Returns False when no node runs."""
    nodes = engine.host.settings.identities
    running = [node for node in nodes if engine.state(node) is NodeState.RUNNING]
    if not running:
        return False

    def measure_disk(node: Identity) -> int:
        """Return the size of the node's disk, in KiB (du(1))."""
        folder = engine.host.settings.paths.nodes / node.name
        # du fails when a file is gone before it looks, and prints a sum all the same.
        printed = engine.host.run("du --summarize %s", folder).stdout.split()
        return int(printed[0]) if printed else 0

    largest = max(running, key=measure_disk)
    engine.suspend(largest)
    print(f"{largest.name} is paused, because it fills the disk", flush=True)
    return True
