"""A client outside the cluster that requests the page of the virtual IP many times a second.

    >>> with Probe(lab) as probe:
    ...     moment = probe.mark("power cut")
    ...     with power_cut(lab.node("pacemaker01")):
    ...         server = eventually(lambda: probe.since(moment + 1), within="failover")
    >>> probe
    <probe http://192.168.100.100/: served by pacemaker01 then pacemaker02>

Each request is a connection of its own, as a new visitor's would be. No request waits for another,
so the probe measures an outage with the same resolution as normal service.
"""

import threading
import time
from bisect import insort
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from halab.access.http import fetch
from halab.cluster import journal
from halab.cluster.clock import ClockWatch
from halab.core.errors import LabError
from halab.core.timeouts import seconds
from halab.drills.history import History, Sample
from halab.drills.target import Target
from halab.lab.observations import Double, Observer
from halab.lab.predictions import timeouts_in_force
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: A probe that ends adds its monotonic start and its history to these lists, for `story.py`.
collectors: list[list[tuple[float, History]]] = []


class Probe:
    """Record a `History` while the `with` block runs, and for `after` seconds more.

    Args:
        lab: the lab whose virtual IP is requested.
        every: seconds between two requests.
        timeout: seconds after which a request counts as unanswered.
        after: seconds to go on after the block.
        holders: whether an observer outside the nodes also records, ten times a second, who holds
            the address.
        target: your own service, as `http://ADDRESS[:PORT]/PATH` or `tcp://ADDRESS:PORT`.
    """

    def __init__(
        self,
        lab: Lab,
        *,
        every: float = 0.05,
        timeout: float = 0.5,
        after: float = 0.5,
        holders: bool = False,
        target: str | None = None,
    ) -> None:
        self._lab = lab
        self._target = Target.parse(lab, target) if target else None
        self.address = self._target.address if self._target else lab.virtual_ip
        self.url = target or f"http://{self.address}/"
        self.every = every
        self.timeout = timeout
        self.after = after
        self.history = History(watched=holders, answer="service" if target else "page")
        self._observer = Observer(lab, address=self.address) if holders else None
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._thread = threading.Thread(target=self._request, daemon=True)

    def __repr__(self) -> str:
        servers = " then ".join(self.history.servers)
        return f"<probe {self.url}: served by {servers or 'nobody'}>"

    def __enter__(self) -> Probe:
        if self.history.answer != "page":
            self._cards = {n.mac: n.name for n in self._lab if n.identity.mac or n.answers}
        self._zero = time.monotonic()
        self._clock_watch = ClockWatch()
        if self._observer:
            self.history.observations = self._observer.observations
            self._observer.start(self._zero)
        self._thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._stop.wait(self.after)
        self._stop.set()
        self._thread.join(seconds(self.timeout + 5))
        for collected in collectors:
            collected.append((self._zero, self.history))
        if self._observer:
            try:
                self._observer.stop()
            except LabError:
                if kind is None:  # otherwise the block's own exception is the one to report
                    raise

    def mark(self, text: str) -> float:
        """Record that something was done now; return the time (s). The first mark is the fault."""
        now = self.clock
        self.history.marks.append((now, text))
        return now

    def read_journals(self, victim: Node, *, elsewhere: bool = True) -> History:
        """Return the history with the nodes' journal events, and with token and consensus in force.

        Args:
            victim: the node that the fault hit.
            elsewhere: whether the page counts as back only when another node serves it.

        Raises ClockStepped if a wall clock was set meanwhile: the journals' times would not fit the
        samples. Raises StudentError if corosync runs on no node."""
        self._clock_watch.check()
        powered = [node for node in victim.lab if node.state != "shut off"]  # SSH would wait
        return replace(
            self.history,
            victim=victim.name,
            elsewhere=elsewhere,
            events=journal.events(powered, self._zero, self.history.fault_at),
            timeouts=timeouts_in_force(powered),
        )

    @property
    def clock(self) -> float:
        """The time now, in seconds since the probe started."""
        return time.monotonic() - self._zero

    def since(self, moment: float) -> str | None:
        """The node that answered the latest request of those sent after this moment (s).

        Only requests that have ended count. One without an answer takes its whole timeout to end.
        So without `moment`, the latest one may be older than a fault that just happened."""
        for sample in reversed(self.history.samples):
            if sample.sent > moment:
                return sample.node
        return None

    @property
    def now(self) -> str | None:
        """The node that answered the latest request; None if it got no good answer."""
        samples = self.history.samples
        return samples[-1].node if samples else None

    @property
    def longest(self) -> float:
        """The longest outage in seconds; 0 if there was none."""
        return self.history.longest

    @property
    def doubles(self) -> list[Double]:
        """Every time in which several nodes held the address.

        Raises UsageError without `holders=True`."""
        return self.history.doubles

    def _request(self) -> None:
        # While nobody answers, this many requests wait for their timeout at the same time.
        at_once = int(seconds(self.timeout) / self.every) + 1
        with ThreadPoolExecutor(at_once) as pool:
            while not self._stop.is_set():
                begun = time.monotonic()
                pool.submit(self._sample)
                spent = time.monotonic() - begun
                self._stop.wait(max(0.0, self.every - spent))

    def _sample(self) -> None:
        sent = self.clock
        node, answered = self._ask()
        sample = Sample(sent, self.clock, node, wrong=answered and node is None)
        with self._lock:
            insort(self.history.samples, sample, key=lambda one: one.sent)

    def _ask(self) -> tuple[str | None, bool]:
        """The node that gives a good answer, and whether there is any answer."""
        if not self._target:
            return fetch(self.url, self.timeout)
        return (self.replier(), True) if self._target.answers(self.timeout) else (None, False)

    def replier(self) -> str:
        """Only the course's page names its node. For others, the neighbour table has its card."""
        with open("/proc/net/arp") as table:  # proc_net(5)
            cards = {words[0]: words[3] for words in map(str.split, table)}
        return self._cards.get(cards.get(str(self.address), ""), "a node")
