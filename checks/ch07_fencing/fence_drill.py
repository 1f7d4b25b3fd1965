"""The live proof that the cluster fences every node.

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
from halab.drills.heal import heal, problems, run_with_quorum
from halab.drills.node_repair import CORES
from halab.lab.observations import Double, Observation, Observer, doubles
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

from ..common import stonith

#: Seconds between two samples of the machines.
EVERY = 0.1
#: How long each step may take.
STEP = "fencing"
#: If more than this share of the observations could not see into the victim, nothing is proved.
BLIND = 0.5
#: Changes how the names of files begin. `heal` deletes the core files that the drills cause, but an
#: older one is evidence, which the student needs.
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
        """What speaks against it that the victim was fenced, and why; empty if it was fenced."""
        off = self.victim in self.restarted
        if self.reported and off:
            return ""
        if self.reported:
            found = "reported as fenced, but its machine ran on"
        elif off:
            found = "its machine went off, but the cluster does not know it"
        else:
            found = "not fenced"
        return f"{found} ({self.attempts[-1]})" if self.attempts else found


class Sample(NamedTuple):
    """The state of all machines at one time.

    `at`: when (s). `runs`: node name -> the number that libvirt gave to this run of its domain,
    None while it is off. `corosync`: whether the victim has restarted, and started corosync."""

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
                self.samples.append(Sample(at, runs, self._corosync_is_back(runs)))
            self._stop.wait(EVERY)

    def _corosync_is_back(self, runs: dict[str, int | None]) -> bool:
        """We look only while the victim boots, because each look reads the list of processes."""
        name = self.victim.name
        if not self.samples or runs[name] in (None, self.samples[0].runs[name]):
            return False
        if self.samples[-1].corosync:
            return True
        return self.lab.engine.runs(self.victim.identity, "corosync") is True


def restarted(samples: Sequence[Sample]) -> dict[str, float]:
    """node name -> when its machine was first off, or in another run than in the first sample."""
    found: dict[str, float] = {}
    for at, runs, _ in samples:
        for name, number in runs.items():
            if number != samples[0].runs[name]:
                found.setdefault(name, at)
    return found


def late(samples: Sequence[Sample], victim: str) -> float | None:
    """Seconds from the start of the victim's next run until corosync runs there; None if never."""
    again = None
    for at, runs, corosync in samples:
        first_run = samples[0].runs[victim]
        if runs[victim] in (None, first_run):
            continue
        if again is None:
            again = at
        if corosync:
            return at - again
    return None


def when_moved(observations: Sequence[Observation], victim: str) -> float | None:
    """When a node other than the victim first held the address; None if none did."""
    for seen in observations:
        if set(seen.holders) - {victim}:
            return seen.at
    return None


def unseen(observations: Sequence[Observation], name: str, off: float | None) -> float:
    """The share of the observations that could not see whether this node held the address.

    Only those before its machine was off (s) count; with None, all."""
    early = [seen for seen in observations if off is None or seen.at < off]
    if not early:
        return 1.0
    blind = [seen for seen in early if name in seen.unknown]
    return len(blind) / len(early)


def drills(lab: Lab) -> tuple[Drill, ...]:
    """Drill every node once, the holder of the address first. The lab is healed afterwards.

    A node that is not fenced, or does not come back, ends the series: the next drill needs all
    nodes. Raises LabError if a node stays away although fencing works, and what `drill` raises."""
    done: list[Drill] = []
    left = [node.name for node in lab]
    cores = ExitStack()
    for node in lab:
        cores.enter_context(undone_by(node, RENAME, "kept-core", "core"))
    lab.each(lambda node: node.run(RENAME, "core", "kept-core"))
    try:
        while left and not any(one.missing for one in done):
            holder = eventually(
                lab.holder, within="resource", what=f"one node holds {lab.virtual_ip}"
            )
            victim = holder if holder in left else left[0]
            left.remove(victim)
            done.append(drill(lab, lab.node(victim), served=victim == holder))
    finally:
        if done and done[-1].unfenced:
            _confirm_off(lab, lab.node(done[-1].victim))
        try:
            if not done or done[-1].missing or not _is_healthy(lab):
                heal(lab, settings=False)
        except LabError as error:
            # A cluster that cannot fence may fence the same node again and again: that is a
            # finding about its configuration, and no error of the lab.
            if not any(one.unfenced for one in done):
                if not done or not all(node.answers for node in lab):
                    raise
                done[-1] = replace(done[-1], unhealed=error)  # what the drills saw remains true
        finally:
            cores.close()
    return tuple(done)


def _is_healthy(lab: Lab) -> bool:
    with suppress(HalabError):
        return not any(problems(lab))
    return False


def drill(lab: Lab, victim: Node, *, served: bool) -> Drill:
    """Drill one node: about 20 s, longer if nobody fences it. Afterwards the lab needs `heal`,
    unless all nodes are back.

    `served` says whether the victim holds the address. Raises ClockStepped if the wall clock was
    set meanwhile. Raises LabError if the observers could not see the victim."""
    name = victim.name
    survivors = tuple(node for node in lab if node.name != name)
    others = [node.name for node in survivors]
    other = survivors[0]
    before, clock = fencing.clock(other), ClockWatch()
    observer = Observer(lab)
    machines = Machines(lab, victim, time.monotonic())
    with ExitStack() as at_end:
        observer.start(machines.zero)
        at_end.callback(observer.stop)
        at_end.enter_context(machines)
        progress_events.report_step(f"cutting off {name}, which hangs")
        missing = _cut_off(lab, victim, survivors, machines, before)
        victim.close()
        missing = missing or _wait_for_return(lab, victim)
        _say(machines, missing or f"{name} is back")
        # Survivors that a minority fenced are booting now.
        eventually(
            lambda: all(node.answers for node in survivors),
            within="boot",
            what=f"{' and '.join(others)} answer SSH",
        )
        events, attempts = eventually(
            lambda: _ask_fencers(survivors, name, before),
            within="boot",
            retry=(HalabError,),
            what=f"{other.name} knows what was fenced",
        )
        if missing:
            lab.each(_forget_requests, survivors)
    clock.check()
    observations = observer.observations
    off = restarted(machines.samples)
    share = unseen(observations, name, off.get(name))
    if share > BLIND:
        raise LabError(
            f"the addresses of {name} could not be observed from outside, "
            f"in {share:.0%} of the observations",
            fix="halab status",
        )
    return Drill(
        victim=name,
        served=served,
        events=events,
        restarted=off,
        moved=when_moved(observations, name),
        doubles=tuple(doubles(observations)),
        late=late(machines.samples, name),
        missing=missing,
        attempts=attempts,
    )


def _say(machines: Machines, text: str) -> None:
    progress_events.report_step(f"{text} after {time.monotonic() - machines.zero:.0f} s")


def _ask_fencers(
    survivors: Sequence[Node], victim: str, since: float
) -> tuple[tuple[Event, ...], tuple[str, ...]]:
    """The history, and what the fencers tried. A minority may fence a survivor at any moment."""
    events = fencing.history(survivors[0], since)
    lines = [line for node in survivors for line in stonith.read_attempts(node, victim, since)]
    return events, tuple(lines)


def _cut_off(
    lab: Lab, victim: Node, survivors: Sequence[Node], machines: Machines, since: float
) -> str:
    """Let a node hang, and cut it off until it is fenced and another node holds the address.

    `since` is the time on the survivors when the drill began (`fencing.clock`). Returns the first
    step that did not happen in time; empty if all did."""
    name = victim.name
    others = [node.name for node in survivors]

    def was_fenced() -> bool:
        """Whether the history on another node says so."""
        events = fencing.history(survivors[0], since)
        return any(event.target == name and event.status == "success" for event in events)

    # With its executor frozen, the node cannot stop its resources, so only fencing helps. Its
    # controller and its fencer keep running.
    victim.check_output("kill -STOP $(pidof pacemaker-execd)")
    # Not faults.partition, which would repair the node: here it must come back by itself.
    with lab.network.dropping(([name], others), (others, [name])):
        if missing := _missing(f"{name} is fenced", was_fenced):
            return missing
        went_off = f"the machine of {name} is off or restarted"
        if missing := _missing(went_off, lambda: name in restarted(machines.samples), "daemon"):
            return missing
        _say(machines, f"{name} is fenced")
        moved = "another node holds the address"
        if missing := _missing(moved, lambda: lab.holder() not in (None, name)):
            return missing
        _say(machines, moved)
        return ""


def _wait_for_return(lab: Lab, victim: Node) -> str:
    """Wait until a fenced node is a ready member again.

    Returns the first step that did not happen in time, or why its daemons do not run; empty if the
    node is back."""
    name = victim.name
    missing = _missing(f"{name} is powered on again", lambda: victim.state == "running")
    missing = missing or _missing(f"{name} answers SSH", lambda: victim.answers)
    if missing:
        return missing
    # The task allows a delay at boot of almost a minute.
    missing = _missing("all nodes are ready", lambda: _ready(lab), within="election")
    if missing:
        return units.why_down(victim) or missing
    return ""


def _confirm_off(lab: Lab, node: Node) -> None:
    """Power a node off and tell the cluster so (stonith_admin(8), `--confirm`).

    Without this, a cluster whose fencing fails would fence the node again and again.
    """
    node.power_off()
    with suppress(HalabError):  # no other node has quorum: `heal` reports it
        run_with_quorum(lab, "stonith_admin --confirm %s", node.name)


def _forget_requests(node: Node) -> None:
    """Restart the node's fencer: a request that still waits for a device would hold up the DC, and
    fence the node when it is long back. pacemakerd starts the fencer again."""
    with suppress(Unreachable):  # it has just been fenced, which ends its requests, too
        node.run("kill -KILL $(pidof pacemaker-fenced)")


def _missing(what: str, happened: Callable[[], bool], within: str | float = STEP) -> str:
    """Wait for a step; return its description if it does not happen in time, else an empty text."""
    try:
        eventually(happened, within=within, what=what, retry=(HalabError,))
    except DeadlinePassed as passed:
        return f"not seen: {passed.expected}"
    return ""


def _ready(lab: Lab) -> bool:
    """Whether every node sees all nodes ready, and the DC has nothing left to do."""
    names = tuple(node.name for node in lab)
    statuses = lab.each(pacemaker.status).values()
    seen = all(status.ready == names and status.dc for status in statuses)
    return seen and pacemaker.idle(lab.nodes[0])
