"""Find out why a node does not serve in its turn, or does not come back after a power cut.

The drills in `injected.py` use this. Each reason quotes the first cause that the node itself shows:
an agent's error, the state of a unit, or a line of the journal.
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
from ..common.symptoms import describe_down_unit

#: Seconds that a node may take to serve, after the cluster has noticed that another one died.
SERVES_WITHIN = 10.0
#: What precedes the error in a line of an agent: its level, and a remark about ServerName.
REMARK = re.compile(r"^ERROR: (AH00558: .*? suppress this message )?")
#: Seconds that a healthy cluster needs at most to finish what follows from a change.
SETTLES_WITHIN = 10.0
#: Seconds from the first SSH connection until a node that was powered on can run resources.
RETURNS_WITHIN = 25.0


def await_serving(probe: Probe, node: Node, detection: float) -> str:
    """Wait until this node serves the page; return why it does not, or nothing if it does.

    `detection`: seconds that the cluster needs to notice that a node died.
    """
    limit = detection + SERVES_WITHIN
    with suppress(DeadlinePassed):
        eventually(lambda: probe.now == node.name, within=limit)
        return ""
    reason = (
        _read_agent_error(node, seconds(limit))
        or _read_first_failure(node)
        or _describe_missing_step(node)
    )
    # Apache's agent tries to start for minutes, and meanwhile no node could join. So we end it.
    node.run("pkill --parent $(pidof pacemaker-execd) --full 'start$'")
    return reason


def _read_agent_error(node: Node, latest: float) -> str:
    """Return the first error that a resource agent has logged in the last `latest` seconds."""
    lines = node.run(
        "journalctl --quiet --output=cat --priority=err --since=%s "
        "--identifier='apache(WebSite)' --identifier='IPaddr2(ClusterIP)'",
        f"-{latest:.0f}s",
    ).stdout.splitlines()
    return REMARK.sub("", lines[0]) if lines else ""


def _read_first_failure(node: Node) -> str:
    """Return the first operation that failed on the node, with its reason; empty if none did."""
    root = pacemaker.parse_result(node.check_output("crm_mon -1 --output-as=xml"))
    for failure in root.iterfind("./failures/failure"):
        if failure.get("node") == node.name:
            reason = failure.get("exitreason") or failure.get("exitstatus")
            return f"{failure.get('op_key')}: {reason}"
    return ""


#: The reasons for a node that does not serve, although nothing has failed.
NO_ADDRESS = "the cluster did not start the address there"
NO_APACHE = "the cluster did not start Apache there"
NO_ANSWER = "it holds the address and runs Apache, but requests from outside get no answer"


def _describe_missing_step(node: Node) -> str:
    """Say which step towards a page is missing on a node on which nothing has failed."""
    if node.lab.sight(node) is not Sight.HELD:
        return NO_ADDRESS
    if not node.runs("apache2"):
        return NO_APACHE
    return NO_ANSWER


# -- a node that is powered on again ---------------------------------------------------------------


def await_return(node: Node, peer: Node) -> str:
    """Power a node on and wait until it can run resources, as a peer sees it.

    Return why it cannot, or nothing if it can. Raises DeadlinePassed when it has no power.
    """
    try:
        bring_up(node)
    except DeadlinePassed as passed:
        if node.state != "running":
            raise
        return f"did not come back: it does not answer SSH; {passed.seen_in_words}"
    try:
        obstacle = eventually(
            lambda: _find_obstacle(node, peer),
            lambda obstacle: obstacle is not None,
            within=RETURNS_WITHIN,
            every=0.3,
            retry=(StudentError,),
        )
    except DeadlinePassed:
        if unit := units.find_down_unit(node):
            return describe_down_unit(unit, "did not come back: ")
        return "did not come back: its daemons run, but the cluster does not see it"
    if obstacle:
        return obstacle
    with suppress(DeadlinePassed):  # a node sets its own standby a moment after it joined
        eventually(lambda: pacemaker.idle(peer), within=SETTLES_WITHIN, retry=(StudentError,))
    return _find_obstacle(node, peer) or ""


def _find_obstacle(node: Node, peer: Node) -> str | None:
    """Return what keeps a node from running resources.

    The text is empty if the node is ready. None means that it is still on its way.
    """
    status = pacemaker.status(peer)
    if node.name in status.ready:
        return ""
    if node.name in status.online:
        return f"came back in {'standby' if node.name in status.standby else 'maintenance'}"
    # The node is offline. That is no obstacle while it boots, or while a timer may still start it.
    if node.run("systemctl is-system-running").stdout.strip() in ("initializing", "starting"):
        return None
    unit = units.find_down_unit(node)
    if not unit or (unit.state not in ("masked", "failed") and _has_timer(node)):
        return None
    return describe_down_unit(unit, "did not come back: ")


def _has_timer(node: Node) -> bool:
    """Tell whether a timer starts the cluster, which it may do after the boot has ended."""
    return any(name.endswith(".timer") for name in find_starting_units(node, "corosync.service"))


def read_node_settings(node: Node) -> str:
    """Return the CIB's section `nodes`, which has their permanent attributes, such as standby."""
    return node.check_output("cibadmin --query --scope nodes")


def restore_settings(node: Node, settings: str) -> None:
    """Set the nodes' permanent attributes to what they were, if they have changed."""
    if read_node_settings(node) != settings:
        node.check_output("cibadmin --replace --scope nodes --xml-pipe", input=settings.encode())


def bring_back(lab: Lab, node: Node, peer: Node, settings: str) -> bool:
    """Bring back a node that its own configuration keeps away, and tell whether that worked.

    `settings` is what `read_node_settings` returned before the power cut. Nothing on the node's
    disk is changed.
    """
    with suppress(HalabError):
        restore_settings(peer, settings)
        if units.explain_why_down(node):
            units.start(node)
        until.all_ready(lab)
        return True
    return False
