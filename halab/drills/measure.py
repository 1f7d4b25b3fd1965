"""Split an outage into the steps of a failover, by the journals of the nodes that survived.

Here the node "one" fails at second 1, and the page is back at second 9:

    >>> log = [Event(4, "two", "token lost"), Event(7, "two", "membership")]
    >>> log += [Event(8, "two", "transition")]
    >>> terms(log, fault=1, page=9, victim="one").parts
    {'detection': 3, 'consensus': 3, 'decision': 1, 'recovery': 1}

These functions only calculate, so they need no lab.
"""

from collections.abc import Iterable
from dataclasses import asdict, dataclass

from pydantic import ConfigDict, TypeAdapter

from halab.cluster.journal import Event
from halab.core import manifests
from halab.core.errors import UsageError
from halab.drills.history import History, Outage

#: The resources that the course's page needs, in the order of their start.
SERVICE = manifests.find_first_with_service().service


@dataclass(frozen=True)
class Terms:
    """What the time from a fault to the page is made of, in order and in seconds.

    None stands for what did not happen.

    Attributes:
        detection: until corosync loses the token; if it does not, until pacemaker plans a
            transition.
        consensus: until corosync forms the new membership.
        decision: until pacemaker plans the transition.
        fencing: until the node is confirmed to be off.
        recovery: until the page is back; resources stop and start.
        start: a part of the recovery, from the first start of a resource of the page to the end of
            the last.
    """

    detection: float | None = None
    consensus: float | None = None
    decision: float | None = None
    fencing: float | None = None
    recovery: float | None = None
    start: float | None = None

    @property
    def parts(self) -> dict[str, float]:
        """The phases that happened, in order and without `start`. They add up to the outage."""
        parts = {}
        for name, length in asdict(self).items():
            if length is not None and name != "start":
                parts[name] = length
        return parts

    @property
    def rounded(self) -> Terms:
        """The terms rounded to a millisecond, as they are stored."""
        lengths = asdict(self)
        for name, length in lengths.items():
            if length is not None:
                lengths[name] = round(length, 3)
        return Terms(**lengths)


@dataclass(frozen=True)
class Measurement:
    """What one drill measured; times in seconds.

    Attributes:
        fault: its name in `halab.drills.faults.catalogue`.
        fencing: whether fencing was on.
        gap: the longest time without the page.
        lost: the number of requests without a good answer.
        wrong: the number of requests that were answered, but not with the page of a node.
        double: for how long several nodes held the address.
        doubled_to_the_end: whether several nodes still held it when the fault was undone.
        looks: the number of observations of all nodes.
        pause: the longest time between two observations.
        unknown: how often a node could not be observed.
        victim: the node that the fault hit.
        holders: who held the address, in order.
        predicted: token + consensus in force; None if corosync does not have to notice this fault.
        terms: what the gap is made of.
    """

    __pydantic_config__ = ConfigDict(extra="forbid")

    fault: str
    fencing: bool
    gap: float
    lost: int
    wrong: int
    double: float
    doubled_to_the_end: bool
    looks: int
    pause: float
    unknown: int
    victim: str
    holders: tuple[str, ...]
    predicted: float | None
    terms: Terms

    @property
    def json(self) -> dict:
        """The measurement as a dictionary that `json.dumps` accepts."""
        return asdict(self)

    @classmethod
    def load(cls, record: object) -> Measurement:
        """Return the measurement that `json` has made this record from.

        Raises ValueError for any other record."""
        return TypeAdapter(cls).validate_python(record)


def explain(history: History) -> Terms:
    """Split the time from the fault until the page was back into its phases.

    Raises UsageError for a history without the nodes' journals (`Probe.read_journals`)."""
    if not history.victim:
        raise UsageError(
            "this history lacks the nodes' journals", fix="history = probe.read_journals(victim)"
        )
    service = history.service or SERVICE
    return terms(
        history.events, history.fault_at, find_return_of_page(history), history.victim, service
    )


def find_return_of_page(history: History) -> float | None:
    """Return when the page was back after the fault (s); None if it did not come back.

    This is the first page of another node. If the page need not move (`history.elsewhere` is
    false), it is the end of the longest outage."""
    fault_at = history.fault_at
    if not history.elsewhere:
        later_outages = [outage for outage in history.outages if outage.end > fault_at]
        return max(later_outages, key=lambda outage: outage.seconds).end if later_outages else None
    for sample in history.samples:
        if sample.sent > fault_at and sample.node not in (None, history.victim):
            return sample.done
    return None


def find_longest_outage(outages: Iterable[Outage], begin: float, end: float) -> float:
    """Return the longest outage (s) that overlaps these two times; 0 if there is none."""
    longest = 0.0
    for outage in outages:
        if outage.end > begin and outage.start <= end:
            longest = max(longest, outage.seconds)
    return longest


def terms(
    events: Iterable[Event],
    fault: float,
    page: float | None,
    victim: str,
    service: tuple[str, ...] = SERVICE,
) -> Terms:
    """Return the phases of a failover, from the journals of all nodes except the victim.

    Args:
        events: what the journals say.
        fault: when the fault happened (s).
        page: when the page was back (s); None if it was not.
        victim: the name of the node that the fault hit.
        service: the resources that the page needs.

    Events after the page count only for `start`: an agent reports its start when the page is
    already there."""
    since_fault = sorted(event for event in events if event.at >= fault)
    start_seconds = _measure_start(since_fault, page, service)
    before_page = [event for event in since_fault if page is None or event.at <= page]
    survivors_events = [event for event in before_page if event.node != victim]
    token_lost_at = _find_first_time(survivors_events, "token lost", fault)
    if token_lost_at is None:  # corosync has lost no member, so only pacemaker's phases exist
        if page is None:
            return Terms()
        planned_at = _find_first_time(before_page, "transition", fault)
        return Terms(
            detection=_subtract_times(fault, planned_at),
            recovery=_subtract_times(planned_at, page),
            start=start_seconds,
        )
    membership_at = _find_first_time(survivors_events, "membership", token_lost_at)
    planned_at = _find_first_time(survivors_events, "transition", membership_at)
    fenced_at = _find_first_time(survivors_events, "fenced", planned_at, victim)
    return Terms(
        detection=_subtract_times(fault, token_lost_at),
        consensus=_subtract_times(token_lost_at, membership_at),
        decision=_subtract_times(membership_at, planned_at),
        fencing=_subtract_times(planned_at, fenced_at),
        recovery=_subtract_times(fenced_at or planned_at, page),
        start=start_seconds,
    )


def _find_first_time(
    events: list[Event], kind: str, since: float | None, about: str = ""
) -> float | None:
    """Return when the first event of this kind happened, from `since` on; None if none did."""
    if since is None:
        return None
    for event in events:
        if event.kind == kind and event.at >= since and about in event.about:
            return event.at
    return None


def _measure_start(
    events: list[Event], page: float | None, service: tuple[str, ...]
) -> float | None:
    """Return the seconds from the first start of the service's resources to the end of the last."""
    if page is None:
        return None
    begun, ended = [], []
    for name in service:
        events_of_resource = [event for event in events if event.about == name]
        begin = _find_first_time(events_of_resource, "starting", 0.0)
        if begin is not None and begin <= page:
            begun.append(begin)
            end = _find_first_time(events_of_resource, "started", begin)
            if end is not None:
                ended.append(end)
    return max(ended) - min(begun) if ended else None


def _subtract_times(begin: float | None, end: float | None) -> float | None:
    if begin is None or end is None:
        return None
    return end - begin
