"""The faults that the exam's checks inject. Each drill leaves the cluster as healthy as it can."""

import time
from bisect import insort
from contextlib import suppress
from dataclasses import replace
from statistics import fmean

from halab.cluster import fencing, pacemaker
from halab.core import progress_events
from halab.core.errors import HalabError
from halab.core.timeouts import WAITS
from halab.drills.history import Sample
from halab.drills.probe import Probe
from halab.grading.expect import describe
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import boot_delay, drill_progress, outages
from ..common.crash_test import FAST_POLL, crash_each, is_all_ready, standby_all_but, wait_for
from ..common.outages import Outage
from . import exam_pages
from .chapter_09 import Specification

#: Kills twice, because Apache may fork a worker meanwhile, which would go on serving.
KILL = "pkill -KILL --exact apache2; pkill -KILL --exact apache2"
#: Prints when a monitor first had a new result after a moment, in seconds since 1970.
NOTICED = (
    "journalctl --quiet --output=short-unix --identifier=pacemaker-controld --since=@%s | "
    "grep -F -m 1 %s | cut -d ' ' -f 1"
)


class SiteProbe(Probe):
    """A probe that knows the nodes by their names, and also notes the machine's load."""

    def __init__(self, lab: Lab, spec: Specification) -> None:
        super().__init__(lab, holders=True)
        self.url, self._spec = spec.url, spec
        self._loads: list[float] = []

    def _sample(self) -> None:
        sent, load = self.clock, outages.read_load()
        names = exam_pages.fetch_named_nodes(self._lab, self._spec, self.timeout) or []
        node = names[0] if len(names) == 1 else None
        with self._lock:
            insort(
                self.history.samples, Sample(sent, self.clock, node), key=lambda sample: sample.sent
            )
            if not node:
                self._loads.append(load)

    def await_page(self, fault: float) -> bool:
        """Tell whether a page comes back after a fault at this time of the probe's clock."""
        if not wait_for(lambda: self.since(fault), "resource"):
            return False
        drill_progress.report_result("the page is back", self.longest)
        return True

    def outage(self, victim: Node, server: str | None, *, ended: bool) -> Outage:
        """Return the longest outage, with the machine's load while there was no page."""
        return Outage(victim.name, self.longest, server, ended, fmean(self._loads or [1.0]))


class Site:
    """The service that a specification asks for, and the drills that break it.

    A grading stores the result of a drill under the name of its method.
    """

    def __init__(self, lab: Lab, spec: Specification) -> None:
        self.spec = spec
        self.lab = Lab(lab.settings.model_copy(update={"virtual_ip": spec.address}))

    def server(self) -> str | None:
        """Return the node that alone holds the address, if a client gets that node's page."""
        holder = self.lab.holder()
        return holder if holder and self.list_named_nodes() == [holder] else None

    def list_named_nodes(self) -> list[str] | None:
        """Return all nodes that the page names; None if there is no page."""
        return exam_pages.fetch_named_nodes(self.lab, self.spec, WAITS["fact"])

    def _is_healthy(self) -> bool:
        return is_all_ready(self.lab) and self.server() is not None

    def _await_server(self, within: str) -> str | None:
        """Wait until all nodes are ready and the cluster is idle, and return who serves then."""
        server = None

        def find_server() -> str | None:
            nonlocal server
            server = self.server() if is_all_ready(self.lab) else None
            return server

        wait_for(find_server, within, every=FAST_POLL)
        return server

    def _clean_up(self) -> None:
        wait_for(lambda: is_all_ready(self.lab), "fact")
        with suppress(HalabError):
            if pacemaker.status(self.lab[1]).failures:
                self.lab[1].run("crm_resource --cleanup")
            elif not self.server():  # the cluster may have missed or ignored the fault
                self.lab[1].run("crm_resource --refresh")
        wait_for(self._is_healthy, "membership")

    def _serve_on(self, node: Node) -> None:
        if self.server() != node.name:
            progress_events.report_step(f"moving the site to {node.name}")
        with standby_all_but(self.lab, node):
            wait_for(lambda: self.server() == node.name and pacemaker.idle(node), "resource")
        wait_for(self._is_healthy, "resource")

    def kill_apache(self) -> Outage:
        """Kill Apache on the node that serves, and return the outage."""
        self._clean_up()
        victim = self.lab.node(self._await_server("fact") or 1)
        probe = SiteProbe(self.lab, self.spec)
        with probe:
            wait_for(lambda: probe.now, every=FAST_POLL)
            progress_events.report_step(f"killing Apache on {victim.name}")
            begun = fencing.read_clock(victim)
            victim.run(KILL)
            killed = probe.clock
            ended = probe.await_page(killed)
        # With `on-fail=standby`, the victim is not ready before the cleanup.
        server = None
        if ended:
            server = self._await_server("fact") or self.server()
        outage = probe.outage(victim, server, ended=ended)
        outage = replace(outage, unnoticed=self._measure_detection(victim, begun))
        self._clean_up()
        return outage

    def _measure_detection(self, victim: Node, since: float) -> float | None:
        """Return the seconds from `since` on the node's clock until Apache's monitor failed."""
        line = f"Result of monitor operation for {self.spec.web_resource} on"
        with suppress(HalabError, ValueError):  # the node is away, or has logged no such line
            return float(victim.run(NOTICED, f"{since:.3f}", line).stdout) - since
        return None

    def cut_power(self) -> Outage:
        """Cut the power of the preferred node while it serves, and give it back afterwards.

        `server` is None unless the node has returned.
        """
        victim = self.lab.node(self.spec.preferred)
        self._serve_on(victim)
        probe = SiteProbe(self.lab, self.spec)
        try:
            with probe:
                wait_for(lambda: probe.now, every=FAST_POLL)
                progress_events.report_step(f"cutting the power of {victim.name}")
                victim.power_off()
                ended = probe.await_page(probe.clock)
        finally:
            victim.start()
        return probe.outage(victim, self._await_return(victim), ended=ended)

    def _await_return(self, booting: Node) -> str | None:
        """Wait for a booting node, and return who serves then; None if the node does not return."""
        started = time.monotonic()
        progress_events.report_step(f"{booting.name} has power again")
        if not wait_for(lambda: booting.has_address and booting.answers, "boot", every=FAST_POLL):
            return None
        if self._await_equal_sleeps(booting):
            with suppress(HalabError):
                peer = next(node for node in self.lab if node is not booting)
                boot_delay.release_and_await_boot(booting, peer)
        if self.spec.failback:  # an idle cluster may still wait for a node attribute
            wait_for(lambda: self.server() == booting.name, "resource", every=FAST_POLL)
        if server := self._await_server("election"):
            drill_progress.report_elapsed(started, f"{booting.name} is back, and {server} serves")
        return server

    def crash_each(self) -> str:
        """Crash each node in turn, and return what went wrong; empty if nothing did."""
        wrong_page = ""

        def serves(node: Node) -> bool:
            nonlocal wrong_page
            names = self.list_named_nodes() if self.lab.holder() == node.name else None
            wrong_page = ""
            if names not in (None, [node.name]):
                wrong_page = f"{node.name} took over, but its page names {describe(names)}"
            return names == [node.name]

        with SiteProbe(self.lab, self.spec) as probe:
            missing = crash_each(self.lab, serves)
        self._clean_up()
        if missing:
            return wrong_page or missing
        return "two nodes held the address" if probe.doubles else ""

    def black_out(self) -> str:
        """Cut the power of all nodes, and return what went wrong; empty if nothing did."""
        progress_events.report_step("cutting the power of all nodes")
        try:
            self.lab.each(lambda node: node.power_off())
        finally:
            self.lab.each(lambda node: node.start())
        started = time.monotonic()
        progress_events.report_step("all nodes have power again")
        self.lab.each(lambda node: node.wait_for_ssh())
        if self._await_equal_sleeps(*self.lab):
            self.lab.each(lambda node: node.run(boot_delay.RELEASE))
        self.lab.each(lambda node: node.run(boot_delay.BOOTED, timeout=WAITS["election"]))
        drill_progress.report_elapsed(started, "all nodes have booted")

        def list_down() -> list[str]:
            return [node.name for node in self.lab if not node.runs("pacemakerd")]

        # A timer may start the cluster when the boot has ended, and nothing shows that before.
        if not wait_for(lambda: not list_down(), "membership", patience=WAITS["membership"]):
            return f"pacemaker does not run on {', '.join(list_down())}"
        progress_events.report_step("waiting for the election of a DC, and for the page")
        # The specification sets no limit for this.
        if not wait_for(self._is_healthy, WAITS["boot"] + WAITS["election"]):
            return "not all nodes are ready" if self.server() else "the page did not come back"
        drill_progress.report_elapsed(started, "the page is back")
        return "; ".join(pacemaker.merge_failures(pacemaker.status(self.lab[1]).failures))

    def _await_equal_sleeps(self, *booting: Node) -> bool:
        """Wait until only a sleep holds these nodes back, and tell whether we may end it.

        That sleep is the student's delay of corosync at boot, and ending it saves time. We may not
        if a node starts corosync before we have seen its sleep. The sleeps must also be equally
        long, or ending them would change the order in which the nodes start.
        """
        # The seconds of the nodes' sleeps. None stands for a node that is not in such a sleep.
        lengths: set[int | None] = {None}

        def is_decided() -> bool:
            nonlocal lengths
            lengths = set(self.lab.each(boot_delay.read_sleep_seconds, booting).values())
            return None not in lengths or not all(map(boot_delay.is_queued, booting))

        return (
            wait_for(is_decided, "daemon", every=FAST_POLL) and len(lengths) == 1 and all(lengths)
        )
