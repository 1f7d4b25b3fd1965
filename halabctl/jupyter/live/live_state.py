"""The state of the lab for the live picture: views of all nodes, polled in parallel.

Each view is what an observer sees of a node from outside, and what the node itself says. What
cannot be observed is unknown, never none. A node that hangs does not delay the others.
"""

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial
from ipaddress import ip_address
from threading import Lock
from typing import Any

from halab.access.addresses import Sight
from halab.cluster import corosync, pacemaker
from halab.cluster.pacemaker import Status
from halab.core.errors import HalabError
from halab.lab.lab import Lab
from halab.lab.node import Node

#: Seconds that a request waits for the nodes to answer; a poll of a node may take longer than that.
WAIT = 1.0
#: Seconds after which an answer is too old to be shown as the present state.
OLD = 5.0
#: What libvirt calls the state of a machine -> what the picture calls it, where the two differ.
POWER = {"shut off": "off", "absent": "not made"}
#: Where the CIB has the addresses of the agents IPaddr and IPaddr2.
ADDRESSES = "//primitive[starts-with(@type, 'IPaddr')]/instance_attributes/*[@name='ip']/@value"


@dataclass(frozen=True)
class NodeView:
    """What was observed of one node, and when; None means not known.

    `power` is libvirt's state or `unknown`, `sight` says whether the node holds the virtual IP,
    `members` and `quorate` are corosync's view on that node, `status` is pacemaker's. `at` is in
    seconds of the monotonic clock. `further` are its addresses besides its own and the virtual IP.
    `configured` are the addresses that the cluster's resources should bring up.
    """

    power: str = "unknown"
    sight: Sight = Sight.UNKNOWN
    members: tuple[int, ...] | None = None
    quorate: bool | None = None
    status: Status | None = None
    at: float = field(default_factory=time.monotonic)
    further: tuple[str, ...] = ()
    configured: tuple[str, ...] = ()


#: The view of a node that has not been polled yet.
NEVER = NodeView(at=float("-inf"))


def observe(node: Node, heard: Callable[[], None] = lambda: None) -> NodeView:
    """Observe a node from outside, then ask the node itself.

    A node that does not answer raises nothing. `heard` is called after each of its first answers.
    """
    try:
        power = node.state
    except HalabError:
        return NodeView()
    sight = node.lab.sight(node)
    if power != "running":
        return NodeView(power, sight)
    further = node.lab.list_extra_addresses(node)
    members, quorate, status = None, None, None
    configured: tuple[str, ...] = ()
    try:
        members = tuple(corosync.joined(node))
        heard()
        quorate = corosync.quorate(node)
        heard()
        status = pacemaker.status(node)
        heard()
        if status.resources:
            configured = _configured(pacemaker.cib(node))
    except HalabError:  # no answer, or the cluster does not run there: what is missing stays None
        pass
    return NodeView(power, sight, members, quorate, status, further=further, configured=configured)


def _configured(cib: pacemaker.Element) -> tuple[str, ...]:
    """The IPv4 addresses in a CIB. The observers see no others."""
    values: Any = cib.xpath(ADDRESSES, smart_strings=False)
    return tuple(value for value in values if ":" not in value)


class Poller:
    """Polls all nodes of a lab, and keeps the latest view of each."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self._views = {node.name: NEVER for node in lab}
        self._polls: dict[str, Future[NodeView]] = {}
        self._asked = time.monotonic()
        self._heard: dict[str, float] = {}
        self._pool = ThreadPoolExecutor(len(lab.nodes))
        self._lock = Lock()

    def now(self) -> dict:
        """Poll, and return the picture: of nodes slower than `WAIT` from an older view."""
        with self._lock:
            if time.monotonic() - self._asked > OLD:
                # Nobody looked at the picture, so an old view does not mean that a node is silent.
                self._views = dict.fromkeys(self._views, NEVER)
                self._polls = {name: poll for name, poll in self._polls.items() if not poll.done()}
            self._asked = time.monotonic()
            for node in self.lab:
                if node.name not in self._polls:
                    heard = partial(self._hear, node.name)
                    self._polls[node.name] = self._pool.submit(observe, node, heard)
            deadline = time.monotonic() + WAIT
            for name, poll in list(self._polls.items()):
                try:
                    self._views[name] = poll.result(max(deadline - time.monotonic(), 0))
                except TimeoutError:
                    continue
                del self._polls[name]
            now = time.monotonic()
            return picture(self.lab, {name: self._view(name, now) for name in self._views}, now)

    def _view(self, name: str, now: float) -> NodeView:
        """A node whose long poll gets answers is not silent. But its addresses may have moved."""
        view = self._views[name]
        if view is NEVER or now - view.at <= OLD:
            return view
        at = max(view.at, self._heard.get(name, view.at))
        return replace(view, at=at, sight=Sight.UNKNOWN, further=())

    def _hear(self, name: str) -> None:
        self._heard[name] = time.monotonic()


def picture(lab: Lab, views: dict[str, NodeView], now: float) -> dict:
    """Return what the page shows, as JSON: made from the views of the nodes and the monotonic time.

    `reporter` is the node whose pacemaker speaks for the cluster: one with quorum, if there is one.
    `unobserved` are the nodes of which nobody knows whether they hold the virtual IP.
    """
    fresh = {name: view for name, view in views.items() if now - view.at <= OLD}
    reporter, status = _reporter(fresh)
    holders, unobserved = [], []
    for name in views:
        sight = fresh[name].sight if name in fresh else Sight.UNKNOWN
        if sight is Sight.HELD:
            holders.append(name)
        elif sight is Sight.UNKNOWN:
            unobserved.append(name)
    nodes = [_node(node, views[node.name], fresh.get(node.name), status, now) for node in lab]
    return {
        "lab": lab.settings.name,
        "bridge": f"{lab.settings.bridge}  {lab.settings.subnet}",
        "virtual_ip": str(lab.virtual_ip),
        "holders": holders,
        "unobserved": unobserved,
        "reporter": reporter,
        "nodes": nodes,
        "addresses": _addresses(lab, fresh),
        **_cluster(status, fresh),
    }


def _addresses(lab: Lab, views: dict[str, NodeView]) -> dict[str, list[str]]:
    """Address -> its holders, for each address at which the cluster serves or should serve.

    Programs besides pacemaker may hold one. But one in another network is a node's further link.
    """
    found: dict[str, list[str]] = {one: [] for view in views.values() for one in view.configured}
    for name, view in views.items():
        virtual = [str(lab.virtual_ip)] if view.sight is Sight.HELD else []
        for address in (*virtual, *view.further):
            if address in found or ip_address(address) in lab.settings.subnet:
                found.setdefault(address, []).append(name)
    return dict(sorted(found.items()))


def _cluster(status: Status | None, views: dict[str, NodeView]) -> dict:
    """What the reporter says about the cluster. Without one, corosync still knows of quorum."""
    if status is None:
        answers = {view.quorate for view in views.values()} - {None}
        quorum = any(answers) if answers else None
        return {"dc": None, "quorum": quorum, "resources": {}, "failures": []}
    return {
        "dc": status.dc,
        "quorum": status.quorum,
        "resources": {name: list(nodes) for name, nodes in status.resources.items()},
        "promoted": [list(pair) for pair in status.promoted],
        "stopped": status.describe_stopped(),
        "failures": list(status.failures),
    }


def _reporter(views: dict[str, NodeView]) -> tuple[str | None, Status | None]:
    """The node that speaks for the cluster: the first with quorum, else the first."""
    first = None
    for name, view in views.items():
        if view.status is None:
            continue
        if view.status.quorum:
            return name, view.status
        first = first or (name, view.status)
    return first or (None, None)


def _node(
    node: Node, last: NodeView, fresh: NodeView | None, status: Status | None, now: float
) -> dict:
    """One node of the picture; `silent` is for how many seconds it has not answered."""
    view = fresh or NodeView()
    silent = None
    if not fresh and last.at > NEVER.at:
        silent = round(now - last.at)
    resources = []
    if status:
        here = [name for name, nodes in status.resources.items() if node.name in nodes]
        resources = [status.format_label(name, node.name) for name in here]
    return {
        "name": node.name,
        "address": str(node.address),
        "power": view.power,
        "state": _state(node, view, status),
        "sight": view.sight,
        "dc": bool(status and status.dc == node.name and view.status),
        "members": view.members,
        "quorate": view.quorate,
        "known": len(view.status.known) if view.status else None,
        "resources": resources,
        "further": list(view.further),
        "silent": silent,
    }


def _state(node: Node, view: NodeView, status: Status | None) -> str:
    """Power first, then what the node itself says, then what the cluster says about it."""
    if view.power != "running":
        return POWER.get(view.power, view.power)
    if view.members is None:
        return "no answer"
    if view.status is None:
        return "corosync only" if view.members else "no cluster"
    if status is None or node.name not in status.online:
        return "offline"
    if node.name in status.standby:
        return "standby"
    if node.name in status.maintenance:
        return "maintenance"
    return "online"
