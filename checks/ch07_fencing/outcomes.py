"""The true answers to the predictions of chapter 07, each with its reason.

`experiments.py` calls these functions when a cell's effect has come. Each `report_` function
returns the name of a question -> its `Fact`.
"""

from dataclasses import dataclass

from halab.cluster import fencing
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.lab.predictions import detection_time

from ..common.experiments import describe_outage

Facts = dict[str, Fact]
#: Prints when systemd started, and when corosync did, in µs.
BOOT_TIMES = (
    "systemctl show -P UserspaceTimestampMonotonic; "
    "systemctl show -P ExecMainStartTimestampMonotonic corosync"
)


@dataclass
class MachinesBefore:
    """The machines before a cell.

    Attributes:
        runs: node name -> libvirt's id of its machine, which changes with each restart.
        clock: the nodes' time.
        back_after: for the quick restart, the seconds until corosync ran again.
    """

    runs: dict[str, int | None]
    clock: float
    back_after: float | None = None


def observe_machines(lab: Lab) -> MachinesBefore:
    """Return the state of the machines before a cell, to find out later which have restarted."""
    pids = {node.name: lab.hypervisor.pid(node.name) for node in lab}
    return MachinesBefore(pids, fencing.read_clock(lab.node(1)))


def list_power_losses(watch: Watch[MachinesBefore]) -> list[str]:
    """Return the nodes whose machines have gone off since the cell began, as libvirt sees it."""
    pids = watch.prepared.runs
    return [name for name, pid in pids.items() if watch.lab.hypervisor.pid(name) != pid]


def _read_fencing_result(watch: Watch[MachinesBefore], target: Node) -> str:
    """Return the latest result for this node in the second node's fencing history."""
    events = fencing.read_history(watch.lab.node(2), watch.prepared.clock)
    return next((event.status for event in events if event.target == target.name), "nothing")


def _has_restarted(watch: Watch[MachinesBefore], node: Node) -> bool:
    return node.name in list_power_losses(watch) and node.state == "running"


def _describe_most_holders(watch: Watch, why: str) -> Fact:
    most = max((len(observation.holders) for observation in watch.history.observations), default=0)
    return Fact("How many nodes hold the address at most?", most, why)


def report_stranger(watch: Watch) -> Facts:
    """Remove the machine `stranger`, and report that the device has refused to switch it off.

    The cell has `--fails`, so halab calls this only after a refusal.
    """
    FenceDevice(watch.lab).remove_stranger()
    why = "`groups` does not list that machine."
    return {"other_machine": Fact("May a node switch off the stranger?", False, why)}


def report_quick_restart(watch: Watch[MachinesBefore]) -> Facts:
    """Report whether corosync was back too soon after a restart without the delay at boot."""
    back, needed = watch.prepared.back_after, detection_time(watch.lab)
    clause = "It did not start" if back is None else f"It ran again after {back:.1f} s"
    why = f"{clause}, and token and consensus take {needed:.2f} s."
    return {"too_soon": Fact("Is corosync back too soon?", back is not None and back < needed, why)}


def report_test_fence(watch: Watch[MachinesBefore]) -> Facts:
    """Report whether the student's test fence restarted node 3, and when its corosync started."""
    node = watch.lab.node(3)
    restarted = _has_restarted(watch, node)
    why = "We asked libvirt, not the cluster."
    facts = {"restarted": Fact("Does the machine really restart?", restarted, why)}
    if restarted:
        booted, started = map(int, node.check_output(BOOT_TIMES).split())
        late, needed = (started - booted) / 1e6, detection_time(watch.lab)
        clause = f"It started {late:.1f} s into the boot" if started else "It did not start"
        why = f"{clause}, and token and consensus take {needed:.2f} s."
        facts["late_enough"] = Fact("Is corosync back late enough?", late > needed, why)
    return facts


def judge_test_fence(watch: Watch[MachinesBefore]) -> tuple[bool, str]:
    """Return whether the cluster has really restarted node 3, and a sentence for the student."""
    node = watch.lab.node(3)
    if node.name not in list_power_losses(watch):
        return False, f"The machine of {node.name} has run all the time. Try again, or just go on."
    if node.state != "running":
        return False, f"{node.name} is off and stays off. Ask for a reboot instead."
    if _read_fencing_result(watch, node) != "success":
        return False, f"{node.name} has restarted, but not through the cluster. Ask its fencer."
    return True, f"The cluster has fenced {node.name}, and its machine has really restarted."


def report_corosync_killed(watch: Watch) -> Facts:
    """Report the outage and the number of holders after corosync has died on the holder."""
    why = "The old node serves until it is fenced, so token and consensus cost the client nothing."
    return {
        "holders": _describe_most_holders(
            watch, "With fencing, the start waits until the old holder is off."
        ),
        "seconds": describe_outage(watch, why),
    }


def _report_two_holders(watch: Watch) -> Facts:
    """Report whether two nodes ever held the address while the silent holder was fenced."""
    why = "Fencing needs no help from the node, so the reason for its silence does not matter."
    return {"two_holders": Fact("Are there ever two holders?", bool(watch.history.doubles), why)}


def report_partition(watch: Watch[MachinesBefore]) -> Facts:
    """Report whether the holder that was cut off has caused two holders, or fenced the others."""
    others_fenced = bool(set(list_power_losses(watch)) - {watch.home})
    why = "A node that is alone has no quorum."
    return _report_two_holders(watch) | {
        "others_fenced": Fact("Are the others fenced?", others_fenced, why)
    }


def report_device_lost(watch: Watch) -> Facts:
    """Report what happens when corosync dies on the holder while the device is out of reach."""
    moves = watch.lab.holder() != watch.home
    why = "Apache and the address do not need corosync."
    return {
        "moves": Fact("Does the address move?", moves, "A move needs a confirmed fencing."),
        "page": Fact("Is the page served meanwhile?", bool(watch.server), why),
    }


def report_device_back(watch: Watch) -> Facts:
    """Report whether the address has moved now that the device answers again."""
    moves = watch.lab.holder() not in (None, watch.lab.node(2).name)
    why = "It moves as soon as one of the cluster's attempts to fence gets through."
    return {"moves_later": Fact("Does the address move now?", moves, why)}


def report_second_level(watch: Watch[MachinesBefore]) -> Facts:
    """Report whether the second level of the topology has fenced node 3."""
    fenced = watch.lab.node(3).name in list_power_losses(watch)
    why = "When one level fails, the fencer tries the next."
    return {"fenced": Fact("Is the node fenced?", fenced, why)}


def report_lie(watch: Watch[MachinesBefore]) -> Facts:
    """Report the holders and the history after a fencing through the agent that lies."""
    result = _read_fencing_result(watch, watch.lab.node(1))
    why = "It records the agent's exit status."
    return {
        "holders": _describe_most_holders(
            watch, "The cluster takes its agent's word that the old one is off."
        ),
        "history": Fact("What does the history say?", result, why),
    }
