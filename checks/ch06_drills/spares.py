"""Why a node does not serve when it has to, or does not come back after a power cut.

Each answer quotes the first cause that the node itself tells: an agent's error, the state of a
unit, a line of the journal.
"""

import re
from contextlib import suppress

from halab.access.addresses import Sight
from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, HalabError, StudentError
from halab.core.timeouts import eventually, seconds
from halab.drills import units, until
from halab.drills.node_repair import bring_up
from halab.drills.probe import Probe
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.facts import find_starting_units

#: Seconds that a node may take to serve, after the cluster has noticed that another one died.
SERVES_WITHIN = 10.0
#: What precedes the error in a line of an agent: its level, and a remark about ServerName.
REMARK = re.compile(r"^ERROR: (AH00558: .*? suppress this message )?")
#: Seconds that a healthy cluster needs at most to finish what follows from a change.
SETTLES_WITHIN = 10.0
#: Seconds from the first SSH connection until a node that was powered on can run resources.
RETURNS_WITHIN = 25.0


def why_unserved(probe: Probe, node: Node, detection: float) -> str:
    """Wait until this node serves the page; return why it does not, or nothing if it does.

    `detection`: seconds that the cluster needs to notice that a node died.
    """
    limit = detection + SERVES_WITHIN
    with suppress(DeadlinePassed):
        eventually(lambda: probe.now == node.name, within=limit)
        return ""
    reason = _agents_error(node, seconds(limit)) or _failure(node) or _what_it_does(node)
    # The agent of Apache tries for minutes. The cluster would wait for it, and admit no node.
    node.run("pkill --parent $(pidof pacemaker-execd) --full 'start$'")
    return reason


def _agents_error(node: Node, latest: float) -> str:
    """The first error that a resource agent logged on the node in the latest seconds."""
    lines = node.run(
        "journalctl --quiet --output=cat --priority=err --since=%s "
        "--identifier='apache(WebSite)' --identifier='IPaddr2(ClusterIP)'",
        f"-{latest:.0f}s",
    ).stdout.splitlines()
    return REMARK.sub("", lines[0]) if lines else ""


def _failure(node: Node) -> str:
    """The first operation that failed on the node, with its reason."""
    root = pacemaker.result(node.check_output("crm_mon -1 --output-as=xml"))
    for failure in root.iterfind("./failures/failure"):
        if failure.get("node") == node.name:
            reason = failure.get("exitreason") or failure.get("exitstatus")
            return f"{failure.get('op_key')}: {reason}"
    return ""


NO_ADDRESS = "the cluster did not start the address there"
NO_APACHE = "the cluster did not start Apache there"
NO_ANSWER = "it holds the address and runs Apache, but requests from outside get no answer"


def _what_it_does(node: Node) -> str:
    """What the node does instead of serving, although nothing failed."""
    if node.lab.sight(node) is not Sight.HELD:
        return NO_ADDRESS
    if not node.runs("apache2"):
        return NO_APACHE
    return NO_ANSWER


# -- a node that is powered on again ---------------------------------------------------------------


def why_absent(node: Node, peer: Node) -> str:
    """Power a node on and wait until it can run resources, as a peer sees it.

    Return why it cannot, or nothing if it can. Raises DeadlinePassed when it has no power.
    """
    try:
        bring_up(node)
    except DeadlinePassed as passed:
        if node.state != "running":
            raise
        return f"did not come back: it does not answer SSH; {passed.seen}"
    try:
        obstacle = eventually(
            lambda: _obstacle(node, peer),
            lambda obstacle: obstacle is not None,
            within=RETURNS_WITHIN,
            every=0.3,
            retry=(StudentError,),
        )
    except DeadlinePassed:
        reason = units.why_down(node) or "its daemons run, but the cluster does not see it"
        return f"did not come back: {reason}"
    if obstacle:
        return obstacle
    with suppress(DeadlinePassed):  # a node sets its own standby a moment after it joined
        eventually(lambda: pacemaker.idle(peer), within=SETTLES_WITHIN, retry=(StudentError,))
    return _obstacle(node, peer) or ""


def _obstacle(node: Node, peer: Node) -> str | None:
    """What keeps a node from running resources; empty: nothing; None: it may still come."""
    status = pacemaker.status(peer)
    if node.name in status.ready:
        return ""
    if node.name in status.online:
        return f"came back in {'standby' if node.name in status.standby else 'maintenance'}"
    if node.run("systemctl is-system-running").stdout.strip() in ("initializing", "starting"):
        return None
    reason = units.why_down(node)
    if reason and not re.search(" is (masked|failed)", reason) and _has_timer(node):
        return None
    return f"did not come back: {reason}" if reason else None


def _has_timer(node: Node) -> bool:
    """Whether a timer starts the cluster, which it may do after the boot has ended."""
    return any(name.endswith(".timer") for name in find_starting_units(node, "corosync.service"))


def node_settings(node: Node) -> str:
    """The nodes' part of the configuration: their permanent attributes, such as standby."""
    return node.check_output("cibadmin --query --scope nodes")


def restore_settings(node: Node, settings: str) -> None:
    """Set the nodes' permanent attributes to what they were, if they have changed."""
    if node_settings(node) != settings:
        node.check_output("cibadmin --replace --scope nodes --xml-pipe", input=settings.encode())


def brought_back(lab: Lab, node: Node, peer: Node, settings: str) -> bool:
    """Bring a node back that its own configuration keeps away; return whether that worked.

    `settings` are those of all nodes before it was away. Nothing on its disk is changed.
    """
    with suppress(HalabError):
        restore_settings(peer, settings)
        if units.why_down(node):
            units.start(node)
        until.all_ready(lab)
        return True
    return False
