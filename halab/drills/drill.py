"""A drill injects one fault on the node that serves, records what happens, repairs, and judges.

>>> result = run(lab, "power-cut")
>>> result.verdict.passed, result.measurement.gap
(True, 5.2)
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from threading import Event

from halab.access.addresses import Sight
from halab.cluster import fencing
from halab.cluster.clock import ClockStepped
from halab.core import progress_events
from halab.core.errors import DeadlinePassed, HalabError, LabError, UsageError
from halab.core.timeouts import WAITS, eventually, seconds
from halab.drills import drill_repair, measure, placement, preflight, until, verdict
from halab.drills.client import ClientOptions
from halab.drills.drill_undo import record_drill
from halab.drills.faults import catalogue
from halab.drills.faults.catalogue import Breaks, Entry
from halab.drills.heal import find_quorate_node
from halab.drills.history import History
from halab.drills.lab_lock import lock_lab
from halab.drills.measure import Measurement
from halab.drills.probe import Probe
from halab.drills.service import Service
from halab.drills.side_effects import SideEffectReader
from halab.drills.target import PATIENCE
from halab.drills.verdict import SIGNS, Verdict
from halab.lab.observations import find_longest_pause
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Seconds that a fault lasts after the service is back, so that later effects are recorded too.
HOLD = 5.0
#: With a limit, the drill waits this many seconds longer, to measure an outage that just misses it.
BEYOND_LIMIT = 20


@dataclass(frozen=True)
class DrillResult:
    """What a drill has measured, the history for `halab.figures.timeline`, and the verdict.

    `problem_left` says what is still wrong with the cluster after the repair, if anything is.
    """

    measurement: Measurement
    history: History
    verdict: Verdict
    problem_left: str = ""

    def __repr__(self) -> str:
        return self.text

    @property
    def came_back(self) -> bool:
        """Whether the client got answers again while the fault lasted."""
        return verdict.has_come_back(self.history)

    @property
    def text(self) -> str:
        """The result for a person: the verdict and its reasons, then one fact per line."""
        measured, answer, outcome = self.measurement, self.history.answer, self.verdict.outcome
        lines = [f"{SIGNS[outcome]} The drill {measured.fault} on {measured.victim} {outcome}:"]
        lines += [f"  - {reason}" for reason in self.verdict.reasons]
        fencing_state = "with fencing" if measured.fencing else "without fencing"
        lines.append(f"the fault, {fencing_state}: {catalogue.FAULTS[measured.fault].about}")
        lines += self.verdict.events
        if measured.gap:
            lines.append(
                f"the {answer} was gone for {measured.gap:.1f} s; {measured.lost} requests lost"
            )
        held = f"two holders for {measured.double:.1f} s" if measured.double else "never by two"
        lines.append(f"held by {', then '.join(measured.holders)}; {held}")
        if parts := [f"{name} {length:.1f} s" for name, length in measured.terms.parts.items()]:
            lines.append(f"from the fault to the {answer}: {', '.join(parts)}")
        if measured.predicted:
            membership = f"a new membership after {measured.predicted:.1f} s"
            lines.append(f"predicted: {membership} (token and consensus)")
        if not self.problem_left:
            lines.append("halab has undone the fault, and removed the failures that it caused")
        return "\n".join(lines)


def run(
    lab: Lab,
    name: str,
    *,
    hold: float = HOLD,
    service: Sequence[str] = (),
    target: str | None = None,
    expect: str | None = None,
    command: str | None = None,
    verify: str | None = None,
    processes: Sequence[str] = (),
    limit: float | None = None,
) -> DrillResult:
    """Inject one fault on the holder of the address, repair the cluster, and return the verdict.

    Args:
        lab: a lab whose cluster runs the service.
        name: the name of a fault in the catalogue.
        hold: seconds that the fault lasts after the service is back.
        service: its resources, in the order of their start, or their group; by default the
            course's.
        target: the URL for which its client asks.
        expect: a text that the page must contain.
        command: a shell command as the client, with a counter in $N.
        verify: a shell command that succeeds if the service still has the write number $N.
        processes: the service's programs or pid files, if halab cannot tell them.
        limit: the longest acceptable outage in seconds.

    A drill that fails raises nothing. Raises UsageError for a wrong argument, if the cluster is not
    healthy, and if another command holds the lab. Raises LabError if the lab itself fails.
    """
    if name == catalogue.GO_LIVE:
        raise UsageError(f"{name} is a set of faults", fix=f"run `halab drill {name}`")
    catalogue.find(name)
    preflight.require_valid_limit(limit)
    client = ClientOptions(target, expect, command, verify)
    resources = [service] if isinstance(service, str) else service
    programs = [processes] if isinstance(processes, str) else processes
    with lock_lab(lab, "a drill"):
        drilled = preflight.prepare_service(lab, [name], resources, client, programs)
        with record_drill(lab, "a drill"):
            return run_on_holder(lab, name, drilled, hold=hold, limit=limit)


def run_on_holder(
    lab: Lab, name: str, service: Service, *, hold: float = HOLD, limit: float | None = None
) -> DrillResult:
    """Inject the fault `name` on the node that holds the address, repair the cluster, and judge.

    `preflight` must have accepted the service. The caller holds the lab's lock, and has entered
    `record_drill`, so that the fault is undone even after a kill.
    """
    fault = catalogue.find(name)
    probe = Probe(lab, holders=True, address=service.address, **vars(service.client))
    if not service.client.is_default:
        probe.timeout = PATIENCE
    # If the network splits a pair of nodes, each tries to fence the other, and either may win.
    is_race = fault.breaks is Breaks.NETWORK and len(lab.nodes) == 2
    what = f"one node holds {service.address}"
    victim = lab.node(
        eventually(lambda: lab.holder(service.address) or "", within="fact", what=what)
    )
    is_fencing_on, reader = is_fencing_enabled(lab), SideEffectReader(lab, service)
    problems, error = [], None
    with probe:
        until.served(probe)
        Event().wait(1)  # the timeline needs a moment before the fault
        probe.mark(name)
        try:
            with fault.inject(victim, service):
                progress_events.report_step(f"{name} on {victim.name}: waiting for the service")
                may_reboot = is_fencing_on and fault.breaks.may_fence
                problems += _wait_for_service(
                    probe, fault, victim, service, hold, limit, may_reboot
                )
                probe.mark("undone")
                reader.read(skip=victim if fault.breaks.may_fence else None)
                progress_events.report_step(f"undoing {name}, and waiting for the cluster")
        except UsageError:
            raise
        except HalabError as caught:  # for example, a failed stop has got the node fenced
            error = caught
        if len(probe.history.marks) == 1:  # an error has ended the block before its mark
            probe.mark("undone")
        drill_repair.bring_nodes_back(lab, victim if fault.breaks.may_fence else None)
        effects = reader.read()
        # A failed or hanging action explains the error, and goes into the verdict. Without one,
        # the lab itself has failed.
        if error and not (effects.failed or effects.hanging):
            raise error if isinstance(error, LabError) else LabError(error.one_line)
        if verdict.has_come_back(probe.history):
            if problem := drill_repair.wait_for_answer(lab, service, within="fact"):
                problems.append(f"after the fault was undone, the client got {problem}")
        elif fault.breaks is Breaks.SERVICE:
            problems += service.describe_missing_monitors()
        problem_left = repair_service(lab, service, home=victim)
    if problem_left:
        problems.append(f"the cluster has not recovered: {problem_left}")
    if service.client.verify and probe.history.lost_writes is None:
        problems.append("halab could not look for the acknowledged writes")

    history = _read_history(probe, victim, fault, service)
    measurement = _measure(history, name, is_fencing_on)
    judged = verdict.judge(
        history,
        measurement,
        effects,
        fault.breaks,
        limit=limit,
        is_race=is_race,
        needs_takeover=fault.expected_on == "another",
        further_problems=tuple(problems),
    )
    return DrillResult(measurement, history, judged, problem_left)


def repair_service(lab: Lab, service: Service, *, home: Node) -> str:
    """Clean up after a drill, and return what is still wrong; empty if nothing is.

    If the service does not work where it has ended up, it goes back to `home`, where it worked.
    """
    drill_repair.clean_up(lab, service)
    if lab.holder(service.address) != home.name and service.find_client_problem(lab):
        progress_events.report_step(f"bringing the service back to {home.name}")
        with suppress(HalabError), placement.service_on(home, service):
            pass  # it stays there, unless the user's configuration prefers another node
    return drill_repair.find_problem(lab, service)


def is_fencing_enabled(lab: Lab) -> bool:
    """Tell whether fencing is on. Raises StudentError if no node has quorum."""
    return fencing.is_enabled(find_quorate_node(lab))


def _wait_for_service(
    probe: Probe,
    fault: Entry,
    victim: Node,
    service: Service,
    hold: float,
    limit: float | None,
    may_reboot: bool,
) -> list[str]:
    """Wait until the service is back, and `hold` seconds more. Return what remains of the fault.

    A service that does not come back is no error here, because the verdict says so. With
    `may_reboot`, the cluster may fence the victim, which can then get the service back.
    """
    injected_at = probe.clock

    def serves_anew() -> bool:
        """Tell whether the service has answered since the victim first lacked the address."""
        for observation in probe.history.observations:
            if observation.at > injected_at and observation.seen[victim.name] is Sight.NOT_HELD:
                return bool(probe.since(observation.at))
        return False

    def is_back() -> bool:
        server = probe.since(injected_at)
        must_move = fault.expected_on == "another" and server == victim.name
        if not server or (must_move and not (may_reboot and serves_anew())):
            return False
        return not fault.describe_rest(victim, service)

    def stays_back() -> bool:
        if not is_back():
            return False
        Event().wait(seconds(max(hold, verdict.LAST_SECONDS)))
        good_share = verdict.measure_good_share(probe.history, probe.clock)
        return good_share >= verdict.GOOD_SHARE and is_back()

    if fault.expected_on == "unaffected":  # its effect, if it has one, takes a while
        Event().wait(seconds(hold))
    patience = WAITS["failover"] if limit is None else limit + BEYOND_LIMIT
    with suppress(DeadlinePassed):
        eventually(stays_back, within=patience, every=0.2)
    still_broken = fault.describe_rest(victim, service)
    return [still_broken] if still_broken else []


def _read_history(probe: Probe, victim: Node, fault: Entry, service: Service) -> History:
    """Return the probe's history, with the nodes' journals if they can be read."""
    history = replace(probe.history, victim=victim.name)
    with suppress(ClockStepped, HalabError):  # the verdict does not depend on them
        history = probe.read_journals(victim, elsewhere=fault.expected_on == "another")
    history.service = service.resources
    return history


def _measure(history: History, name: str, is_fencing_on: bool) -> Measurement:
    """Return what a history says about the time between its first mark and its last."""
    begin, (end, _) = history.fault_at, history.marks[-1]
    requests = [sample for sample in history.samples if begin <= sample.sent <= end]
    return Measurement(
        fault=name,
        fencing=is_fencing_on,
        gap=round(measure.find_longest_outage(history.outages, begin, end), 3),
        lost=sum(sample.node is None for sample in requests),
        wrong=sum(sample.wrong for sample in requests),
        double=round(history.double_seconds, 3),
        doubled_to_the_end=any(double.start <= end <= double.end for double in history.doubles),
        looks=len(history.observations),
        pause=round(find_longest_pause(history.observations), 3),
        unknown=sum(len(observation.unknown) for observation in history.observations),
        victim=history.victim,
        holders=tuple(history.holders),
        predicted=sum(history.timeouts) if catalogue.FAULTS[name].is_silent else None,
        terms=measure.explain(history).rounded,
    )
