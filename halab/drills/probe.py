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
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv4Address

from halab.cluster import journal
from halab.cluster.clock import ClockWatch
from halab.core.errors import LabError, StudentError
from halab.core.timeouts import seconds
from halab.drills.client import ClientOptions, PageClient
from halab.drills.command_client import TIMEOUT, CommandClient
from halab.drills.history import History, Sample
from halab.drills.target import Reply, Target
from halab.lab.observations import Double, Observer
from halab.lab.predictions import read_effective_timeouts
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Seconds between two runs of a user's command.
COMMAND_PAUSE = 0.1
#: A probe that ends adds its monotonic start and its history to these lists, for the checks.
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
        target: your own service, as an `http://`, `https://` or `tcp://` URL with its address.
        expect: a text that the page must contain.
        command: a shell command that asks instead, with a counter in $N. It runs on a node that
            does not hold the address at first, and one run follows the other.
        verify: a shell command that looks for the write number $N at the end of the block.
        address: the address whose holders count; by default the one in the target or the command,
            or else the virtual IP.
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
        expect: str | None = None,
        command: str | None = None,
        verify: str | None = None,
        address: IPv4Address | None = None,
    ) -> None:
        self._lab = lab
        self._options = ClientOptions(target, expect, command, verify)
        self.address = address if address and not target else self._options.find_address(lab)
        self._client = self._options.make_client(lab, self.address)
        self.url = self._options.describe(lab, self.address)
        self.every = every
        self.timeout = timeout
        self.after = after
        answer = "page" if self._options.is_default else "service"
        self.history = History(watched=holders, answer=answer)
        self._observer = Observer(lab, address=self.address) if holders else None
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._thread = threading.Thread(target=self._request_until_stopped, daemon=True)

    def __repr__(self) -> str:
        servers = " then ".join(self.history.servers)
        return f"<probe {self.url}: served by {servers or 'nobody'}>"

    def __enter__(self) -> Probe:
        if isinstance(self._client, Target):
            self._client.refuse_redirect(self._client.ask(self.timeout))
        if self.history.answer != "page":
            known = [node for node in self._lab if node.identity.mac or node.answers]
            self._names_by_mac = {node.mac: node.name for node in known}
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
        self._thread.join(seconds(self.timeout + 2 * TIMEOUT))
        for collected in collectors:
            collected.append((self._zero, self.history))
        if self._observer:
            try:
                self._observer.stop()
            except LabError:
                if kind is None:  # otherwise the block's own exception is the one to report
                    raise
        if kind is None:
            self._look_for_writes()

    def _look_for_writes(self) -> None:
        """Record which acknowledged writes are lost. A service that is down cannot tell."""
        if isinstance(self._client, CommandClient) and self._options.verify and self.now:
            self.history.writes = len(self._client.acknowledged)
            with suppress(StudentError):  # `lost_writes` stays None, which means unknown
                self.history.lost_writes = self._client.find_lost_writes()
                self.history.has_unchecked_writes = self._client.has_unchecked_writes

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
            events=journal.read_events(powered, self._zero, self.history.fault_at),
            timeouts=read_effective_timeouts(powered),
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

    def _request_until_stopped(self) -> None:
        if isinstance(self._client, CommandClient):
            while not self._stop.wait(max(self.every, COMMAND_PAUSE)):
                self._sample()
            return
        # While nobody answers, this many requests wait for their timeout at the same time.
        at_once = int(seconds(self.timeout) / self.every) + 1
        with ThreadPoolExecutor(at_once) as pool:
            while not self._stop.is_set():
                begun = time.monotonic()
                pool.submit(self._sample)
                spent = time.monotonic() - begun
                self._stop.wait(max(0.0, self.every - spent))

    def _sample(self) -> None:
        sent, reply = self.clock, self._ask()
        node = None if reply.problem else reply.server or self._guess_server()
        is_wrong = reply.is_answer and node is None
        sample = Sample(sent, self.clock, node, is_wrong, reply.problem)
        with self._lock:
            insort(self.history.samples, sample, key=lambda other: other.sent)

    def _ask(self) -> Reply:
        if isinstance(self._client, PageClient):  # a check may point `url` at another address
            return PageClient(self.url).ask(self.timeout)
        return self._client.ask(self.timeout)

    def _guess_server(self) -> str:
        """Return the node that has just answered, for an answer that does not name it."""
        if isinstance(self._client, CommandClient):  # its packets do not pass the lab host
            for observation in reversed(self.history.observations):
                if len(observation.holders) == 1:
                    return observation.holders[0]
            return "a node"
        with open("/proc/net/arp") as table:  # proc_net(5)
            # The lab host's ARP cache has the IP address in column 0, and the MAC in column 3.
            macs = {words[0]: words[3] for words in map(str.split, table)}
        return self._names_by_mac.get(macs.get(str(self.address), ""), "a node")
