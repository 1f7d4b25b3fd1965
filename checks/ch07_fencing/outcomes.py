"""What the experiments of chapter 07 have shown, and why."""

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
class Before:
    """The machines before a cell.

    Attributes:
        runs: node name -> libvirt's number for this run of its machine.
        clock: the nodes' time.
        back_after: for the quick restart, the seconds until corosync ran again.
    """

    runs: dict[str, int | None]
    clock: float
    back_after: float | None = None


def look(lab: Lab) -> Before:
    """The end of each `prepare` whose experiment asks which machines have restarted."""
    runs = {node.name: lab.hypervisor.pid(node.name) for node in lab}
    return Before(runs, fencing.clock(lab.node(1)))


def lost_power(watch: Watch[Before]) -> list[str]:
    """The nodes whose machines have gone off since then, as libvirt sees it."""
    runs = watch.prepared.runs
    return [name for name, run in runs.items() if watch.lab.hypervisor.pid(name) != run]


def _reported(watch: Watch[Before], target: Node) -> str:
    """The latest result for this node in the second node's fencing history."""
    events = fencing.history(watch.lab.node(2), watch.prepared.clock)
    return next((one.status for one in events if one.target == target.name), "nothing")


def _has_restarted(watch: Watch[Before], node: Node) -> bool:
    return node.name in lost_power(watch) and node.state == "running"


def _holders(watch: Watch, why: str) -> Fact:
    most = max((len(seen.holders) for seen in watch.history.observations), default=0)
    return Fact("How many nodes hold the address at most?", most, why)


def stranger_refused(watch: Watch) -> Facts:
    """The cell has `--fails`, so its watch gets here only after a refusal."""
    FenceDevice(watch.lab).remove_stranger()
    why = "`groups` does not list that machine."
    return {"other_machine": Fact("May a node switch off the stranger?", False, why)}


def quick_restart(watch: Watch[Before]) -> Facts:
    """A restart without the delay at boot."""
    back, needed = watch.prepared.back_after, detection_time(watch.lab)
    seen = "It did not start" if back is None else f"It ran again after {back:.1f} s"
    why = f"{seen}, and token and consensus take {needed:.2f} s."
    return {"too_soon": Fact("Is corosync back too soon?", back is not None and back < needed, why)}


def fenced_by_hand(watch: Watch[Before]) -> Facts:
    """The student's test fence."""
    node = watch.lab.node(3)
    restarted = _has_restarted(watch, node)
    why = "We asked libvirt, not the cluster."
    facts = {"restarted": Fact("Does the machine really restart?", restarted, why)}
    if restarted:
        booted, started = map(int, node.check_output(BOOT_TIMES).split())
        late, needed = (started - booted) / 1e6, detection_time(watch.lab)
        seen = f"It started {late:.1f} s into the boot" if started else "It did not start"
        why = f"{seen}, and token and consensus take {needed:.2f} s."
        facts["late_enough"] = Fact("Is corosync back late enough?", late > needed, why)
    return facts


def really_fenced(watch: Watch[Before]) -> tuple[bool, str]:
    """The goal of the test fence."""
    node = watch.lab.node(3)
    if node.name not in lost_power(watch):
        return False, f"The machine of {node.name} has run all the time. Try again, or just go on."
    if node.state != "running":
        return False, f"{node.name} is off and stays off. Ask for a reboot instead."
    if _reported(watch, node) != "success":
        return False, f"{node.name} has restarted, but not through the cluster. Ask its fencer."
    return True, f"The cluster has fenced {node.name}, and its machine has really restarted."


def killed(watch: Watch) -> Facts:
    """Corosync died on the holder."""
    why = "The old node serves until it is fenced, so token and consensus cost the client nothing."
    return {
        "holders": _holders(watch, "With fencing, the start waits until the old holder is off."),
        "seconds": describe_outage(watch, why),
    }


def two_holders(watch: Watch) -> Facts:
    """The holder fell silent, and was fenced."""
    why = "Fencing needs no help from the node, so the reason for its silence does not matter."
    return {"two_holders": Fact("Are there ever two holders?", bool(watch.history.doubles), why)}


def cut_off(watch: Watch[Before]) -> Facts:
    """The holder was cut off from the others."""
    others = bool(set(lost_power(watch)) - {watch.home})
    why = "A node that is alone has no quorum."
    return two_holders(watch) | {"others_fenced": Fact("Are the others fenced?", others, why)}


def no_device(watch: Watch) -> Facts:
    """Corosync died on the holder while the device was out of reach."""
    moves = watch.lab.holder() != watch.home
    why = "Apache and the address do not need corosync."
    return {
        "moves": Fact("Does the address move?", moves, "A move needs a confirmed fencing."),
        "page": Fact("Is the page served meanwhile?", bool(watch.server), why),
    }


def device_back(watch: Watch) -> Facts:
    """The device answers again."""
    moves = watch.lab.holder() not in (None, watch.lab.node(2).name)
    why = "It moves as soon as one of the cluster's attempts to fence gets through."
    return {"moves_later": Fact("Does the address move now?", moves, why)}


def second_level(watch: Watch[Before]) -> Facts:
    """A fencing through the topology."""
    fenced = watch.lab.node(3).name in lost_power(watch)
    why = "When one level fails, the fencer tries the next."
    return {"fenced": Fact("Is the node fenced?", fenced, why)}


def lie(watch: Watch[Before]) -> Facts:
    """A fencing through the agent that lies."""
    result = _reported(watch, watch.lab.node(1))
    why = "It records the agent's exit status."
    return {
        "holders": _holders(watch, "The cluster takes its agent's word that the old one is off."),
        "history": Fact("What does the history say?", result, why),
    }
