"""Judge a drill. These functions only look at what was recorded, so they need no lab.

A drill passes if the service came back in time, no two nodes held its address, no acknowledged
write is lost, and nothing has happened that the fault does not explain.
"""

from collections import Counter
from dataclasses import dataclass
from typing import Literal

from halab.cluster import fencing
from halab.drills.faults.catalogue import Breaks
from halab.drills.history import History
from halab.drills.measure import Measurement
from halab.drills.side_effects import Action, SideEffects

Outcome = Literal["passed", "failed", "not drilled"]
SIGNS: dict[Outcome, str] = {"passed": "✔", "failed": "✘", "not drilled": "–"}
#: The service is back if this share of the requests in the fault's last seconds got a good answer.
#: A busy machine loses some requests even of a healthy service.
GOOD_SHARE, LAST_SECONDS = 2 / 3, 2.0


@dataclass(frozen=True)
class Verdict:
    """How one drill has ended.

    Attributes:
        outcome: whether it passed.
        reasons: why, one sentence each. After a failure, the likely cause comes first.
        events: sentences about harmless side effects, such as the fencing of the victim.
    """

    outcome: Outcome
    reasons: tuple[str, ...]
    events: tuple[str, ...] = ()

    @property
    def passed(self) -> bool:
        """Whether the drill has passed."""
        return self.outcome == "passed"

    def __bool__(self) -> bool:
        return self.passed

    def __str__(self) -> str:
        return f"{self.outcome}: {'; '.join(self.reasons)}"


def judge(
    history: History,
    measurement: Measurement,
    effects: SideEffects,
    breaks: Breaks,
    *,
    limit: float | None = None,
    is_race: bool = False,
    needs_takeover: bool = False,
    further_problems: tuple[str, ...] = (),
) -> Verdict:
    """Judge a drill from its history, whose last mark is the end of the fault.

    Args:
        limit: the longest acceptable outage in seconds.
        is_race: the fault has cut a pair of nodes in two, so that either one may be fenced.
        needs_takeover: after this fault, the cluster must move the service to another node.
        further_problems: sentences about what else has gone wrong.
    """
    may_be_fenced = {measurement.victim} if breaks.may_fence else set()
    if is_race:
        may_be_fenced = {event.target for event in effects.fencings[:1]}
    problems, events = sort_side_effects(effects, breaks, measurement.victim, may_be_fenced)

    subject = f"the {history.answer}"
    if not has_come_back(history):
        problems.append(
            f"{subject} did not come back while the fault lasted; {_describe_end(history)}"
        )
    elif limit is not None and measurement.gap > limit:
        problems.append(
            f"{subject} was gone for {measurement.gap:.1f} s, and the limit is {limit:g} s"
        )
    undone_at, _ = history.marks[-1]
    later_outage = max(
        (outage.seconds for outage in history.outages if outage.start > undone_at), default=0
    )
    if later_outage:  # usually the cluster has moved the service back
        sentences = problems if limit is not None and later_outage > limit else events
        sentences.append(
            f"{subject} was gone again for {later_outage:.1f} s after the fault was undone"
        )
    if measurement.double:
        holders = " and ".join(history.doubles[0].nodes)
        cause = "" if measurement.fencing else ", and fencing is off"
        problems.append(f"{holders} both held the address for {measurement.double:.1f} s{cause}")
    if history.lost_writes:
        problems.append(
            f"the service has lost {history.describe_lost_writes()}, "
            f"the first one with N={history.lost_writes[0]}"
        )
    victim = measurement.victim
    if needs_takeover and not is_race and has_come_back(history) and history.servers == [victim]:
        # If another node has held the address, it has had its chance to answer.
        if history.holders == [victim] and _has_overtaken_the_move(effects, victim):
            # That is no failure by itself, but the node may have come back with old data.
            (problems if history.lost_writes else events).append(
                f"{victim} rebooted before another node had taken over, and got the service back"
            )
        else:
            problems.append(f"no other node took over from {victim}")
    problems += further_problems
    if problems:
        return Verdict("failed", tuple(problems), tuple(events))

    reason = f"{subject} was never gone"
    if measurement.gap:
        reason = f"{subject} was back after {measurement.gap:.1f} s"
    if history.lost_writes is not None:
        reason += f", and has all {history.writes} acknowledged writes"
    return Verdict("passed", (reason,), tuple(events))


def sort_side_effects(
    effects: SideEffects, breaks: Breaks, victim: str, may_be_fenced: set[str]
) -> tuple[list[str], list[str]]:
    """Return a sentence for each side effect: those that the fault cannot explain, and the rest."""
    problems: list[str] = []
    events: list[str] = []
    for action in effects.failed:
        sentences = events if _is_explained(action, breaks, victim) else problems
        log = f"; its log says: {action.log}" if action.log and sentences is problems else ""
        sentences.append(f"{action} failed ({action.result}){log}")
    problems += [f"{action} does not end" for action in effects.hanging]
    for resource in sorted(effects.multiply_active):
        problems.append(
            f"the cluster found {resource} running on several nodes at once; "
            "does systemd also start it at boot? `systemctl is-enabled` tells"
        )
    for event in effects.fencings:
        is_explained = event.status == "success" and event.target in may_be_fenced
        (events if is_explained else problems).append(_describe_fencing(event))
    return problems, events


def has_come_back(history: History) -> bool:
    """Tell whether the client got good answers just before the fault was undone."""
    undone, _ = history.marks[-1]
    return measure_good_share(history, undone) >= GOOD_SHARE


def measure_good_share(history: History, moment: float) -> float:
    """Return the share of good answers (0 to 1) among the client's last requests before a moment.

    Only requests count that were sent after the fault, and had ended by `moment`. The last ones are
    those sent within `LAST_SECONDS` of the newest.
    """
    ended = [sample for sample in history.samples if history.fault_at < sample.sent]
    ended = [sample for sample in ended if sample.done <= moment]
    last = [sample for sample in ended if sample.sent > ended[-1].sent - LAST_SECONDS]
    good = [sample for sample in last if sample.node]
    return len(good) / len(last) if last else 0


def _is_explained(action: Action, breaks: Breaks, victim: str) -> bool:
    """Tell whether a failed action is a direct effect of the fault on its node."""
    if action.node != victim or action.task in ("start", "promote", "probe"):
        return False
    if breaks is Breaks.SERVICE:  # a dead primary cannot be demoted in order, but it can be stopped
        return action.task != "stop"
    return breaks.may_fence


def _has_overtaken_the_move(effects: SideEffects, victim: str) -> bool:
    """Tell whether the cluster has fenced the victim, and had begun to move the service away."""
    fenced = {event.target for event in effects.fencings if event.status == "success"}
    return victim in fenced and victim in effects.address_sent_from


def _describe_fencing(event: fencing.Event) -> str:
    if event.status == "success":
        return f"the cluster fenced {event.target}"
    return f"the cluster could not fence {event.target}"


def _describe_end(history: History) -> str:
    """Say what the client mostly got in the end, and who held the address then."""
    undone_at, _ = history.marks[-1]
    problems = [sample.problem for sample in history.samples if sample.done <= undone_at]
    most_common = Counter(filter(None, problems[-20:])).most_common(1)
    observations = [
        observation for observation in history.observations if observation.at <= undone_at
    ]
    holders = " and ".join(observations[-1].holders) if observations else ""
    got = most_common[0][0] if most_common else "no answer"
    if share := measure_good_share(history, undone_at):
        got += f" for {1 - share:.0%} of its requests"
    return f"the client got {got}, and {holders or 'no node'} held the address"
