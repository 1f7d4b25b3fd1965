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
        """Those that happened, in order, without `start`: their sum is the time to the page."""
        found = {}
        for name, length in asdict(self).items():
            if length is not None and name != "start":
                found[name] = length
        return found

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
        """The measurement that `json` made this record from.

        Raises ValueError for any other record."""
        return TypeAdapter(cls).validate_python(record)


def explain(history: History) -> Terms:
    """What the time from the fault (the history's first mark) to the page is made of.

    Raises UsageError for a history without the nodes' journals (`Probe.read_journals`)."""
    if not history.victim:
        raise UsageError(
            "this history lacks the nodes' journals", fix="history = probe.read_journals(victim)"
        )
    service = history.service or SERVICE
    return terms(history.events, history.fault_at, page_back(history), history.victim, service)


def page_back(history: History) -> float | None:
    """When the page was back after the fault (s); None if it did not come back.

    This is the first page of another node. If the page need not move (`history.elsewhere` is
    false), it is the end of the longest outage."""
    fault = history.fault_at
    if not history.elsewhere:
        after = [outage for outage in history.outages if outage.end > fault]
        return max(after, key=lambda outage: outage.seconds).end if after else None
    for sample in history.samples:
        if sample.sent > fault and sample.node not in (None, history.victim):
            return sample.done
    return None


def gap(outages: Iterable[Outage], begin: float, end: float) -> float:
    """The longest outage (s) of which a part lies between these two times; 0 if there is none."""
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
    """The terms according to the survivors' journals, that is of all nodes except the victim.

    Args:
        events: what the journals say.
        fault: when the fault happened (s).
        page: when the page was back (s); None if it was not.
        victim: the name of the node that the fault hit.
        service: the resources that the page needs.

    Events after the page count only for `start`: an agent reports its start when the page is
    already there."""
    later = sorted(event for event in events if event.at >= fault)
    start = _start(later, page, service)
    before_page = [event for event in later if page is None or event.at <= page]
    survivors = [event for event in before_page if event.node != victim]
    lost = _first(survivors, "token lost", fault)
    if lost is None:
        if page is None:
            return Terms()
        planned = _first(before_page, "transition", fault)
        return Terms(
            detection=_between(fault, planned), recovery=_between(planned, page), start=start
        )
    membership = _first(survivors, "membership", lost)
    planned = _first(survivors, "transition", membership)
    fenced = _first(survivors, "fenced", planned, victim)
    return Terms(
        detection=_between(fault, lost),
        consensus=_between(lost, membership),
        decision=_between(membership, planned),
        fencing=_between(planned, fenced),
        recovery=_between(fenced or planned, page),
        start=start,
    )


def _first(events: list[Event], kind: str, since: float | None, about: str = "") -> float | None:
    """When the first event of this kind happened, at or after `since`; None if there is none."""
    if since is None:
        return None
    for event in events:
        if event.kind == kind and event.at >= since and about in event.about:
            return event.at
    return None


def _start(events: list[Event], page: float | None, service: tuple[str, ...]) -> float | None:
    """Seconds from the first start of the page's resources, before it was back, to the last."""
    if page is None:
        return None
    begun, ended = [], []
    for name in service:
        own = [event for event in events if event.about == name]
        begin = _first(own, "starting", 0.0)
        if begin is not None and begin <= page:
            begun.append(begin)
            end = _first(own, "started", begin)
            if end is not None:
                ended.append(end)
    return max(ended) - min(begun) if ended else None


def _between(begin: float | None, end: float | None) -> float | None:
    if begin is None or end is None:
        return None
    return end - begin
