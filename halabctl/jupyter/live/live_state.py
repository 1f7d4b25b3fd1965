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
POLL_WAIT = 1.0
#: Seconds after which an answer is too old to be shown as the present state.
MAX_VIEW_AGE = 5.0
#: What libvirt calls the state of a machine -> what the picture calls it, where the two differ.
POWER_NAMES = {"shut off": "off", "absent": "not made"}
#: Where the CIB has the addresses of the agents IPaddr and IPaddr2.
ADDRESSES_XPATH = (
    "//primitive[starts-with(@type, 'IPaddr')]/instance_attributes/*[@name='ip']/@value"
)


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
NOT_POLLED = NodeView(at=float("-inf"))


def observe(node: Node, on_answer: Callable[[], None] = lambda: None) -> NodeView:
    """Observe a node from outside, then ask the node itself.

    A node that does not answer raises nothing. `on_answer` is called after each of its first
    answers, to show that the node is alive.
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
        on_answer()
        quorate = corosync.quorate(node)
        on_answer()
        status = pacemaker.status(node)
        on_answer()
        if status.resources:
            configured = _find_configured_addresses(pacemaker.cib(node))
    except HalabError:  # no answer, or the cluster does not run there: what is missing stays None
        pass
    return NodeView(power, sight, members, quorate, status, further=further, configured=configured)


def _find_configured_addresses(cib: pacemaker.Element) -> tuple[str, ...]:
    """Return the IPv4 addresses in a CIB. The observers see no others."""
    values: Any = cib.xpath(ADDRESSES_XPATH, smart_strings=False)
    return tuple(value for value in values if ":" not in value)


class Poller:
    """Polls all nodes of a lab, and keeps the latest view of each."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self._views = {node.name: NOT_POLLED for node in lab}
        self._polls: dict[str, Future[NodeView]] = {}
        self._polled_at = time.monotonic()
        self._answered_at: dict[str, float] = {}
        self._pool = ThreadPoolExecutor(len(lab.nodes))
        self._lock = Lock()

    def poll(self) -> dict:
        """Poll all nodes, and return the picture. A node that is too slow keeps its last view."""
        with self._lock:
            if time.monotonic() - self._polled_at > MAX_VIEW_AGE:
                # Nobody looked at the picture, so an old view does not mean that a node is silent.
                self._views = dict.fromkeys(self._views, NOT_POLLED)
                self._polls = {name: poll for name, poll in self._polls.items() if not poll.done()}
            self._polled_at = time.monotonic()
            for node in self.lab:
                if node.name not in self._polls:
                    on_answer = partial(self._record_answer, node.name)
                    self._polls[node.name] = self._pool.submit(observe, node, on_answer)
            deadline = time.monotonic() + POLL_WAIT
            for name, poll in list(self._polls.items()):
                try:
                    self._views[name] = poll.result(max(deadline - time.monotonic(), 0))
                except TimeoutError:
                    continue
                del self._polls[name]
            now = time.monotonic()
            return make_picture(
                self.lab, {name: self._get_view(name, now) for name in self._views}, now
            )

    def _get_view(self, name: str, now: float) -> NodeView:
        """Return a node's last view. If it is old, forget its addresses, which may have moved.

        An old view gets the time of the node's last answer to any question. So a node whose poll is
        slow, but still goes on, does not count as silent.
        """
        view = self._views[name]
        if view is NOT_POLLED or now - view.at <= MAX_VIEW_AGE:
            return view
        at = max(view.at, self._answered_at.get(name, view.at))
        return replace(view, at=at, sight=Sight.UNKNOWN, further=())

    def _record_answer(self, name: str) -> None:
        self._answered_at[name] = time.monotonic()


def make_picture(lab: Lab, views: dict[str, NodeView], now: float) -> dict:
    """Return the JSON data that the page shows, from the nodes' views at the monotonic time `now`.

    `reporter` is the node whose pacemaker speaks for the cluster: one with quorum, if there is one.
    `unobserved` are the nodes of which nobody knows whether they hold the virtual IP.
    """
    fresh = {name: view for name, view in views.items() if now - view.at <= MAX_VIEW_AGE}
    reporter, status = _choose_reporter(fresh)
    holders, unobserved = [], []
    for name in views:
        sight = fresh[name].sight if name in fresh else Sight.UNKNOWN
        if sight is Sight.HELD:
            holders.append(name)
        elif sight is Sight.UNKNOWN:
            unobserved.append(name)
    nodes = [
        _describe_node(node, views[node.name], fresh.get(node.name), status, now) for node in lab
    ]
    return {
        "lab": lab.settings.name,
        "bridge": f"{lab.settings.bridge}  {lab.settings.subnet}",
        "virtual_ip": str(lab.virtual_ip),
        "holders": holders,
        "unobserved": unobserved,
        "reporter": reporter,
        "nodes": nodes,
        "addresses": _find_address_holders(lab, fresh),
        **_describe_cluster(status, fresh),
    }


def _find_address_holders(lab: Lab, views: dict[str, NodeView]) -> dict[str, list[str]]:
    """Map each address at which the cluster serves, or should serve, to the nodes that hold it.

    That includes addresses from programs besides pacemaker. One in another network is left out,
    because it belongs to a node's further link.
    """
    holders: dict[str, list[str]] = {
        address: [] for view in views.values() for address in view.configured
    }
    for name, view in views.items():
        virtual = [str(lab.virtual_ip)] if view.sight is Sight.HELD else []
        for address in (*virtual, *view.further):
            if address in holders or ip_address(address) in lab.settings.subnet:
                holders.setdefault(address, []).append(name)
    return dict(sorted(holders.items()))


def _describe_cluster(status: Status | None, views: dict[str, NodeView]) -> dict:
    """Return the picture's data on the cluster. Without a status, corosync tells the quorum."""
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


def _choose_reporter(views: dict[str, NodeView]) -> tuple[str | None, Status | None]:
    """Return the node that speaks for the cluster, and its status. One with quorum wins."""
    first = None
    for name, view in views.items():
        if view.status is None:
            continue
        if view.status.quorum:
            return name, view.status
        first = first or (name, view.status)
    return first or (None, None)


def _describe_node(
    node: Node, last_view: NodeView, fresh_view: NodeView | None, status: Status | None, now: float
) -> dict:
    """Return the picture's data on a node. `silent` is for how many seconds it has not answered."""
    view = fresh_view or NodeView()
    silent = None
    if not fresh_view and last_view.at > NOT_POLLED.at:
        silent = round(now - last_view.at)
    resources = []
    if status:
        local_resources = [name for name, nodes in status.resources.items() if node.name in nodes]
        resources = [status.format_label(name, node.name) for name in local_resources]
    return {
        "name": node.name,
        "address": str(node.address),
        "power": view.power,
        "state": _name_state(node, view, status),
        "sight": view.sight,
        "dc": bool(status and status.dc == node.name and view.status),
        "members": view.members,
        "quorate": view.quorate,
        "known": len(view.status.known) if view.status else None,
        "resources": resources,
        "further": list(view.further),
        "silent": silent,
    }


def _name_state(node: Node, view: NodeView, status: Status | None) -> str:
    """Return a node's state, judged by its power, then by its own word, then by the cluster's."""
    if view.power != "running":
        return POWER_NAMES.get(view.power, view.power)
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
