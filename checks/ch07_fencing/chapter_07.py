"""What chapter 07 does behind its cells."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from halab.cluster import fencing, stonith
from halab.cluster.fencing import clock
from halab.cluster.fencing import told as fenced_since
from halab.core.timeouts import eventually, stays
from halab.drills import until
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.second_run import ask_first, serving, spare
from ..common.trouble import Trouble
from . import fence_drill, two_node
from .fencing_setup import disable, host_map

__all__ = [
    "FenceDevice",
    "clock",
    "fenced_since",
    "holder_stays",
    "missing",
    "serving",
    "spare",
    "start_over",
    "timed_boot",
    "trouble",
    "two_node",
]

MAP = "crm_resource --resource Fencing --%s-parameter pcmk_host_map"


def missing(lab: Lab) -> dict[str, object]:
    """Whether fencing is on, and the nodes without a device; empty if all is well."""
    first, *others = lab.nodes
    on = fencing.enabled(first)
    without = [node.name for node in others if not stonith.devices_for(first, node.name)]
    if on and not without:
        return {}
    return {"stonith-enabled": on, "without a device": without}


def start_over(lab: Lab) -> None:
    """Switch fencing off, and remove the devices, the key and the delay at boot."""
    ask_first(lab, "test -x /usr/sbin/fence_xvm")
    disable(lab)


def holder_stays(lab: Lab, node: Node) -> bool:
    """Watch for five seconds whether this node keeps the address."""
    return stays(lambda: lab.holder() == node.name, samples=10, every=0.5)


@dataclass
class Boot:
    """`seconds` from a machine's new start until corosync ran; 0 if it did not start anew."""

    seconds: float = 0.0


@contextmanager
def timed_boot(node: Node) -> Iterator[Boot]:
    """Time the boot that the block causes, as the check does. Waits until corosync runs.

    The fencer's answer is no start for this clock: it comes only with the new membership, while
    the machine already boots."""
    boot = Boot()
    with fence_drill.Machines(node.lab, node, zero=0) as machines:

        def wait_for_snapshot() -> None:
            begun = len(machines.snapshots) + 1  # one may be under way
            eventually(
                lambda: len(machines.snapshots) > begun,
                within="daemon",
                what="libvirt says which machines run",
            )

        wait_for_snapshot()
        yield boot
        until.process(node, "corosync")
        wait_for_snapshot()
    boot.seconds = fence_drill.late(machines.snapshots, node.name) or 0.0


def _no_map(lab: Lab) -> dict[str, object]:
    return {} if lab.nodes[0].run(MAP, "get").ok else {"pcmk_host_map of Fencing": None}


def _wrong_entry(lab: Lab) -> str:
    """The entry of the third node, with a machine whose name lacks the zero."""
    return f"{lab.nodes[2].name}:{lab.settings.node_name}3"


def _wrong_machine(lab: Lab) -> None:
    first, _, third = lab.nodes[:3]
    wrong = host_map(lab).replace(f"{third.name}:{third.name}", _wrong_entry(lab))
    first.check_output(f"{MAP} --parameter-value %s", "set", wrong)
    until.runs(lab, "Fencing")
    until.idle(first)
    first.run("stonith_admin --reboot %s --timeout 10", third.name)


def _right_machine(lab: Lab) -> bool:
    first = lab.nodes[0]
    now, third = first.run(MAP, "get").stdout.strip(), lab.nodes[2].name
    broken = _wrong_entry(lab) in now
    if broken:
        right = now.replace(_wrong_entry(lab), f"{third}:{third}")
        first.check_output(f"{MAP} --parameter-value %s", "set", right)
    first.check_output("stonith_admin --cleanup --history %s", third)
    until.idle(first)
    return broken


trouble = Trouble("unfenced", _no_map, _wrong_machine, _right_machine)
