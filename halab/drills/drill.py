"""A drill: inject one fault on the node that serves, record, heal the cluster, and explain.

done = run(lab, "power-cut")
done.measurement.gap, done.measurement.terms
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from threading import Event

from halab.cluster import fencing, pacemaker
from halab.core import progress_events
from halab.core.errors import DeadlinePassed, UsageError
from halab.core.plain_values import listed
from halab.core.timeouts import eventually, seconds
from halab.drills import measure, until
from halab.drills.drill_undo import record_drill
from halab.drills.faults.administration import preferred
from halab.drills.faults.catalogue import FAULTS, OF_THE_COURSE, Entry, find
from halab.drills.heal import heal, problems, quorate_node
from halab.drills.history import History
from halab.drills.lab_lock import lock_lab
from halab.drills.measure import SERVICE, Measurement
from halab.drills.probe import Probe
from halab.drills.target import Target, of_service
from halab.lab.observations import pause
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Seconds that a fault lasts after the page is back, so that later effects are recorded too.
HOLD = 5.0


@dataclass(frozen=True)
class DrillResult:
    """A measurement, and the history that it was made from, for `halab.desk.figures.timeline`."""

    measurement: Measurement
    history: History

    def __repr__(self) -> str:
        m = self.measurement
        return (
            f"<drill {m.fault} {_with_fencing(m)}: "
            f"page gone {m.gap:.1f} s, two holders {m.double:.1f} s>"
        )

    @property
    def came_back(self) -> bool:
        """Whether the client got answers again while the fault lasted."""
        undone, _ = self.history.marks[-1]
        return any(one.node and undone - 2 < one.sent < undone for one in self.history.samples)

    @property
    def text(self) -> str:
        """The result for a person, one fact per line."""
        m, answer = self.measurement, self.history.answer
        lines = [f"{m.fault} on {m.victim}, {_with_fencing(m)}: {FAULTS[m.fault].about}"]
        if not self.came_back:
            lines.append(f"the {answer} did not come back while the fault lasted")
        if m.gap:
            lines.append(f"the {answer} was gone for {m.gap:.1f} s; {m.lost} requests lost")
        else:
            lines.append(f"the {answer} was never gone")
        held = f"two holders for {m.double:.1f} s" if m.double else "never by two"
        lines.append(f"held by {', then '.join(m.holders)}; {held}")
        parts = [f"{name} {length:.1f} s" for name, length in m.terms.parts.items()]
        if parts:
            lines.append(f"from the fault to the {answer}: {', '.join(parts)}")
        if m.predicted:
            lines.append(
                f"predicted: a new membership after {m.predicted:.1f} s (token and consensus)"
            )
        lines.append("the cluster is healthy again")
        return "\n".join(lines)


def _with_fencing(measurement: Measurement) -> str:
    return "with fencing" if measurement.fencing else "without fencing"


def run(
    lab: Lab,
    name: str,
    *,
    hold: float = HOLD,
    service: Sequence[str] = (),
    target: str | None = None,
) -> DrillResult:
    """Inject one fault on the holder of the address, record until all is healed, and explain.

    Args:
        lab: a lab whose cluster runs the service.
        name: the name of a fault in the catalogue.
        hold: seconds that the fault lasts after the page is back.
        service: its resources, in the order of their start, or their group; by default the
            course's.
        target: what its client asks for: `http://ADDRESS[:PORT]/PATH` or `tcp://ADDRESS:PORT`.

    Raises UsageError for an unknown fault or resource, if halab cannot tell what to watch, if the
    cluster is not healthy, and if another command holds the lab. Raises LabError if the cluster
    cannot be healed."""
    find(name)
    with lock_lab(lab, "a drill"):
        resources, watched = _service(lab, name, service, target)
        with record_drill(lab, "a drill"):
            return _run(lab, name, hold, resources, watched)


def on_each_node(
    lab: Lab, name: str, *, service: Sequence[str] = (), target: str | None = None
) -> dict[str, DrillResult | None]:
    """Node -> the drill of `run` with the service on that node; None if it does not go there."""
    results: dict[str, DrillResult | None] = {}
    with lock_lab(lab, "a drill"):
        resources, watched = _service(lab, name, service, target)
        address = watched.address if watched else lab.virtual_ip
        for node in lab:
            progress_events.say(f"{name} with the service on {node.name}")
            with record_drill(lab, "a drill"), preferred(node, resources[0]):
                node.run("crm_resource --wait", timeout=120)
                is_there = lab.holder(address) == node.name
                results[node.name] = _run(lab, name, HOLD, resources, watched) if is_there else None
    return results


def _service(
    lab: Lab, fault: str, names: Sequence[str], url: str | None
) -> tuple[tuple[str, ...], Target | None]:
    """As `of_service`, for a cluster that a drill can leave as it was."""
    node = quorate_node(lab)
    status = pacemaker.status(node)
    _refuse_failures(status)
    if idle := [*status.standby, *status.maintenance, *status.unmanaged]:
        message = f"the repair after a drill would end the standby or maintenance of {listed(idle)}"
        raise UsageError(message, fix="end it yourself, then repeat the drill")
    resources, target = of_service(node, tuple(names), url) if names or url else (SERVICE, None)
    if target and fault in OF_THE_COURSE:
        raise UsageError(f"{fault} only breaks the course's page", fix="choose another fault")
    if target and not target.answers(2):
        raise UsageError(
            f"{target.url} does not answer even now", fix="check the port and the path"
        )
    _require_health(lab, node, target)
    return resources, target


def _refuse_failures(status: pacemaker.Status) -> None:
    """The repair after a drill would erase a failure, or restart the cluster if it stays."""
    if status.failures:
        raise UsageError(
            f"a drill needs a healthy cluster, but it lists a failure: {status.failures[0]}",
            fix="remove the cause of each failure in `crm_mon -1rf`, run `crm resource refresh`, "
            "and repeat the drill",
        )


def _require_health(lab: Lab, node: Node, target: Target | None) -> None:
    """Raise UsageError for anything that the repair after a drill would take for its own work.

    A cluster that has just been changed gets a moment to finish.
    """

    def first_problem() -> str:
        _refuse_failures(pacemaker.status(node))
        return next(problems(lab, target), "")

    try:
        eventually(first_problem, lambda problem: not problem, within="fact", every=0.5)
    except DeadlinePassed as passed:
        raise UsageError(
            f"a drill needs a healthy cluster, but halab found this: {passed.seen}",
            fix="correct that, or wait until the cluster is idle; then repeat the drill",
        ) from None


def _run(
    lab: Lab, name: str, hold: float, service: tuple[str, ...], target: Target | None
) -> DrillResult:
    fault = find(name)
    probe = Probe(lab, holders=True, target=target.url if target else None)
    what = f"one node holds {probe.address}"
    victim = lab.node(
        eventually(lambda: lab.holder(probe.address) or "", within="failover", what=what)
    )
    fencing_on = is_fencing_enabled(lab)
    injected = fault.on_service(victim, service) if fault.on_service else fault.inject(lab, victim)
    with probe:
        until.served(probe, by=victim)
        begin = probe.mark(name)
        with injected:
            _await_page(probe, fault, victim, begin, hold)
            end = probe.mark("undone")
        heal(lab, settings=False, target=target)
    history = probe.read_journals(victim, elsewhere=fault.page == "another")
    history.service = service
    return DrillResult(_measured(history, name, begin, end, fencing_on), history)


def _measured(
    history: History, name: str, begin: float, end: float, fencing_on: bool
) -> Measurement:
    """What a history says about the fault of this name, which lasted from `begin` to `end` (s)."""
    requests = [sample for sample in history.samples if begin <= sample.sent <= end]
    return Measurement(
        fault=name,
        fencing=fencing_on,
        gap=round(measure.gap(history.outages, begin, end), 3),
        lost=sum(sample.node is None for sample in requests),
        wrong=sum(sample.wrong for sample in requests),
        double=round(history.double_seconds, 3),
        doubled_to_the_end=any(double.start <= end <= double.end for double in history.doubles),
        looks=len(history.observations),
        pause=round(pause(history.observations), 3),
        unknown=sum(len(seen.unknown) for seen in history.observations),
        victim=history.victim,
        holders=tuple(history.holders),
        predicted=sum(history.timeouts) if FAULTS[name].loss else None,
        terms=measure.explain(history).rounded,
    )


def _await_page(probe: Probe, fault: Entry, victim: Node, begin: float, hold: float) -> None:
    """Wait until the page is back, and for `hold` seconds more.

    A page that does not come back in time is no error: the drill has measured that."""

    with suppress(DeadlinePassed):
        if fault.page == "another":
            until.served(probe, other_than=victim)
        elif fault.page == "same":
            # A busy node may have lost a request just before. Its end is not the page's return.
            until.served(probe)
            until._back(probe, begin)
    Event().wait(seconds(2 * hold if fault.page == "on" else hold))


def is_fencing_enabled(lab: Lab) -> bool:
    """Whether fencing is on. Raises StudentError if no node has quorum."""
    return fencing.enabled(quorate_node(lab))
