"""What happened during a drill: a client's requests, the address's holders, and the journals.

All times are in seconds since the probe started. Here the second of three requests got no answer:

    >>> samples = [Sample(0, 0.5, "one"), Sample(1, 1.5, None), Sample(2, 2.5, "two")]
    >>> history = History(samples)
    >>> history.servers, history.outages
    (['one', 'two'], [Outage(start=0.5, end=2.5)])

A `Probe` (`halab.drills.probe`) records a history, `halab.drills.measure.explain` explains it, and
`halab.desk.figures.timeline` draws it.
"""

from bisect import bisect_left
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import groupby, pairwise

from halab.cluster.journal import Event
from halab.core.errors import UsageError
from halab.lab.observations import Double, Observation, find_doubles


@dataclass(frozen=True)
class Sample:
    """One request: when it was sent and when it ended (s), and the node that served it.

    Without a good answer, `node` is None, and `problem` says what the client got. `wrong` means
    that the service answered, but with an error or another page.
    """

    sent: float
    done: float
    node: str | None
    wrong: bool = False
    problem: str = ""


@dataclass(frozen=True)
class Outage:
    """A time without an answer (s), from the last good answer before to the first one after it.

    It begins at 0 if there was no answer before, and ends with the last request if none came after.
    """

    start: float
    end: float

    @property
    def seconds(self) -> float:
        """How long the outage lasted, in seconds."""
        return self.end - self.start


@dataclass
class History:
    """What was recorded while a drill ran.

    Attributes:
        samples: the requests of the client outside the cluster, ordered by when they were sent.
        marks: what was done to the cluster, as (time, text). The first mark is the fault.
        watched: whether an observer outside the nodes recorded which node holds the virtual IP.
        observations: what that observer saw, in order.
        victim: the name of the node that the fault hit; empty until the journals were read.
        elsewhere: whether the page counts as back only when another node than the victim serves it.
        events: what the nodes' journals say about this time.
        timeouts: corosync's token and consensus in force, in seconds; empty until the journals were
            read.
        service: the resources that the page needs; empty means those of the course.
        answer: what the client asks for, such as a page.
        writes: how many writes of a user's command the service has acknowledged.
        lost_writes: the numbers of those that it lacked afterwards; None if nobody has looked.
        has_unchecked_writes: halab found some lost, and the rest would have taken too long.
    """

    samples: list[Sample] = field(default_factory=list)
    marks: list[tuple[float, str]] = field(default_factory=list)
    watched: bool = False
    observations: list[Observation] = field(default_factory=list)
    victim: str = ""
    elsewhere: bool = True
    events: list[Event] = field(default_factory=list)
    timeouts: tuple[float, ...] = ()
    service: tuple[str, ...] = ()
    answer: str = "page"
    writes: int = 0
    lost_writes: list[int] | None = None
    has_unchecked_writes: bool = False

    def describe_lost_writes(self) -> str:
        """Count the lost writes in words, such as "2 of 90 acknowledged writes"."""
        count = f"{len(self.lost_writes or ())} of {self.writes} acknowledged writes"
        return f"at least {count}" if self.has_unchecked_writes else count

    @property
    def fault_at(self) -> float:
        """When the fault happened: the first mark, or 0 without any."""
        if not self.marks:
            return 0.0
        at, _ = self.marks[0]
        return at

    @property
    def end(self) -> float:
        """When the latest request ended; 0 without any."""
        times = [sample.done for sample in self.samples]
        return max(times, default=0.0)

    @property
    def servers(self) -> list[str]:
        """The nodes that answered, in order; consecutive repeats appear once."""
        return _drop_repeats(sample.node for sample in self.samples)

    @property
    def outages(self) -> list[Outage]:
        """Every time without an answer in which at least one request got none.

        Answers count in the order in which they arrived: the later of two requests may be answered
        first."""
        unanswered = [sample.sent for sample in self.samples if sample.node is None]
        answered = sorted(sample.done for sample in self.samples if sample.node)
        outages = []
        # The time between two answers is an outage if an unanswered request was sent in it. Both
        # lists of times are sorted, so bisection counts the requests before each end of that time.
        for start, end in pairwise([0.0, *answered, self.end]):
            lost_before_start = bisect_left(unanswered, start)
            if lost_before_start < bisect_left(unanswered, end):
                outages.append(Outage(start, end))
        return outages

    @property
    def longest(self) -> float:
        """The longest outage in seconds; 0 if there was none."""
        lengths = [outage.seconds for outage in self.outages]
        return max(lengths, default=0.0)

    @property
    def holders(self) -> list[str]:
        """Who held the address, in order, each change once; several at a time as `a and b`."""
        return _drop_repeats(" and ".join(seen.holders) for seen in self.observations)

    @property
    def doubles(self) -> list[Double]:
        """Every time in which several nodes held the address.

        A node that could not be observed does not count.

        Raises UsageError if nobody observed who holds the address."""
        if not self.watched:
            raise UsageError(
                "this probe did not observe who holds the address", fix="Probe(lab, holders=True)"
            )
        return find_doubles(self.observations)

    @property
    def double_seconds(self) -> float:
        """For how many seconds several nodes held the address.

        Raises UsageError as `doubles` does."""
        return sum(double.seconds for double in self.doubles)


def _drop_repeats(names: Iterable[str | None]) -> list[str]:
    """Return the names without empty ones and without consecutive repeats."""
    present = filter(None, names)
    return [name for name, _ in groupby(present)]
