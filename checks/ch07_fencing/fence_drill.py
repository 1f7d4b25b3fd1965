"""The drill of chapter 07's checks, which proves that the cluster fences every node.

One node after the other is cut off from the others and hangs, while observers outside watch. Both
sides still reach the fence device. The side with quorum must fence the lost node before it starts
the address elsewhere. The side without quorum must fence nobody. The fenced node must come back by
itself.
"""

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from typing import NamedTuple

from halab.access.hypervisor import Hypervisor
from halab.cluster import fencing, pacemaker
from halab.cluster.clock import ClockWatch
from halab.cluster.fencing import Event
from halab.core import progress_events
from halab.core.errors import DeadlinePassed, HalabError, LabError, Unreachable
from halab.core.timeouts import eventually, seconds
from halab.drills import units
from halab.drills.drill_notes import undone_by
from halab.drills.heal import heal, list_problems, run_with_quorum
from halab.drills.node_repair import CORES
from halab.lab.observations import Double, Observation, Observer, find_doubles
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

from ..common import stonith
from ..common.drill_progress import report_elapsed
from ..common.symptoms import describe_down_unit

#: Seconds between two samples of the machines.
EVERY = 0.1
#: How long each step may take, as the name of a wait in `halab.core.timeouts.WAITS`.
STEP = "fencing"
#: If more than this share of the observations could not see into the victim, nothing is proved.
BLIND = 0.5
#: Renames the core files from one prefix to another. `heal` deletes those that the drills cause,
#: so we hide the older ones from it: they are evidence that the student needs.
RENAME = f"""old=%s new=%s; for file in $(find {CORES} -type f -name "$old*"); do
    mv "$file" "$(dirname "$file")/$new${{file##*/$old}}"
done"""


@dataclass(frozen=True)
class Drill:
    """What happened; times in seconds since the cut, None for what did not happen.

    Attributes:
        victim: the node that was cut off and hung.
        served: whether the victim held the address until then.
        events: what the fencers' history says since the cut.
        restarted: for each machine that did not run on, when it was first seen off or restarted.
        moved: when a node other than the victim first held the address.
        doubles: the times in which several nodes held the address.
        late: how long after the victim's machine ran again its corosync did.
        missing: the first step that did not happen in time, or why the victim did not come back;
            empty if all happened.
        attempts: what the fencers wrote about their devices when they had to fence the victim.
        unhealed: why the cluster was not healthy after this drill, which was the last one.
    """

    victim: str
    served: bool
    events: tuple[Event, ...]
    restarted: dict[str, float]
    moved: float | None
    doubles: tuple[Double, ...]
    late: float | None
    missing: str
    attempts: tuple[str, ...]
    unhealed: LabError | None = None

    @property
    def reported(self) -> bool:
        """Whether the cluster says that it has fenced the victim."""
        return any(
            event.target == self.victim and event.status == "success" for event in self.events
        )

    @property
    def unfenced(self) -> str:
        """Why the victim does not count as fenced; empty if it was fenced."""
        off = self.victim in self.restarted
        if self.reported and off:
            return ""
        if self.reported:
            reason = "reported as fenced, but its machine ran on"
        elif off:
            reason = "its machine went off, but the cluster does not know it"
        else:
            reason = "not fenced"
        return f"{reason} ({self.attempts[-1]})" if self.attempts else reason


class Sample(NamedTuple):
    """The state of all machines at one time.

    `at` is that time in seconds. `runs` has node name -> libvirt's id of its machine (for a
    container, a pid), which changes with each restart, and is None while it is off. `corosync` says
    whether the victim has restarted, and started corosync.
    """

    at: float
    runs: dict[str, int | None]
    corosync: bool


class Machines:
    """Take a sample of the machines every `EVERY` seconds while the `with` block runs.

    `zero` is the monotonic time at which the samples' clock starts."""

    def __init__(self, lab: Lab, victim: Node, zero: float) -> None:
        self.lab = lab
        self.victim = victim
        self.zero = zero
        self.samples: list[Sample] = []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self) -> Machines:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join(seconds(15))

    def _watch(self) -> None:
        hypervisor = Hypervisor(self.lab.hypervisor.uri)
        while not self._stop.is_set():
            with suppress(HalabError):  # libvirt was busy: the next sample shows the change
                at = time.monotonic() - self.zero
                runs = {node.name: hypervisor.pid(node.name) for node in self.lab}
                self.samples.append(Sample(at, runs, self._is_corosync_back(runs)))
            self._stop.wait(EVERY)

    def _is_corosync_back(self, runs: dict[str, int | None]) -> bool:
        """Tell whether the victim has restarted, and runs corosync.

        We look only while it boots, because each look reads the list of processes.
        """
        name = self.victim.name
        if not self.samples or runs[name] in (None, self.samples[0].runs[name]):
            return False
        if self.samples[-1].corosync:
            return True
        return self.lab.engine.runs(self.victim.identity, "corosync") is True


def find_restarts(samples: Sequence[Sample]) -> dict[str, float]:
    """Return node name -> when its machine was first seen off or restarted."""
    times: dict[str, float] = {}
    for at, pids, _ in samples:
        for name, pid in pids.items():
            if pid != samples[0].runs[name]:
                times.setdefault(name, at)
    return times


def measure_boot_delay(samples: Sequence[Sample], victim: str) -> float | None:
    """Return the seconds from the victim's restart until corosync ran there; None if never."""
    restarted_at = None
    for at, pids, has_corosync in samples:
        pid_before = samples[0].runs[victim]
        if pids[victim] in (None, pid_before):
            continue
        if restarted_at is None:
            restarted_at = at
        if has_corosync:
            return at - restarted_at
    return None


def find_time_of_move(observations: Sequence[Observation], victim: str) -> float | None:
    """Return when a node other than the victim first held the address; None if none did."""
    for observation in observations:
        if set(observation.holders) - {victim}:
            return observation.at
    return None


def compute_blind_share(observations: Sequence[Observation], name: str, off: float | None) -> float:
    """Return the share of the observations that could not see whether a node held the address.

    Only those before `off` count, the time at which its machine went off. With None, all do.
    """
    early = [observation for observation in observations if off is None or observation.at < off]
    if not early:
        return 1.0
    blind = [observation for observation in early if name in observation.unknown]
    return len(blind) / len(early)


def drill_each_node(lab: Lab) -> tuple[Drill, ...]:
    """Drill every node once, the holder of the address first, and heal the lab afterwards.

    A node that is not fenced, or does not come back, ends the series, because the next drill needs
    all nodes. Raises LabError if a node stays away although fencing works, and whatever
    `drill_node` raises.
    """
    results: list[Drill] = []
    remaining = [node.name for node in lab]
    # Hide the older core files from `heal`. Closing this stack gives them their names back.
    kept_cores = ExitStack()
    for node in lab:
        kept_cores.enter_context(undone_by(node, RENAME, "kept-core", "core"))
    lab.each(lambda node: node.run(RENAME, "core", "kept-core"))
    try:
        while remaining and not any(result.missing for result in results):
            holder = eventually(
                lab.holder, within="resource", what=f"one node holds {lab.virtual_ip}"
            )
            victim = holder if holder in remaining else remaining[0]
            remaining.remove(victim)
            results.append(drill_node(lab, lab.node(victim), served=victim == holder))
    finally:
        if results and results[-1].unfenced:
            _confirm_off(lab, lab.node(results[-1].victim))
        try:
            if not results or results[-1].missing or not _is_healthy(lab):
                heal(lab, settings=False)
        except LabError as error:
            # A cluster that cannot fence may fence the same node again and again: that is a
            # finding about its configuration, and no error of the lab.
            if not any(result.unfenced for result in results):
                if not results or not all(node.answers for node in lab):
                    raise
                # What the drills saw remains true, so return it together with the error.
                results[-1] = replace(results[-1], unhealed=error)
        finally:
            kept_cores.close()
    return tuple(results)


def _is_healthy(lab: Lab) -> bool:
    with suppress(HalabError):
        return not any(list_problems(lab))
    return False


def drill_node(lab: Lab, victim: Node, *, served: bool) -> Drill:
    """Cut one node off, and return what happened.

    This takes about 20 s, and longer if nobody fences the node. Afterwards the lab needs `heal`,
    unless all nodes are back. `served` says whether the victim holds the address.

    Raises ClockStepped if the wall clock was set meanwhile, and LabError if the observers could not
    see the victim.
    """
    name = victim.name
    survivors = tuple(node for node in lab if node.name != name)
    others = [node.name for node in survivors]
    witness = survivors[0]
    since, clock = fencing.read_clock(witness), ClockWatch()
    observer = Observer(lab)
    sampler = Machines(lab, victim, time.monotonic())
    with ExitStack() as at_end:
        observer.start(sampler.zero)
        at_end.callback(observer.stop)
        at_end.enter_context(sampler)
        progress_events.report_step(f"cutting off {name}, which hangs")
        missed_step = _cut_off(lab, victim, survivors, sampler, since)
        victim.close()
        missed_step = missed_step or _wait_for_return(lab, victim)
        _report_progress(sampler, missed_step or f"{name} is back")
        # Survivors that a minority fenced are booting now.
        eventually(
            lambda: all(node.answers for node in survivors),
            within="boot",
            what=f"{' and '.join(others)} answer SSH",
        )
        events, attempts = eventually(
            lambda: _ask_fencers(survivors, name, since),
            within="boot",
            retry=(HalabError,),
            what=f"{witness.name} knows what was fenced",
        )
        if missed_step:
            lab.each(_forget_requests, survivors)
    clock.check()
    observations = observer.observations
    restarts = find_restarts(sampler.samples)
    blind_share = compute_blind_share(observations, name, restarts.get(name))
    if blind_share > BLIND:
        raise LabError(
            f"the addresses of {name} could not be observed from outside, "
            f"in {blind_share:.0%} of the observations",
            fix="halab status",
        )
    return Drill(
        victim=name,
        served=served,
        events=events,
        restarted=restarts,
        moved=find_time_of_move(observations, name),
        doubles=tuple(find_doubles(observations)),
        late=measure_boot_delay(sampler.samples, name),
        missing=missed_step,
        attempts=attempts,
    )


def _report_progress(machines: Machines, text: str) -> None:
    report_elapsed(machines.zero, text)


def _ask_fencers(
    survivors: Sequence[Node], victim: str, since: float
) -> tuple[tuple[Event, ...], tuple[str, ...]]:
    """Return the fencing history, and the lines that the fencers have logged about the victim.

    The caller must retry, because a minority may fence a survivor at any moment.
    """
    events = fencing.read_history(survivors[0], since)
    lines = [line for node in survivors for line in stonith.read_attempts(node, victim, since)]
    return events, tuple(lines)


def _cut_off(
    lab: Lab, victim: Node, survivors: Sequence[Node], machines: Machines, since: float
) -> str:
    """Let a node hang, and cut it off until it is fenced and another node holds the address.

    `since` is the time on the survivors' clock when the drill began. Returns the first step that
    did not happen in time; empty if all did.
    """
    name = victim.name
    others = [node.name for node in survivors]

    def was_fenced() -> bool:
        """Tell whether the history on another node has a successful fencing of the victim."""
        events = fencing.read_history(survivors[0], since)
        return any(event.target == name and event.status == "success" for event in events)

    # With its executor frozen, the node cannot stop its resources, so only fencing helps. Its
    # controller and its fencer keep running.
    victim.check_output("kill -STOP $(pidof pacemaker-execd)")
    # Not faults.partition, which would repair the node: here it must come back by itself.
    with lab.network.dropping(([name], others), (others, [name])):
        if missing := _await_step(f"{name} is fenced", was_fenced):
            return missing
        went_off = f"the machine of {name} is off or restarted"
        if missing := _await_step(
            went_off, lambda: name in find_restarts(machines.samples), "daemon"
        ):
            return missing
        _report_progress(machines, f"{name} is fenced")
        moved = "another node holds the address"
        if missing := _await_step(moved, lambda: lab.holder() not in (None, name)):
            return missing
        _report_progress(machines, moved)
        return ""


def _wait_for_return(lab: Lab, victim: Node) -> str:
    """Wait until a fenced node is a ready member again.

    Returns the first step that did not happen in time, or why its daemons do not run; empty if the
    node is back."""
    name = victim.name
    missing = _await_step(f"{name} is powered on again", lambda: victim.state == "running")
    missing = missing or _await_step(f"{name} answers SSH", lambda: victim.answers)
    if missing:
        return missing
    # The task allows a delay at boot of almost a minute.
    missing = _await_step("all nodes are ready", lambda: _are_all_ready(lab), within="election")
    if missing:
        unit = units.find_down_unit(victim)
        return describe_down_unit(unit) if unit else missing
    return ""


def _confirm_off(lab: Lab, node: Node) -> None:
    """Power a node off and tell the cluster so (stonith_admin(8), `--confirm`).

    Without this, a cluster whose fencing fails would fence the node again and again.
    """
    node.power_off()
    with suppress(HalabError):  # no other node has quorum: `heal` reports it
        run_with_quorum(lab, "stonith_admin --confirm %s", node.name)


def _forget_requests(node: Node) -> None:
    """Restart the node's fencer, so that it forgets the requests that still wait for a device.

    Such a request would hold up the DC, and fence its target long after that is back. pacemakerd
    starts the fencer again.
    """
    with suppress(Unreachable):  # it has just been fenced, which ends its requests, too
        node.run("kill -KILL $(pidof pacemaker-fenced)")


def _await_step(what: str, happened: Callable[[], bool], within: str | float = STEP) -> str:
    """Wait for a step. Return "not seen: WHAT" if it does not happen in time, else nothing."""
    try:
        eventually(happened, within=within, what=what, retry=(HalabError,))
    except DeadlinePassed as passed:
        return f"not seen: {passed.expected}"
    return ""


def _are_all_ready(lab: Lab) -> bool:
    """Tell whether every node sees all nodes ready, and the DC has nothing left to do."""
    names = tuple(node.name for node in lab)
    statuses = lab.each(pacemaker.status).values()
    all_agree = all(status.ready == names and status.dc for status in statuses)
    return all_agree and pacemaker.idle(lab.nodes[0])
