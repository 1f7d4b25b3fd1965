"""The code behind the cells of chapter 14: its hooks, and the fault of its diagnosis.

The notebook has this module as `tools`. The drills of the checks are in `fence_race.py`.
"""

from contextlib import suppress

from halab.cluster import corosync, fencing, pacemaker
from halab.core.errors import StudentError
from halab.drills import until
from halab.experiments.undo import undo_experiments
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab

from ..common.pair import members, missing, wait_until_whole
from ..trouble import Trouble
from .experiments import EXPERIMENTS as EXPERIMENTS
from .power import (
    ALONE,
    IS_OURS,
    fail_and_boot_first,
    require_empty_nodes,
)

__all__ = ["missing", "require_empty_nodes", "trouble"]


PRIORITY = "crm_resource --resource %s --meta --%s-parameter priority"
#: The priority that the diagnosis gives the fence devices.
HIGHEST = "INFINITY"
#: Where the diagnosis keeps the priority that a device had before.
BEFORE = "/var/lib/halab-priority-{}"


def begun(lab: Lab) -> bool:
    """Tell whether the lab has the cluster of this chapter."""
    return lab[1].state == "running" and lab[1].run(IS_OURS).ok


def start_fence_device(lab: Lab) -> None:
    """Start the device with the key of the first node."""
    FenceDevice(lab).start(lab[1].get(fencing.KEY))


def booted(lab: Lab) -> None:
    """Do nothing after a reset: both members start by themselves, and others have no cluster."""


# -- a second try ----------------------------------------------------------------------------------


def before_try(lab: Lab, exercise: str) -> None:
    """Before another try of an exercise, undo what the last try has left.

    halab's usual undo cannot destroy a cluster, mend a cut link, or take quorum away again.
    """
    first = lab[1]
    if exercise == "pair":
        _destroy_last_try(lab)
    elif exercise == "head-start":
        undo_experiments(lab)  # a link that is still cut would turn a right answer red
    elif exercise == "alone" and first.run("test -e %s", ALONE).ok and not _is_still_waiting(lab):
        print(f"{first.name} no longer waits for the other node, so we repeat the power failure.")
        first.check_output("sync")
        fail_and_boot_first(lab)


def _destroy_last_try(lab: Lab) -> None:
    """Destroy this chapter's cluster on each node that has it.

    We ask every node, because a mistyped command can make a cluster without the first one.
    """
    used = tuple(node for node in lab if node.state == "running" and node.run(IS_OURS).ok)
    if used:
        lab.each(lambda node: node.check_output("pcs cluster destroy", timeout=120), used)
        print("Destroyed the cluster of your last try. Run all cells below this one again.")


def _is_still_waiting(lab: Lab) -> bool:
    """Tell whether the first node still waits for the second one, without quorum."""
    first, second = members(lab)
    with suppress(StudentError):
        return not corosync.quorate(first) and second.name in pacemaker.status(first).unclean
    return False


# -- the diagnosis ---------------------------------------------------------------------------------


def _list_devices(lab: Lab) -> tuple[str, ...]:
    return pacemaker.status(lab[1]).devices


def _set_priority(lab: Lab, device: str, value: str) -> None:
    """Set the priority of a fence device. An empty value removes it."""
    if value:
        lab[1].check_output(f"{PRIORITY} --parameter-value %s", device, "set", value)
    else:
        lab[1].check_output(PRIORITY, device, "delete")


def _plant_high_priority(lab: Lab) -> None:
    """Give the fence devices the highest priority, so that their node wins every race."""
    for device in _list_devices(lab):
        lab[1].put(lab[1].run(PRIORITY, device, "get").stdout.strip(), BEFORE.format(device))
        _set_priority(lab, device, HIGHEST)
    until.idle(lab[1])


def _repair_priority(lab: Lab) -> bool:
    """Give the devices their old priority, and tell whether one still had ours."""
    broken = False
    for device in _list_devices(lab):
        if lab[1].run(PRIORITY, device, "get").stdout.strip() == HIGHEST:
            _set_priority(lab, device, lab[1].run("cat %s", BEFORE.format(device)).stdout)
            broken = True
    wait_until_whole(lab)
    return broken


trouble = Trouble("unlucky", missing, _plant_high_priority, _repair_priority)
