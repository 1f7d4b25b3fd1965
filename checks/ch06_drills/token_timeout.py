"""Set corosync's token on a running cluster, and measure what a pause of corosync costs with it.

corosync reads `token` from its file again when it is told to (corosync-cfgtool(8), -R). From it, it
computes how long it waits for the token and for a consensus (corosync.conf(5)).
"""

import re

from halab.cluster import corosync
from halab.core.errors import StudentError, UsageError
from halab.core.timeouts import eventually
from halab.drills.node_repair import CONF
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node

TOKEN = re.compile(r"^(\s*token:\s*).*$", re.M)
JOIN_COUNT = re.compile(r"runtime\.members\.(\d+)\.join_count")
#: Milliseconds. A token that passed more recently is circulating: it visits each member a few times
#: a second.
RECENT = 500


def replace_token(conf: str, token: int) -> str:
    """Return the text of a corosync.conf with this `token` (ms) in its section `totem`.

    Raises UsageError without such a section.
    """
    if TOKEN.search(conf):
        return TOKEN.sub(rf"\g<1>{token}", conf)
    changed, sections = re.subn(r"^(\s*totem\s*\{)", rf"\1\n  token: {token}", conf, flags=re.M)
    if not sections:
        raise UsageError(f"{CONF} lacks a section totem")
    return changed


def set_token(lab: Lab, token: int) -> tuple[int, int]:
    """Set the token (ms) on all nodes while they run.

    Returns the (token, consensus) in ms that are then in force."""

    def change_file(node: Node) -> None:
        """Change the file on one node. A comment in it may have any encoding, and keeps it."""
        conf = node.get(CONF).decode("latin-1")
        node.put(replace_token(conf, token).encode("latin-1"), CONF)

    lab.each(change_file)
    lab.nodes[0].check_output("corosync-cfgtool -R")

    def read_timeouts() -> set[tuple[int, int] | None]:
        """Return the different timeouts of the nodes. None stands for a node with another token."""
        distinct = set()
        for cmap in lab.each(corosync.cmap).values():
            reloaded = cmap.get("totem.token") == str(token)
            distinct.add(corosync.timeouts(cmap) if reloaded else None)
        return distinct

    (timeouts,) = eventually(
        read_timeouts,
        lambda distinct: len(distinct) == 1 and None not in distinct,
        within="membership",
        what=f"token {token} is in force",
        retry=(StudentError,),
    )
    assert timeouts
    return timeouts


def count_joins(cmap: dict[str, str]) -> dict[int, int]:
    """Return node id -> how often the node with this cmap has seen that node join.

    The count rises when a lost node joins again (runtime.members.N.join_count).
    """
    counts = {}
    for key, value in cmap.items():
        if match := JOIN_COUNT.fullmatch(key):
            counts[int(match[1])] = int(value)
    return counts


def read_token_age(node: Node) -> int:
    """Return how long ago this node received the token, in ms.

    Raises StudentError if corosync does not run."""
    return int(corosync.cmap(node, "stats")["stats.srp.time_since_token_last_received"])


def survives_pause(node: Node, seconds: float) -> bool:
    """Pause corosync on a node for some seconds, and tell whether the node stayed a member.

    If the others have given it up, it has to join again, which their count of joins shows.
    """
    witness = next(other for other in node.lab if other is not node)
    before = count_joins(corosync.cmap(witness))
    node.check_output(
        "pid=$(pidof corosync) && kill -STOP $pid && sleep %s; kill -CONT $pid",
        seconds,
        timeout=seconds + 30,
    )
    all_ids = [member.number for member in node.lab]

    def are_together() -> bool:
        """Tell whether both nodes see all members, and the token circulates."""
        agreed = corosync.joined(witness) == corosync.joined(node) == all_ids
        return agreed and read_token_age(witness) < RECENT

    eventually(
        are_together, within="membership", what="all are members again", retry=(StudentError,)
    )
    return count_joins(corosync.cmap(witness)) == before
