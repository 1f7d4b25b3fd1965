"""What the exam's checks do to a cluster. Each drill leaves it as healthy as it can."""

import re
from contextlib import closing, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException

from chapter_09 import Specification
from crash_test import all_ready, crash_each, happens, steered

from halab.access import _guard
from halab.access.http import LARGEST, ask
from halab.cluster import pacemaker
from halab.core import answers
from halab.core.errors import HalabError
from halab.core.timeouts import seconds
from halab.drills.probe import Probe
from halab.lab.lab import Lab
from halab.lab.node import Node


@dataclass(frozen=True)
class Outage:
    """After a fault on `victim`: the seconds without a page, and who served at the end."""

    victim: str
    gap: float
    server: str | None


class Site:
    """The service of a specification."""

    def __init__(self, lab: Lab, spec: Specification) -> None:
        self.spec = spec
        self.lab = Lab(lab.settings.model_copy(update={"virtual_ip": spec.address}))

    def server(self) -> str | None:
        """The node that alone holds the address, if a client gets that node's page."""
        holder = self.lab.holder()
        if not holder or holder != ask(self.spec.url, 2) or len(self.named()) > 1:
            return None
        return holder

    def named(self) -> list[str]:
        """All nodes that the page names; none if there is no page."""

        def get() -> list[str]:
            _guard.before_connecting(self.spec.address)
            client = HTTPConnection(str(self.spec.address), self.spec.port, timeout=seconds(2))
            with suppress(OSError, HTTPException), closing(client):
                client.request("GET", "/")
                words = re.findall(r"\w+", client.getresponse().read(LARGEST).decode("latin-1"))
                return [node.name for node in self.lab if node.name in words]
            return []

        return answers.ask(get, list[str], "names in", self.spec.url)

    def _probe(self) -> Probe:
        probe = Probe(self.lab, holders=True)
        probe.url = self.spec.url
        return probe

    def _healthy(self) -> bool:
        return all_ready(self.lab) and self.server() is not None

    def _clean_up(self) -> None:
        happens(lambda: all_ready(self.lab), 10)
        with suppress(HalabError):
            if pacemaker.status(self.lab[1]).failures:
                self.lab[1].run("crm_resource --cleanup")
        happens(self._healthy, 20)

    def _serve_on(self, node: Node) -> None:
        with steered(self.lab, node):
            happens(lambda: self.server() == node.name and pacemaker.idle(node), 20)
        happens(self._healthy, 20)

    def kill_apache(self) -> Outage:
        """Kill Apache on the node that serves."""
        self._clean_up()
        victim = self.lab.node(self.server() or 1)
        with self._probe() as probe:
            happens(lambda: probe.now)
            victim.run("pkill -KILL --exact apache2")
            happens(lambda: probe.history.outages and probe.now, 2 * self.spec.outage)
        happens(lambda: pacemaker.idle(victim), 10)
        found = Outage(victim.name, probe.longest, self.server())
        self._clean_up()
        return found

    def cut_power(self) -> Outage:
        """Cut the power of the preferred node while it serves, and give it back afterwards.

        `server` is None unless the node has returned.
        """
        victim = self.lab.node(self.spec.preferred)
        self._serve_on(victim)
        try:
            with self._probe() as probe:
                happens(lambda: probe.now)
                victim.power_off()
                happens(lambda: probe.now not in (None, victim.name), 2 * self.spec.outage)
        finally:
            victim.start()
        back = happens(lambda: victim.answers and self._healthy())
        return Outage(victim.name, probe.longest, self.server() if back else None)

    def crash_each(self) -> str:
        """What went wrong when each node crashed; empty if nothing."""
        with self._probe() as probe:
            missing = crash_each(self.lab, lambda node: self.server() == node.name)
        self._clean_up()
        return missing or ("two nodes held the address" if probe.doubles else "")

    def black_out(self) -> str:
        """What went wrong after all nodes lost their power; empty if nothing."""
        try:
            self.lab.each(lambda node: node.power_off())
        finally:
            self.lab.each(lambda node: node.start())
        self.lab.each(lambda node: node.wait_for_ssh())
        self.lab.each(lambda node: node.run("systemctl is-system-running --wait", timeout=90))
        if down := [node.name for node in self.lab if not node.runs("pacemakerd")]:
            return f"pacemaker does not run on {', '.join(down)}"
        if not happens(self._healthy, 120):  # the specification sets no limit for this
            return "not all nodes are ready" if self.server() else "the page did not come back"
        return "; ".join(pacemaker.status(self.lab[1]).failures)
