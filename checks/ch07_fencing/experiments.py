"""The experiments of chapter 07: what halab does around each cell with `--watch`.

Each one begins on the node where the one before it usually leaves the service.
"""

from contextlib import suppress

from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, StudentError
from halab.core.timeouts import eventually, stays
from halab.experiments import notes
from halab.experiments.experiment import Experiment, announce
from halab.experiments.watch import Watch, has_moved, is_idle, is_whole
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab

from ..common import boot_delay, partition, stonith
from ..common.experiments import Look, prepare_serving_on, remove_cores, serve_on
from ..common.starting_state import prepare_and_find_holder
from . import outcomes, stand_ins
from .outcomes import MachinesBefore, list_power_losses, observe_machines

#: The table of the cell that puts the device out of reach.
NO_DEVICE = "netdev halab_fault_device"

# -- before a cell ---------------------------------------------------------------------------------


def _prepare_on_first_node(lab: Lab) -> MachinesBefore:
    """Let the first node serve, and return the state of the machines."""
    serve_on(lab, 1)
    return observe_machines(lab)


def _define_stranger(lab: Lab) -> None:
    FenceDevice(lab).define_stranger()
    announce("defined the machine stranger for this cell")


def _await_the_fencing(lab: Lab) -> None:
    """Wait until the cluster has fenced the first node, which an earlier run has cut off.

    After an interruption, that node may look healthy, and then lose its power.
    """
    first = lab.node(1)
    with suppress(DeadlinePassed, StudentError):
        eventually(
            lambda: pacemaker.status(lab.node(2)),
            lambda status: first.name not in (*status.online, *status.unclean),
            within="failover",
        )
    first.close()


def _prepare_partition(lab: Lab) -> MachinesBefore:
    if lab.host.run(f"nft list table {partition.TABLE}").ok:  # the cell has run before
        _await_the_fencing(lab)
        announce(partition.undo(lab))
    serve_on(lab, 1)
    partition.expect(lab.node(1))
    return observe_machines(lab)


def _prepare_single_device(lab: Lab) -> None:
    prepare_and_find_holder(lab)
    stand_ins.set_aside(lab)


def _require_device(lab: Lab, name: str, section: str) -> None:
    """Raise StudentError without this device: the cell would show the opposite of its lesson."""
    if name not in stonith.read_devices(next(iter(notes.list_healthy(lab)), lab.node(1))):
        raise StudentError(
            f"this cell needs the device {name}, but your own configuration is in place",
            fix=f'run the cells of the section "{section}" from its beginning',
        )


def _prepare_second_level(lab: Lab) -> MachinesBefore:
    _require_device(lab, "Typo", "Two devices, one after the other")
    return _prepare_on_first_node(lab)


def _prepare_lie(lab: Lab) -> MachinesBefore:
    _require_device(lab, "Liar", "Break it: an agent that lies")
    return _prepare_on_first_node(lab)


def _prepare_real_fence(lab: Lab) -> MachinesBefore:
    stand_ins.set_aside(lab)  # the cell must never delete a topology of the student's
    return observe_machines(lab)


# -- when it is over -------------------------------------------------------------------------------


def _has_returned(watch: Watch[MachinesBefore]) -> bool:
    """Tell whether a machine has lost its power, and is a member again.

    While it boots, we send it no command.
    """
    nodes = [watch.lab.node(name) for name in list_power_losses(watch)]
    booting = [node for node in nodes if not node.runs("pacemakerd")]
    for node in booting:
        node.close()  # the power cut has left its SSH connection hanging
    return bool(nodes) and not booting and is_whole(watch)


def _hurry_return(watch: Watch[MachinesBefore]) -> bool:
    """End the delay at boot on each fenced node, and tell whether it is a member again.

    Waiting for that delay would only cost time in the experiments that are not about it.
    """
    lost = list_power_losses(watch)
    peers = [node for node in watch.lab if node.name not in lost]
    for node in map(watch.lab.node, lost):
        if peers and node.has_address and not node.runs("corosync") and node.runs("sshd"):
            node.close()  # the power cut has left its SSH connection hanging
            boot_delay.release(node, peers[0])
    return _has_returned(watch)


def _time_return(watch: Watch[MachinesBefore]) -> bool:
    """Note when corosync runs on the third node again, and tell whether that node is back."""
    node = watch.lab.node(3)
    if watch.prepared.back_after is None and node.runs("corosync"):
        watch.prepared.back_after = watch.elapsed
        node.close()
    return _has_returned(watch)


def _has_failed_over(watch: Watch[MachinesBefore]) -> bool:
    return watch.server not in (None, watch.home) and _hurry_return(watch)


def _is_stuck(watch: Watch) -> bool:
    """Tell whether the old holder stays unclean for longer than a fencing takes."""
    first = watch.lab.node(1)
    return stays(lambda: watch.home in pacemaker.status(first).unclean, samples=8, every=0.5)


# -- if the student skips the repair ---------------------------------------------------------------


def _unblock_device(lab: Lab) -> str:
    """Delete the firewall rule in front of the fence device, and return what was done."""
    if not lab.host.run(f"nft delete table {NO_DEVICE}").ok:
        return ""
    # A request that still waits would fence the node in the middle of its repair.
    with suppress(DeadlinePassed, StudentError):
        eventually(lambda: not pacemaker.status(lab.node(1)).unclean, within="daemon")
    lab.node(2).close()
    return "deleted the firewall rule in front of the fence device"


def _skip_if_killed(lab: Lab) -> str:
    """Return a reason to skip the cell if corosync is dead: `pkill` would fail silently."""
    node = lab.node(2)
    is_dead = node.answers and not node.run("pgrep -x corosync").ok
    return f"corosync on {node.name} is dead already" if is_dead else ""


def _skip_if_off(lab: Lab) -> str:
    return f"{lab[3].name} is still off" if lab[3].state == "shut off" else ""


EXPERIMENTS = {
    "stranger": Look(_define_stranger, facts=outcomes.report_stranger),
    "quick restart": Look(
        _prepare_on_first_node, over=_time_return, facts=outcomes.report_quick_restart, noted=True
    ),
    "new plan": Look(prepare_serving_on(1)),
    "your fence": Look(
        _prepare_on_first_node,
        over=_has_returned,
        facts=outcomes.report_test_fence,
        goal=outcomes.judge_test_fence,
        noted=True,
    ),
    "since when": Look(skip=_skip_if_off, continues=True),
    "corosync killed": Experiment(
        _prepare_on_first_node,
        over=_has_failed_over,
        facts=outcomes.report_corosync_killed,
        undo=remove_cores,
    ),
    # In the notebooks of release 0.6.0, this cell shares its prediction with the one before it.
    "partition": Experiment(
        _prepare_partition,
        over=has_moved,
        facts=outcomes.report_partition,
        continues=True,
        undo=partition.undo,
    ),
    "reconnect": Look(partition.before_repair, over=is_whole, continues=True),
    "device lost": Look(prepare_serving_on(2), noted=True, undo=_unblock_device),
    "no fencing": Experiment(
        skip=_skip_if_killed,
        over=_is_stuck,
        facts=outcomes.report_device_lost,
        continues=True,
        draws=False,
        undo=remove_cores,
    ),
    "device back": Experiment(
        observe_machines,
        over=_has_failed_over,
        facts=outcomes.report_device_back,
        continues=True,
        noted=False,
        undo=remove_cores,
    ),
    # From here on, each cell that changes the configuration has it saved first, and leaves a note.
    "two levels": Look(_prepare_single_device, over=is_idle, noted=True),
    "second level": Look(
        _prepare_second_level,
        over=_hurry_return,
        facts=outcomes.report_second_level,
        continues=True,
        noted=True,
    ),
    "lying agent": Look(_prepare_single_device, noted=True, undo=stand_ins.remove_the_liar),
    "lying device": Look(_prepare_single_device, over=is_idle, continues=True, noted=True),
    "lie": Experiment(
        _prepare_lie, over=has_moved, facts=outcomes.report_lie, continues=True, undo=remove_cores
    ),
    "real fence": Look(_prepare_real_fence, over=_hurry_return, continues=True, noted=True),
}
