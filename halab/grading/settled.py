"""Tell whether the cluster has settled on a wrong answer, so that a check can stop waiting.

A cluster needs time after a change, so a check asks again when an answer is wrong. But the answer
stays wrong if nothing is in progress and nothing changes any more. That is the case when, for
`QUIET` seconds or for as long as corosync needs to notice a lost member,

- the answer is the same,
- on no node a service starts or stops,
- all members agree about the membership, and the CIB with its status section is the same,
- the DC is idle, and no node is still joining.

At the end, pacemaker's scheduler must have nothing to do, now or soon. Every active resource must
really run, so that no monitor will find a failure. Then the check asks once more.
"""

import hashlib
import time
from collections import Counter
from contextlib import suppress
from typing import NamedTuple

from lxml import etree

from halab.cluster import corosync, pacemaker, scheduler
from halab.core import answers
from halab.core.capabilities import NodeState
from halab.core.errors import HalabError, HostKeyRefused, StudentError
from halab.core.timeouts import eventually, seconds
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

#: Seconds without any change after which a cluster has settled. The short waits of checks
#: (`CHECK_WAITS`) do not make this shorter, but a slow machine makes it longer.
QUIET = 3.0
#: Seconds after which it is worth looking at the cluster: most answers become right before.
FIRST_LOOK = 1.0
#: Prints a line for each service that starts or stops, and then whether these two are active.
SERVICES = """\
systemctl list-jobs --no-legend
systemctl list-units --no-legend --plain --state=activating,deactivating,reloading
systemctl is-active corosync pacemaker"""
#: Prints the state of a node's own controller (crmadmin(8)), which is one of `IDLE` on a DC without
#: work and on a node that has joined. A node that missed the DC's offer tries again after
#: dc-deadtime, and the DC is idle meanwhile.
CONTROLLER = 'crmadmin --output-as=xml --status "$(crm_node --name)"'
IDLE = ('state="S_IDLE"', 'state="S_NOT_DC"')
#: The states of a DC that computes a transition or carries it out.
_WORKING = ("S_POLICY_ENGINE", "S_TRANSITION_ENGINE")
#: What a monitor operation returns for a resource that runs (OCF Resource Agent API, exit codes).
RUNNING = (0, 8)


class InProgressError(StudentError):
    """Something on a node has not ended yet."""


class View(NamedTuple):
    """What one node sees of the cluster. A field is empty if its daemon does not run."""

    #: The ids of corosync's members.
    members: tuple[int, ...] = ()
    #: Seconds that corosync takes to notice a lost member.
    notices_after: float = 0
    #: A digest of the CIB, with its status section.
    cib: str = ""


class Settled:
    """Decides during one wait whether the cluster has settled on a wrong answer."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._last_answer = ""
        self._last_views: dict[str, View] | None = None
        #: When to look at the cluster again, on the monotonic clock.
        self._next_look = 0.0
        self._has_settled = False

    def __call__(self, answer: object) -> bool:
        """Take the latest wrong answer, and tell whether the wait may give up."""
        now = time.monotonic()
        if repr(answer) != self._last_answer:
            self._last_answer = repr(answer)
            self._last_views = None
            self._has_settled = False
            self._next_look = now + seconds(FIRST_LOOK)
        if self._has_settled:
            return True
        if now >= self._next_look:
            self._look_at_cluster()
        # Even if it has settled now, this answer is older than our look. The next one counts.
        return False

    def _look_at_cluster(self) -> None:
        with answers.recording.paused():
            new_views = read_views(self._lab)
            self._has_settled = (
                new_views is not None
                and new_views == self._last_views
                and will_stay_unchanged(self._lab, new_views)
            )
        self._last_views = new_views
        detection_times = [view.notices_after for view in (new_views or {}).values()]
        # Two equal looks prove something only if corosync could have noticed a loss between them.
        self._next_look = time.monotonic() + max(QUIET, seconds(QUIET), *detection_times)


def read_views(lab: Lab) -> dict[str, View] | None:
    """Return node name -> view for the running nodes.

    Return None if something is in progress, or if a node does not answer.
    """
    node_views = _read_views_once(lab)
    if node_views and len({view.members for view in node_views.values() if view.members}) > 1:
        # The nodes disagree about the members. If the machine's load has caused that split, it
        # ends as soon as corosync gets to run, which it just did. So look a second time.
        return node_views if _read_views_once(lab) == node_views else None
    return node_views


def _read_views_once(lab: Lab) -> dict[str, View] | None:
    """Ask each running node once for its view. Return None if the cluster is still changing."""
    try:
        states = lab.each(lambda node: node.state)
        node_views = lab.each(
            _read_view, tuple(node for node in lab if states[node.name] == NodeState.RUNNING)
        )
    except HalabError:
        return None
    if NodeState.UNKNOWN in states.values():
        return None  # a machine that reboots is silent
    # As many nodes must share a view as it has members. We count, and compare no ids, because a
    # student may have given the nodes wrong ids.
    for members, count in Counter(view.members for view in node_views.values()).items():
        if count < len(members):
            return None  # corosync has not noticed a loss yet, or members come and go
    return node_views


def _read_view(node: Node) -> View:
    """Return one node's view. Raises InProgressError, and the errors of a silent node."""
    if not node.has_address and node.runs("sshd"):
        return View()  # sshd starts after the network: this node has booted with a wrong address
    try:
        services = node.run(SERVICES, timeout=20).stdout.split()
    except HostKeyRefused:
        return View()  # another node has its address, too
    if len(services) != 2:  # a quiet node prints only the states of corosync and pacemaker
        raise InProgressError(f"no service starts or stops on {node.name}")
    has_corosync, has_pacemaker = (state == "active" for state in services)
    if not has_corosync:
        return View()
    cmap = corosync.cmap(node)
    joined = sorted(
        node_id for node_id, state in corosync.parse_members(cmap).items() if state == "joined"
    )
    notices_after = sum(corosync.timeouts(cmap)) / 1000
    if not has_pacemaker:
        return View(tuple(joined), notices_after)
    controller = node.run(CONTROLLER, timeout=20).stdout
    status = pacemaker.status(node)
    # A side without quorum may not fence, so it calls the others unclean as long as it is alone.
    if (status.unclean and status.quorum) or not any(state in controller for state in IDLE):
        raise InProgressError(f"pacemaker has nothing to do on {node.name}")
    cib_xml = etree.tostring(pacemaker.cib(node))
    return View(tuple(joined), notices_after, hashlib.sha256(cib_xml).hexdigest())


def will_stay_unchanged(lab: Lab, views: dict[str, View]) -> bool:
    """Tell whether the cluster will leave everything as it is, as far as we can foresee.

    An idle DC may still wait for transition-delay, or until a failure or a rule expires. And a
    monitor operation would soon find a resource that does not run, and the cluster would repair it.
    """

    def will_stay(node: Node) -> bool:
        graph = scheduler.compute_graph(node, pacemaker.cib(node))
        horizon = time.time() + seconds("election")  # no check waits longer
        # The graph has an element for each planned action, and says when to plan again.
        if len(graph) or float(graph.get("recheck-by", horizon)) < horizon:
            return False
        status = pacemaker.status(node)
        if status.unclean:  # it may find the others again at any moment
            return False
        for name, places in status.resources.items():
            if node.name in places and name not in status.devices:
                result = node.run("crm_resource --resource %s --force-check", name, timeout=20)
                if result.status not in RUNNING:
                    return False
        return True

    with_pacemaker = tuple(lab.node(name) for name, view in views.items() if view.cib)
    try:
        return all(lab.each(will_stay, with_pacemaker).values())
    except HalabError:
        return False


def let_transition_end(node: Node) -> None:
    """Wait a while for the DC to finish its transition. A cluster that has no DC is not waited for.

    During a transition, the CIB and what the nodes run belong to different moments.
    """
    if answers.recording.is_playing_back:
        return
    with answers.recording.paused(), suppress(HalabError):
        eventually(
            lambda: pacemaker.read_controller_state(node),
            lambda state: state not in _WORKING,
            within="resource",
        )


#: The lab whose checks run in this process. Elsewhere, each wait lasts until its deadline.
watched: Lab | None = None


def make_judge() -> Settled | None:
    """Return a `Settled` for one wait; None outside of checks, and in a regrade without a lab."""
    return Settled(watched) if watched and not answers.recording.is_playing_back else None
