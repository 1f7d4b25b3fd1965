"""The experiments of chapter 07. Each begins where the one before it usually leaves the service."""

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
from .outcomes import Before, look, lost_power

#: The table of the cell that puts the device out of reach.
NO_DEVICE = "netdev halab_fault_device"

# -- before a cell ---------------------------------------------------------------------------------


def _look_on_the_first(lab: Lab) -> Before:
    """Let the first node serve, and then look at the machines."""
    serve_on(lab, 1)
    return look(lab)


def _define_stranger(lab: Lab) -> None:
    FenceDevice(lab).define_stranger()
    announce("defined the machine stranger for this cell")


def _await_the_fencing(lab: Lab) -> None:
    """After an interruption, the first node may look healthy, and then lose its power."""
    first = lab.node(1)
    with suppress(DeadlinePassed, StudentError):
        eventually(
            lambda: pacemaker.status(lab.node(2)),
            lambda seen: first.name not in (*seen.online, *seen.unclean),
            within="failover",
        )
    first.close()


def _before_the_partition(lab: Lab) -> Before:
    if lab.host.run(f"nft list table {partition.TABLE}").ok:  # the cell has run before
        _await_the_fencing(lab)
        announce(partition.undo(lab))
    serve_on(lab, 1)
    partition.expect(lab.node(1))
    return look(lab)


def _one_device(lab: Lab) -> None:
    prepare_and_find_holder(lab)
    stand_ins.set_aside(lab)


def _require_device(lab: Lab, name: str, section: str) -> None:
    """Without this device, the cell would show the opposite of its lesson."""
    if name not in stonith.read_devices(next(iter(notes.healthy(lab)), lab.node(1))):
        raise StudentError(
            f"this cell needs the device {name}, but your own configuration is in place",
            fix=f'run the cells of the section "{section}" from its beginning',
        )


def _before_the_second_level(lab: Lab) -> Before:
    _require_device(lab, "Typo", "Two devices, one after the other")
    return _look_on_the_first(lab)


def _before_the_lie(lab: Lab) -> Before:
    _require_device(lab, "Liar", "Break it: an agent that lies")
    return _look_on_the_first(lab)


def _before_the_real_fence(lab: Lab) -> Before:
    stand_ins.set_aside(lab)  # the cell must never delete a topology of the student's
    return look(lab)


# -- when it is over -------------------------------------------------------------------------------


def _returned(watch: Watch[Before]) -> bool:
    """A machine has lost its power, and is a member again. While it boots, we leave it alone."""
    nodes = [watch.lab.node(name) for name in lost_power(watch)]
    booting = [node for node in nodes if not node.runs("pacemakerd")]
    for node in booting:
        node.close()  # the power cut has left its SSH connection hanging
    return bool(nodes) and not booting and is_whole(watch)


def _hurried(watch: Watch[Before]) -> bool:
    """As `_returned`, for an experiment whose lesson is not the delay at boot."""
    lost = lost_power(watch)
    peers = [node for node in watch.lab if node.name not in lost]
    for node in map(watch.lab.node, lost):
        if peers and node.placed and not node.runs("corosync") and node.runs("sshd"):
            node.close()  # the power cut has left its SSH connection hanging
            boot_delay.release(node, peers[0])
    return _returned(watch)


def _timed_return(watch: Watch[Before]) -> bool:
    node = watch.lab.node(3)
    if watch.prepared.back_after is None and node.runs("corosync"):
        watch.prepared.back_after = watch.elapsed
        node.close()
    return _returned(watch)


def _failed_over(watch: Watch[Before]) -> bool:
    return watch.server not in (None, watch.home) and _hurried(watch)


def _stuck(watch: Watch) -> bool:
    """The holder stays unclean for longer than a fencing takes."""
    first = watch.lab.node(1)
    return stays(lambda: watch.home in pacemaker.status(first).unclean, samples=8, every=0.5)


# -- if the student skips the repair ---------------------------------------------------------------


def _reach_the_device(lab: Lab) -> str:
    if not lab.host.run(f"nft delete table {NO_DEVICE}").ok:
        return ""
    # A request that still waits would fence the node in the middle of its repair.
    with suppress(DeadlinePassed, StudentError):
        eventually(lambda: not pacemaker.status(lab.node(1)).unclean, within="daemon")
    lab.node(2).close()
    return "deleted the firewall rule in front of the fence device"


def _killed_already(lab: Lab) -> str:
    """pkill would fail without a word."""
    node = lab.node(2)
    is_dead = node.answers and not node.run("pgrep -x corosync").ok
    return f"corosync on {node.name} is dead already" if is_dead else ""


def _still_off(lab: Lab) -> str:
    return f"{lab[3].name} is still off" if lab[3].state == "shut off" else ""


EXPERIMENTS = {
    "stranger": Look(_define_stranger, facts=outcomes.stranger_refused),
    "quick restart": Look(
        _look_on_the_first, over=_timed_return, facts=outcomes.quick_restart, noted=True
    ),
    "new plan": Look(prepare_serving_on(1)),
    "your fence": Look(
        _look_on_the_first,
        over=_returned,
        facts=outcomes.fenced_by_hand,
        goal=outcomes.really_fenced,
        noted=True,
    ),
    "since when": Look(skip=_still_off, continues=True),
    "corosync killed": Experiment(
        _look_on_the_first, over=_failed_over, facts=outcomes.killed, undo=remove_cores
    ),
    # In the notebooks of release 0.6.0, this cell shares its prediction with the one before it.
    "partition": Experiment(
        _before_the_partition,
        over=has_moved,
        facts=outcomes.cut_off,
        continues=True,
        undo=partition.undo,
    ),
    "reconnect": Look(partition.before_repair, over=is_whole, continues=True),
    "device lost": Look(prepare_serving_on(2), noted=True, undo=_reach_the_device),
    "no fencing": Experiment(
        skip=_killed_already,
        over=_stuck,
        facts=outcomes.no_device,
        continues=True,
        draws=False,
        undo=remove_cores,
    ),
    "device back": Experiment(
        look,
        over=_failed_over,
        facts=outcomes.device_back,
        continues=True,
        noted=False,
        undo=remove_cores,
    ),
    # From here on, each cell that changes the configuration has it saved first, and leaves a note.
    "two levels": Look(_one_device, over=is_idle, noted=True),
    "second level": Look(
        _before_the_second_level,
        over=_hurried,
        facts=outcomes.second_level,
        continues=True,
        noted=True,
    ),
    "lying agent": Look(_one_device, noted=True, undo=stand_ins.remove_the_liar),
    "lying device": Look(_one_device, over=is_idle, continues=True, noted=True),
    "lie": Experiment(
        _before_the_lie, over=has_moved, facts=outcomes.lie, continues=True, undo=remove_cores
    ),
    "real fence": Look(_before_the_real_fence, over=_hurried, continues=True, noted=True),
}
