"""The back ends behind chapter 11's load balancer, and the drills that stop them."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from threading import Event

from halab.access.http import ask, is_listening
from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import StudentError
from halab.core.timeouts import eventually, seconds
from halab.desk.colours import BAD
from halab.desk.picture import Picture
from halab.drills import until
from halab.drills.drill_notes import undone_by
from halab.drills.history import History
from halab.drills.probe import Probe
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import lanes
from ..common.crash_test import FAST_POLL, wait_for
from ..common.drill_steps import forget_failures
from ..common.starting_state import require_measured

#: Seconds that a client waits for a page.
PATIENCE = 2
#: Seconds for which a restart keeps a back end away: enough for a `DOWN` with `inter 2s fall 3`.
AWAY = 6
#: Seconds that a cell waits for the effect of an answer.
SOON = 30


def sample_servers(lab: Lab) -> set[str | None]:
    """Send a few requests in a row, and return who answered. None stands for no page."""
    return {ask(f"http://{lab.virtual_ip}/", PATIENCE) for _ in range(3 * len(lab.nodes))}


def missing(lab: Lab) -> dict[str, object]:
    """Return the nodes that get no requests at the virtual IP, each with a remark."""
    servers = sample_servers(lab)
    return {node.name: "gets no requests" for node in lab if node.name not in servers}


def until_balanced(lab: Lab) -> None:
    """Wait until every node gets requests."""
    what = "every node gets requests"
    eventually(lambda: missing(lab), lambda idle: not idle, within=SOON, every=0.3, what=what)


def until_everywhere(lab: Lab, resource: str) -> None:
    """Wait until the cluster runs a resource on every node."""
    first = lab.nodes[0]
    eventually(
        lambda: pacemaker.status(first).resources.get(resource, ()),
        lambda places: len(places) == len(lab.nodes),
        within=SOON,
        retry=(StudentError,),
        what=f"{resource} runs on every node",
    )
    until.idle(first)


@contextmanager
def ban_from(clone: str, node: Node, *, wait: bool = True) -> Iterator[None]:
    """Let the cluster stop a clone on one node during the block."""
    command = "crm_resource --%s --resource %s --node %s"
    if wait:
        command += " && crm_resource --wait --timeout 30s"
    with undone_by(node, command, "clear", clone, node.name):
        node.run(command, "ban", clone, node.name)
        yield


@dataclass(frozen=True)
class Requests:
    """The requests of a drill. `sent` has (seconds since the fault, got a page) for each."""

    sent: list[tuple[float, bool]]

    def __repr__(self) -> str:
        return f"{self.failed or 'none'} of {len(self.sent)} requests failed"

    @property
    def failed(self) -> int:
        return sum(not good for _, good in self.sent)

    @classmethod
    def from_history(cls, history: History) -> Requests:
        return cls(
            [(sample.sent - history.fault_at, bool(sample.node)) for sample in history.samples]
        )

    def make_lane(self, title: str) -> lanes.Lane:
        return lanes.Lane(title, [(at, "a page" if ok else "failed") for at, ok in self.sent])


def restart_each(
    lab: Lab, away: float = AWAY, then: Callable[[], object] | None = None
) -> Requests:
    """Stop each back end for `away` seconds, while a client sends requests.

    `then` runs after each return. Raises StudentError if the cluster does not stop a back end.
    """
    until_balanced(lab)
    with Probe(lab, timeout=PATIENCE) as probe:
        probe.mark("first stop")
        for node in lab:
            progress_events.report_step(
                f"{node.name} restarts Apache, while a client sends requests"
            )
            with ban_from("WebClone", node, wait=False):  # `--wait` looks only every 2 s
                if not wait_for(partial(_is_closed, node), "resource", every=FAST_POLL):
                    expected = f"after a ban, the cluster stops Apache on {node.name}"
                    raise StudentError(expected, "it still runs", "crm_mon -1")
                Event().wait(seconds(away))  # the length of the fault; it scales as PATIENCE does
            wait_for(partial(_is_serving_again, probe, node), "resource", every=FAST_POLL)
            if then:
                then()
    wait_for(lambda: pacemaker.idle(lab.nodes[0]), "resource", every=FAST_POLL)
    return Requests.from_history(probe.history)


def _is_closed(node: Node) -> bool:
    return not is_listening(node.address, 8080)


def _is_serving_again(probe: Probe, node: Node) -> bool:
    """Tell whether one of the probe's last few pages has come from this node."""
    return any(sample.node == node.name for sample in probe.history.samples[-6:])


def crash_one(lab: Lab) -> Requests:
    """Let a back end accept requests, and die before it answers them."""
    victim = lab.nodes[-1]
    until_balanced(lab)
    with Probe(lab, timeout=PATIENCE) as probe:
        progress_events.report_step(
            f"killing Apache on {victim.name} in the middle of its requests"
        )
        probe.mark("Apache hangs, then dies")
        victim.check_output("killall -STOP apache2; sleep 0.4; killall -KILL apache2")
    progress_events.report_step("waiting for the cluster to restart that Apache")
    # A probe finds the death at once, and the monitor only after its interval.
    victim.run("crm_resource --refresh --resource WebClone --node %s", victim.name)
    wait_for(lambda: not missing(lab), every=FAST_POLL)
    forget_failures(victim)
    return Requests.from_history(probe.history)


def draw_requests(drills: dict[str, Requests]) -> Picture:
    """Draw one lane of requests for each drill."""
    require_measured(drills, "the requests during the restarts")
    titles = {f"{name}: {requests!r}": requests for name, requests in drills.items()}
    request_lanes = [requests.make_lane(title) for title, requests in titles.items()]
    sentence = f"Each back end restarts once. Requests {'; '.join(titles)}."
    return lanes.draw_lanes(
        sentence, request_lanes, {"a page": lanes.GOOD_COLOUR, "failed": BAD}, "the first stop"
    )
